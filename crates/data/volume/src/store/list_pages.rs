//! Lists the pages that a volume segment stores, each with the LSN of its last change.

use std::collections::BTreeMap;

use crate::protocol::{Lsn, PageId, SegmentId};

use super::cow_layers::is_unmoved;
use super::error::SegmentStoreError;
use super::read::check_age;
use super::segment_index::OpenSegmentState;
use super::segment_store::SegmentStore;

/// A batch of a segment's pages.
#[derive(Debug)]
pub struct PageListing {
    /// The LSN of each page's last change, where it is known. Zeroing a page may leave no trace in the store.
    last_changes: BTreeMap<PageId, Option<Lsn>>,
    /// The page to resume at; none at the end.
    pub next: Option<PageId>,
}

impl PageListing {
    /// All pages, ascending.
    pub fn pages(&self) -> impl Iterator<Item = PageId> {
        self.last_changes.keys().copied()
    }

    /// The pages that may differ from what they were at `since`, which need not be readable any more.
    pub fn changed_after(&self, since: Lsn) -> impl Iterator<Item = PageId> {
        let changes = self.last_changes.iter();
        changes
            .filter_map(move |(page, last)| last.is_none_or(|last| last > since).then_some(*page))
    }
}

impl SegmentStore {
    /// Lists up to `pages_max` pages from `from` on. The list includes every page that is non-zero as of `at`, and may include
    /// all-zero ones. It takes one pass over the index's keys, and blocks on disks.
    ///
    /// # Errors
    /// `TooOld` when versions that old are not kept; else when the segment is unknown or the store has stopped.
    pub fn list_pages(
        &self,
        segment: &SegmentId,
        from: PageId,
        at: Lsn,
        pages_max: usize,
    ) -> Result<PageListing, SegmentStoreError> {
        let segment = self.segment(segment)?;
        self.attempt(|| self.try_list(&segment, from, at, pages_max))
    }

    /// One attempt to list pages. None if the segment's copy-on-write layers changed meanwhile.
    fn try_list(
        &self,
        segment: &OpenSegmentState,
        from: PageId,
        at: Lsn,
        pages_max: usize,
    ) -> Result<Option<PageListing>, SegmentStoreError> {
        // Read the log index before the page store. A record leaves the index only after it is in the page store, so none is
        // missed.
        let waiting = segment.index().pages_waiting(from, at);
        let mut stored: Vec<(PageId, Option<Lsn>)> = Vec::new();
        // If the listing of stored pages hits its limit, leave pages with uncoalesced records beyond that point for the next batch.
        let mut stored_to = None;
        let layers = segment.layers();
        for version in self.inner.pages.version_ids_in(&layers, from) {
            let (page, lsn) = self.log().progress.poison_on_error(version)?;
            let visible = Some(lsn).filter(|lsn| *lsn <= at);
            if let Some((_, newest)) = stored.last_mut().filter(|(last, _)| *last == page) {
                *newest = visible.max(*newest);
            } else if stored.len() == pages_max {
                stored_to = Some(page);
                break;
            } else {
                stored.push((page, visible));
            }
        }
        // Check the LSN after reading. `oldest` is raised before versions are removed, so this detects a concurrent removal.
        check_age(segment, at)?;
        if !is_unmoved(segment, &layers) {
            return Ok(None);
        }
        let mut last_changes = BTreeMap::from_iter(stored);
        for (page, lsn) in waiting {
            if stored_to.is_none_or(|end| page < end) {
                let last = last_changes.entry(page).or_insert(Some(lsn));
                *last = last.map(|stored| stored.max(lsn));
            }
        }
        let next = last_changes.keys().nth(pages_max).copied().or(stored_to);
        if let Some(next) = next {
            last_changes.split_off(&next);
        }
        Ok(Some(PageListing { last_changes, next }))
    }
}
