//! Segments that keep only their log, and rely on the pages of another copy on the same node. `protocol::decide_pages` has the
//! rule.

use std::sync::Arc;

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::segment_host::SegmentHost;
use crate::protocol::{
    PageStorageCandidate, SegmentId, SegmentPageCompleteness, SegmentPageSourceDecision,
    decide_pages,
};
use crate::segment_rpc::SegmentRpcError;

impl SegmentHost {
    /// Whether a segment keeps pages beside its log.
    #[must_use]
    pub fn has_pages(&self, segment: &SegmentId) -> bool {
        self.store.has_pages(segment)
    }

    pub(super) fn pages_duty(&self, segment: &SegmentId) -> SegmentPageSourceDecision {
        let cells: Vec<Arc<HostedSegment>> = {
            let cells = self.cells.read().expect("no holder panics");
            let of_group = cells.range(segment.sibling(0)..=segment.sibling(u32::MAX));
            of_group.map(|(_, cell)| cell.clone()).collect()
        };
        let siblings: Vec<PageStorageCandidate> = cells
            .iter()
            .filter_map(|cell| self.as_sibling(cell))
            .collect();
        let layouts = self.layouts.read().expect("no holder panics");
        let group = layouts
            .get(&segment.volume)
            .and_then(|layout| layout.groups.get(&segment.group));
        let stays = |copy| group.is_some_and(|group| group.membership.keeps(copy));
        let own = siblings.iter().find(|sibling| sibling.copy == segment.copy);
        own.map_or(SegmentPageSourceDecision::Wait, |own| {
            decide_pages(*own, &siblings, stays)
        })
    }

    fn as_sibling(&self, cell: &HostedSegment) -> Option<PageStorageCandidate> {
        let state = cell.lock();
        let pages = match state.filling {
            Some(_) => SegmentPageCompleteness::Filling,
            None if self.has_pages(&cell.id) => SegmentPageCompleteness::Whole,
            None => SegmentPageCompleteness::Absent,
        };
        state.trouble.is_none().then(|| PageStorageCandidate {
            copy: cell.id.copy,
            base: state.core.base(),
            pages,
        })
    }

    /// The segment on this node that serves page reads for `segment`. That is `segment` itself, unless it keeps only its log.
    pub(super) fn page_holder(
        &self,
        segment: &SegmentId,
    ) -> Result<Arc<HostedSegment>, SegmentRpcError> {
        let cell = self.cell(segment)?;
        if self.has_pages(segment) {
            return Ok(cell);
        }
        match self.pages_duty(segment) {
            SegmentPageSourceDecision::RelyOn(page_holder) => {
                self.cell(&segment.sibling(page_holder.copy))
            }
            _ => Err(SegmentRpcError::Disk(String::from(
                "the node has only the log of this group",
            ))),
        }
    }

    /// Drops a segment's pages, since the segment `page_holder` on this node keeps them. Also drops the records that it has
    /// coalesced. The caller holds `HostedSegment::rebasing`.
    pub(super) async fn rely_on(
        &self,
        cell: &Arc<HostedSegment>,
        page_holder: PageStorageCandidate,
    ) -> Result<(), SegmentRpcError> {
        let has_pages = self.has_pages(&cell.id);
        if !has_pages && page_holder.base <= cell.lock().core.base() {
            return Ok(());
        }
        let known = self
            .cell(&cell.id.sibling(page_holder.copy))?
            .lock()
            .core
            .state()
            .clone();
        self.learn(cell, Some(&known.history), known.complete)
            .await?;
        let store = self.store.clone();
        let segment = cell.id.clone();
        let released = tokio::task::spawn_blocking(move || {
            if has_pages {
                store.clear_pages(&segment)?;
            }
            store.release_records(&segment, page_holder.base)?;
            store.truncate_log()
        });
        released
            .await
            .expect("the store does not panic")
            .map_err(|e| disk(&e))?;
        cell.lock().core.rebase(page_holder.base);
        Ok(())
    }
}
