//! The simulated on-disk state of one volume segment: pages up to a base LSN, and a log of later entries.

use std::collections::BTreeMap;

use quorate_volume::protocol::{Lsn, RedoRecord, SegmentProtocolState, VolumeEpoch};

use crate::rng::SeededRng;
use crate::running_segment::SegmentPages;

/// An entry of a store's log, written atomically.
#[derive(Debug, Clone)]
pub(crate) enum SegmentLogEntry {
    Record(RedoRecord),
    State {
        state: SegmentProtocolState,
        /// Discards the earlier records that are above the LSN and of a lower epoch.
        discard: Vec<(Lsn, VolumeEpoch)>,
    },
    /// Coalesced pages replace all of the segment's log records up to the LSN `base`. The segment's state is written with them,
    /// because `base` must not exceed that state's complete LSN.
    Pages {
        state: SegmentProtocolState,
        base: Lsn,
        /// The segment's pages; none for a segment that keeps only its log.
        pages: Option<SegmentPages>,
    },
}

/// The state, pages and log records that a simulated segment recovers from its disk at startup.
#[derive(Debug, Clone, Default)]
pub(crate) struct SegmentStateFromDisk {
    pub(crate) state: SegmentProtocolState,
    pub(crate) base: Lsn,
    pub(crate) pages: SegmentPages,
    pub(crate) is_log_only: bool,
    pub(crate) records: BTreeMap<Lsn, RedoRecord>,
}

/// The synced on-disk state of one volume segment.
#[derive(Debug, Clone, Default)]
pub(crate) struct SegmentDisk {
    checkpoint: SegmentStateFromDisk,
    log: Vec<SegmentLogEntry>,
}

impl SegmentDisk {
    pub(crate) fn synced(&mut self, entry: SegmentLogEntry) {
        let trims = matches!(entry, SegmentLogEntry::Pages { .. });
        self.log.push(entry);
        if trims {
            let mut content = self.content();
            let records = std::mem::take(&mut content.records);
            self.log = records.into_values().map(SegmentLogEntry::Record).collect();
            self.checkpoint = content;
        }
    }

    /// Recovers the simulated segment's content by replaying its log over its last checkpoint.
    pub(crate) fn content(&self) -> SegmentStateFromDisk {
        let mut content = self.checkpoint.clone();
        for entry in &self.log {
            content.apply(entry);
        }
        content
    }

    /// Simulates a bit flip, which loses one record or the log's tail.
    pub(crate) fn flip(&mut self, chance: &mut SeededRng) -> bool {
        if self.log.is_empty() {
            return false;
        }
        // Prefer to corrupt recent log entries: other copies may lack them.
        let from_end = if chance.percent(70) { 8 } else { usize::MAX };
        let hit = self.log.len() - 1 - chance.below(self.log.len().min(from_end));
        if matches!(self.log[hit], SegmentLogEntry::Record(_)) && chance.percent(50) {
            self.log.remove(hit);
        } else {
            self.log.truncate(hit);
        }
        true
    }
}

impl SegmentStateFromDisk {
    fn apply(&mut self, entry: &SegmentLogEntry) {
        match entry {
            SegmentLogEntry::Record(record) => {
                self.records.insert(record.header.lsn, record.clone());
            }
            SegmentLogEntry::State { state, discard } => {
                self.state = state.clone();
                for (at, epoch) in discard {
                    self.records
                        .retain(|lsn, record| *lsn <= *at || record.header.epoch >= *epoch);
                }
            }
            SegmentLogEntry::Pages { state, base, pages } => {
                self.state = state.clone();
                self.base = *base;
                self.is_log_only = pages.is_none();
                self.pages = pages.clone().unwrap_or_default();
                self.records = self.records.split_off(&base.next());
            }
        }
    }
}
