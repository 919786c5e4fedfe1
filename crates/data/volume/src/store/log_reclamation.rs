//! Log truncation: reclaims old log files.
//!
//! Files are removed oldest first. A file's live data is first rewritten to the log's end and synced. After a crash in between,
//! both copies agree. Old files hold nothing that invalidates newer entries, so they can be removed before later files.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError};

use crate::protocol::{Lsn, RedoRecord};

use super::codec::{SegmentLogFrameKind, put_create, put_damage, put_encrypted_record};
use super::error::SegmentStoreError;
use super::log::PendingLogWrites;
use super::log_entry::AppendedLogEnd;
use super::segment_index::{OpenSegmentState, RecordIndexEntry};
use super::segment_store::SegmentStore;

/// Maximum bytes of live frames that log truncation rewrites in one batch.
const CARRIED_BYTES_MAX: usize = 4 << 20;

/// Maximum ratio of the log's size to its live data. About one byte is rewritten for every two freed.
const LENGTH_PER_NEEDED: u64 = 3;

/// Maximum number of log files while most are small. Each start of the store creates a new file.
const FILES_MAX: usize = 64;

/// The minimum space that a segment takes in the log.
const SEGMENT_BYTES: u64 = 128;

/// The LSN up to which each segment's pages are durable, by segment number.
type PageFlushLsnsBySegment = HashMap<u32, Lsn>;

impl SegmentStore {
    /// Removes the oldest log files while the log exceeds both [`super::SegmentStoreOptions::log_bytes_kept`] and three times its
    /// live data, or has too many small files. Their uncoalesced records and state entries are first rewritten to the log's end.
    /// Also frees the space of segments that were dropped. [`SegmentStore::coalesce`] calls it; a node whose segments only take
    /// states calls it by itself now and then. Blocks on disks.
    ///
    /// # Errors
    /// `BadRecord` when a record that is needed is damaged: repair it. Else when the store has stopped.
    pub fn truncate_log(&self) -> Result<(), SegmentStoreError> {
        let truncating = self.inner.truncating.lock();
        let _one = truncating.unwrap_or_else(PoisonError::into_inner);
        self.log().progress.check()?;
        self.remove_dropped()?;
        if !self.is_long() {
            return Ok(());
        }
        let persisted = self.persist()?;
        while self.is_long() {
            let [start, end, ..] = self.log().files.starts()[..] else {
                return Ok(());
            };
            self.rewrite_live_frames(end, &persisted)?;
            let position = self.log().queue().end();
            self.remove_file(start, end, position)?;
        }
        Ok(())
    }

