//! Copies segments page by page, and scrubs pages for corruption.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::protocol::{Lsn, Lz4Bytes, PageId, SegmentId, without_zeros};

use super::cow_layers::{CowLayerStack, is_unmoved};
use super::error::SegmentStoreError;
use super::page_store::{StoredPageVersion, with_zeros};
use super::read::check_age;
use super::segment_index::{OpenSegmentState, UNREADABLE};
use super::segment_store::SegmentStore;

/// Pages in their newest versions, and the page to resume at; none at the end.
pub type PageCopyBatch = (Vec<(PageId, Lsn, Bytes)>, Option<PageId>);

/// Damaged pages with the LSNs of their versions, and the page to resume at; none at the end.
pub type ScrubBatchResult = (Vec<(PageId, Lsn)>, Option<PageId>);

impl SegmentStore {
    /// Repairs a page by storing a peer's version of it, which includes all records at or below `lsn`. Unless it takes the place
    /// of the very version that is damaged, reads of the segment begin at `lsn` from then on. It is on disk once
    /// [`SegmentStore::set_base`] or a later truncation of the log has returned. Blocks on disks.
    ///
    /// # Errors
    /// When `bytes` is longer than a page, the segment is unknown or the store has stopped.
    pub fn put_page(
        &self,
        segment: &SegmentId,
        page: PageId,
        lsn: Lsn,
        bytes: &[u8],
    ) -> Result<(), SegmentStoreError> {
        let segment = self.segment(segment)?;
        if bytes.len() > segment.page_bytes as usize {
            return Err(SegmentStoreError::Refused("a page of that length"));
        }
        let _one = segment.pages();
        let store = &self.inner.pages;
        let mut pages = self.page_batch(&segment);
        let layers = segment.layers();
        let own = layers.own;
        let found = store.newest_in(&layers, page, lsn);
        let found = self.log().progress.poison_on_error(found)?;
        let mut replaces = found.is_some_and(|found| !found.is_own && found.version.lsn == lsn);
        for version in self.versions_of(own, page)? {
            if version.lsn == lsn {
                replaces = true;
                pages.removed += version.len;
            }
            if version.lsn > lsn {
                let by = version.lsn;
                let len = without_zeros(bytes).len() as u64;
                store.supersede(&mut pages.batch, own, by, page, lsn, len);
            }
            if version.lsn < lsn && !replaces {
                pages.batch.remove(own, page, version.lsn);
                pages.removed += version.len;
            }
        }
        let (coalesced_to, oldest) = {
            let mut index = segment.index();
            if !replaces {
                index.begin_at(lsn);
            }
            (index.coalesced_to, index.oldest())
        };
        let bytes = without_zeros(bytes);
        pages.batch.put(own, page, lsn, Lz4Bytes::of(bytes));
        pages.added += bytes.len() as u64;
        self.commit(pages, coalesced_to, oldest)
    }

