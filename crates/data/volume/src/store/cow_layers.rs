//! Segments that share pages: a copy of a segment takes no space but for what changes afterwards.
//!
//! ```text
//!   before        after a fork                       after the copy is gone, folded
//!   own 1         own 2 ──┐   ┌── own 3              own 2
//!                         ▼   ▼
//!                 layer   1 (never changed again)
//! ```
//!
//! Invariants
//! - The layers below a segment's writable layer are read-only. A page is read from the topmost layer that has it.

use std::iter::Peekable;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use crate::protocol::{Lsn, PageId};

use super::error::SegmentStoreError;
use super::page_store::{PageStore, StoredPageVersion};
use super::segment_index::OpenSegmentState;

/// The first number for separately allocated copy-on-write layers. A layer with a lower number has its segment's number.
const FIRST_LAYER: u32 = 1 << 31;

/// Maximum copy-on-write layers of one segment. More would slow every read.
const DEPTH_MAX: usize = 16;

/// Maximum index rows of a shared copy-on-write layer whose page ids are cached in memory.
pub(super) const LISTED_ROWS_MAX: usize = 4_096;

/// The stack of copy-on-write layers that holds a segment's pages.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct CowLayerStack {
    /// The segment's writable copy-on-write layer, which reads search first.
    pub(super) own: u32,
    /// The read-only copy-on-write layers that the segment shares or once shared with clones, in search order.
    pub(super) below: Vec<u32>,
    /// The sorted page ids of each small read-only layer in `below`. Each clone adds a layer to its source, and most layers have
    /// few pages. These lists let a read skip such layers without searching the index.
    #[serde(skip)]
    listed: OnceLock<Vec<Option<Vec<PageId>>>>,
}

impl CowLayerStack {
    fn new(own: u32, below: Vec<u32>) -> CowLayerStack {
        CowLayerStack {
            own,
            below,
            listed: OnceLock::new(),
        }
    }

    pub(super) fn own(number: u32) -> CowLayerStack {
        CowLayerStack::new(number, Vec::new())
    }

    /// The stack of copy-on-write layers for a clone: these layers read-only, below the new writable layer `own`.
    pub(super) fn shared_by(&self, own: u32) -> CowLayerStack {
        CowLayerStack::new(own, self.all().collect())
    }

    /// The stack of copy-on-write layers after the first read-only one is merged into the writable one.
    pub(super) fn folded(&self) -> CowLayerStack {
        CowLayerStack::new(self.own, self.below.iter().skip(1).copied().collect())
    }

    /// Whether the segment's stack of copy-on-write layers has reached its maximum depth.
    pub(super) fn is_deep(&self) -> bool {
        self.below.len() >= DEPTH_MAX
    }

    pub(super) fn all(&self) -> impl Iterator<Item = u32> {
        std::iter::once(self.own).chain(self.below.iter().copied())
    }
}

/// A stored page version, and whether it is in the segment's writable copy-on-write layer.
pub(super) struct LayerPageVersion {
    pub(super) version: StoredPageVersion,
    pub(super) is_own: bool,
}

impl PageStore {
    /// The read-only copy-on-write layers that may contain this page.
    fn below_with(&self, layers: &CowLayerStack, page: PageId) -> impl Iterator<Item = u32> {
        // If a copy-on-write layer's pages cannot be listed, reads search its index instead, and that search reports the
        // corruption.
        let list = |layer: &u32| {
            let rows = self
                .version_ids(*layer, PageId(0))
                .map(|version| version.map(|(page, _)| page))
                .take(LISTED_ROWS_MAX + 1);
            let pages: Vec<PageId> = rows.collect::<Result<_, _>>().ok()?;
            (pages.len() <= LISTED_ROWS_MAX).then_some(pages)
        };
        let listed = layers
            .listed
            .get_or_init(|| layers.below.iter().map(list).collect());
        let has_page = move |pages: &Vec<PageId>| pages.binary_search(&page).is_ok();
        layers
            .below
            .iter()
            .zip(listed)
            .filter_map(move |(layer, pages)| pages.as_ref().is_none_or(has_page).then_some(*layer))
    }

