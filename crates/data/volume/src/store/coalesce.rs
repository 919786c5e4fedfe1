//! Coalescing: applies a segment's log records to its stored pages.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::protocol::{Lsn, Lz4Bytes, PageChange, PageId, RedoRecord, SegmentId, without_zeros};

use super::background_throttle::BackgroundThrottle;
use super::error::SegmentStoreError;
use super::page_store::{PageStoreBatch, SegmentMetadata, SupersededVersionKey, with_zeros};
use super::readable_lsns::{LsnsToRetain, ReadableLsns};
use super::segment_index::{OpenSegmentState, RecordIndexEntry};
use super::segment_store::SegmentStore;

/// Maximum pages that one coalescing batch changes; the next constant limits the bytes of their records. The limit counts pages,
/// not records: each batch ends with a sync, and many commits change the same page of the engine's log.
const CHUNK_PAGES_MAX: usize = 1_024;
const CHUNK_BYTES_MAX: usize = 4 << 20;
/// Maximum pages in a coalescing batch while commits have priority. It is smaller, because a batch cannot pause midway.
const YIELDING_PAGES_MAX: usize = 128;

/// Maximum obsolete page versions removed in one batch.
const REMOVED_ROWS_MAX: usize = 128;

/// A batch of page changes for one segment, with the bytes that it adds and removes.
pub(super) struct CoalescedPageBatch<'a> {
    pub(super) segment: &'a OpenSegmentState,
    pub(super) batch: PageStoreBatch,
    pub(super) added: u64,
    pub(super) removed: u64,
}

