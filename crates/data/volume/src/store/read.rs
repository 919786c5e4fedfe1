//! Reads from the segment store: pages as of an LSN, and log records.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::protocol::{Lsn, PageId, RedoRecord, RedoRecordHeader, SegmentId};

use super::codec::{get_encrypted_record, open_frame};
use super::cow_layers::is_unmoved;
use super::error::SegmentStoreError;
use super::log_entry::{RecordsAfterLsn, SegmentLsnBounds, SegmentUsage};
use super::page_store::{StoredPageVersion, with_zeros};
use super::segment_index::{OpenSegmentState, RecordIndexEntry};
use super::segment_store::SegmentStore;

/// Maximum attempts at a read. It is retried if its data was moved concurrently.
const READ_ATTEMPTS_MAX: usize = 16;

impl SegmentStore {
    /// A page as the records at or below `at` left it, whole; zeros when it was never written. Blocks on disks.
    ///
    /// # Errors
    /// `TooOld`, `BadPage` and `BadRecord` say that a peer has to be asked; else when the segment is unknown or the store
    /// has stopped.
    pub fn read_page(
        &self,
        segment: &SegmentId,
        page: PageId,
        at: Lsn,
    ) -> Result<Bytes, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| self.try_read(&segment, page, at))
    }

    /// One attempt to read a page. None if its data was moved concurrently.
    fn try_read(
        &self,
        segment: &OpenSegmentState,
        page: PageId,
        at: Lsn,
    ) -> Result<Option<Bytes>, SegmentStoreError> {
        // Read the log index before the page store. A record leaves the index only after it is in the page store, so none is
        // missed.
        let slots = segment.index().of_page(page, at);
        let progress = &self.log().progress;
        let layers = segment.layers();
        let found = progress.poison_on_error(self.inner.pages.newest_in(&layers, page, at))?;
        let found = found.map(|found| (found.version.lsn, self.content(segment, &found.version)));
        if !is_unmoved(segment, &layers) {
            return Ok(None);
        }
        // Check the LSN after reading. `oldest` is raised before versions are removed, so this detects a concurrent removal.
        check_age(segment, at)?;
        let (base, bytes) = match found {
            Some((base, bytes)) => (base, bytes?),
            None => (Lsn(0), Bytes::new()),
        };
        let mut image = with_zeros(&bytes, segment.page_bytes);
        // Skip the records before the page's newest full image, which overwrites their changes.
        let mut records = Vec::new();
        for slot in slots.iter().rev().take_while(|slot| slot.header.lsn > base) {
            let Some(record) = self.record_of(segment, slot)? else {
                return Ok(None);
            };
            let is_complete = record.change.replaces_page();
            records.push(record);
            if is_complete {
                break;
            }
        }
        for record in records.iter().rev() {
            if !record.change.apply(&mut image) {
                return Err(segment.bad_record(record.header.lsn));
            }
        }
        Ok(Some(image.freeze()))
    }

    /// Reads about `bytes_max` bytes of the records above `after`, in LSN order, and at least one if any exists. Uncoalesced
    /// records are always available, and coalesced ones until their log files are removed ([`super::SegmentStoreOptions::log_bytes_kept`]).
    /// Blocks on disks.
    ///
    /// # Errors
    /// When a record is damaged, the segment is unknown or the store has stopped.
    pub fn records(
        &self,
        segment: &SegmentId,
        after: Lsn,
        bytes_max: usize,
    ) -> Result<RecordsAfterLsn, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| {
            let slots: Vec<RecordIndexEntry> = {
                let index = segment.index();
                if after < index.gone_to {
                    let above = index.gone_to;
                    return Ok(Some(RecordsAfterLsn::Gone { above }));
                }
                let mut left = bytes_max;
                let mut first = true;
                let fitting = index.above(after).take_while(|slot| {
                    let fits = first || left >= slot.len as usize;
                    left = left.saturating_sub(slot.len as usize);
                    first = false;
                    fits
                });
                fitting.cloned().collect()
            };
            let mut records = Vec::with_capacity(slots.len());
            for slot in &slots {
                match self.record_of(&segment, slot)? {
                    Some(record) => records.push(record),
                    None => return Ok(None),
                }
            }
            Ok(Some(RecordsAfterLsn::Records(records)))
        })
    }

    /// The headers of the records above `above`, by LSN, as far as they are kept: see [`SegmentStore::records`].
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn headers(
        &self,
        segment: &SegmentId,
        above: Lsn,
    ) -> Result<Vec<RedoRecordHeader>, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let index = segment.index();
        Ok(index.above(above).map(|slot| slot.header).collect())
    }

    /// The LSN range that the segment covers.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn extent(&self, segment: &SegmentId) -> Result<SegmentLsnBounds, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let index = segment.index();
        Ok(SegmentLsnBounds {
            oldest: index.oldest(),
            records_above: index.gone_to,
            coalesced_to: index.coalesced_to,
            last: index.last(),
        })
    }

    /// How many bytes the segment takes.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn usage(&self, segment: &SegmentId) -> Result<SegmentUsage, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let page_bytes = segment.stored_bytes.load(Ordering::Relaxed);
        let index = segment.index();
        Ok(SegmentUsage {
            waiting_bytes: index.waiting_bytes,
            kept_bytes: index.kept_bytes,
            page_bytes,
        })
    }

    /// Reads a stored page version's bytes.
    pub(super) fn content(
        &self,
        segment: &OpenSegmentState,
        version: &StoredPageVersion,
    ) -> Result<Bytes, SegmentStoreError> {
        self.log()
            .progress
            .poison_on_error(self.inner.pages.content(&segment.id, version))
    }

    /// Reads the log record that an index entry points to; none when its log file was removed meanwhile.
    pub(super) fn record_of(
        &self,
        segment: &OpenSegmentState,
        slot: &RecordIndexEntry,
    ) -> Result<Option<RedoRecord>, SegmentStoreError> {
        if let Some(record) = &slot.record {
            return Ok(Some(record.clone()));
        }
        let log = self.log();
        let Some(bytes) = log
            .progress
            .poison_on_error(log.files.read(slot.position, slot.len))?
        else {
            return Ok(None);
        };
        let payload = open_frame(&bytes).and_then(|frame| frame.payload);
        let record =
            payload.and_then(|bytes| get_encrypted_record(bytes, &self.log().options.cipher));
        let lsn = slot.header.lsn;
        let record = record.filter(|record| record.header == slot.header);
        record.map(Some).ok_or_else(|| segment.bad_record(lsn))
    }

    pub(super) fn attempt<T>(
        &self,
        mut read: impl FnMut() -> Result<Option<T>, SegmentStoreError>,
    ) -> Result<T, SegmentStoreError> {
        for _ in 0..READ_ATTEMPTS_MAX {
            if let Some(answer) = read()? {
                return Ok(answer);
            }
        }
        Err(SegmentStoreError::Io(std::io::Error::other(
            "the log moves faster than it is read",
        )))
    }
}

/// Checks that the segment has not been dropped, and still has the page versions for the LSN `at`.
pub(super) fn check_age(segment: &OpenSegmentState, at: Lsn) -> Result<(), SegmentStoreError> {
    let index = segment.index();
    if index.dropped {
        return Err(SegmentStoreError::UnknownSegment(segment.id.clone()));
    }
    if !index.is_read(at) {
        let oldest = index.oldest();
        return Err(SegmentStoreError::TooOld { at, oldest });
    }
    Ok(())
}
