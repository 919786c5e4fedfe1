//! Joins the logs of protection groups into the one order that they were written in. Pure.
//!
//! Invariant: records come out in LSN order, skipping only truncated ranges, up to a durable LSN (VDL). A missing record stops
//! the merge.

use std::collections::{BTreeMap, VecDeque};

use crate::protocol::{GroupIndex, Lsn, RedoRecord, TruncationHistory};

/// Merges the protection groups' records into the volume's LSN order.
#[derive(Debug)]
pub(super) struct GroupLogMerger {
    at: Lsn,
    to: Lsn,
    history: TruncationHistory,
    /// Each protection group's buffered log records that are not yet merged, in LSN order.
    ahead: BTreeMap<GroupIndex, VecDeque<RedoRecord>>,
}

/// The result of one step in merging the groups' logs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RedoMergeStepOutcome {
    Record(RedoRecord),
    /// The merge of the protection groups' logs cannot advance: the record with the next LSN has not been received.
    Missing,
    /// The merge of the protection groups' logs has reached its end LSN.
    End,
}

impl GroupLogMerger {
    /// Starts a merge of the records after `after`, up to the durable LSN `to`, which must not be below it.
    pub(super) fn new(after: Lsn, to: Lsn) -> GroupLogMerger {
        assert!(after <= to, "a VDL does not fall");
        GroupLogMerger {
            at: after,
            to,
            history: TruncationHistory::default(),
            ahead: BTreeMap::new(),
        }
    }

    /// The LSN up to which the protection groups' logs have been merged.
    pub(super) fn at(&self) -> Lsn {
        self.at
    }

    /// Adopts this history of log truncations, unless it is older than the known one.
    pub(super) fn learn(&mut self, history: &TruncationHistory) {
        if history.epoch() > self.history.epoch() {
            self.history = history.clone();
            for records in self.ahead.values_mut() {
                records.retain(|record| !history.is_void(&record.header));
            }
        }
    }

    /// Buffers a group's next records. Those that are truncated, already merged, or beyond the end are dropped.
    pub(super) fn offer(&mut self, group: GroupIndex, records: Vec<RedoRecord>) {
        let ahead = self.ahead.entry(group).or_default();
        for record in records {
            let lsn = record.header.lsn;
            let is_next = ahead.back().is_none_or(|last| last.header.lsn < lsn);
            let is_wanted = lsn > self.at && lsn <= self.to;
            if is_next && is_wanted && !self.history.is_void(&record.header) {
                ahead.push_back(record);
            }
        }
    }

    /// Whether any unmerged records of a group are buffered.
    pub(super) fn is_offered(&self, group: GroupIndex) -> bool {
        self.ahead
            .get(&group)
            .is_some_and(|ahead| !ahead.is_empty())
    }

    /// Drops all buffered records, after they turned out to have a gap.
    pub(super) fn forget(&mut self) {
        self.ahead.clear();
    }

    /// Advances the merge of the protection groups' logs by one record, in LSN order.
    pub(super) fn step(&mut self) -> RedoMergeStepOutcome {
        if self.at >= self.to {
            return RedoMergeStepOutcome::End;
        }
        let next = self.history.following(self.at);
        for ahead in self.ahead.values_mut() {
            let is_next = ahead.front().is_some_and(|r| r.header.lsn == next);
            if let Some(record) = is_next.then(|| ahead.pop_front()).flatten() {
                self.at = next;
                return RedoMergeStepOutcome::Record(record);
            }
        }
        RedoMergeStepOutcome::Missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{LogTruncation, PageChange, PageId, RedoRecordHeader, VolumeEpoch};

    fn records(lsns: &[(u64, u64)]) -> Vec<RedoRecord> {
        let record = |(lsn, epoch): &(u64, u64)| RedoRecord {
            header: RedoRecordHeader {
                lsn: Lsn(*lsn),
                previous: Lsn(0),
                epoch: VolumeEpoch(*epoch),
                consistency_point: true,
            },
            page: PageId(0),
            change: PageChange::Mark,
        };
        lsns.iter().map(record).collect()
    }

    fn history(cuts: &[(u64, u64, u64)]) -> TruncationHistory {
        cuts.iter().fold(
            TruncationHistory::default(),
            |history, (epoch, at, start)| {
                history.with(LogTruncation {
                    epoch: VolumeEpoch(*epoch),
                    at: Lsn(*at),
                    start: Lsn(*start),
                })
            },
        )
    }

    fn walked(walk: &mut GroupLogMerger) -> (Vec<u64>, RedoMergeStepOutcome) {
        let mut lsns = Vec::new();
        loop {
            match walk.step() {
                RedoMergeStepOutcome::Record(record) => lsns.push(record.header.lsn.0),
                end => return (lsns, end),
            }
        }
    }

    #[test]
    fn groups_are_joined_into_one_order() {
        let mut walk = GroupLogMerger::new(Lsn(4), Lsn(9));
        walk.learn(&history(&[(1, 0, 1)]));
        walk.offer(
            GroupIndex(0),
            records(&[(3, 1), (5, 1), (6, 1), (9, 1), (11, 1)]),
        );
        assert_eq!(
            walked(&mut walk),
            (vec![5, 6], RedoMergeStepOutcome::Missing)
        );
        assert!(walk.is_offered(GroupIndex(0)) && !walk.is_offered(GroupIndex(1)));
        walk.offer(GroupIndex(1), records(&[(7, 1), (8, 1), (10, 1)]));
        assert_eq!(
            walked(&mut walk),
            (vec![7, 8, 9], RedoMergeStepOutcome::End)
        );
    }

    #[test]
    fn void_records_are_left_out_and_cuts_are_stepped_over() {
        let mut walk = GroupLogMerger::new(Lsn(48), Lsn(152));
        // The records come first from a segment that missed the recovery's log truncation, then from a segment that applied it.
        walk.offer(GroupIndex(0), records(&[(49, 1), (51, 1), (52, 1)]));
        walk.learn(&history(&[(1, 0, 1), (3, 50, 151)]));
        assert_eq!(walked(&mut walk).0, [49]);
        walk.offer(
            GroupIndex(1),
            records(&[(50, 1), (53, 1), (151, 3), (152, 3)]),
        );
        assert_eq!(
            walked(&mut walk),
            (vec![50, 151, 152], RedoMergeStepOutcome::End)
        );
    }

    #[test]
    fn an_older_history_does_not_take_the_place_of_a_newer_one() {
        let mut walk = GroupLogMerger::new(Lsn(50), Lsn(151));
        walk.learn(&history(&[(1, 0, 1), (3, 50, 151)]));
        walk.learn(&history(&[(1, 0, 1)]));
        walk.offer(GroupIndex(0), records(&[(51, 1), (151, 3)]));
        assert_eq!(walked(&mut walk), (vec![151], RedoMergeStepOutcome::End));
    }

    #[test]
    fn a_record_that_is_missing_stops_the_walk_until_another_segment_has_it() {
        let mut walk = GroupLogMerger::new(Lsn(0), Lsn(3));
        walk.learn(&history(&[(1, 0, 1)]));
        walk.offer(GroupIndex(0), records(&[(1, 1), (3, 1)]));
        assert_eq!(walked(&mut walk), (vec![1], RedoMergeStepOutcome::Missing));
        walk.forget();
        walk.offer(GroupIndex(0), records(&[(1, 1), (2, 1), (3, 1)]));
        assert_eq!(walked(&mut walk), (vec![2, 3], RedoMergeStepOutcome::End));
        assert_eq!(walk.at(), Lsn(3));
    }
}