    /// The LSN under which to store a peer's copy of a page as of `at`, to repair the damaged version. None if a later version of
    /// the page is stored. Blocks on disk I/O.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn version_to_repair(
        &self,
        segment: &SegmentId,
        page: PageId,
        damaged: Lsn,
        at: Lsn,
    ) -> Result<Option<Lsn>, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let changed = segment
            .index()
            .of_page(page, at)
            .last()
            .map(|slot| slot.header.lsn);
        let stored = self
            .log()
            .progress
            .poison_on_error(self.inner.pages.newest_in(&segment.layers(), page, at))?;
        let is_newest = stored.is_some_and(|stored| stored.version.lsn == damaged);
        Ok(is_newest.then(|| changed.unwrap_or_default().max(damaged)))
    }

    /// Adds pages of a peer after [`SegmentStore::clear_pages`], each of them once. Blocks on disks.
    ///
    /// # Errors
    /// When the segment has pages or is unknown, a page is too long, or the store has stopped.
    pub fn fill(
        &self,
        segment: &SegmentId,
        copied: &[(PageId, Lsn, Bytes)],
    ) -> Result<(), SegmentStoreError> {
        let segment = self.segment(segment)?;
        let _one = segment.pages();
        if segment.index().has_pages() {
            return Err(SegmentStoreError::Refused(
                "a copy into a segment that has pages",
            ));
        }
        let mut pages = self.page_batch(&segment);
        let own = segment.layers().own;
        for (page, lsn, bytes) in copied {
            if bytes.len() > segment.page_bytes as usize {
                return Err(SegmentStoreError::Refused("a page of that length"));
            }
            let bytes = without_zeros(bytes);
            pages.batch.put(own, *page, *lsn, Lz4Bytes::of(bytes));
            pages.added += bytes.len() as u64;
        }
        let coalesced_to = segment.index().coalesced_to;
        self.commit(pages, coalesced_to, UNREADABLE)
    }

    fn versions_of(
        &self,
        layer: u32,
        page: PageId,
    ) -> Result<Vec<StoredPageVersion>, SegmentStoreError> {
        let all = self.inner.pages.versions(layer, page);
        let of_page = all.take_while(|version| match version {
            Ok(version) => version.page == page,
            Err(_) => true,
        });
        self.log().progress.poison_on_error(of_page.collect())
    }

    /// Pages from `from` on in their newest stored versions, whole: about `bytes_max` bytes of them, at least one if there is
    /// one. Pages without a row are zeros and left out. They exclude uncoalesced records: the receiver takes the records above
    /// this segment's `coalesced_to` besides. While a peer copies, coalesce nothing above where it began, or the peer misses
    /// changes to the pages that it has already copied. Blocks on disks.
    ///
    /// # Errors
    /// `BadPage` when one is damaged; else when the segment is unknown or the store has stopped.
    pub fn pages(
        &self,
        segment: &SegmentId,
        from: PageId,
        bytes_max: usize,
    ) -> Result<PageCopyBatch, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let part = self.attempt(|| {
            let layers = segment.layers();
            let part = self.collect_pages(&segment, &layers, from, bytes_max)?;
            Ok(is_unmoved(&segment, &layers).then_some(part))
        })?;
        // Fail while the segment's pages are being removed: the peer would mistake the remaining ones for a complete copy.
        check_age(&segment, Lsn(UNREADABLE.0 - 1))?;
        Ok(part)
    }

    fn collect_pages(
        &self,
        segment: &OpenSegmentState,
        layers: &CowLayerStack,
        from: PageId,
        bytes_max: usize,
    ) -> Result<PageCopyBatch, SegmentStoreError> {
        let mut found = Vec::new();
        let mut bytes_left = bytes_max;
        let mut last = None;
        for version in self.inner.pages.versions_in(layers, from) {
            let version = self.log().progress.poison_on_error(version)?;
            if last == Some(version.page) {
                continue;
            }
            if !found.is_empty() && bytes_left < segment.page_bytes as usize {
                return Ok((found, Some(version.page)));
            }
            let page = version.page;
            last = Some(page);
            let lsn = version.lsn;
            let bytes = self.content(segment, &version)?;
            if !bytes.is_empty() {
                found.push((page, lsn, with_zeros(&bytes, segment.page_bytes).freeze()));
                bytes_left = bytes_left.saturating_sub(segment.page_bytes as usize);
            }
        }
        Ok((found, None))
    }

    /// Completes a rebuild by declaring the pages current as of `lsn`: records at or below count as coalesced, reads begin there.
    /// All that was put is on disk when this returns. Blocks on disks.
    ///
    /// # Errors
    /// When more is coalesced already, the segment is unknown or the store has stopped.
    pub fn set_base(&self, segment: &SegmentId, lsn: Lsn) -> Result<(), SegmentStoreError> {
        let segment = self.segment(segment)?;
        let _one = segment.pages();
        let oldest = {
            let _queue = self.log().queue();
            let mut index = segment.index();
            if lsn < index.coalesced_to {
                return Err(SegmentStoreError::Refused("a base below what is coalesced"));
            }
            index.coalescing_to = index.coalescing_to.max(lsn);
            if index.has_pages() {
                index.oldest().max(lsn)
            } else {
                lsn
            }
        };
        self.commit(self.page_batch(&segment), lsn, oldest)?;
        self.log()
            .progress
            .poison_on_error(self.inner.pages.persist())?;
        let mut index = segment.index();
        index.set_coalesced(lsn);
        index.set_gone(lsn);
        index.set_base(lsn, oldest);
        Ok(())
    }

    /// Whether the segment is here, and keeps pages beside its log.
    #[must_use]
    pub fn has_pages(&self, segment: &SegmentId) -> bool {
        self.segment(segment)
            .is_ok_and(|segment| segment.index().has_pages())
    }

    /// Lets a segment without pages drop its records up to `lsn`, which another segment of this store has coalesced. Both
    /// changes reach the disk in that order. Blocks on disks.
    ///
    /// # Errors
    /// When the segment has pages or is unknown, or the store has stopped.
    pub fn release_records(&self, segment: &SegmentId, lsn: Lsn) -> Result<(), SegmentStoreError> {
        let segment = self.segment(segment)?;
        let _one = segment.pages();
        let (lsn, is_linked) = {
            let _queue = self.log().queue();
            let mut index = segment.index();
            if index.has_pages() {
                return Err(SegmentStoreError::Refused(
                    "dropping records that pages need",
                ));
            }
            index.coalescing_to = index.coalescing_to.max(lsn);
            (lsn.max(index.coalesced_to), index.is_linked_to(lsn))
        };
        self.commit(self.page_batch(&segment), lsn, UNREADABLE)?;
        if !is_linked {
            // Persist the new coalesced LSN at once: the segment will report an LSN that its own log could not restore after a
            // crash.
            self.log()
                .progress
                .poison_on_error(self.inner.pages.persist())?;
        }
        let mut index = segment.index();
        index.set_coalesced(lsn);
        if !is_linked {
            index.set_gone(lsn);
        }
        Ok(())
    }

    /// Removes all pages of the segment. It keeps its log, and serves no page until [`SegmentStore::set_base`] completes a
    /// rebuild, also after a restart. Blocks on disks.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn clear_pages(&self, segment: &SegmentId) -> Result<(), SegmentStoreError> {
        let segment = self.segment(segment)?;
        let _layering = self.lock_layers();
        let _one = segment.pages();
        segment.index().begin_at(UNREADABLE);
        segment.stored_bytes.store(0, Ordering::Relaxed);
        let coalesced_to = segment.index().coalesced_to;
        self.commit(self.page_batch(&segment), coalesced_to, UNREADABLE)?;
        self.empty_layers(&segment, self.inner.pages.batch())
    }

    /// Verifies all versions of up to `pages_max` pages, starting at `from`. Returns the corrupt ones, and the page to resume at.
    /// Blocks on disks.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn scrub(
        &self,
        segment: &SegmentId,
        from: PageId,
        pages_max: usize,
    ) -> Result<ScrubBatchResult, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| {
            let layers = segment.layers();
            let scrubbed = self.scrub_layers(&segment, &layers, from, pages_max)?;
            Ok(is_unmoved(&segment, &layers).then_some(scrubbed))
        })
    }

    fn scrub_layers(
        &self,
        segment: &OpenSegmentState,
        layers: &CowLayerStack,
        from: PageId,
        pages_max: usize,
    ) -> Result<ScrubBatchResult, SegmentStoreError> {
        let mut damaged = Vec::new();
        let mut seen = 0;
        let mut last = None;
        for version in self.inner.pages.versions_in(layers, from) {
            let version = self.log().progress.poison_on_error(version)?;
            if last != Some(version.page) {
                if seen == pages_max {
                    return Ok((damaged, Some(version.page)));
                }
                seen += 1;
                last = Some(version.page);
            }
            match self.content(segment, &version) {
                Ok(_) | Err(SegmentStoreError::TooOld { .. }) => {}
                Err(SegmentStoreError::BadPage { .. }) => damaged.push((version.page, version.lsn)),
                Err(e) => return Err(e),
            }
        }
        Ok((damaged, None))
    }

    /// Reclaims some disk space of removed page versions. False if there is nothing to reclaim. Blocks on disks.
    ///
    /// # Errors
    /// When the store has stopped.
    pub fn reclaim(&self) -> Result<bool, SegmentStoreError> {
        self.log().progress.check()?;
        let mut pace = self.pace();
        self.log()
            .progress
            .poison_on_error(self.inner.pages.reclaim(&mut || pace.rest()))
    }

    /// Removes the stored pages of deleted segments, to free their disk space.
    pub(super) fn remove_dropped(&self) -> Result<(), SegmentStoreError> {
        let dropped: Vec<Arc<OpenSegmentState>> = std::mem::take(&mut *self.dropped());
        if dropped.is_empty() {
            return Ok(());
        }
        let _layering = self.lock_layers();
        for segment in dropped {
            let _one = segment.pages();
            let removed = self.inner.pages.remove_segment(segment.number);
            self.log().progress.poison_on_error(removed)?;
        }
        self.sweep_layers()
    }
}
