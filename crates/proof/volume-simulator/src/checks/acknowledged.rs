//! Every recovery at a higher epoch keeps acknowledged writes, whether it was decided before or after the acknowledgement.
//!
//! This is what fences writers: an older writer may be told late that four copies have a record, but only of a record that they
//! had before a recovery fenced them, and such a record lies at or below the truncation point of each later recovery.

use quorate_volume::protocol::{LogTruncation, TruncationHistory, VolumeEpoch};

use super::InvariantViolation;
use crate::ground_truth::WriterAcknowledgement;

/// Checks that no recovery lost an acknowledged write. `decided` holds each recovery's epoch, with the log truncations that it
/// decided on.
pub(crate) fn acknowledged_is_kept<'a>(
    acknowledged: WriterAcknowledgement,
    decided: impl IntoIterator<Item = (&'a VolumeEpoch, &'a TruncationHistory)>,
) -> Result<(), InvariantViolation> {
    let later = decided
        .into_iter()
        .filter(|(e, _)| **e > acknowledged.epoch);
    for (recovery, history) in later {
        let is_over =
            |cut: &&LogTruncation| cut.epoch > acknowledged.epoch && cut.at < acknowledged.lsn;
        if let Some(cut) = history.cuts().iter().find(is_over) {
            return Err(InvariantViolation::Lost {
                writer: acknowledged.epoch,
                acknowledged: acknowledged.lsn,
                recovery: *recovery,
                cut: cut.at,
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_volume::protocol::Lsn;

    use super::*;

    fn history(cuts: &[(u64, u64)]) -> TruncationHistory {
        let cut = |(epoch, at): &(u64, u64)| LogTruncation {
            epoch: VolumeEpoch(*epoch),
            at: Lsn(*at),
            start: Lsn(at + 1),
        };
        cuts.iter()
            .fold(TruncationHistory::default(), |history, of| {
                history.with(cut(of))
            })
    }

    #[test]
    fn a_cut_below_an_acknowledgement_of_an_older_writer_is_seen() {
        let of_first = WriterAcknowledgement {
            epoch: VolumeEpoch(1),
            lsn: Lsn(50),
        };
        let check = |cuts: &[(u64, u64)]| {
            let history = history(cuts);
            let epoch = history.epoch();
            acknowledged_is_kept(of_first, [(&epoch, &history)])
        };
        assert_eq!(check(&[(1, 0)]), Ok(()));
        assert_eq!(check(&[(1, 0), (2, 50)]), Ok(()));
        assert_eq!(check(&[(1, 0), (2, 60), (3, 160)]), Ok(()));
        assert!(check(&[(1, 0), (2, 49)]).is_err());
        assert!(check(&[(1, 0), (2, 49), (3, 160)]).is_err());
    }
}
