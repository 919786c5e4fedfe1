//! Appends entries to the segment store's log.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError};

use crate::protocol::{PageChange, RedoRecord, SegmentId};

use super::codec::{SegmentLogFrameKind, put_create, put_discard, put_encrypted_record};
use super::cow_layers::CowLayerStack;
use super::error::SegmentStoreError;
use super::log::{AppendBatchGuard, PendingLogWrites};
use super::log_entry::{AppendedLogEnd, StoreLogEntry};
use super::options::QUEUE_BYTES_MAX;
use super::segment_index::{OpenSegmentState, RecordIndexEntry, SegmentRecordIndex};
use super::segment_store::{SegmentStore, SegmentsById};

/// The largest allowed page size, in bytes.
const PAGE_BYTES_MAX: u32 = 1 << 20;

impl SegmentStore {
    /// Adds entries to the log, in their order and after those of calls that have returned. They are readable at once, and
    /// durable once [`SegmentStore::synced`] says so. After a crash a part of the call's entries may survive: the first ones.
    /// Does not wait for disks.
    ///
    /// # Errors
    /// When an entry contradicts the store's state, the write queue is full, or the store has stopped. Nothing is appended then.
    pub fn append(&self, entries: Vec<StoreLogEntry>) -> Result<AppendedLogEnd, SegmentStoreError> {
        let log = self.log();
        log.progress.check()?;
        let mut queue = log.queue();
        let registry = &self.inner.registry;
        {
            let registry = registry.read().unwrap_or_else(PoisonError::into_inner);
            check(&registry, &entries)?;
        }
        if queue.waiting_bytes() > QUEUE_BYTES_MAX {
            return Err(SegmentStoreError::Overloaded);
        }
        for entry in entries {
            self.take(&mut queue, entry);
        }
        if queue.gatherings == 0 {
            log.wake_writer();
        }
        Ok(queue.end())
    }

    /// Returns a guard that makes the following appends share one write and fsync.
    pub(crate) fn gather(&self) -> AppendBatchGuard<'_> {
        self.log().gather()
    }

    fn take(&self, queue: &mut PendingLogWrites, entry: StoreLogEntry) {
        match entry {
            StoreLogEntry::Create {
                segment,
                page_bytes,
            } => self.take_create(queue, segment, page_bytes),
            StoreLogEntry::Drop { segment } => self.take_drop(queue, &segment),
            StoreLogEntry::Record { segment, record } => {
                let segment = self.known(&segment);
                self.take_record(queue, &segment, record);
            }
            StoreLogEntry::State { segment, bytes } => {
                let segment = self.known(&segment);
                let mut index = segment.index();
                let (at, _) = queue.push(segment.number, SegmentLogFrameKind::State, |out| {
                    out.extend_from_slice(&bytes);
                });
                index.state = Some(bytes);
                index.state_at = at;
                index.damage = None;
            }
            StoreLogEntry::Discard {
                segment,
                above,
                below_epoch,
            } => {
                let segment = self.known(&segment);
                let mut index = segment.index();
                queue.push(segment.number, SegmentLogFrameKind::Discard, |out| {
                    put_discard(out, above, below_epoch);
                });
                index.discard(above, below_epoch);
            }
        }
    }

    fn known(&self, segment: &SegmentId) -> Arc<OpenSegmentState> {
        let registry = self.inner.registry.read();
        let registry = registry.unwrap_or_else(PoisonError::into_inner);
        Arc::clone(registry.get(segment).expect("entries were checked"))
    }

    fn take_create(&self, queue: &mut PendingLogWrites, id: SegmentId, page_bytes: u32) {
        let number = queue.next_number;
        queue.next_number += 1;
        let (create_at, _) = queue.push(number, SegmentLogFrameKind::Create, |out| {
            put_create(out, &id, page_bytes);
        });
        let mut index = SegmentRecordIndex::default();
        index.create_at = create_at;
        let segment = OpenSegmentState::new(
            id.clone(),
            number,
            page_bytes,
            index,
            CowLayerStack::own(number),
            0,
        );
        let registry = self.inner.registry.write();
        let mut registry = registry.unwrap_or_else(PoisonError::into_inner);
        registry.insert(id, Arc::new(segment));
    }

    fn take_drop(&self, queue: &mut PendingLogWrites, id: &SegmentId) {
        let registry = self.inner.registry.write();
        let mut registry = registry.unwrap_or_else(PoisonError::into_inner);
        let segment = registry.remove(id).expect("entries were checked");
        queue.push(segment.number, SegmentLogFrameKind::Drop, |_| ());
        let mut index = segment.index();
        index.dropped = true;
        index.clear();
        drop(index);
        self.dropped().push(segment);
    }

    pub(super) fn take_record(
        &self,
        queue: &mut PendingLogWrites,
        segment: &Arc<OpenSegmentState>,
        record: RedoRecord,
    ) {
        let mut index = segment.index();
        let header = record.header;
        let page = record.page;
        if header.lsn <= index.coalesced_to {
            return;
        }
        let (position, len) = queue.push(segment.number, SegmentLogFrameKind::Record, |out| {
            put_encrypted_record(out, &record, &self.log().options.cipher);
        });
        let payload = record.change.payload_bytes();
        index.insert(RecordIndexEntry {
            header,
            page,
            position,
            len,
            record: Some(record),
        });
        drop(index);
        let cache = &self.log().cache;
        cache.hold(Arc::downgrade(segment), header.lsn, position, payload);
    }
}

