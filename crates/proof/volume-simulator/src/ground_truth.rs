//! The simulation's ground truth: every log record, recovery and acknowledgement.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use quorate_volume::protocol::{
    GroupIndex, Lsn, PageId, RedoRecord, TruncationHistory, VolumeEpoch,
};

use crate::running_segment::PAGE_BYTES;

/// A log record that a writer created, and its protection group.
#[derive(Debug, Clone)]
pub(crate) struct GroundTruthLogRecord {
    pub(crate) group: GroupIndex,
    pub(crate) record: RedoRecord,
}

/// One acknowledgement by a writer: all records up to `lsn` are durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WriterAcknowledgement {
    pub(crate) epoch: VolumeEpoch,
    pub(crate) lsn: Lsn,
}

#[derive(Debug, Default)]
pub(crate) struct GroundTruth {
    /// Every log record that any simulated writer has created, by its LSN. No LSN is allocated twice.
    pub(crate) made: BTreeMap<Lsn, GroundTruthLogRecord>,
    by_page: BTreeMap<PageId, Vec<Lsn>>,
    /// The list of log truncation points that each recovery decided on, by epoch.
    pub(crate) decided: BTreeMap<VolumeEpoch, TruncationHistory>,
    /// The log truncation points of the recoveries that finished, and whose writers could write.
    pub(crate) finished: BTreeMap<VolumeEpoch, TruncationHistory>,
    /// The highest LSN that each writer has acknowledged, by its epoch.
    pub(crate) acknowledged: BTreeMap<VolumeEpoch, Lsn>,
}

impl GroundTruth {
    /// Adds a newly created log record to the ground truth. False if its LSN was allocated before.
    pub(crate) fn make(&mut self, group: GroupIndex, record: RedoRecord) -> bool {
        let lsn = record.header.lsn;
        let on_page = self.by_page.entry(record.page).or_default();
        let at = on_page.partition_point(|other| *other < lsn);
        on_page.insert(at, lsn);
        self.made
            .insert(lsn, GroundTruthLogRecord { group, record })
            .is_none()
    }

    /// The highest LSN that any writer has acknowledged.
    pub(crate) fn acknowledged_max(&self) -> Lsn {
        self.acknowledged
            .values()
            .max()
            .copied()
            .unwrap_or_default()
    }

    /// The expected content of a page at LSN `at`, under this history of recoveries.
    pub(crate) fn page(&self, page: PageId, history: &TruncationHistory, at: Lsn) -> Bytes {
        let mut bytes = BytesMut::zeroed(PAGE_BYTES);
        let lsns = self.by_page.get(&page).into_iter().flatten();
        for made in lsns
            .take_while(|lsn| **lsn <= at)
            .filter_map(|lsn| self.made.get(lsn))
        {
            let header = &made.record.header;
            if header.epoch <= history.epoch() && !history.is_void(header) {
                assert!(made.record.change.apply(&mut bytes), "changes lie within");
            }
        }
        bytes.freeze()
    }
}
