//! One segment on its node: its protocol state machine, and the store position that its responses must wait for.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::host::lsn_timestamps::DurableLsnTimes;
use crate::protocol::{
    ChangesToPersist, Lsn, RedoRecord, SegmentId, SegmentProtocolState, SegmentStateMachine,
};
use crate::segment_rpc::SegmentRpcError;
use crate::store::{
    AppendedLogEnd, SegmentAtStartup, SegmentStore, SegmentStoreError, StoreLogEntry,
};

/// First byte of a stored state: its version.
const STATE_VERSION: u8 = 1;
/// How long a segment coalesces no further after a peer has copied some of its pages.
const PINNED_FOR: Duration = Duration::from_secs(30);
const DAMAGED: &str =
    "records that it had confirmed are lost: it counts again after a writer has refilled it";

/// The in-memory state and locks of one segment, which is one copy of a protection group.
pub(super) struct HostedSegment {
    pub(super) id: SegmentId,
    state: Mutex<HostedSegmentState>,
    /// Held while the segment's pages or base LSN change: by coalescing, by a rebuild from a peer, or by dropping them for a
    /// sibling's.
    pub(super) rebasing: tokio::sync::Mutex<()>,
    /// Held while a corrupt page is fetched from a peer to repair it.
    pub(super) mending: tokio::sync::Mutex<()>,
}

/// A segment's mutable state.
pub(super) struct HostedSegmentState {
    pub(super) core: SegmentStateMachine,
    /// The position in the node's log that must be fsynced before a response may report the segment's state.
    pub(super) handed: AppendedLogEnd,
    /// Coalescing is paused until this time, because a peer is copying pages.
    pub(super) pinned_until: Option<Instant>,
    /// Pages copied so far, while the segment is rebuilt from a peer.
    pub(super) filling: Option<u64>,
    /// Whether the segment is fetching missing records from its peers.
    pub(super) pulling: bool,
    /// The index of the peer from which the segment next fetches missing records.
    pub(super) next_peer: usize,
    /// The failure that keeps the segment from accepting writes and serving reads.
    pub(super) trouble: Option<String>,
    /// The LSNs of the read views for which the last coalescing kept old page versions.
    pub(super) kept_for: Vec<Lsn>,
    /// The times at which durable LSNs (VDLs) were announced.
    pub(super) times: DurableLsnTimes,
    /// Whether no writer has yet confirmed that the segment is complete since its node started. Its disk may have been rolled
    /// back.
    pub(super) is_unverified: bool,
    /// Whether the segment has lost records that it had acknowledged. Recovery ignores it until a writer has refilled it: two
    /// such copies in a quorum of four could hide a write that the other two never had.
    damaged: bool,
}

/// A segment's persistent state, besides its records.
#[derive(Default, Serialize, Deserialize)]
struct PersistedSegmentState {
    state: SegmentProtocolState,
    damaged: bool,
}

impl HostedSegment {
    /// Encodes a new segment's initial persistent state.
    pub(super) fn first_state(core: &SegmentStateMachine) -> Bytes {
        write_kept(&PersistedSegmentState {
            state: core.state().clone(),
            damaged: false,
        })
    }

    /// Builds the in-memory state of a segment that was found on disk at startup.
    pub(super) fn found(found: &SegmentAtStartup) -> Arc<HostedSegment> {
        let state = found.state.as_ref().map(|bytes| read_state(bytes));
        let lost = found
            .damage
            .is_some_and(|damage| damage.state_lost || damage.discards_lost);
        let trouble = match &state {
            _ if lost => Some(String::from(
                "its log is damaged in a part that it had acknowledged: it is not used until it is replaced",
            )),
            Some(Err(e)) => Some(format!("its state cannot be read: {e}")),
            _ => None,
        };
        let kept = state.and_then(Result::ok).unwrap_or_default();
        let headers = found.headers.iter().copied();
        let core = SegmentStateMachine::restore(kept.state, found.coalesced_to, headers);
        let damaged = kept.damaged || found.damage.is_some();
        let id = found.segment.clone();
        HostedSegment::with(id, core, AppendedLogEnd::default(), trouble, damaged)
    }

