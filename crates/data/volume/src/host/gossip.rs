//! Gossip: segments fetch their missing log records from peers.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::BoxedFuture;

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::rebuild::CALL_TIMEOUT;
use crate::host::segment_host::SegmentHost;
use crate::protocol::{SegmentId, SegmentPageSourceDecision};
use crate::segment_layout::SegmentNodeAddress;
use crate::segment_rpc::{
    PULL, PulledRecords, RecordPullRequest, RecordPullResponse, SegmentRpcError,
};
use crate::store::RecordsAfterLsn;

/// Maximum interval between polls for segments' missing records.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The short timeout of the first attempt to pull records. A failover waits for these pulls, so an unreachable peer must not
/// delay asking the next.
const FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum bytes of records in one gossip response.
const PULLED_BYTES_MAX: usize = 4 << 20;

impl SegmentHost {
    /// Runs the endless gossip loop, in which segments pull their missing log records from peers.
    pub fn run_gossip(self: Arc<Self>) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            loop {
                for cell in self.cells() {
                    let lacks_pages = self.pages_duty(&cell.id) == SegmentPageSourceDecision::Fetch;
                    let mut state = cell.lock();
                    let lacks =
                        state.trouble.is_none() && (lacks_pages || state.core.lacks_records());
                    if lacks && !state.pulling {
                        state.pulling = true;
                        tokio::spawn(self.clone().pull(cell.clone()));
                    }
                }
                tokio::select! {
                    () = self.lacking.notified() => {}
                    () = tokio::time::sleep(POLL_EVERY) => {}
                }
            }
        })
    }

    /// Catches a segment up from its peers. Copies pages only if no peer still has the missing log records.
    async fn pull(self: Arc<Self>, cell: Arc<HostedSegment>) {
        let _pulling = GossipPullGuard(&cell);
        loop {
            let began = Instant::now();
            let mut sources = self.pull_records(&cell, FIRST_TIMEOUT).await;
            if began.elapsed() >= FIRST_TIMEOUT {
                // Retry with the full timeout: the only peer that has the records may be slow.
                sources = self.pull_records(&cell, CALL_TIMEOUT).await;
            }
            if sources.is_empty() && self.pages_duty(&cell.id) == SegmentPageSourceDecision::Fetch {
                sources = self.peers(&cell.id);
            }
            if sources.is_empty() {
                return;
            }
            if !self.fill(&cell, &sources).await {
                // Back off after a fruitless pull, because each RPC from the volume's writer triggers another attempt.
                return tokio::time::sleep(POLL_EVERY).await;
            }
        }
    }

    /// Pulls missing records from one peer after another, until none is missing or no peer helps. Returns the peers that have
    /// coalesced the rest into pages.
    async fn pull_records(
        &self,
        cell: &HostedSegment,
        timeout: Duration,
    ) -> Vec<(SegmentId, SegmentNodeAddress)> {
        let mut without_gain = 0;
        let mut in_pages = Vec::new();
        let peers = self.peers(&cell.id);
        while cell.lock().core.lacks_records() && without_gain < peers.len() {
            let (pull, turn) = {
                let mut state = cell.lock();
                state.next_peer = state.next_peer.wrapping_add(1);
                (state.core.pull(), state.next_peer)
            };
            let (segment, place) = peers[turn % peers.len()].clone();
            let question = RecordPullRequest {
                segment: segment.clone(),
                pull,
            };
            let call = self
                .caller
                .call(&place.node, place.address, PULL, &question, timeout);
            let gained = match call.await {
                Ok(RecordPullResponse::Ok(pulled)) if pulled.coalesced => {
                    in_pages.push((segment, place));
                    false
                }
                Ok(RecordPullResponse::Ok(pulled)) => {
                    self.take_pulled(cell, pulled).unwrap_or(false)
                }
                Ok(RecordPullResponse::Err(_)) | Err(_) => false,
            };
            without_gain = if gained { 0 } else { without_gain + 1 };
            if gained || !cell.lock().core.lacks_records() {
                in_pages.clear();
            }
        }
        in_pages
    }

    /// Stores log records pulled from a peer. True if the end of the segment's gapless log advanced.
    fn take_pulled(
        &self,
        cell: &HostedSegment,
        pulled: PulledRecords,
    ) -> Result<bool, SegmentRpcError> {
        let mut state = cell.lock();
        let before = state.core.scl();
        let headers = pulled.records.iter().map(|record| &record.header);
        let history = pulled.history.as_ref();
        let stored = state
            .healthy_core()?
            .pulled(history, headers, pulled.complete);
        cell.persist_changes(&mut state, &self.store, &stored, &pulled.records)?;
        Ok(state.core.scl() > before)
    }

    /// Handles a peer's gossip request: returns the records after the end of the peer's gapless log (its SCL).
    pub(super) async fn give_records(
        self: Arc<Self>,
        from: RecordPullRequest,
    ) -> Result<RecordPullResponse, String> {
        Ok(self.records_for(from).await)
    }

    async fn records_for(&self, from: RecordPullRequest) -> RecordPullResponse {
        let cell = self.cell(&from.segment)?;
        let (history, complete, handed) = {
            let mut state = cell.lock();
            let core = state.healthy_core()?;
            let reported = (core.history_for(from.pull), core.complete());
            (reported.0, reported.1, state.handed)
        };
        let store = self.store.clone();
        let segment = cell.id.clone();
        let scl = from.pull.scl;
        let following =
            tokio::task::spawn_blocking(move || store.records(&segment, scl, PULLED_BYTES_MAX));
        let following = following.await.expect("reading records does not panic");
        let (records, coalesced) = match following.map_err(|e| disk(&e))? {
            RecordsAfterLsn::Records(records) => (records, false),
            RecordsAfterLsn::Gone { .. } => (Vec::new(), true),
        };
        // Sync before replying, so that the peer never receives data that this segment could still lose.
        self.store.synced(handed).await.map_err(|e| disk(&e))?;
        Ok(PulledRecords {
            history,
            records,
            coalesced,
            complete,
        })
    }
}

/// A guard that, when dropped, marks the segment as no longer fetching records from peers.
struct GossipPullGuard<'a>(&'a HostedSegment);

impl Drop for GossipPullGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().pulling = false;
    }
}
