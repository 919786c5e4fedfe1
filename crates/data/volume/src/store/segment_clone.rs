//! Clones a segment copy-on-write, and merges page layers that are no longer shared.
//!
//! Invariants
//! - A copy-on-write layer is removed when no segment uses it. If only one segment uses it, it is merged into that segment's
//!   writable layer.
//! - Changing layers requires the layering lock, and the page write locks of the affected segments.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use crate::protocol::{Lsn, Lz4Bytes, PageId, SegmentId};

use super::cow_layers::CowLayerStack;
use super::error::SegmentStoreError;
use super::page_store::{PageStoreBatch, SegmentMetadata, StoredPageVersion};
use super::segment_index::OpenSegmentState;
use super::segment_store::SegmentStore;

/// The progress of merging a formerly shared copy-on-write layer into a segment's writable layer.
enum CloneLayerMergeProgress {
    /// The merge of copy-on-write layers is unfinished, and resumes at this page.
    To(PageId),
    /// The whole copy-on-write layer has been merged.
    All,
    /// The layer cannot be merged yet, because a reader may still need its older page versions.
    NotYet,
}

impl SegmentStore {
    /// Clones `source` into the empty segment `copy`, sharing its pages copy-on-write. `coalesced_to` is the last record in those
    /// pages. The clone is durable on return. Blocks on disks.
    ///
    /// # Errors
    /// When `source` has coalesced less or more, `copy` holds something, `source` reads through too many layers already, one
    /// of them is unknown, or the store has stopped.
    pub fn fork(
        &self,
        source: &SegmentId,
        copy: &SegmentId,
        coalesced_to: Lsn,
    ) -> Result<(), SegmentStoreError> {
        let source = self.segment(source)?;
        let copy = self.segment(copy)?;
        let _layering = self.lock_layers();
        let _one = source.pages();
        let _other = copy.pages();
        let oldest = {
            let index = source.index();
            if index.coalesced_to != coalesced_to || index.oldest() > coalesced_to {
                return Err(SegmentStoreError::Refused(
                    "a copy as of another record than the pages are",
                ));
            }
            index.oldest()
        };
        let shared = source.layers();
        {
            let index = copy.index();
            if index.coalesced_to != Lsn(0) || copy.layers().all().ne([copy.number]) {
                return Err(SegmentStoreError::Refused(
                    "a copy into a segment that holds something",
                ));
            }
        }
        if shared.is_deep() {
            return Err(SegmentStoreError::Refused(
                "a copy of pages that lie in too many layers",
            ));
        }
        let free = self
            .log()
            .progress
            .poison_on_error(self.inner.pages.free_layer())?;
        let of_source = shared.shared_by(free);
        let of_copy = shared.shared_by(free.saturating_add(1));
        let store = &self.inner.pages;
        let mut batch = store.batch();
        store.put_layers(&mut batch, source.number, &of_source);
        store.put_layers(&mut batch, copy.number, &of_copy);
        let meta = SegmentMetadata {
            id: copy.id.clone(),
            page_bytes: copy.page_bytes,
            coalesced_to,
            oldest,
            stored_bytes: 0,
        };
        store.put_meta(&mut batch, copy.number, &meta);
        if source.index().dropped || copy.index().dropped {
            return Err(SegmentStoreError::UnknownSegment(source.id.clone()));
        }
        self.log().progress.poison_on_error(store.commit(batch))?;
        self.log().progress.poison_on_error(store.persist())?;
        source.set_layers(of_source);
        copy.set_layers(of_copy);
        let mut index = copy.index();
        index.set_base(coalesced_to, oldest);
        index.set_gone(coalesced_to);
        Ok(())
    }

    /// The segments whose next lower copy-on-write layer is no longer shared, and so can be merged into their writable layer.
    #[must_use]
    pub fn foldable(&self) -> Vec<SegmentId> {
        let users = self.layers_in_use();
        let mut all = self.segments();
        all.retain(|id| {
            self.segment(id).is_ok_and(|segment| {
                segment
                    .layers()
                    .below
                    .first()
                    .is_some_and(|layer| users.get(layer) == Some(&1))
            })
        });
        all
    }

    /// Merges up to `pages_max` pages from a no longer shared layer into the segment's own, starting at `from`. Returns where to
    /// resume; none when done. Blocks on disks.
    ///
    /// # Errors
    /// `BadPage` when one is damaged; else when the segment is unknown or the store has stopped.
    pub fn fold(
        &self,
        segment: &SegmentId,
        from: PageId,
        pages_max: usize,
    ) -> Result<Option<PageId>, SegmentStoreError> {
        let segment = self.segment(segment)?;
        let _layering = self.lock_layers();
        let layers = segment.layers();
        let Some(layer) = layers.below.first().copied() else {
            return Ok(None);
        };
        if self.layers_in_use().get(&layer) != Some(&1) {
            return Ok(None);
        }
        let _one = segment.pages();
        match self.fold_pages(&segment, &layers, layer, from, pages_max)? {
            CloneLayerMergeProgress::To(next) => return Ok(Some(next)),
            CloneLayerMergeProgress::NotYet => return Ok(None),
            CloneLayerMergeProgress::All => {}
        }
        let after = layers.folded();
        let store = &self.inner.pages;
        let mut batch = store.batch();
        store.put_layers(&mut batch, segment.number, &after);
        self.log().progress.poison_on_error(store.commit(batch))?;
        self.log().progress.poison_on_error(store.persist())?;
        segment.set_layers(after);
        self.sweep_layers()?;
        Ok(None)
    }

