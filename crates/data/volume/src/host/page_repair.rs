//! Repairs a corrupt page by fetching it from a peer.

use std::sync::Arc;

use bytes::Bytes;

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::rebuild::CALL_TIMEOUT;
use crate::host::segment_host::SegmentHost;
use crate::protocol::{Lsn, PageId};
use crate::segment_rpc::{PageReadRequest, PageReadResponse, READ, SegmentRpcError};

impl SegmentHost {
    pub(super) async fn repair_page(
        &self,
        cell: &Arc<HostedSegment>,
        page: PageId,
        version: Lsn,
    ) -> Result<(), SegmentRpcError> {
        tracing::warn!(segment = %cell.id, %page, %version, "a page is damaged and is fetched from a peer");
        // Fail instead of waiting for the lock: a peer whose copy is damaged too would request the page back, and deadlock.
        let Ok(_one) = cell.mending.try_lock() else {
            return Err(SegmentRpcError::Disk(format!("page {page} is damaged")));
        };
        let _hurry = self.store.suspend_throttling();
        // Ask peers for the page as of the damaged version's LSN, and then as of the newest LSN. They may no longer serve the older
        // LSN, even if the page has not changed since.
        let newest = cell.lock().core.coalescible(Lsn(u64::MAX));
        for at in [version, newest] {
            let Some(bytes) = self.page_of_peer(cell, page, at).await else {
                continue;
            };
            let store = self.store.clone();
            let id = cell.id.clone();
            let put = tokio::task::spawn_blocking(move || {
                let lsn = store.version_to_repair(&id, page, version, at)?;
                lsn.map(|lsn| store.put_page(&id, page, lsn, &bytes))
                    .transpose()
            });
            if put
                .await
                .expect("putting a page does not panic")
                .map_err(|e| disk(&e))?
                .is_some()
            {
                return Ok(());
            }
        }
        Err(SegmentRpcError::Disk(format!(
            "page {page} is damaged, and no peer has it as it was at {version}"
        )))
    }

    async fn page_of_peer(&self, cell: &HostedSegment, page: PageId, at: Lsn) -> Option<Bytes> {
        for (segment, place) in self.peers(&cell.id) {
            let question = PageReadRequest {
                segment,
                pages: vec![page],
                at,
            };
            let call = self
                .caller
                .call(&place.node, place.address, READ, &question, CALL_TIMEOUT);
            if let Ok(PageReadResponse::Ok(mut read)) = call.await {
                return read.pop();
            }
        }
        None
    }
}
