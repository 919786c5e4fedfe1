//! How long writers got no acknowledgement.

use serde::{Deserialize, Serialize};

use crate::durability::{WriteHistory, WriteOutcome};

/// A stretch of time without an acknowledged write. Its times count from the start of the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOutage {
    /// The gap's start: the preceding acknowledgement, or the start of the examined time range.
    pub from_us: u64,
    /// The gap's end: the next acknowledgement, or the end of the examined time range.
    pub to_us: u64,
}

impl WriteOutage {
    /// The length of the period without an acknowledged write.
    #[must_use]
    pub fn length_us(&self) -> u64 {
        self.to_us - self.from_us
    }
}

/// The longest time in the range without an acknowledged write; the range itself when it holds none.
#[must_use]
pub fn longest_gap(history: &WriteHistory, from_us: u64, to_us: u64) -> WriteOutage {
    assert!(from_us <= to_us, "a range ends after it starts");
    let mut at: Vec<u64> = acknowledgements(history)
        .filter(|at| (from_us..=to_us).contains(at))
        .collect();
    at.sort_unstable();
    at.insert(0, from_us);
    at.push(to_us);
    at.windows(2)
        .map(|pair| WriteOutage {
            from_us: pair[0],
            to_us: pair[1],
        })
        .max_by_key(WriteOutage::length_us)
        .expect("a start and an end are one pair at least")
}

/// The time of the first acknowledgement of a write that began at or after `at_us`.
#[must_use]
pub fn first_acknowledged_after(history: &WriteHistory, at_us: u64) -> Option<u64> {
    history
        .attempts
        .iter()
        .filter(|a| a.outcome == WriteOutcome::Acknowledged && a.start_us >= at_us)
        .map(|a| a.end_us)
        .min()
}

fn acknowledgements(history: &WriteHistory) -> impl Iterator<Item = u64> {
    history
        .attempts
        .iter()
        .filter(|a| a.outcome == WriteOutcome::Acknowledged)
        .map(|a| a.end_us)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WriteId;
    use crate::durability::WriteAttempt;

    fn history(ends: &[u64]) -> WriteHistory {
        let attempt = |(n, end): (usize, &u64)| WriteAttempt {
            id: WriteId(n as u64),
            start_us: end - 5,
            end_us: *end,
            outcome: WriteOutcome::Acknowledged,
        };
        WriteHistory {
            attempts: ends.iter().enumerate().map(attempt).collect(),
        }
    }

    #[test]
    fn the_longest_gap_lies_between_two_acknowledgements() {
        let gap = longest_gap(&history(&[300, 100, 110]), 100, 310);
        assert_eq!((gap.from_us, gap.to_us), (110, 300));
        assert_eq!(gap.length_us(), 190);
    }

    #[test]
    fn a_range_without_an_acknowledgement_is_one_gap() {
        assert_eq!(longest_gap(&history(&[10]), 20, 90).length_us(), 70);
        assert_eq!(longest_gap(&history(&[30]), 20, 90).length_us(), 60);
    }

    #[test]
    fn a_write_begun_before_the_fault_does_not_end_its_gap() {
        let history = history(&[100, 108]);
        assert_eq!(first_acknowledged_after(&history, 96), Some(108));
        assert_eq!(first_acknowledged_after(&history, 104), None);
    }
}
