//! A storage node's RPC handlers for the writers and readers of Aurora volumes.

use std::sync::Arc;

use bytes::Bytes;

use quorate_base::UnixMillis;

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::segment_host::SegmentHost;
use crate::protocol::{Lsn, PageId, SegmentId, without_zeros};
use crate::segment_rpc::{
    AdoptTruncationsRequest, AppendAck, AppendRequest, PageReadRequest, PageReadResponse,
    SealRequest, SealResponse, SegmentReportRequest, SegmentRpcError,
};
use crate::store::{AppendedLogEnd, SegmentStoreError};

impl SegmentHost {
    /// Handles an append RPC. The work before the first await runs in the order in which the RPCs arrive.
    pub(super) fn append(
        self: Arc<Self>,
        to: AppendRequest,
        may_block: bool,
    ) -> impl Future<Output = Result<Vec<AppendAck>, String>> + Send + 'static {
        let segment = |copy: &u32| SegmentId {
            volume: to.volume.clone(),
            group: to.group,
            copy: *copy,
        };
        let segments = to.copies.iter().map(segment);
        let gathering = self.store.gather();
        let taken: Vec<_> = segments.map(|segment| self.take(&segment, &to)).collect();
        if may_block {
            gathering.write_here();
        }
        drop(gathering);
        let host = self;
        async move {
            let handed = taken.iter().flatten().map(|(_, handed)| *handed).max();
            if let Some(handed) = handed {
                host.store.synced(handed).await.map_err(|e| e.to_string())?;
            }
            Ok(taken.into_iter().map(|taken| Ok(taken?.0)).collect())
        }
    }

    fn take(
        &self,
        segment: &SegmentId,
        to: &AppendRequest,
    ) -> Result<(Lsn, AppendedLogEnd), SegmentRpcError> {
        let cell = self.cell(segment)?;
        let mut state = cell.lock();
        let mut stored = state.healthy_core()?.append(&to.append)?;
        stored.state |= state.is_repaired();
        cell.persist_changes(&mut state, &self.store, &stored, &to.append.records)?;
        if state.core.lacks_records() {
            self.lacking.notify_one();
        }
        let vdl = state.core.complete().vdl;
        state.times.note_vdl(vdl, UnixMillis::now());
        Ok((state.core.scl(), state.handed))
    }

    pub(super) fn seal(
        self: Arc<Self>,
        of: SealRequest,
    ) -> impl Future<Output = Result<SealResponse, String>> + Send + 'static {
        let sealed = self.cell(&of.segment).and_then(|cell| {
            let mut state = cell.lock();
            let (sealed, stored) = state.undamaged()?.seal(of.epochs)?;
            cell.persist_changes(&mut state, &self.store, &stored, &[])?;
            Ok((sealed, state.handed))
        });
        let host = self;
        async move {
            Ok(match sealed {
                Ok((sealed, handed)) => {
                    host.store.synced(handed).await.map_err(|e| e.to_string())?;
                    Ok(sealed)
                }
                Err(e) => Err(e),
            })
        }
    }

    /// Reports a segment's records and state, once they are synced to disk.
    pub(super) async fn survey(
        self: Arc<Self>,
        of: SegmentReportRequest,
    ) -> Result<SealResponse, String> {
        let reported = self.cell(&of.segment).and_then(|cell| {
            let mut state = cell.lock();
            let reported = state.undamaged()?.survey(of.membership)?;
            Ok((reported, state.handed))
        });
        Ok(match reported {
            Ok((reported, handed)) => {
                self.store.synced(handed).await.map_err(|e| e.to_string())?;
                Ok(reported)
            }
            Err(e) => Err(e),
        })
    }

    pub(super) fn adopt(
        self: Arc<Self>,
        by: AdoptTruncationsRequest,
    ) -> impl Future<Output = Result<AppendAck, String>> + Send + 'static {
        let adopted = self.cell(&by.segment).and_then(|cell| {
            let mut state = cell.lock();
            let stored = state.healthy_core()?.adopt(&by.adopt)?;
            cell.persist_changes(&mut state, &self.store, &stored, &[])?;
            if state.core.lacks_records() {
                self.lacking.notify_one();
            }
            Ok((state.core.scl(), state.handed))
        });
        let host = self;
        async move {
            Ok(match adopted {
                Ok((scl, handed)) => {
                    host.store.synced(handed).await.map_err(|e| e.to_string())?;
                    Ok(scl)
                }
                Err(e) => Err(e),
            })
        }
    }

    pub(super) async fn read(
        self: Arc<Self>,
        from: PageReadRequest,
        may_block: bool,
    ) -> Result<PageReadResponse, String> {
        let cell = match self.page_holder(&from.segment) {
            Ok(cell) => cell,
            Err(e) => return Ok(Err(e)),
        };
        {
            let mut state = cell.lock();
            let core = match state.healthy_core() {
                Ok(core) => core,
                Err(e) => return Ok(Err(e)),
            };
            if !core.reaches(from.at) {
                return Ok(Err(SegmentRpcError::Behind(core.scl())));
            }
        }
        let mut pages = Vec::with_capacity(from.pages.len());
        let mut rest = &from.pages[..];
        while !rest.is_empty() {
            let (read, why) = self
                .read_some(&cell, rest.to_vec(), from.at, may_block)
                .await;
            rest = &rest[read.len()..];
            pages.extend(read);
            match why {
                None => {}
                Some(SegmentStoreError::BadPage { page, version, .. }) => {
                    if let Err(e) = self.repair_page(&cell, page, version).await {
                        return Ok(Err(e));
                    }
                }
                Some(e) => return Ok(Err(disk(&e))),
            }
        }
        Ok(Ok(pages))
    }

    /// Reads a segment's pages in order, and stops at the first failure. Returns the pages read and the error.
    async fn read_some(
        &self,
        cell: &Arc<HostedSegment>,
        pages: Vec<PageId>,
        at: Lsn,
        may_block: bool,
    ) -> (Vec<Bytes>, Option<SegmentStoreError>) {
        let store = self.store.clone();
        let segment = cell.id.clone();
        let read = move || {
            let mut read = Vec::with_capacity(pages.len());
            for page in pages {
                match store.read_page(&segment, page, at) {
                    Ok(bytes) => read.push(bytes.slice(..without_zeros(&bytes).len())),
                    Err(e) => return (read, Some(e)),
                }
            }
            (read, None)
        };
        if may_block {
            return read();
        }
        let reading = tokio::task::spawn_blocking(read);
        reading.await.expect("reading does not panic")
    }
}
