//! All segments of one node.
//!
//! Invariant: a response is sent only after the store has synced the state that it reports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, RwLock};

use tokio::sync::Notify;

use quorate_base::NodeId;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcRouter};

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::pinned_lsns::PinnedLsns;
use crate::protocol::{SegmentId, VolumeId};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::segment_rpc::{
    ADOPT, APPEND, AdoptTruncationsRequest, AppendRequest, COPY, HOLD, IS_UNVERIFIED, LIST,
    LIST_CHANGES, LastRecordRequest, LsnTimestampsRequest, PULL, PageCopyRequest, PageListRequest,
    PageReadRequest, PinLsnRequest, READ, RecordPullRequest, SEAL, STATUS, SURVEY, SealRequest,
    SegmentReportRequest, SegmentRpcError, SegmentStatus, TAIL, TIMES,
};
use crate::store::{
    SegmentAtStartup, SegmentStore, SegmentStoreError, SegmentStoreOptions, StoreLogEntry,
};

/// Why a node cannot hold segments.
#[derive(Debug, thiserror::Error)]
pub enum SegmentHostOpenError {
    /// The node's log or page store cannot be opened.
    #[error("the segments of this node cannot be opened: {0}")]
    Store(#[from] SegmentStoreError),
}

/// The segments of one node.
pub struct SegmentHost {
    pub(super) store: SegmentStore,
    pub(super) caller: Arc<RpcClient>,
    pub(super) own: NodeId,
    pub(super) cells: RwLock<BTreeMap<SegmentId, Arc<HostedSegment>>>,
    pub(super) layouts: RwLock<BTreeMap<VolumeId, VolumeSegmentLayout>>,
    pub(super) holds: PinnedLsns,
    /// Segments that were created on this node, but whose data is missing.
    pub(super) lost: Mutex<BTreeSet<SegmentId>>,
    /// Wakes the gossip task when a segment is missing records.
    pub(super) lacking: Notify,
}

impl SegmentHost {
    /// Opens the node's segment log and page store in `folder`. Blocks on disk I/O.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn open(
        folder: &Path,
        own: NodeId,
        caller: Arc<RpcClient>,
        options: SegmentStoreOptions,
    ) -> Result<Arc<SegmentHost>, SegmentHostOpenError> {
        let (store, found) = SegmentStore::open(folder, options)?;
        for segment in found.iter().filter(|found| found.damage.is_some()) {
            tracing::warn!(segment = %segment.segment, damage = ?segment.damage, "a segment's log is damaged");
        }
        let cell = |found: &SegmentAtStartup| {
            let cell = HostedSegment::found(found);
            cell.lock().is_unverified = true;
            (found.segment.clone(), cell)
        };
        Ok(Arc::new(SegmentHost {
            cells: RwLock::new(found.iter().map(cell).collect()),
            store,
            caller,
            own,
            layouts: RwLock::default(),
            holds: PinnedLsns::default(),
            lost: Mutex::default(),
            lacking: Notify::new(),
        }))
    }

