//! The promise of a global table: once writes have stopped and links are restored, all regions converge on each key's latest
//! write.
//!
//! A write is surely later than another if it replaced that one, if it began after it in the same region, or if it began after it
//! by more than clocks differ. Between other writes either may win.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

/// One region's items: a value for each key.
pub type RegionItems = BTreeMap<String, u64>;

/// A write that was, or may have been, made. Times are microseconds on one monotonic clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GlobalTableWrite {
    /// The key.
    pub key: String,
    /// The region in which the write was made.
    pub region: String,
    /// A value unique to this write; none for a delete.
    pub value: Option<u64>,
    /// The previous value that the write replaced, if its response included it.
    pub replaced: Option<u64>,
    /// When the write began.
    pub start_us: u64,
    /// When the write was acknowledged; none if its outcome is unknown.
    pub end_us: Option<u64>,
}

impl GlobalTableWrite {
    fn surely_beats(&self, other: &GlobalTableWrite, skew_us: u64) -> bool {
        let margin = if self.region == other.region {
            0
        } else {
            skew_us
        };
        let is_later = other
            .end_us
            .is_some_and(|end| self.start_us > end.saturating_add(margin));
        self.end_us.is_some()
            && (is_later || (other.value.is_some() && self.replaced == other.value))
    }
}

/// The result of the convergence check.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ConvergenceVerdict {
    /// Acknowledged writes.
    pub acknowledged: usize,
    /// The number of acknowledged writes whose key was also written in another region.
    pub met: usize,
    /// For each key written in several regions, the region whose write won.
    pub winners: BTreeMap<String, String>,
    /// The keys of the global table whose final values differ between regions.
    pub differing: Vec<String>,
    /// Keys that do not hold the latest write.
    pub outdated: Vec<String>,
}

impl ConvergenceVerdict {
    /// Whether all regions converged on each key's latest write.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.differing.is_empty() && self.outdated.is_empty()
    }
}

/// Checks the regions' final items against the writes. Every key starts absent.
#[must_use]
pub fn check_convergence(
    history: &[GlobalTableWrite],
    regions: &[RegionItems],
    skew_us: u64,
) -> ConvergenceVerdict {
    let mut keys: BTreeMap<&String, Vec<&GlobalTableWrite>> = regions
        .iter()
        .flat_map(RegionItems::keys)
        .map(|key| (key, Vec::new()))
        .collect();
    for write in history {
        keys.entry(&write.key).or_default().push(write);
    }
    let mut verdict = ConvergenceVerdict::default();
    for (key, writes) in keys {
        let acknowledged: Vec<_> = writes
            .iter()
            .filter(|write| write.end_us.is_some())
            .collect();
        verdict.acknowledged += acknowledged.len();
        let mut held: BTreeSet<_> = regions
            .iter()
            .map(|items| items.get(key).copied())
            .collect();
        let (Some(held), None) = (held.pop_first(), held.pop_first()) else {
            verdict.differing.push(key.clone());
            continue;
        };
        match writes.iter().rfind(|write| {
            write.value == held
                && !writes
                    .iter()
                    .any(|other| other.surely_beats(write, skew_us))
        }) {
            Some(winner)
                if acknowledged
                    .iter()
                    .any(|write| write.region != winner.region) =>
            {
                verdict.met += acknowledged.len();
                verdict.winners.insert(key.clone(), winner.region.clone());
            }
            None if held.is_some() || !acknowledged.is_empty() => {
                verdict.outdated.push(key.clone())
            }
            _ => {}
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(region: &str, value: Option<u64>, start_us: u64) -> GlobalTableWrite {
        GlobalTableWrite {
            key: String::from("k"),
            region: region.to_owned(),
            value,
            replaced: None,
            start_us,
            end_us: Some(start_us + 1),
        }
    }

    fn holding(value: Option<u64>) -> RegionItems {
        value
            .map(|value| (String::from("k"), value))
            .into_iter()
            .collect()
    }

    #[test]
    fn only_a_write_that_is_surely_later_must_win() {
        let cases: [(GlobalTableWrite, &[Option<u64>]); 6] = [
            (write("a", Some(2), 5), &[Some(2)]),
            (write("b", Some(2), 5), &[Some(1), Some(2)]),
            (write("b", Some(2), 50), &[Some(2)]),
            (write("b", None, 50), &[None]),
            (
                GlobalTableWrite {
                    replaced: Some(1),
                    ..write("b", Some(2), 5)
                },
                &[Some(2)],
            ),
            (
                GlobalTableWrite {
                    end_us: None,
                    ..write("a", Some(2), 50)
                },
                &[Some(1), Some(2)],
            ),
        ];
        for (second, allowed) in cases {
            let history = [write("a", Some(1), 0), second];
            for held in [None, Some(1), Some(2), Some(3)] {
                let verdict = check_convergence(&history, &[holding(held), holding(held)], 10);
                assert_eq!(
                    verdict.is_kept(),
                    allowed.contains(&held),
                    "{history:?} {held:?}"
                );
            }
        }
    }

    #[test]
    fn regions_must_agree_on_the_winner() {
        let history = [write("a", Some(1), 0), write("b", Some(2), 0)];
        assert_eq!(
            check_convergence(&history, &[holding(Some(1)), holding(Some(2))], 10).differing,
            ["k"]
        );
        let agreed = check_convergence(&history, &[holding(Some(2)), holding(Some(2))], 10);
        assert_eq!((agreed.met, agreed.winners["k"].as_str()), (2, "b"));
    }
}
