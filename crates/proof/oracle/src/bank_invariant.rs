//! The promise to readers of several items: a transactional read sees a consistent snapshot.
//!
//! A bank's accounts begin with a sum that is known. Transfers move money between two of them, all or nothing. So whoever reads
//! all accounts in one snapshot finds that sum, whatever is being transferred.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Maximum violating reads that the check's result lists.
const NAMED_MAX: usize = 20;

/// All accounts of the bank transfer workload, as one snapshot read showed them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankSnapshotRead {
    /// When the read began, in microseconds since the workload began.
    pub start_us: u64,
    /// When the read's response arrived.
    pub end_us: u64,
    /// The balance of each account found.
    pub balances: BTreeMap<String, i64>,
}

/// The result of checking the snapshot reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankInvariantVerdict {
    /// The number of reads checked.
    pub reads: u64,
    /// Reads whose sum differs from the bank's total.
    pub torn: u64,
    /// Reads with a missing or an unknown account.
    pub incomplete: u64,
    /// The first reads that violate snapshot consistency, at most twenty.
    pub offenders: Vec<BankSnapshotRead>,
}

impl BankInvariantVerdict {
    /// Whether every snapshot read was consistent.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.torn + self.incomplete == 0
    }
}

/// Checks the reads against the known accounts and their total.
#[must_use]
pub fn check_bank(
    accounts: &[String],
    total: i64,
    reads: &[BankSnapshotRead],
) -> BankInvariantVerdict {
    let mut verdict = BankInvariantVerdict::default();
    for read in reads {
        verdict.reads += 1;
        let complete = read.balances.len() == accounts.len()
            && accounts.iter().all(|a| read.balances.contains_key(a));
        // Sum in 128 bits, so that no balances can overflow.
        let sum: i128 = read.balances.values().copied().map(i128::from).sum();
        let torn = complete && sum != i128::from(total);
        verdict.incomplete += u64::from(!complete);
        verdict.torn += u64::from(torn);
        if (torn || !complete) && verdict.offenders.len() < NAMED_MAX {
            verdict.offenders.push(read.clone());
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(reads: &[&[(&str, i64)]]) -> BankInvariantVerdict {
        let reads: Vec<BankSnapshotRead> = reads
            .iter()
            .map(|read| BankSnapshotRead {
                balances: read.iter().map(|(a, b)| ((*a).to_owned(), *b)).collect(),
                ..BankSnapshotRead::default()
            })
            .collect();
        check_bank(&["a", "b"].map(str::to_owned), 100, &reads)
    }

    #[test]
    fn reads_of_one_point_in_time_have_one_sum() {
        let verdict = check(&[&[("a", 100), ("b", 0)], &[("a", -20), ("b", 120)]]);
        assert!(verdict.is_kept());
        assert_eq!(verdict.reads, 2);
    }

    #[test]
    fn a_read_that_sees_half_a_transfer_is_torn() {
        let verdict = check(&[&[("a", 100), ("b", 0)], &[("a", 90), ("b", 0)]]);
        assert_eq!((verdict.torn, verdict.is_kept()), (1, false));
        assert_eq!(verdict.offenders[0].balances["a"], 90);
    }

    #[test]
    fn a_read_without_an_account_is_incomplete() {
        let verdict = check(&[&[("a", 100)], &[("a", 100), ("c", 0)]]);
        assert_eq!((verdict.incomplete, verdict.is_kept()), (2, false));
    }
}