    fn fold_pages(
        &self,
        segment: &OpenSegmentState,
        layers: &CowLayerStack,
        layer: u32,
        from: PageId,
        pages_max: usize,
    ) -> Result<CloneLayerMergeProgress, SegmentStoreError> {
        let store = &self.inner.pages;
        let progress = &self.log().progress;
        let (coalesced_to, kept) = {
            let index = segment.index();
            (index.coalesced_to, index.kept())
        };
        // If deeper copy-on-write layers remain, an all-zero page must be kept, to mask its older versions there.
        let hides = layers.below.len() > 1;
        let mut pages = self.page_batch(segment);
        let mut seen = 0;
        let mut last = None;
        let mut folded = CloneLayerMergeProgress::All;
        for version in store.versions(layer, from) {
            let version = progress.poison_on_error(version)?;
            if last == Some(version.page) {
                continue;
            }
            if seen == pages_max {
                folded = CloneLayerMergeProgress::To(version.page);
                break;
            }
            if version.lsn > kept.lowest() {
                return Ok(CloneLayerMergeProgress::NotYet);
            }
            seen += 1;
            last = Some(version.page);
            let own = store.versions(layers.own, version.page);
            let own = own.take_while(|own| own.as_ref().is_ok_and(|v| v.page == version.page));
            let own: Vec<StoredPageVersion> = progress.poison_on_error(own.collect())?;
            let lowest = own.last().map(|own| own.lsn);
            // Keep the lower copy-on-write layer's page version if a reader's LSN is below all of the segment's own versions.
            let is_needed = lowest.is_none_or(|lowest| kept.needs(version.lsn, lowest));
            if !is_needed || (version.is_zeros() && !hides && own.is_empty()) {
                continue;
            }
            let page = version.page;
            let lsn = version.lsn;
            let bytes = self.content(segment, &version)?;
            pages.batch.put(layers.own, page, lsn, Lz4Bytes::of(&bytes));
            if let Some(by) = lowest {
                let len = bytes.len() as u64;
                store.supersede(&mut pages.batch, layers.own, by, page, lsn, len);
            }
            pages.added += bytes.len() as u64;
        }
        self.commit(pages, coalesced_to, kept.oldest)?;
        Ok(folded)
    }

    /// Removes all that is stored of the segment's pages, and the copy-on-write layers below them that no other segment uses. The
    /// caller holds the layering lock and the page write lock. `batch` takes effect once the segment has no page left.
    pub(super) fn empty_layers(
        &self,
        segment: &OpenSegmentState,
        mut batch: PageStoreBatch,
    ) -> Result<(), SegmentStoreError> {
        let store = &self.inner.pages;
        let progress = &self.log().progress;
        let number = segment.number;
        let shares =
            segment.layers().own != number || progress.poison_on_error(store.is_layer(number))?;
        if !shares {
            progress.poison_on_error(store.remove_pages(number))?;
            store.remove_layers(&mut batch, number);
            return progress.poison_on_error(store.commit(batch));
        }
        // Start a new copy-on-write layer: a clone may still share the layer that has this segment's own number.
        let layers = CowLayerStack::own(progress.poison_on_error(store.free_layer())?);
        store.put_layers(&mut batch, number, &layers);
        progress.poison_on_error(store.commit(batch))?;
        segment.set_layers(layers);
        self.sweep_layers()
    }

    /// Removes the copy-on-write layers that no segment uses. The caller holds the layering lock.
    pub(super) fn sweep_layers(&self) -> Result<(), SegmentStoreError> {
        let store = &self.inner.pages;
        let progress = &self.log().progress;
        let in_use = self.layers_in_use();
        for layer in progress.poison_on_error(store.layers())? {
            if !in_use.contains_key(&layer) {
                progress.poison_on_error(store.remove_layer(layer))?;
            }
        }
        Ok(())
    }

    /// The number of segments that use each copy-on-write layer.
    fn layers_in_use(&self) -> BTreeMap<u32, usize> {
        let mut in_use = BTreeMap::new();
        for segment in self.all_segments() {
            for layer in segment.layers().all() {
                *in_use.entry(layer).or_default() += 1;
            }
        }
        in_use
    }

    /// Takes the lock for changing copy-on-write layers. It comes before any page write lock.
    pub(super) fn lock_layers(&self) -> MutexGuard<'_, ()> {
        let layering = self.inner.layering.lock();
        layering.unwrap_or_else(PoisonError::into_inner)
    }
}