    /// Registers the RPC handlers for writers, readers and peers.
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        let host = self.clone();
        router.on(
            APPEND,
            move |from: AuthenticatedRpcCaller, to: AppendRequest| {
                host.clone().append(to, from.is_on_lane())
            },
        );
        let host = self.clone();
        router.on(SEAL, move |_, of: SealRequest| host.clone().seal(of));
        let host = self.clone();
        router.on(IS_UNVERIFIED, move |_, segment: SegmentId| {
            let is_unverified = host
                .cell(&segment)
                .is_ok_and(|cell| cell.lock().is_unverified);
            async move { Ok(is_unverified) }
        });
        let host = self.clone();
        router.on(SURVEY, move |_, of: SegmentReportRequest| {
            host.clone().survey(of)
        });
        let host = self.clone();
        router.on(ADOPT, move |_, by: AdoptTruncationsRequest| {
            host.clone().adopt(by)
        });
        let host = self.clone();
        router.on(
            READ,
            move |caller: AuthenticatedRpcCaller, from: PageReadRequest| {
                host.clone().read(from, caller.is_on_lane())
            },
        );
        let host = self.clone();
        router.on(LIST, move |_, from: PageListRequest| {
            host.clone().list(from)
        });
        let host = self.clone();
        router.on(LIST_CHANGES, move |_, (from, since)| {
            host.clone().list_changes(from, since)
        });
        let host = self.clone();
        router.on(PULL, move |_, from: RecordPullRequest| {
            host.clone().give_records(from)
        });
        let host = self.clone();
        router.on(COPY, move |_, from: PageCopyRequest| {
            host.clone().give_pages(from)
        });
        let host = self.clone();
        router.on(HOLD, move |_, hold: PinLsnRequest| {
            host.holds.take(hold);
            async { Ok(()) }
        });
        let host = self.clone();
        router.on(STATUS, move |_, segment: SegmentId| {
            let status = host.status(&segment);
            async move { Ok(status) }
        });
        let host = self.clone();
        router.on(TAIL, move |_, at: LastRecordRequest| {
            let tail = host.cell(&at.segment).ok();
            let tail = tail.and_then(|cell| cell.lock().core.tail_at(at.lsn));
            async move { Ok(tail) }
        });
        let host = self.clone();
        router.on(TIMES, move |_, times: LsnTimestampsRequest| {
            let cell = host.cell(&times.segment).ok();
            let time_marks = cell.map(|cell| cell.lock().times.above(times.above));
            async move { Ok(time_marks.unwrap_or_default()) }
        });
    }

    pub(super) fn cell(&self, segment: &SegmentId) -> Result<Arc<HostedSegment>, SegmentRpcError> {
        let cells = self.cells.read().expect("no holder panics");
        cells
            .get(segment)
            .cloned()
            .ok_or(SegmentRpcError::Elsewhere)
    }

    pub(super) fn cells(&self) -> Vec<Arc<HostedSegment>> {
        let cells = self.cells.read().expect("no holder panics");
        cells.values().cloned().collect()
    }

    /// The volumes with segments on this node, including those whose segments it has lost.
    #[must_use]
    pub fn volumes(&self) -> BTreeSet<VolumeId> {
        let lost = self.lost.lock().expect("no holder panics").clone();
        let segments = self.store.segments().into_iter().chain(lost);
        segments.map(|segment| segment.volume).collect()
    }

    /// The segments of a volume that are on this node.
    #[must_use]
    pub fn segments(&self, volume: &VolumeId) -> Vec<SegmentId> {
        let cells = self.cells.read().expect("no holder panics");
        let of_volume = cells.keys().filter(|segment| segment.volume == *volume);
        of_volume.cloned().collect()
    }

    /// The other copies of a segment's protection group, with their nodes.
    pub(super) fn peers(&self, segment: &SegmentId) -> Vec<(SegmentId, SegmentNodeAddress)> {
        let layouts = self.layouts.read().expect("no holder panics");
        let layout = layouts.get(&segment.volume);
        let places = layout.and_then(|layout| layout.groups.get(&segment.group));
        let places = places.into_iter().flat_map(|group| &group.places);
        let others = places.filter(|(copy, _)| **copy != segment.copy);
        others
            .map(|(copy, place)| (segment.sibling(*copy), place.clone()))
            .collect()
    }

    /// The segments of a volume that were created on this node, but whose data is missing.
    #[must_use]
    pub fn lost(&self, volume: &VolumeId) -> Vec<SegmentId> {
        let lost = self.lost.lock().expect("no holder panics");
        lost.iter()
            .filter(|segment| segment.volume == *volume)
            .cloned()
            .collect()
    }

    /// Whether a segment on this node has failed permanently: it rejects writes and reads until it is replaced.
    #[must_use]
    pub fn is_beyond_repair(&self, segment: &SegmentId) -> bool {
        self.cell(segment)
            .is_ok_and(|cell| cell.lock().trouble.is_some())
    }

    /// Removes every segment of a volume that is gone.
    ///
    /// # Errors
    /// When the log cannot be written.
    pub fn forget(&self, volume: &VolumeId) -> Result<(), SegmentHostOpenError> {
        let mut cells = self.cells.write().expect("no holder panics");
        self.lost
            .lock()
            .expect("no holder panics")
            .retain(|segment| segment.volume != *volume);
        let of_volume = |segment: &SegmentId| segment.volume == *volume;
        for segment in self.store.segments().into_iter().filter(of_volume) {
            cells.remove(&segment);
            self.store.append(vec![StoreLogEntry::Drop { segment }])?;
        }
        self.layouts
            .write()
            .expect("no holder panics")
            .remove(volume);
        Ok(())
    }

    /// A segment's status; none if it is not on this node.
    #[must_use]
    pub fn status(&self, segment: &SegmentId) -> Option<SegmentStatus> {
        let cell = self.cell(segment).ok()?;
        let usage = self.store.usage(segment).map_err(|e| disk(&e));
        let lacks_pages = self.page_holder(segment).is_err();
        let state = cell.lock();
        let bytes = usage
            .as_ref()
            .map(|usage| usage.waiting_bytes + usage.page_bytes);
        Some(SegmentStatus {
            scl: state.core.scl(),
            membership: state.core.state().membership,
            complete: state.core.complete(),
            coalesced: state.core.base(),
            lacks_records: state.core.lacks_records(),
            page_bytes: usage.as_ref().map_or(0, |usage| usage.page_bytes),
            bytes: bytes.unwrap_or_default(),
            pages_copied: state.filling.or(lacks_pages.then_some(0)),
            trouble: state.why_uncounted().or(usage.err().map(|e| e.to_string())),
        })
    }

    /// Waits until the segment store has failed, and returns the reason. The node should then exit.
    pub async fn stopped(&self) -> String {
        self.store.stopped().await.to_string()
    }

    /// The node's segment store, while that may hold unencrypted data of an older release.
    #[must_use]
    pub fn store_with_old_data(&self) -> Option<SegmentStore> {
        self.store.has_old_data().then(|| self.store.clone())
    }
}
