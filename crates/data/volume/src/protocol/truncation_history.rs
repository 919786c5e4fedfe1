//! The log truncations of recoveries, which determine the records of earlier writers that are void.
//!
//! Invariants
//! - A writer adds one log truncation (cut), at the durable LSN (VDL) that its recovery found, before it writes; a write quorum
//!   of each group adopts it first.
//! - A truncation history is adopted as a whole, from a higher epoch only: a recovery that died half way is overruled by the next
//!   one.

use serde::{Deserialize, Serialize};

use super::{Lsn, RedoRecordHeader, VolumeEpoch};

/// The log truncation made by one writer's recovery: it voids the LSNs between `at` and `start`, both excluded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogTruncation {
    /// The epoch of the writer whose recovery truncated the log.
    pub epoch: VolumeEpoch,
    /// The durable LSN (VDL) that the recovery found. Records of lower epochs above it are void.
    pub at: Lsn,
    /// The first LSN that the new writer allocated.
    pub start: Lsn,
}

/// The log truncations (cuts) of all recoveries, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncationHistory(Vec<LogTruncation>);

impl TruncationHistory {
    /// The epoch of the latest log truncation; 0 if there was none.
    #[must_use]
    pub fn epoch(&self) -> VolumeEpoch {
        self.0.last().map_or(VolumeEpoch(0), |cut| cut.epoch)
    }

    /// The latest log truncation.
    #[must_use]
    pub fn last(&self) -> Option<LogTruncation> {
        self.0.last().copied()
    }

    /// Returns this history with one more log truncation. Earlier truncations that the new one covers are dropped.
    #[must_use]
    pub fn with(&self, cut: LogTruncation) -> TruncationHistory {
        assert!(cut.epoch > self.epoch(), "epochs rise");
        let mut cuts = self.0.clone();
        while cuts.last().is_some_and(|earlier| earlier.at >= cut.at) {
            cuts.pop();
        }
        cuts.push(cut);
        TruncationHistory(cuts)
    }

    /// The part of the truncation history that affects the log at or below `vdl`.
    #[must_use]
    pub fn up_to(&self, vdl: Lsn) -> TruncationHistory {
        let cuts = self.0.iter().copied();
        TruncationHistory(cuts.take_while(|cut| cut.at < vdl).collect())
    }

    /// Whether a recovery's log truncation has invalidated this record.
    #[must_use]
    pub fn is_void(&self, header: &RedoRecordHeader) -> bool {
        self.0
            .iter()
            .any(|cut| header.epoch < cut.epoch && header.lsn > cut.at)
    }

    /// The LSN of the next record in the log. LSNs are consecutive, except where a recovery truncated the log.
    #[must_use]
    pub fn following(&self, lsn: Lsn) -> Lsn {
        let cut = self.0.iter().rev().find(|cut| cut.at == lsn);
        cut.map_or(lsn.next(), |cut| cut.start)
    }

    /// The log truncations, oldest first.
    #[must_use]
    pub fn cuts(&self) -> &[LogTruncation] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(epoch: u64, at: u64, start: u64) -> LogTruncation {
        LogTruncation {
            epoch: VolumeEpoch(epoch),
            at: Lsn(at),
            start: Lsn(start),
        }
    }

    fn header(lsn: u64, epoch: u64) -> RedoRecordHeader {
        RedoRecordHeader {
            lsn: Lsn(lsn),
            previous: Lsn(lsn - 1),
            epoch: VolumeEpoch(epoch),
            consistency_point: true,
        }
    }

    #[test]
    fn records_of_earlier_epochs_above_a_cut_are_void() {
        let history = TruncationHistory::default()
            .with(cut(1, 0, 1))
            .with(cut(3, 50, 151));
        assert!(!history.is_void(&header(50, 1)));
        assert!(history.is_void(&header(51, 1)));
        assert!(history.is_void(&header(160, 2)));
        assert!(!history.is_void(&header(151, 3)));
        assert_eq!(history.following(Lsn(50)), Lsn(151));
        assert_eq!(history.following(Lsn(49)), Lsn(50));
    }

    #[test]
    fn a_cut_at_or_below_an_earlier_one_covers_it() {
        let history = TruncationHistory::default()
            .with(cut(1, 0, 1))
            .with(cut(2, 60, 161));
        let lower = history.with(cut(3, 60, 161));
        assert_eq!(lower.cuts(), [cut(1, 0, 1), cut(3, 60, 161)]);
        assert!(lower.is_void(&header(161, 2)));
        assert_eq!(lower.following(Lsn(60)), Lsn(161));
    }
}
