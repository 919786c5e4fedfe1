//! Rebuilds a segment from a peer's pages, when the peer has already coalesced the missing records.

use std::sync::Arc;
use std::time::Duration;

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::segment_host::SegmentHost;
use crate::protocol::{
    AnnouncedDurablePoint, ChangesToPersist, GossipPullMessage, Lsn, PageId, SegmentId,
    SegmentPageSourceDecision, TruncationHistory,
};
use crate::segment_layout::SegmentNodeAddress;
use crate::segment_rpc::{
    COPY, CopiedPages, PULL, PageCopyRequest, PageCopyResponse, RecordPullRequest,
    RecordPullResponse, STATUS, SegmentRpcError, SegmentStatus,
};

/// Longest wait for a peer's answer.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum bytes of pages in one response to a peer that is rebuilding its segment.
const COPIED_BYTES_MAX: usize = 4 << 20;

impl SegmentHost {
    /// Rebuilds the segment's pages from one of these peers, unless a sibling on this node keeps the pages. True if the segment
    /// made progress.
    pub(super) async fn fill(
        &self,
        cell: &Arc<HostedSegment>,
        peers: &[(SegmentId, SegmentNodeAddress)],
    ) -> bool {
        let _rebasing = cell.rebasing.lock().await;
        if matches!(
            self.pages_duty(&cell.id),
            SegmentPageSourceDecision::RelyOn(_) | SegmentPageSourceDecision::Wait
        ) {
            return false;
        }
        for (peer, place) in peers {
            if !self.can_fill(cell, peer, place).await {
                continue;
            }
            tracing::info!(segment = %cell.id, from = %place.node, "pages are copied from a peer");
            cell.lock().filling = Some(0);
            let filled = self.copy_all(cell, peer, place).await;
            cell.lock().filling = None;
            match filled {
                Ok(()) => return true,
                Err(e) => {
                    tracing::warn!(segment = %cell.id, error = %e, "pages could not be copied from a peer")
                }
            }
        }
        false
    }

    /// Whether this segment can be rebuilt from a peer's pages: the peer must have coalesced its log at least up to this segment's
    /// base LSN. Only the peer's status is queried, because requesting pages would pause its coalescing.
    async fn can_fill(
        &self,
        cell: &HostedSegment,
        peer: &SegmentId,
        place: &SegmentNodeAddress,
    ) -> bool {
        if place.node == self.own && !self.has_pages(peer) {
            return false;
        }
        let status: Result<Option<SegmentStatus>, _> = self
            .caller
            .call(&place.node, place.address, STATUS, peer, CALL_TIMEOUT)
            .await;
        let base = cell.lock().core.base();
        matches!(status, Ok(Some(status)) if status.pages_copied.is_none() && status.coalesced >= base)
    }

    /// Copies all of a peer segment's pages into this segment. The peer pauses coalescing meanwhile.
    async fn copy_all(
        &self,
        cell: &Arc<HostedSegment>,
        peer: &SegmentId,
        place: &SegmentNodeAddress,
    ) -> Result<(), SegmentRpcError> {
        let mut from = PageId(0);
        let mut base = None;
        loop {
            let question = PageCopyRequest {
                segment: peer.clone(),
                from,
            };
            let call = self
                .caller
                .call(&place.node, place.address, COPY, &question, CALL_TIMEOUT);
            let answer: PageCopyResponse = call
                .await
                .map_err(|e| SegmentRpcError::Disk(e.to_string()))?;
            let copied = answer?;
            let first = base.is_none();
            let is_ahead = copied.pages.iter().any(|(_, lsn, _)| *lsn > copied.base);
            if *base.get_or_insert(copied.base) != copied.base || is_ahead {
                let why = String::from("the peer has coalesced while its pages were copied");
                return Err(SegmentRpcError::Disk(why));
            }
            let count = copied.pages.len() as u64;
            let next = copied.next;
            let base = copied.base;
            if first {
                self.learn_from_peer(cell, peer, place, base).await?;
            }
            let store = self.store.clone();
            let segment = cell.id.clone();
            let put = tokio::task::spawn_blocking(move || {
                if first {
                    store.clear_pages(&segment)?;
                }
                store.fill(&segment, &copied.pages)?;
                if next.is_none() {
                    store.set_base(&segment, base)?;
                }
                Ok(())
            });
            put.await
                .expect("putting pages does not panic")
                .map_err(|e| disk(&e))?;
            let mut state = cell.lock();
            state.filling = state.filling.map(|done| done + count);
            match next {
                Some(next) => from = next,
                None => {
                    state.core.rebase(base);
                    return Ok(());
                }
            }
        }
    }

    /// Fetches the VDL and truncation history of the peer whose pages were copied up to `base`.
    async fn learn_from_peer(
        &self,
        cell: &Arc<HostedSegment>,
        peer: &SegmentId,
        place: &SegmentNodeAddress,
        base: Lsn,
    ) -> Result<(), SegmentRpcError> {
        let pull = GossipPullMessage {
            scl: base,
            ..cell.lock().core.pull()
        };
        let question = RecordPullRequest {
            segment: peer.clone(),
            pull,
        };
        let call = self
            .caller
            .call(&place.node, place.address, PULL, &question, CALL_TIMEOUT);
        let answer: RecordPullResponse = call
            .await
            .map_err(|e| SegmentRpcError::Disk(e.to_string()))?;
        let pulled = answer?;
        // The copied pages are as of the LSN `base`. The peer's durable LSN (VDL) may be lower, if another segment on the peer's
        // node served those pages.
        if pulled.complete.vdl < base {
            return Err(SegmentRpcError::Behind(pulled.complete.tail));
        }
        self.learn(cell, pulled.history.as_ref(), pulled.complete)
            .await
    }

    /// Stores another segment's durable LSN (VDL) before its base LSN is adopted. The log truncation history must come with it,
    /// or truncated records below that VDL would pass for valid.
    pub(super) async fn learn(
        &self,
        cell: &Arc<HostedSegment>,
        history: Option<&TruncationHistory>,
        complete: AnnouncedDurablePoint,
    ) -> Result<(), SegmentRpcError> {
        let handed = {
            let mut state = cell.lock();
            let core = state.healthy_core()?;
            let stored = ChangesToPersist {
                state: true,
                ..core.pulled(history, [], complete)
            };
            cell.persist_changes(&mut state, &self.store, &stored, &[])?;
            state.handed
        };
        self.store.synced(handed).await.map_err(|e| disk(&e))
    }

    /// Handles a peer's request to copy a batch of this segment's pages.
    pub(super) async fn give_pages(
        self: Arc<Self>,
        from: PageCopyRequest,
    ) -> Result<PageCopyResponse, String> {
        Ok(self.pages_for(from).await)
    }

    async fn pages_for(&self, from: PageCopyRequest) -> PageCopyResponse {
        let cell = self.page_holder(&from.segment)?;
        cell.lock().pin();
        let _hurry = self.store.suspend_throttling();
        // Lock out coalescing: while it runs, the pages do not match the segment's base LSN.
        let _rebasing = cell.rebasing.lock().await;
        let (base, complete) = {
            let mut state = cell.lock();
            let core = state.healthy_core()?;
            (core.base(), core.complete())
        };
        let store = self.store.clone();
        let segment = cell.id.clone();
        let pages =
            tokio::task::spawn_blocking(move || store.pages(&segment, from.from, COPIED_BYTES_MAX));
        let pages = pages.await.expect("reading pages does not panic");
        let (pages, next) = pages.map_err(|e| disk(&e))?;
        Ok(CopiedPages {
            pages,
            next,
            base,
            complete,
        })
    }
}