    /// Bytes of the log's files.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        let end = self.log().queue().end().0;
        end.saturating_sub(self.log().files.start())
    }

    fn is_long(&self) -> bool {
        let needed: u64 = self
            .all_segments()
            .iter()
            .map(|segment| {
                let index = segment.index();
                let state = index.state.as_ref().map_or(0, |state| state.len() as u64);
                index.waiting_bytes + state + SEGMENT_BYTES
            })
            .sum();
        let options = &self.log().options;
        let bytes = self.log_bytes();
        // The store's log counts as fragmented if its bytes would fit into half of `FILES_MAX` full files.
        let in_bits = bytes < options.log_file_bytes * (FILES_MAX as u64 / 2);
        bytes > options.log_bytes_kept.max(LENGTH_PER_NEEDED * needed)
            || (in_bits && self.log().files.starts().len() > FILES_MAX)
    }

    /// Syncs the page store, and returns the LSN up to which each segment's pages are durable.
    fn persist(&self) -> Result<PageFlushLsnsBySegment, SegmentStoreError> {
        let coalesced = self.all_segments().into_iter();
        let coalesced = coalesced.map(|segment| (segment.number, segment.index().coalesced_to));
        let coalesced = coalesced.collect();
        self.log()
            .progress
            .poison_on_error(self.inner.pages.persist())?;
        Ok(coalesced)
    }

    /// Rewrites all live frames before `end` to the end of the log, so that the old files can be deleted.
    fn rewrite_live_frames(
        &self,
        end: u64,
        persisted: &PageFlushLsnsBySegment,
    ) -> Result<(), SegmentStoreError> {
        for segment in self.all_segments() {
            let coalesced_to = persisted.get(&segment.number).copied();
            self.step()?;
            self.carry_identity(&segment, end);
            self.carry_records(&segment, end, coalesced_to.unwrap_or_default())?;
        }
        Ok(())
    }

    fn carry_identity(&self, segment: &OpenSegmentState, end: u64) {
        let log = self.log();
        let mut queue = log.queue();
        let mut index = segment.index();
        if index.dropped {
            return;
        }
        if index.create_at < end {
            let push = |out: &mut Vec<u8>| put_create(out, &segment.id, segment.page_bytes);
            index.create_at = queue
                .push(segment.number, SegmentLogFrameKind::Create, push)
                .0;
        }
        let state = index.state.clone().filter(|_| index.state_at < end);
        if let Some(state) = &state {
            let push = |out: &mut Vec<u8>| out.extend_from_slice(state);
            index.state_at = queue
                .push(segment.number, SegmentLogFrameKind::State, push)
                .0;
        }
        // On replay, a protocol state entry clears the segment's recorded damage. So rewrite the damage entry after it.
        if let Some((damage, at)) = index.damage
            && (at < end || state.is_some())
        {
            let push = |out: &mut Vec<u8>| put_damage(out, &damage);
            let at = queue
                .push(segment.number, SegmentLogFrameKind::Damage, push)
                .0;
            index.damage = Some((damage, at));
        }
        log.wake_writer();
    }

    fn carry_records(
        &self,
        segment: &Arc<OpenSegmentState>,
        end: u64,
        coalesced_to: Lsn,
    ) -> Result<(), SegmentStoreError> {
        let mut after = coalesced_to;
        loop {
            let slots = chunk_before(segment, after, end);
            let Some(last) = slots.last() else {
                return Ok(());
            };
            after = last.header.lsn;
            let mut records = Vec::with_capacity(slots.len());
            for slot in &slots {
                // The record cannot vanish meanwhile: only this thread removes log files.
                records.extend(self.record_of(segment, slot)?);
            }
            let mut queue = self.log().queue();
            for (slot, record) in slots.iter().zip(records) {
                self.carry_record(&mut queue, segment, slot, record);
            }
            let position = queue.end();
            drop(queue);
            self.log().wake_writer();
            // Wait for each batch to be synced, which bounds the memory of the rewrite.
            self.synced_blocking(position)?;
        }
    }

    fn carry_record(
        &self,
        queue: &mut PendingLogWrites,
        segment: &Arc<OpenSegmentState>,
        slot: &RecordIndexEntry,
        record: RedoRecord,
    ) {
        let lsn = slot.header.lsn;
        let mut index = segment.index();
        if index.slot(lsn).map(|slot| slot.position) != Some(slot.position) {
            return;
        }
        let push =
            |out: &mut Vec<u8>| put_encrypted_record(out, &record, &self.log().options.cipher);
        let (position, len) = queue.push(segment.number, SegmentLogFrameKind::Record, push);
        let payload = record.change.payload_bytes();
        index.move_to(record, position, len);
        drop(index);
        let cache = &self.log().cache;
        cache.hold(Arc::downgrade(segment), lsn, position, payload);
    }

    fn remove_file(
        &self,
        start: u64,
        end: u64,
        carried: AppendedLogEnd,
    ) -> Result<(), SegmentStoreError> {
        self.step()?;
        self.synced_blocking(carried)?;
        self.step()?;
        for segment in self.all_segments() {
            let mut index = segment.index();
            if let Some(last) = index.last_before(end) {
                index.set_gone(last);
            }
        }
        self.log()
            .progress
            .poison_on_error(self.log().files.remove(start))?;
        self.step()
    }

    fn step(&self) -> Result<(), SegmentStoreError> {
        let step = self.log().options.faults.before_step();
        self.log().progress.poison_on_error(step)
    }

    /// Repairs a damaged log: rewrites all intact data to its end, marks that as the new start, and deletes the older files.
    pub(super) fn heal(&self) -> Result<(), SegmentStoreError> {
        let truncating = self.inner.truncating.lock();
        let _one = truncating.unwrap_or_else(PoisonError::into_inner);
        let persisted = self.persist()?;
        let begin = self.log().queue().end().0;
        self.rewrite_live_frames(begin, &persisted)?;
        let mut queue = self.log().queue();
        for segment in self.all_segments() {
            queue.push(segment.number, SegmentLogFrameKind::Restart, |out| {
                out.extend_from_slice(&begin.to_le_bytes());
            });
        }
        let position = queue.end();
        drop(queue);
        self.log().wake_writer();
        self.synced_blocking(position)?;
        self.remove_files_before(begin, position)
    }

    /// Whether records or pages of an older release may still be unencrypted.
    #[must_use]
    pub fn has_old_data(&self) -> bool {
        !self.inner.mark.is_complete()
    }

    /// Rewrites an older release's records and pages encrypted, and removes their files. Blocks, while the store goes on serving.
    ///
    /// # Errors
    /// When the disk lacks space, or damage keeps a file. It may be called again.
    pub fn encrypt_old_data(&self) -> Result<(), SegmentStoreError> {
        if !self.has_old_data() {
            return Ok(());
        }
        loop {
            self.inner
                .pages
                .check_space(self.log().options.log_bytes_kept)?;
            if !self
                .log()
                .progress
                .poison_on_error(self.inner.pages.encrypt_step())?
            {
                break;
            }
            self.step()?;
        }
        self.inner.pages.erase_old_pages()?;
        let _one = self
            .inner
            .truncating
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        self.inner.pages.check_space(2 * self.log_bytes())?;
        self.persist()?;
        // Rewrite coalesced records too: the archiver and peers may not have read them yet.
        self.rewrite_live_frames(self.inner.opened_at, &PageFlushLsnsBySegment::new())?;
        let position = self.log().queue().end();
        self.remove_files_before(self.inner.opened_at, position)?;
        Ok(self.inner.mark.complete()?)
    }

    fn remove_files_before(
        &self,
        begin: u64,
        position: AppendedLogEnd,
    ) -> Result<(), SegmentStoreError> {
        loop {
            match self.log().files.starts()[..] {
                [start, end, ..] if end <= begin => self.remove_file(start, end, position)?,
                _ => return Ok(()),
            }
        }
    }
}

/// A batch of the records above the LSN `after` whose log position is before `end`.
fn chunk_before(segment: &OpenSegmentState, after: Lsn, end: u64) -> Vec<RecordIndexEntry> {
    let index = segment.index();
    let mut bytes = 0;
    let before = index.above(after).filter(|slot| slot.position < end);
    let fitting = before.take_while(|slot| {
        let fits = bytes < CARRIED_BYTES_MAX;
        bytes += slot.len as usize;
        fits
    });
    fitting.cloned().collect()
}