/// Validates each entry against the store's state, including the effects of the entries before it.
fn check(registry: &SegmentsById, entries: &[StoreLogEntry]) -> Result<(), SegmentStoreError> {
    // The page size of each segment that these entries create; none for those that they drop.
    let mut changed: HashMap<&SegmentId, Option<u32>> = HashMap::new();
    let page_bytes = |changed: &HashMap<&SegmentId, Option<u32>>, id: &SegmentId| {
        let stored = || registry.get(id).map(|segment| segment.page_bytes);
        changed.get(id).copied().unwrap_or_else(stored)
    };
    for entry in entries {
        let id = entry.segment();
        let there = page_bytes(&changed, id);
        let unknown = || SegmentStoreError::UnknownSegment(id.clone());
        match entry {
            StoreLogEntry::Create { page_bytes, .. } => {
                if there.is_some() {
                    return Err(SegmentStoreError::SegmentExists(id.clone()));
                }
                if *page_bytes == 0 || *page_bytes > PAGE_BYTES_MAX {
                    return Err(SegmentStoreError::Refused("pages of that size"));
                }
                changed.insert(id, Some(*page_bytes));
            }
            StoreLogEntry::Drop { .. } => {
                there.ok_or_else(unknown)?;
                changed.insert(id, None);
            }
            StoreLogEntry::State { .. } => {
                there.ok_or_else(unknown)?;
            }
            StoreLogEntry::Record { record, .. } => {
                check_record(record, there.ok_or_else(unknown)?)?
            }
            StoreLogEntry::Discard { above, .. } => {
                there.ok_or_else(unknown)?;
                let segment = registry.get(id).filter(|_| !changed.contains_key(id));
                let coalescing_to = segment.map(|segment| segment.index().coalescing_to);
                if coalescing_to.is_some_and(|to| *above < to) {
                    return Err(SegmentStoreError::Refused(
                        "what is coalesced cannot be discarded",
                    ));
                }
            }
        }
    }
    Ok(())
}

fn check_record(record: &RedoRecord, page_bytes: u32) -> Result<(), SegmentStoreError> {
    let page_bytes = page_bytes as usize;
    let fits = match &record.change {
        // Compressed changes are validated only when they are applied to pages, so that commits do not pay for decompression.
        PageChange::Mark | PageChange::Discard | PageChange::CompressedSpans(_) => true,
        PageChange::CompressedImage(bytes) => bytes.plain_bytes() <= page_bytes,
        PageChange::Image(bytes) => bytes.len() <= page_bytes,
        PageChange::Spans(spans) => spans
            .iter()
            .all(|span| span.offset as usize + span.bytes.len() <= page_bytes),
    };
    if !fits {
        return Err(SegmentStoreError::Refused("a change beyond the page's end"));
    }
    if record.header.lsn.0 == 0 || record.header.lsn.0 == u64::MAX {
        return Err(SegmentStoreError::Refused("no record has this LSN"));
    }
    Ok(())
}

impl StoreLogEntry {
    /// The segment that the entry belongs to.
    #[must_use]
    pub fn segment(&self) -> &SegmentId {
        match self {
            StoreLogEntry::Create { segment, .. }
            | StoreLogEntry::Record { segment, .. }
            | StoreLogEntry::State { segment, .. }
            | StoreLogEntry::Discard { segment, .. }
            | StoreLogEntry::Drop { segment } => segment,
        }
    }
}
