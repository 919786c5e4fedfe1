//! Lists the pages that a volume segment stores, and checks which may have changed since an LSN.

use std::collections::BTreeSet;

use crate::protocol::{Lsn, PageId, SegmentId};

use super::cow_layers::is_unmoved;
use super::error::SegmentStoreError;
use super::read::check_age;
use super::segment_index::OpenSegmentState;
use super::segment_store::SegmentStore;

/// A batch of page ids, and the page to resume at; none at the end.
type StoredPageIdBatch = (Vec<PageId>, Option<PageId>);

impl SegmentStore {
    /// Lists up to `pages_max` pages from `from` on, ascending, and returns the page to resume at. The list includes every page
    /// that is non-zero as of `at`, and may include all-zero ones. Blocks on disks.
    ///
    /// # Errors
    /// `TooOld` when versions that old are not kept; else when the segment is unknown or the store has stopped.
    pub fn list_pages(
        &self,
        segment: &SegmentId,
        from: PageId,
        at: Lsn,
        pages_max: usize,
    ) -> Result<StoredPageIdBatch, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| self.try_list(&segment, from, at, pages_max))
    }

    /// Whether a page as of `at` may differ from what it was at `since`, which need not be readable any more. Blocks on disks.
    ///
    /// # Errors
    /// As [`SegmentStore::list_pages`].
    pub fn may_have_changed(
        &self,
        segment: &SegmentId,
        page: PageId,
        since: Lsn,
        at: Lsn,
    ) -> Result<bool, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| {
            // Read the log index before the page store. A record leaves the index only after it is in the page store, so none is
            // missed.
            let waiting = segment
                .index()
                .of_page(page, at)
                .last()
                .map(|slot| slot.header.lsn);
            let layers = segment.layers();
            let stored = self
                .log()
                .progress
                .poison_on_error(self.inner.pages.newest_in(&layers, page, at))?;
            check_age(&segment, at)?;
            // A page without any stored version counts as changed: zeroing a page may leave no trace in the store.
            let last = waiting.max(stored.map(|stored| stored.version.lsn));
            Ok(is_unmoved(&segment, &layers).then(|| last.is_none_or(|last| last > since)))
        })
    }

    /// One attempt to list pages. None if the segment's copy-on-write layers changed meanwhile.
    fn try_list(
        &self,
        segment: &OpenSegmentState,
        from: PageId,
        at: Lsn,
        pages_max: usize,
    ) -> Result<Option<StoredPageIdBatch>, SegmentStoreError> {
        // Read the log index before the page store. A record leaves the index only after it is in the page store, so none is
        // missed.
        let mut pages: BTreeSet<PageId> = segment.index().pages_waiting(from, at);
        let mut seen = 0;
        let mut last = None;
        // If the listing of stored pages hits its limit, leave pages with uncoalesced records beyond that point for the next batch.
        let mut stored_to = None;
        let layers = segment.layers();
        for page in self.inner.pages.pages_stored_in(&layers, from) {
            let page = self.log().progress.poison_on_error(page)?;
            if last == Some(page) {
                continue;
            }
            last = Some(page);
            if seen == pages_max {
                stored_to = Some(page);
                break;
            }
            seen += 1;
            pages.insert(page);
        }
        // Check the LSN after reading. `oldest` is raised before versions are removed, so this detects a concurrent removal.
        check_age(segment, at)?;
        if !is_unmoved(segment, &layers) {
            return Ok(None);
        }
        if let Some(end) = stored_to {
            pages.split_off(&end);
        }
        let next = pages.iter().nth(pages_max).copied().or(stored_to);
        if let Some(next) = next {
            pages.split_off(&next);
        }
        Ok(Some((pages.into_iter().collect(), next)))
    }
}
