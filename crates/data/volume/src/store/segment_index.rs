//! A segment's in-memory index: each record's position in the log, by LSN and by page.
//!
//! ```text
//!      gone_to            coalesced_to
//!  ───────┼────────────────────┼──────────────────────▶ LSN
//!   in    │ in pages, still    │ in the log only
//!   pages │ in the log         │
//! ```
//!
//! Invariants
//! - All records above `gone_to` that this segment has are in `records`; those above `coalesced_to` also in `by_page`.
//! - A record that is not yet written to a file is in memory.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::protocol::{Lsn, PageId, RedoRecord, RedoRecordHeader, SegmentId, VolumeEpoch};

use super::cow_layers::CowLayerStack;
use super::error::SegmentStoreError;
use super::log_entry::{SegmentAtStartup, SegmentDataLoss};
use super::readable_lsns::ReadableLsns;

/// The "oldest readable LSN" of a segment without pages. It is above every real LSN, so all reads fail.
pub(super) const UNREADABLE: Lsn = Lsn(u64::MAX);

/// The in-memory state of one volume segment in this node's store.
pub(super) struct OpenSegmentState {
    pub(super) id: SegmentId,
    pub(super) number: u32,
    pub(super) page_bytes: u32,
    index: Mutex<SegmentRecordIndex>,
    pages: Mutex<()>,
    layers: Mutex<Arc<CowLayerStack>>,
    /// Bytes of the segment's stored pages. Updated only under the `pages` lock.
    pub(super) stored_bytes: AtomicU64,
}

impl OpenSegmentState {
    pub(super) fn new(
        id: SegmentId,
        number: u32,
        page_bytes: u32,
        index: SegmentRecordIndex,
        layers: CowLayerStack,
        stored_bytes: u64,
    ) -> OpenSegmentState {
        OpenSegmentState {
            id,
            number,
            page_bytes,
            index: Mutex::new(index),
            pages: Mutex::default(),
            layers: Mutex::new(Arc::new(layers)),
            stored_bytes: AtomicU64::new(stored_bytes),
        }
    }

    /// The segment's state, in the form reported at startup.
    pub(super) fn as_found(&self) -> SegmentAtStartup {
        let index = self.index();
        let coalesced_to = index.coalesced_to;
        SegmentAtStartup {
            segment: self.id.clone(),
            page_bytes: self.page_bytes,
            state: index.state.clone(),
            coalesced_to,
            oldest: index.oldest(),
            headers: index.above(coalesced_to).map(|slot| slot.header).collect(),
            damage: index.damage.map(|(damage, _)| damage),
        }
    }

