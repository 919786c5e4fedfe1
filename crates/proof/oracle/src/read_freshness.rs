//! The promise to readers: a read that begins after a write was acknowledged finds that write.
//!
//! Only some reads promise this. For the others the same figures say how far behind they are.

use crate::WriteId;

/// An acknowledged write that a reader asked for right after its acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadAfterWriteSample {
    /// The id of the sampled write.
    pub id: WriteId,
    /// The write's visibility lag; none if the first read found it. Otherwise it is the time from the acknowledgement to the read
    /// that found it, or to the last one that missed it.
    pub lag_us: Option<u64>,
}

/// The result of the read freshness check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FreshnessVerdict {
    /// The number of sampled writes whose first read got a response.
    pub reads: u64,
    /// First reads that missed their write.
    pub stale: u64,
    /// The 99th percentile of the writes' visibility lag, by nearest rank. A write that the first read found has no lag.
    pub lag_p99_us: u64,
    /// The longest time from a write's acknowledgement until a read found it.
    pub lag_max_us: u64,
}

/// Counts the stale reads, and ranks the lags.
#[must_use]
pub fn check_freshness(sightings: &[ReadAfterWriteSample]) -> FreshnessVerdict {
    let mut lags: Vec<Option<u64>> = sightings.iter().map(|seen| seen.lag_us).collect();
    lags.sort_unstable();
    let ranked = |percent: usize| {
        let rank = (lags.len() * percent).div_ceil(100);
        lags[..rank].last().copied().flatten().unwrap_or(0)
    };
    FreshnessVerdict {
        reads: lags.len() as u64,
        stale: lags.iter().flatten().count() as u64,
        lag_p99_us: ranked(99),
        lag_max_us: ranked(100),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_reads_are_counted_and_lags_ranked() {
        for (fresh, late, expected) in [
            (0, &[][..], (0, 0, 0, 0)),
            (5, &[], (5, 0, 0, 0)),
            (0, &[7], (1, 1, 7, 7)),
            (99, &[900], (100, 1, 0, 900)),
            (98, &[900, 30], (100, 2, 30, 900)),
            (1, &[0], (2, 1, 0, 0)),
        ] {
            let lags = late.iter().copied().map(Some).chain(vec![None; fresh]);
            let id = WriteId(0);
            let sightings: Vec<_> = lags
                .map(|lag_us| ReadAfterWriteSample { id, lag_us })
                .collect();
            let v = check_freshness(&sightings);
            assert_eq!((v.reads, v.stale, v.lag_p99_us, v.lag_max_us), expected);
        }
    }
}
