//! One segment on its node: its protocol state machine, and the store position that its responses must wait for.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::calls::SegmentError;
use crate::host::times::Times;
use crate::protocol::{Lsn, Record, Segment, SegmentId, SegmentState, Stored};
use crate::store::{Entry, FoundSegment, Position, SegmentStore, StoreError};

/// First byte of a stored state: its version.
const STATE_VERSION: u8 = 1;
/// How long a segment coalesces no further after a peer has copied some of its pages.
const PINNED_FOR: Duration = Duration::from_secs(30);
const DAMAGED: &str =
    "records that it had confirmed are lost: it counts again after a writer has refilled it";

/// The in-memory state and locks of one segment, which is one copy of a protection group.
pub(super) struct Cell {
    pub(super) id: SegmentId,
    state: Mutex<CellState>,
    /// Held while the segment's pages or base LSN change: by coalescing, by a rebuild from a peer, or by dropping them for a
    /// sibling's.
    pub(super) rebasing: tokio::sync::Mutex<()>,
    /// Held while a corrupt page is fetched from a peer to repair it.
    pub(super) mending: tokio::sync::Mutex<()>,
}

/// A segment's mutable state.
pub(super) struct CellState {
    pub(super) core: Segment,
    /// The position in the node's log that must be fsynced before a response may report the segment's state.
    pub(super) handed: Position,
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
    pub(super) times: Times,
    /// Whether no writer has yet confirmed that the segment is complete since its node started. Its disk may have been rolled
    /// back.
    pub(super) is_unverified: bool,
    /// Whether the segment has lost records that it had acknowledged. Recovery ignores it until a writer has refilled it: two
    /// such copies in a quorum of four could hide a write that the other two never had.
    damaged: bool,
}

/// A segment's persistent state, besides its records.
#[derive(Default, Serialize, Deserialize)]
struct Kept {
    state: SegmentState,
    damaged: bool,
}

impl Cell {
    /// Encodes a new segment's initial persistent state.
    pub(super) fn first_state(core: &Segment) -> Bytes {
        write_kept(&Kept {
            state: core.state().clone(),
            damaged: false,
        })
    }

    /// Builds the in-memory state of a segment that was found on disk at startup.
    pub(super) fn found(found: &FoundSegment) -> Arc<Cell> {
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
        let core = Segment::found(kept.state, found.coalesced_to, headers);
        let damaged = kept.damaged || found.damage.is_some();
        let id = found.segment.clone();
        Cell::with(id, core, Position::default(), trouble, damaged)
    }

    fn with(
        id: SegmentId,
        core: Segment,
        handed: Position,
        trouble: Option<String>,
        damaged: bool,
    ) -> Arc<Cell> {
        let state = CellState {
            core,
            handed,
            pinned_until: None,
            filling: None,
            pulling: false,
            next_peer: 0,
            trouble,
            kept_for: Vec::new(),
            times: Times::default(),
            is_unverified: false,
            damaged,
        };
        Arc::new(Cell {
            id,
            state: Mutex::new(state),
            mending: tokio::sync::Mutex::default(),
            rebasing: tokio::sync::Mutex::default(),
        })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, CellState> {
        self.state.lock().expect("no holder panics")
    }

    /// Appends to the node's log the changes that the segment's protocol state machine decided to persist. `records` are the log
    /// records of the request being handled.
    pub(super) fn hand_over(
        &self,
        state: &mut CellState,
        store: &SegmentStore,
        stored: &Stored,
        records: &[Record],
    ) -> Result<(), SegmentError> {
        let mut entries = Vec::with_capacity(stored.records.len() + 1);
        if stored.state {
            entries.push(Entry::State {
                segment: self.id.clone(),
                bytes: write_state(state),
            });
        }
        for (above, below_epoch) in &stored.discard {
            entries.push(Entry::Discard {
                segment: self.id.clone(),
                above: *above,
                below_epoch: *below_epoch,
            });
        }
        for index in &stored.records {
            entries.push(Entry::Record {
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

impl CellState {
    /// The segment's protocol state machine, or an error if the segment has failed.
    pub(super) fn healthy_core(&mut self) -> Result<&mut Segment, SegmentError> {
        match &self.trouble {
            Some(trouble) => Err(SegmentError::Disk(trouble.clone())),
            None => Ok(&mut self.core),
        }
    }

    /// The protocol state, or an error if the segment is too damaged to count in a recovery.
    pub(super) fn undamaged(&mut self) -> Result<&mut Segment, SegmentError> {
        if self.damaged {
            return Err(SegmentError::Disk(String::from(DAMAGED)));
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

pub(super) fn disk(e: &StoreError) -> SegmentError {
    match e {
        StoreError::TooOld { .. } => SegmentError::TooOld,
        StoreError::UnknownSegment(_) => SegmentError::Elsewhere,
        other => SegmentError::Disk(other.to_string()),
    }
}

fn write_state(state: &CellState) -> Bytes {
    write_kept(&Kept {
        state: state.core.state().clone(),
        damaged: state.damaged,
    })
}

fn write_kept(kept: &Kept) -> Bytes {
    let mut bytes = vec![STATE_VERSION];
    postcard::to_extend(kept, &mut bytes).expect("states are plain data");
    Bytes::from(bytes)
}

fn read_state(bytes: &[u8]) -> Result<Kept, String> {
    match bytes.split_first() {
        Some((&STATE_VERSION, state)) => postcard::from_bytes(state).map_err(|e| e.to_string()),
        Some((version, _)) => Err(format!("version {version} is not known")),
        None => Err(String::from("it is empty")),
    }
}