    fn with(
        id: SegmentId,
        core: SegmentStateMachine,
        handed: AppendedLogEnd,
        trouble: Option<String>,
        damaged: bool,
    ) -> Arc<HostedSegment> {
        let state = HostedSegmentState {
            core,
            handed,
            pinned_until: None,
            filling: None,
            pulling: false,
            next_peer: 0,
            trouble,
            kept_for: Vec::new(),
            times: DurableLsnTimes::default(),
            is_unverified: false,
            damaged,
        };
        Arc::new(HostedSegment {
            id,
            state: Mutex::new(state),
            mending: tokio::sync::Mutex::default(),
            rebasing: tokio::sync::Mutex::default(),
        })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, HostedSegmentState> {
        self.state.lock().expect("no holder panics")
    }

    /// Appends to the node's log the changes that the segment's protocol state machine decided to persist. `records` are the log
    /// records of the request being handled.
    pub(super) fn persist_changes(
        &self,
        state: &mut HostedSegmentState,
        store: &SegmentStore,
        stored: &ChangesToPersist,
        records: &[RedoRecord],
    ) -> Result<(), SegmentRpcError> {
        let mut entries = Vec::with_capacity(stored.records.len() + 1);
        if stored.state {
            entries.push(StoreLogEntry::State {
                segment: self.id.clone(),
                bytes: write_state(state),
            });
        }
        for (above, below_epoch) in &stored.discard {
            entries.push(StoreLogEntry::Discard {
                segment: self.id.clone(),
                above: *above,
                below_epoch: *below_epoch,
            });
        }
        for index in &stored.records {
            entries.push(StoreLogEntry::Record {
                segment: self.id.clone(),
                record: records[*index].clone(),
            });
        }
        if entries.is_empty() {
            return Ok(());
        }
        match store.append(entries) {
            Ok(position) => {
                state.handed = position;
                Ok(())
            }
            Err(e) => {
                // Fail the segment: its in-memory state includes records that the store rejected, and must never be reported.
                state.trouble = Some(format!("its log accepts no more writes: {e}"));
                Err(disk(&e))
            }
        }
    }
}

impl HostedSegmentState {
    /// The segment's protocol state machine, or an error if the segment has failed.
    pub(super) fn healthy_core(&mut self) -> Result<&mut SegmentStateMachine, SegmentRpcError> {
        match &self.trouble {
            Some(trouble) => Err(SegmentRpcError::Disk(trouble.clone())),
            None => Ok(&mut self.core),
        }
    }

    /// The protocol state, or an error if the segment is too damaged to count in a recovery.
    pub(super) fn undamaged(&mut self) -> Result<&mut SegmentStateMachine, SegmentRpcError> {
        if self.damaged {
            return Err(SegmentRpcError::Disk(String::from(DAMAGED)));
        }
        self.healthy_core()
    }

    /// Why the segment does not count towards a recovery's quorum, if so. Catching up from peers alone does not clear damage.
    pub(super) fn why_uncounted(&self) -> Option<String> {
        self.trouble
            .clone()
            .or_else(|| self.damaged.then(|| String::from(DAMAGED)))
    }

    /// Marks the segment as verified and undamaged if it has reached the durable point that a writer just announced. True if the
    /// change must be persisted.
    pub(super) fn is_repaired(&mut self) -> bool {
        let is_filled = self.core.scl() >= self.core.complete().tail;
        self.is_unverified &= !is_filled;
        self.damaged && is_filled && {
            self.damaged = false;
            true
        }
    }

    pub(super) fn pin(&mut self) {
        self.pinned_until = Some(Instant::now() + PINNED_FOR);
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.pinned_until
            .is_some_and(|until| until > Instant::now())
    }
}

pub(super) fn disk(e: &SegmentStoreError) -> SegmentRpcError {
    match e {
        SegmentStoreError::TooOld { .. } => SegmentRpcError::TooOld,
        SegmentStoreError::UnknownSegment(_) => SegmentRpcError::Elsewhere,
        other => SegmentRpcError::Disk(other.to_string()),
    }
}

fn write_state(state: &HostedSegmentState) -> Bytes {
    write_kept(&PersistedSegmentState {
        state: state.core.state().clone(),
        damaged: state.damaged,
    })
}

fn write_kept(kept: &PersistedSegmentState) -> Bytes {
    let mut bytes = vec![STATE_VERSION];
    postcard::to_extend(kept, &mut bytes).expect("states are plain data");
    Bytes::from(bytes)
}

fn read_state(bytes: &[u8]) -> Result<PersistedSegmentState, String> {
    match bytes.split_first() {
        Some((&STATE_VERSION, state)) => postcard::from_bytes(state).map_err(|e| e.to_string()),
        Some((version, _)) => Err(format!("version {version} is not known")),
        None => Err(String::from("it is empty")),
    }
}