    /// Locks the segment's in-memory index of log records. Hold it briefly, and never across disk I/O.
    pub(super) fn index(&self) -> MutexGuard<'_, SegmentRecordIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn bad_record(&self, lsn: Lsn) -> SegmentStoreError {
        let segment = self.id.clone();
        SegmentStoreError::BadRecord { segment, lsn }
    }

    /// The copy-on-write layers that hold the segment's pages. They do not change while its page write lock is held.
    pub(super) fn layers(&self) -> Arc<CowLayerStack> {
        let layers = self.layers.lock();
        Arc::clone(&layers.unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn set_layers(&self, layers: CowLayerStack) {
        let mut held = self.layers.lock().unwrap_or_else(PoisonError::into_inner);
        *held = Arc::new(layers);
    }

    /// Takes the segment's page write lock. In the lock order, it comes before the index lock.
    pub(super) fn pages(&self) -> MutexGuard<'_, ()> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An index entry for one log record: its location in the log, and its cached content.
#[derive(Debug, Clone)]
pub(super) struct RecordIndexEntry {
    pub(super) header: RedoRecordHeader,
    pub(super) page: PageId,
    /// The position of the record's frame in the log.
    pub(super) position: u64,
    /// Bytes of the frame.
    pub(super) len: u32,
    /// The record, while it is in memory.
    pub(super) record: Option<RedoRecord>,
}

#[derive(Debug, Default)]
pub(super) struct SegmentRecordIndex {
    records: BTreeMap<Lsn, RecordIndexEntry>,
    /// For each page, the LSNs of its records above `coalesced_to`, ascending.
    by_page: HashMap<PageId, Vec<Lsn>>,
    pub(super) state: Option<Bytes>,
    /// The log position of the frame that records the segment's creation. `state_at` and `damage` have those of the frames with its
    /// protocol state and its damage.
    pub(super) create_at: u64,
    pub(super) state_at: u64,
    pub(super) damage: Option<(SegmentDataLoss, u64)>,
    pub(super) coalesced_to: Lsn,
    /// The target LSN of the coalescing in progress. Records up to it must not be discarded.
    pub(super) coalescing_to: Lsn,
    /// The LSNs as of which the segment's pages can still be read.
    kept: ReadableLsns,
    /// The value of `kept` when old page versions were last garbage-collected. The next collection skips the LSN ranges that have
    /// not changed since.
    pub(super) swept: ReadableLsns,
    /// Maps each LSN that a reader has pinned to the segment's last record at or below it. A reader pins an LSN of the whole
    /// volume, but reads this protection group as of that record.
    tails: BTreeMap<Lsn, Lsn>,
    pub(super) gone_to: Lsn,
    /// Bytes of the segment's log frames that are not yet coalesced into pages. `kept_bytes` counts the coalesced frames that are
    /// still in the log.
    pub(super) waiting_bytes: u64,
    pub(super) kept_bytes: u64,
    pub(super) dropped: bool,
}

impl SegmentRecordIndex {
    /// Adds a log record to the index, replacing any with the same LSN. False if that LSN is already applied to pages.
    pub(super) fn insert(&mut self, slot: RecordIndexEntry) -> bool {
        let lsn = slot.header.lsn;
        let page = slot.page;
        if lsn <= self.coalesced_to {
            return false;
        }
        self.remove(lsn);
        self.waiting_bytes += u64::from(slot.len);
        self.records.insert(lsn, slot);
        let of_page = self.by_page.entry(page).or_default();
        let place = of_page.partition_point(|other| *other < lsn);
        of_page.insert(place, lsn);
        true
    }

    fn remove(&mut self, lsn: Lsn) {
        let Some(slot) = self.records.remove(&lsn) else {
            return;
        };
        if lsn <= self.coalesced_to {
            self.kept_bytes -= u64::from(slot.len);
            return;
        }
        self.waiting_bytes -= u64::from(slot.len);
        self.remove_from_page(slot.page, lsn);
    }

    fn remove_from_page(&mut self, page: PageId, lsn: Lsn) {
        if let Some(of_page) = self.by_page.get_mut(&page) {
            of_page.retain(|other| *other != lsn);
            if of_page.is_empty() {
                self.by_page.remove(&page);
            }
        }
    }

    /// Removes a page's records up to `to` from the per-page index.
    fn remove_from_page_up_to(&mut self, page: PageId, to: Lsn) {
        if let Some(of_page) = self.by_page.get_mut(&page) {
            of_page.drain(..of_page.partition_point(|lsn| *lsn <= to));
            if of_page.is_empty() {
                self.by_page.remove(&page);
            }
        }
    }

    /// Drops records above `above` of an epoch below `below_epoch`.
    pub(super) fn discard(&mut self, above: Lsn, below_epoch: VolumeEpoch) {
        let void: Vec<Lsn> = self
            .records
            .range(above.next()..)
            .filter(|(_, slot)| slot.header.epoch < below_epoch)
            .map(|(lsn, _)| *lsn)
            .collect();
        for lsn in void {
            self.remove(lsn);
        }
    }

    /// Records that the log up to `to` is coalesced into pages.
    pub(super) fn set_coalesced(&mut self, to: Lsn) {
        let from = self.coalesced_to;
        if to <= from {
            return;
        }
        let moved: Vec<(PageId, u32)> = self
            .records
            .range(from.next()..=to)
            .map(|(_, slot)| (slot.page, slot.len))
            .collect();
        for (page, len) in moved {
            self.waiting_bytes -= u64::from(len);
            self.kept_bytes += u64::from(len);
            self.remove_from_page_up_to(page, to);
        }
        self.coalesced_to = to;
        self.coalescing_to = self.coalescing_to.max(to);
    }

    /// Removes the log records at or below `to` from the segment's in-memory index. They are already applied to pages.
    pub(super) fn set_gone(&mut self, to: Lsn) {
        self.gone_to = self.gone_to.max(to);
        while let Some((lsn, _)) = self.records.first_key_value() {
            let lsn = *lsn;
            if lsn > self.gone_to {
                return;
            }
            self.remove(lsn);
        }
    }

    /// At startup, keeps only those coalesced records in the index that form a gapless chain back from the newest one. Older ones
    /// may be separated from it by deleted log files.
    pub(super) fn set_gone_by_chain(&mut self) {
        let mut lsn = self.coalesced_to;
        while let Some(slot) = self.records.get(&lsn) {
            if slot.header.previous >= lsn {
                break;
            }
            lsn = slot.header.previous;
        }
        self.set_gone(lsn);
    }

    /// Whether the records above `coalesced_to` reach `to` without a gap.
    pub(super) fn is_linked_to(&self, to: Lsn) -> bool {
        let headers = self.above(self.coalesced_to).map(|slot| slot.header);
        let last = headers
            .take_while(|header| header.lsn <= to)
            .try_fold(self.coalesced_to, |last, header| {
                (header.previous == last).then_some(header.lsn)
            });
        last >= Some(to)
    }

    /// Removes all of the segment's log records from its in-memory index. The segment's protocol state stays.
    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.by_page.clear();
        self.waiting_bytes = 0;
        self.kept_bytes = 0;
        self.coalesced_to = Lsn(0);
        self.coalescing_to = Lsn(0);
        self.gone_to = Lsn(0);
        self.kept = ReadableLsns::default();
    }

    /// Sets the LSN up to which the segment's log is coalesced into pages, and the oldest LSN as of which its pages can be read.
    pub(super) fn set_base(&mut self, coalesced_to: Lsn, oldest: Lsn) {
        self.coalesced_to = coalesced_to;
        self.coalescing_to = coalesced_to;
        self.kept.begin_at(oldest);
    }

    pub(super) fn kept(&self) -> ReadableLsns {
        self.kept.clone()
    }

    /// The LSN from which on the segment can be read at every LSN.
    pub(super) fn oldest(&self) -> Lsn {
        self.kept.oldest
    }

    pub(super) fn is_read(&self, at: Lsn) -> bool {
        self.kept.is_read(at)
    }

    /// Raises the oldest LSN as of which the segment can be read to `from`. The LSNs in `points`, which readers have pinned, stay
    /// readable.
    pub(super) fn keep(&mut self, from: Lsn, points: &[Lsn]) {
        self.tails.retain(|point, _| points.contains(point));
        for point in points
            .iter()
            .filter(|point| (self.coalesced_to..from).contains(point))
        {
            self.tails.insert(*point, self.last_up_to(*point));
        }
        let read: Vec<Lsn> = points.iter().chain(self.tails.values()).copied().collect();
        self.kept.advance(from, &read);
    }

    pub(super) fn has_pages(&self) -> bool {
        self.kept.oldest != UNREADABLE
    }

    /// Refuses reads below `oldest` from here on.
    pub(super) fn begin_at(&mut self, oldest: Lsn) {
        let oldest = self.kept.oldest.max(oldest);
        self.kept.begin_at(oldest);
    }

    /// The highest LSN among the segment's records that are stored before this log position.
    pub(super) fn last_before(&self, position: u64) -> Option<Lsn> {
        let before = self
            .records
            .values()
            .filter(|slot| slot.position < position);
        before.map(|slot| slot.header.lsn).max()
    }

    /// The records above `after`, by LSN.
    pub(super) fn above(&self, after: Lsn) -> impl Iterator<Item = &RecordIndexEntry> {
        self.records.range(after.next()..).map(|(_, slot)| slot)
    }

    /// A page's log records up to `at` that are not yet applied to the stored page.
    pub(super) fn of_page(&self, page: PageId, at: Lsn) -> Vec<RecordIndexEntry> {
        let of_page = self.by_page.get(&page).map_or(&[][..], Vec::as_slice);
        let wanted = of_page.iter().take_while(|lsn| **lsn <= at);
        wanted.map(|lsn| self.records[lsn].clone()).collect()
    }

    /// The pages from `from` on that have an uncoalesced log record at or below `at`, each with the LSN of the last such record.
    pub(super) fn pages_waiting(&self, from: PageId, at: Lsn) -> Vec<(PageId, Lsn)> {
        let pages = self.by_page.iter().filter(|(page, _)| **page >= from);
        let last = |lsns: &[Lsn]| lsns.iter().copied().rfind(|lsn| *lsn <= at);
        pages
            .filter_map(|(page, lsns)| Some((*page, last(lsns)?)))
            .collect()
    }

    pub(super) fn slot(&self, lsn: Lsn) -> Option<&RecordIndexEntry> {
        self.records.get(&lsn)
    }

    /// The LSN of the segment's highest record.
    pub(super) fn last(&self) -> Lsn {
        let last = self.records.last_key_value().map(|(lsn, _)| *lsn);
        last.unwrap_or_default().max(self.coalesced_to)
    }

    /// The LSN of the segment's last log record at or below `lsn`. If that is lower, the LSN up to which the log is coalesced
    /// instead.
    pub(super) fn last_up_to(&self, lsn: Lsn) -> Lsn {
        let last = self.records.range(..=lsn).next_back().map(|(lsn, _)| *lsn);
        last.unwrap_or_default().max(self.coalesced_to)
    }

    /// Updates a record's position after it was rewritten to the end of the log.
    pub(super) fn move_to(&mut self, record: RedoRecord, position: u64, len: u32) {
        if let Some(slot) = self.records.get_mut(&record.header.lsn) {
            // Adjust the byte counts: a record from an unencrypted log file grows when it is rewritten encrypted.
            let bytes = if record.header.lsn <= self.coalesced_to {
                &mut self.kept_bytes
            } else {
                &mut self.waiting_bytes
            };
            *bytes = *bytes + u64::from(len) - u64::from(slot.len);
            (slot.position, slot.len) = (position, len);
            slot.record = Some(record);
        }
    }

    /// Evicts a record's content from the memory cache. It stays readable from the log.
    pub(super) fn evict_content(&mut self, lsn: Lsn, position: u64) {
        if let Some(slot) = self
            .records
            .get_mut(&lsn)
            .filter(|slot| slot.position == position)
        {
            slot.record = None;
        }
    }
}