impl SegmentStore {
    /// Applies the segment's records at or below `up_to` to its pages. Pages stay readable at each LSN from `keep.from` on, and at
    /// those of `keep.points` that were readable before. The caller must ensure that the segment has all records up to `up_to`, and
    /// that no recovery can truncate them. Obsolete log files are then removed, see [`SegmentStore::truncate_log`].
    /// Returns the last record that is coalesced. Blocks on disks; one call for a segment runs at a time.
    ///
    /// # Errors
    /// `BadPage` and `BadRecord`: repair the page or record from a peer, then call again; what came before it is coalesced. Else
    /// when the segment is unknown or the store has stopped.
    pub fn coalesce(
        &self,
        segment: &SegmentId,
        up_to: Lsn,
        keep: &LsnsToRetain,
    ) -> Result<Lsn, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let reached = self.coalesce_pages(&segment, up_to, keep)?;
        self.truncate_log()?;
        Ok(reached)
    }

    fn coalesce_pages(
        &self,
        segment: &Arc<OpenSegmentState>,
        up_to: Lsn,
        keep: &LsnsToRetain,
    ) -> Result<Lsn, SegmentStoreError> {
        let _one = segment.pages();
        let (target, kept) = {
            // Hold the log queue's lock, so that coalescing cannot start between the validation of a log truncation and its effect.
            let _queue = self.log().queue();
            let mut index = segment.index();
            if !index.has_pages() {
                return Err(SegmentStoreError::Refused(
                    "records into pages that are not there",
                ));
            }
            let target = index.last_up_to(up_to);
            index.coalescing_to = index.coalescing_to.max(target);
            index.keep(keep.from.min(target), &keep.points);
            (target, index.kept())
        };
        let mut pace = self.pace();
        // Remove obsolete page versions first: an all-zero page gets no index row, so reads would find a leftover older version.
        self.sweep(segment, &kept, &mut pace)?;
        while self.coalesce_chunk(segment, target, &kept, &mut pace)? {}
        Ok(segment.index().coalesced_to)
    }

    /// Applies one batch of log records, up to `target`, to the segment's pages. False if none were left.
    fn coalesce_chunk(
        &self,
        segment: &Arc<OpenSegmentState>,
        target: Lsn,
        kept: &ReadableLsns,
        pace: &mut BackgroundThrottle<'_>,
    ) -> Result<bool, SegmentStoreError> {
        let pages_max = if pace.yields() {
            YIELDING_PAGES_MAX
        } else {
            CHUNK_PAGES_MAX
        };
        let slots = chunk_of(segment, target, pages_max);
        let Some(last) = slots.last().map(|slot| slot.header.lsn) else {
            return Ok(false);
        };
        let mut by_page: BTreeMap<PageId, Vec<RedoRecord>> = BTreeMap::new();
        for slot in &slots {
            // Retry if log truncation has moved the record: the index then has its new position.
            let record = self.attempt(|| {
                let moved = segment.index().slot(slot.header.lsn).cloned();
                self.record_of(segment, moved.as_ref().unwrap_or(slot))
            })?;
            by_page.entry(record.page).or_default().push(record);
        }
        let mut pages = self.page_batch(segment);
        for (page, records) in by_page {
            self.coalesce_page(&mut pages, page, &records, kept)?;
            pace.rest();
        }
        self.commit(pages, last, kept.oldest)?;
        segment.index().set_coalesced(last);
        Ok(true)
    }

    fn coalesce_page(
        &self,
        pages: &mut CoalescedPageBatch<'_>,
        page: PageId,
        records: &[RedoRecord],
        kept: &ReadableLsns,
    ) -> Result<(), SegmentStoreError> {
        let store = &self.inner.pages;
        let layers = pages.segment.layers();
        let found = store.newest_in(&layers, page, Lsn(u64::MAX));
        let found = self.log().progress.poison_on_error(found)?;
        let base = found.as_ref().map_or(Lsn(0), |found| found.version.lsn);
        // A page version that is shared with a cloned segment is neither removed nor marked as superseded.
        let own = found.as_ref().filter(|found| found.is_own);
        let mut before = own.map(|found| (found.version.lsn, found.version.len));
        let records = &records[records.partition_point(|record| record.header.lsn <= base)..];
        let mut previous: Option<Lz4Bytes> = None;
        // Apply consecutive records together where no reader needs the page versions between them.
        for run in records.chunk_by(|one, next| !kept.needs(one.header.lsn, next.header.lsn)) {
            let lsn = run[run.len() - 1].header.lsn;
            let start = run.iter().rposition(|record| record.change.replaces_page());
            let under = match (start, &previous, &found) {
                (None, Some(previous), _) => previous
                    .plain()
                    .ok_or_else(|| pages.segment.bad_record(lsn))?,
                (None, None, Some(found)) => self.content(pages.segment, &found.version)?,
                _ => bytes::Bytes::new(),
            };
            let bytes = result_of(pages.segment, &under, &run[start.unwrap_or(0)..])?;
            previous = Some(bytes.clone());
            before = self.add_version(pages, page, before, lsn, bytes, kept)?;
        }
        Ok(())
    }

    /// Adds a page version that supersedes `before`. Returns the newest stored version afterwards.
    fn add_version(
        &self,
        pages: &mut CoalescedPageBatch<'_>,
        page: PageId,
        before: Option<(Lsn, u64)>,
        lsn: Lsn,
        bytes: Lz4Bytes,
        kept: &ReadableLsns,
    ) -> Result<Option<(Lsn, u64)>, SegmentStoreError> {
        let store = &self.inner.pages;
        let layers = pages.segment.layers();
        let number = layers.own;
        let before = match before {
            Some((old, len)) if !kept.needs(old, lsn) => {
                pages.batch.remove(number, page, old);
                pages.removed += len;
                None
            }
            Some((old, len)) => {
                store.supersede(&mut pages.batch, number, lsn, page, old, len);
                Some(old)
            }
            None => None,
        };
        let is_below = || {
            self.log()
                .progress
                .poison_on_error(store.is_below(&layers, page))
        };
        let len = bytes.plain_bytes() as u64;
        if len == 0 && !is_below()? {
            // A page without a row reads as zeros. A zero page needs a row only to hide an older version, and loses it with that
            // version.
            if before.is_none() && kept.points.is_empty() {
                return Ok(None);
            }
            store.supersede(&mut pages.batch, number, lsn, page, lsn, 0);
        }
        pages.batch.put(number, page, lsn, bytes);
        pages.added += len;
        Ok(Some((lsn, len)))
    }

    /// Removes the page versions that nobody can read any more. Skips those that a snapshot retains, which may be many and stay for
    /// days.
    fn sweep(
        &self,
        segment: &Arc<OpenSegmentState>,
        kept: &ReadableLsns,
        pace: &mut BackgroundThrottle<'_>,
    ) -> Result<(), SegmentStoreError> {
        let by = kept.unchanged_below(&segment.index().swept);
        let mut next = Some(SupersededVersionKey::first(segment.layers().own, by));
        while let Some(from) = next {
            next = self.remove_superseded(segment, kept, from)?;
            pace.rest();
        }
        let mut index = segment.index();
        index.swept = ReadableLsns {
            oldest: kept.oldest.min(index.coalesced_to),
            points: kept.points.clone(),
        };
        Ok(())
    }

    /// Removes a batch of page versions that nobody can read. Returns where to resume, if any remain.
    fn remove_superseded(
        &self,
        segment: &Arc<OpenSegmentState>,
        kept: &ReadableLsns,
        from: SupersededVersionKey,
    ) -> Result<Option<SupersededVersionKey>, SegmentStoreError> {
        let mut pages = self.page_batch(segment);
        let store = &self.inner.pages;
        let found = store.remove_superseded(&mut pages.batch, from, kept, REMOVED_ROWS_MAX);
        let removed = self.log().progress.poison_on_error(found)?;
        if removed.rows > 0 {
            pages.removed = removed.bytes;
            let coalesced_to = segment.index().coalesced_to;
            self.commit(pages, coalesced_to, kept.oldest)?;
        }
        Ok(removed.next)
    }

    pub(super) fn page_batch<'a>(&self, segment: &'a OpenSegmentState) -> CoalescedPageBatch<'a> {
        CoalescedPageBatch {
            segment,
            batch: self.inner.pages.batch(),
            added: 0,
            removed: 0,
        }
    }

    /// Commits the batch together with the segment's metadata. The caller holds the segment's page write lock.
    pub(super) fn commit(
        &self,
        mut pages: CoalescedPageBatch<'_>,
        coalesced_to: Lsn,
        oldest: Lsn,
    ) -> Result<(), SegmentStoreError> {
        let segment = pages.segment;
        if segment.index().dropped {
            return Err(SegmentStoreError::UnknownSegment(segment.id.clone()));
        }
        let stored = segment.stored_bytes.load(Ordering::Relaxed) + pages.added;
        let stored = stored.saturating_sub(pages.removed);
        let meta = SegmentMetadata {
            id: segment.id.clone(),
            page_bytes: segment.page_bytes,
            coalesced_to,
            oldest,
            stored_bytes: stored,
        };
        let store = &self.inner.pages;
        store.put_meta(&mut pages.batch, segment.number, &meta);
        self.log()
            .progress
            .poison_on_error(store.commit(pages.batch))?;
        segment.stored_bytes.store(stored, Ordering::Relaxed);
        Ok(())
    }
}

