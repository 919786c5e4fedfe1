//! A page that was read equals the result of replaying its records.

use bytes::Bytes;
use quorate_volume::protocol::{Lsn, PageId, TruncationHistory};

use super::InvariantViolation;
use crate::ground_truth::GroundTruth;

/// Checks a page's content against the expected state at LSN `at`, given the log truncations in `history`.
pub(crate) fn page_is_right(
    ledger: &GroundTruth,
    page: PageId,
    history: &TruncationHistory,
    at: Lsn,
    read: &Bytes,
) -> Result<(), InvariantViolation> {
    let expected = ledger.page(page, history, at);
    if expected == *read {
        return Ok(());
    }
    Err(InvariantViolation::WrongPage(format!(
        "page {page} at {at} by {history:?}: {expected:?} expected, {read:?} read"
    )))
}

#[cfg(test)]
mod tests {
    use quorate_volume::protocol::{
        ChangedByteRange, GroupIndex, LogTruncation, PageChange, RedoRecord, RedoRecordHeader,
        VolumeEpoch,
    };

    use super::*;

    #[test]
    fn a_lost_a_void_and_a_later_change_are_seen() {
        let mut ledger = GroundTruth::default();
        for (lsn, epoch, offset) in [(1, 1, 0), (2, 1, 1), (100, 2, 2)] {
            let header = RedoRecordHeader {
                lsn: Lsn(lsn),
                previous: Lsn(0),
                epoch: VolumeEpoch(epoch),
                consistency_point: true,
            };
            let bytes = Bytes::from_static(b"x");
            let record = RedoRecord {
                header,
                page: PageId(0),
                change: PageChange::Spans(vec![ChangedByteRange { offset, bytes }]),
            };
            assert!(ledger.make(GroupIndex(0), record.clone()));
        }
        let cut = |epoch, at, start| LogTruncation {
            epoch: VolumeEpoch(epoch),
            at: Lsn(at),
            start: Lsn(start),
        };
        let history = TruncationHistory::default()
            .with(cut(1, 0, 1))
            .with(cut(2, 1, 100));
        let check = |at, head: &[u8]| {
            let mut bytes = head.to_vec();
            bytes.resize(crate::running_segment::PAGE_BYTES, 0);
            page_is_right(&ledger, PageId(0), &history, Lsn(at), &bytes.into()).is_ok()
        };
        assert!(check(1, b"x"));
        assert!(check(100, b"x\0x"));
        assert!(!check(100, b"xxx"), "void");
        assert!(!check(100, b"x"), "lost");
        assert!(!check(1, b"x\0x"), "later");
    }
}
