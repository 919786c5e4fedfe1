//! Checks of a volume's recoveries. Each finished recovery must extend the previous one's history of log truncations. It must also
//! end at a consistency point of a log without gaps.

use std::collections::BTreeMap;

use quorate_volume::protocol::{GroupIndex, LogTruncation, Lsn, TruncationHistory};

use super::InvariantViolation;
use crate::ground_truth::GroundTruthLogRecord;

/// Checks that the log truncations `after` are those of `before` plus one, minus those that the new one covers. Also checks that
/// the durable LSN (VDL) does not fall.
pub(crate) fn truncations_are_kept(
    before: &TruncationHistory,
    after: &TruncationHistory,
) -> Result<(), InvariantViolation> {
    let Some(own) = after.last() else {
        return Err(InvariantViolation::Line("a recovery without a cut".into()));
    };
    let fell = before.last().is_some_and(|cut| own.at < cut.at);
    if fell || own.epoch <= before.epoch() || *after != before.with(own) {
        return Err(InvariantViolation::Line(format!(
            "{after:?} after {before:?}"
        )));
    }
    Ok(())
}

/// Checks that the log is gapless up to the last recovery's truncation point, which must be a consistency point. Each record must
/// come from the writer whose LSN range it is in, and follow its predecessor in its protection group.
pub(crate) fn log_is_complete(
    history: &TruncationHistory,
    made: &BTreeMap<Lsn, GroundTruthLogRecord>,
) -> Result<(), InvariantViolation> {
    let fail = |why: String| {
        Err(InvariantViolation::NotAPrefix(format!(
            "{why} by {history:?}"
        )))
    };
    let cuts = history.cuts();
    let mut last_of: BTreeMap<GroupIndex, Lsn> = BTreeMap::new();
    for pair in cuts.windows(2) {
        let (LogTruncation { epoch, start, .. }, end) = (pair[0], pair[1].at);
        for lsn in start.0..=end.0 {
            match made.get(&Lsn(lsn)) {
                None => return fail(format!("{lsn} was never made")),
                Some(made) if made.record.header.epoch != epoch => {
                    return fail(format!("{lsn} is of another epoch than {epoch}"));
                }
                Some(made) => {
                    let last = last_of.insert(made.group, Lsn(lsn)).unwrap_or_default();
                    if made.record.header.previous != last {
                        return fail(format!("{lsn} does not follow {last}"));
                    }
                }
            }
        }
    }
    let end = history.last().map_or(Lsn(0), |cut| cut.at);
    let is_point = made
        .get(&end)
        .is_some_and(|made| made.record.header.consistency_point);
    if end > Lsn(0) && !is_point {
        return fail(format!("{end} is no consistency point"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_volume::protocol::{PageChange, PageId, RedoRecord, RedoRecordHeader, VolumeEpoch};

    use super::*;

    fn cut(epoch: u64, at: u64, start: u64) -> LogTruncation {
        LogTruncation {
            epoch: VolumeEpoch(epoch),
            at: Lsn(at),
            start: Lsn(start),
        }
    }

    fn made(lsn: u64, epoch: u64, consistency_point: bool) -> (Lsn, GroundTruthLogRecord) {
        let header = RedoRecordHeader {
            lsn: Lsn(lsn),
            previous: Lsn(lsn - 1),
            epoch: VolumeEpoch(epoch),
            consistency_point,
        };
        let record = RedoRecord {
            header,
            page: PageId(0),
            change: PageChange::Mark,
        };
        let group = GroupIndex(0);
        (Lsn(lsn), GroundTruthLogRecord { group, record })
    }

    #[test]
    fn a_recovery_that_leaves_a_writer_out_or_cuts_lower_is_seen() {
        let first = TruncationHistory::default().with(cut(1, 0, 1));
        let second = first.with(cut(2, 5, 100));
        assert!(truncations_are_kept(&first, &second).is_ok());
        assert!(truncations_are_kept(&second, &second.with(cut(4, 5, 200))).is_ok());
        assert!(truncations_are_kept(&second, &second.with(cut(4, 4, 200))).is_err());
        assert!(truncations_are_kept(&second, &first.with(cut(4, 7, 200))).is_err());
        assert!(truncations_are_kept(&second, &second).is_err());
    }

    #[test]
    fn a_hole_a_stranger_and_an_end_inside_a_unit_are_seen() {
        let history = TruncationHistory::default()
            .with(cut(1, 0, 1))
            .with(cut(3, 2, 100));
        let whole = BTreeMap::from([made(1, 1, false), made(2, 1, true)]);
        assert!(log_is_complete(&history, &whole).is_ok());
        let hole = BTreeMap::from([made(2, 1, true)]);
        assert!(log_is_complete(&history, &hole).is_err());
        let stranger = BTreeMap::from([made(1, 2, false), made(2, 1, true)]);
        assert!(log_is_complete(&history, &stranger).is_err());
        let unlinked = BTreeMap::from([made(1, 1, true), made(2, 1, true)]);
        let unlinked = unlinked.into_iter().map(|(lsn, made)| {
            let group = GroupIndex(lsn.0 as u32);
            (lsn, GroundTruthLogRecord { group, ..made })
        });
        assert!(log_is_complete(&history, &unlinked.collect()).is_err());
        let inside = BTreeMap::from([made(1, 1, true), made(2, 1, false)]);
        assert!(log_is_complete(&history, &inside).is_err());
    }
}