/// Applies log records to the page image `under`, and returns the compressed result. A lone record that is already a compressed
/// page image is returned unchanged.
fn result_of(
    segment: &OpenSegmentState,
    under: &[u8],
    records: &[RedoRecord],
) -> Result<Lz4Bytes, SegmentStoreError> {
    if let [only] = records
        && let PageChange::CompressedImage(bytes) = &only.change
    {
        return Ok(bytes.clone());
    }
    let mut image = with_zeros(under, segment.page_bytes);
    for record in records {
        if !record.change.apply(&mut image) {
            return Err(segment.bad_record(record.header.lsn));
        }
    }
    Ok(Lz4Bytes::of(without_zeros(&image)))
}

/// The next batch of log records to apply to pages: up to the LSN `target`, and touching at most `pages_max` pages.
fn chunk_of(segment: &OpenSegmentState, target: Lsn, pages_max: usize) -> Vec<RecordIndexEntry> {
    let index = segment.index();
    let mut bytes = 0;
    let mut pages = HashSet::new();
    let coalesced_to = index.coalesced_to;
    let next = index.above(coalesced_to).take_while(|slot| {
        pages.insert(slot.page);
        let fits = bytes < CHUNK_BYTES_MAX && pages.len() <= pages_max;
        bytes += slot.len as usize;
        fits && slot.header.lsn <= target
    });
    next.cloned().collect()
}
