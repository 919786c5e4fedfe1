//! The promise to writers: every acknowledged write is there, once.
//!
//! A ledger is a table that is only appended to. Each attempt has a [`WriteId`] of its own, is never made twice
//! under it, and ends in one of three ways: acknowledged, failed for sure, or unknown. An unknown write may be there
//! or not: both are right, which is why it must never be counted as failed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::WriteId;

/// Maximum violating writes that the check's result lists.
const NAMED_MAX: usize = 20;

/// A write's outcome, as its client saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WriteOutcome {
    /// The server reported the write as committed.
    Acknowledged,
    /// The write cannot have committed: the server refused it, or was never asked to commit it.
    Failed,
    /// The server was asked to commit, and no answer came.
    Unknown,
}

/// One attempted write of a test client, with its outcome and its times on one monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteAttempt {
    /// The id of the attempted write.
    pub id: WriteId,
    /// When the write began, in microseconds since the workload began.
    pub start_us: u64,
    /// When the write's outcome was known.
    pub end_us: u64,
    /// The outcome that the client saw.
    pub outcome: WriteOutcome,
}

/// All write attempts of all test clients, in any order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteHistory {
    /// The write attempts, each with its outcome and its times.
    pub attempts: Vec<WriteAttempt>,
}

/// The result of checking a write history against the rows read back at its end.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DurabilityVerdict {
    /// The number of test writes that the server acknowledged.
    pub acknowledged: u64,
    /// The number of acknowledged writes that are missing. Any is a violation.
    pub lost: u64,
    /// The number of writes that are present more than once. Any is a violation.
    pub repeated: u64,
    /// The number of rows that no client attempted to write. Any is a violation.
    pub unexplained: u64,
    /// The number of writes that are present although the client was told that they failed. Any is a violation.
    pub failed_but_present: u64,
    /// The number of writes that definitely failed.
    pub failed: u64,
    /// The number of writes of unknown outcome that are present.
    pub unknown_present: u64,
    /// The number of writes of unknown outcome that are absent.
    pub unknown_absent: u64,
    /// The first writes that violate a guarantee, such as lost or duplicated ones; at most twenty.
    pub offenders: Vec<WriteId>,
}

impl DurabilityVerdict {
    /// Whether every acknowledged write is present exactly once, and no failed or unattempted write is present.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.lost + self.repeated + self.unexplained + self.failed_but_present == 0
    }

    /// The number of test writes whose outcome the client never learned.
    #[must_use]
    pub fn unknown(&self) -> u64 {
        self.unknown_present + self.unknown_absent
    }
}

/// Checks an operation history against the rows that were read back after the last attempt had ended.
#[must_use]
pub fn check_ledger(history: &WriteHistory, rows: &[WriteId]) -> DurabilityVerdict {
    let mut present: BTreeMap<WriteId, u64> = BTreeMap::new();
    for row in rows {
        *present.entry(*row).or_default() += 1;
    }
    let mut verdict = DurabilityVerdict::default();
    let mut offenders = BTreeSet::new();
    let mut attempted = BTreeSet::new();
    for attempt in &history.attempts {
        attempted.insert(attempt.id);
        let there = present.contains_key(&attempt.id);
        match attempt.outcome {
            WriteOutcome::Acknowledged => {
                verdict.acknowledged += 1;
                if !there {
                    verdict.lost += 1;
                    offenders.insert(attempt.id);
                }
            }
            WriteOutcome::Failed => {
                verdict.failed += 1;
                if there {
                    verdict.failed_but_present += 1;
                    offenders.insert(attempt.id);
                }
            }
            WriteOutcome::Unknown if there => verdict.unknown_present += 1,
            WriteOutcome::Unknown => verdict.unknown_absent += 1,
        }
    }
    for (id, times) in present {
        let unexplained = !attempted.contains(&id);
        verdict.repeated += u64::from(times > 1);
        verdict.unexplained += u64::from(unexplained);
        if times > 1 || unexplained {
            offenders.insert(id);
        }
    }
    verdict.offenders = offenders.into_iter().take(NAMED_MAX).collect();
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(outcomes: &[WriteOutcome]) -> WriteHistory {
        let attempt = |(n, outcome): (usize, &WriteOutcome)| WriteAttempt {
            id: WriteId(n as u64),
            start_us: n as u64 * 10,
            end_us: n as u64 * 10 + 5,
            outcome: *outcome,
        };
        WriteHistory {
            attempts: outcomes.iter().enumerate().map(attempt).collect(),
        }
    }

    fn check(outcomes: &[WriteOutcome], rows: &[u64]) -> DurabilityVerdict {
        let rows: Vec<WriteId> = rows.iter().copied().map(WriteId).collect();
        check_ledger(&history(outcomes), &rows)
    }

    use WriteOutcome::{Acknowledged, Failed, Unknown};

    #[test]
    fn a_ledger_with_every_acknowledged_write_once_is_kept() {
        let verdict = check(&[Acknowledged, Unknown, Unknown, Failed], &[1, 0]);
        assert!(verdict.is_kept());
        assert_eq!((verdict.acknowledged, verdict.failed), (1, 1));
        assert_eq!((verdict.unknown_present, verdict.unknown_absent), (1, 1));
    }

    #[test]
    fn an_acknowledged_write_that_is_absent_is_lost() {
        let verdict = check(&[Acknowledged, Acknowledged], &[1]);
        assert_eq!((verdict.lost, verdict.is_kept()), (1, false));
        assert_eq!(verdict.offenders, [WriteId(0)]);
    }

    #[test]
    fn a_row_that_is_there_twice_is_repeated() {
        let verdict = check(&[Acknowledged, Unknown], &[0, 1, 1]);
        assert_eq!((verdict.repeated, verdict.is_kept()), (1, false));
        assert_eq!(verdict.offenders, [WriteId(1)]);
    }

    #[test]
    fn a_row_that_nobody_attempted_is_unexplained() {
        let verdict = check(&[Acknowledged], &[0, 9]);
        assert_eq!((verdict.unexplained, verdict.is_kept()), (1, false));
    }

    #[test]
    fn a_write_that_failed_for_sure_must_not_appear() {
        let verdict = check(&[Failed], &[0]);
        assert_eq!((verdict.failed_but_present, verdict.is_kept()), (1, false));
    }

    #[test]
    fn histories_and_verdicts_go_through_json() {
        let history = history(&[Acknowledged, Unknown]);
        let text = serde_json::to_string(&history).unwrap();
        assert_eq!(
            serde_json::from_str::<WriteHistory>(&text).unwrap(),
            history
        );
        let verdict = check(&[Acknowledged], &[]);
        let text = serde_json::to_string(&verdict).unwrap();
        assert_eq!(
            serde_json::from_str::<DurabilityVerdict>(&text).unwrap(),
            verdict
        );
    }
}