    /// The newest version of a page at or below `at`, from the topmost copy-on-write layer that has one.
    pub(super) fn newest_in(
        &self,
        layers: &CowLayerStack,
        page: PageId,
        at: Lsn,
    ) -> Result<Option<LayerPageVersion>, SegmentStoreError> {
        for layer in std::iter::once(layers.own).chain(self.below_with(layers, page)) {
            if let Some(version) = self.newest(layer, page, at)? {
                let is_own = layer == layers.own;
                return Ok(Some(LayerPageVersion { version, is_own }));
            }
        }
        Ok(None)
    }

    /// Whether a read-only layer has a version of this page, which a zero page would have to mask.
    pub(super) fn is_below(
        &self,
        layers: &CowLayerStack,
        page: PageId,
    ) -> Result<bool, SegmentStoreError> {
        for layer in self.below_with(layers, page) {
            if self.newest(layer, page, Lsn(u64::MAX))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The stored versions of all pages from `from` on, by page and newest first. Each page's come from the topmost copy-on-write
    /// layer that has it.
    pub(super) fn versions_in(
        &self,
        layers: &CowLayerStack,
        from: PageId,
    ) -> impl Iterator<Item = Result<StoredPageVersion, SegmentStoreError>> {
        let of_layer = |layer| self.versions(layer, from);
        LayerMergeIterator::new(layers.all().map(of_layer), |version: &StoredPageVersion| {
            version.page
        })
    }

    /// As [`PageStore::versions_in`], but only each version's page and LSN.
    pub(super) fn version_ids_in(
        &self,
        layers: &CowLayerStack,
        from: PageId,
    ) -> impl Iterator<Item = Result<(PageId, Lsn), SegmentStoreError>> {
        let of_layer = |layer| self.version_ids(layer, from);
        LayerMergeIterator::new(layers.all().map(of_layer), |(page, _): &(PageId, Lsn)| {
            *page
        })
    }

    /// An unused number for a copy-on-write layer.
    pub(super) fn free_layer(&self) -> Result<u32, SegmentStoreError> {
        let highest = self.layers()?.into_iter().max().unwrap_or(0);
        Ok(highest.saturating_add(1).max(FIRST_LAYER))
    }
}

/// Merges the rows of copy-on-write layers in page order. Each page comes only from the topmost layer that has it.
struct LayerMergeIterator<I: Iterator, F> {
    layers: Vec<Peekable<I>>,
    page_of: F,
    last: Option<(PageId, usize)>,
}

impl<T, I, F> LayerMergeIterator<I, F>
where
    I: Iterator<Item = Result<T, SegmentStoreError>>,
    F: Fn(&T) -> PageId,
{
    fn new(layers: impl Iterator<Item = I>, page_of: F) -> LayerMergeIterator<I, F> {
        LayerMergeIterator {
            layers: layers.map(Iterator::peekable).collect(),
            page_of,
            last: None,
        }
    }
}

impl<T, I, F> Iterator for LayerMergeIterator<I, F>
where
    I: Iterator<Item = Result<T, SegmentStoreError>>,
    F: Fn(&T) -> PageId,
{
    type Item = Result<T, SegmentStoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let mut lowest: Option<(PageId, usize)> = None;
            for (index, layer) in self.layers.iter_mut().enumerate() {
                let page = match layer.peek() {
                    None => continue,
                    Some(Err(_)) => return layer.next(),
                    Some(Ok(row)) => (self.page_of)(row),
                };
                if lowest.is_none_or(|(other, _)| page < other) {
                    lowest = Some((page, index));
                }
            }
            let (page, index) = lowest?;
            let row = self.layers[index].next();
            if self.last.is_some_and(|(of, by)| of == page && by != index) {
                continue;
            }
            self.last = Some((page, index));
            return row;
        }
    }
}

/// Whether a segment's stack of copy-on-write layers is still `layers`, as when a page lookup began.
pub(super) fn is_unmoved(segment: &OpenSegmentState, layers: &Arc<CowLayerStack>) -> bool {
    Arc::ptr_eq(layers, &segment.layers())
}
