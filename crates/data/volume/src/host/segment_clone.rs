//! Creates a segment as a copy-on-write clone of another volume's segment on the same node.

use crate::host::hosted_segment::{HostedSegment, disk};
use crate::host::segment_host::{SegmentHost, SegmentHostOpenError};
use crate::protocol::{
    AnnouncedDurablePoint, Lsn, RedoRecord, SegmentId, SegmentProtocolState, SegmentStateMachine,
    TruncationHistory,
};
use crate::segment_layout::VolumeSegmentLayout;
use crate::segment_rpc::{PinLsnRequest, PinRetentionScope, SegmentRpcError};
use crate::store::{AppendedLogEnd, RecordsAfterLsn, SegmentStoreError, StoreLogEntry};

/// Maximum bytes of a source segment's records that cloning copies in one append.
const RECORDS_BYTES_MAX: usize = 4 << 20;

/// The source and LSN from which a segment is cloned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentCloneSource {
    /// The segment to clone, which is on the same node.
    pub source: SegmentId,
    /// The clone point: a durable LSN (VDL) of the source volume, and the group's last record at or below it.
    pub complete: AnnouncedDurablePoint,
    /// The id of the read view that pins the clone point until all segments are cloned.
    pub view: u64,
    /// Whether the segment may start empty if it cannot be cloned. That is allowed once a write quorum of its group exists, from
    /// which it then catches up.
    pub or_empty: bool,
}

/// The state of a clone's source segment: the LSN up to which its pages are coalesced, and its log truncations.
struct CloneSourceLogState {
    base: Lsn,
    history: TruncationHistory,
}

impl SegmentHost {
    /// Creates a cloned segment on disk. None if that is not possible yet.
    pub(super) async fn make_fork(
        &self,
        segment: &SegmentId,
        fork: &SegmentCloneSource,
        layout: &VolumeSegmentLayout,
    ) -> Result<Option<AppendedLogEnd>, SegmentHostOpenError> {
        if self.is_forked(segment)? {
            return Ok(Some(AppendedLogEnd::default()));
        }
        if fork.complete.tail == Lsn(0) {
            return Ok(Some(self.make(segment, layout)?));
        }
        match self.try_fork(segment, fork, layout).await {
            Ok(position) => Ok(Some(position)),
            Err(e) if fork.or_empty => {
                tracing::info!(%segment, source = %fork.source, error = ?e, "a segment is filled from its peers instead of being forked");
                Ok(Some(self.make(segment, layout)?))
            }
            Err(e) => {
                tracing::debug!(%segment, source = %fork.source, error = ?e, "a segment cannot be forked yet");
                Ok(None)
            }
        }
    }

    /// Whether a segment's cloning has completed. Its state is written last, and so marks completion.
    fn is_forked(&self, segment: &SegmentId) -> Result<bool, SegmentHostOpenError> {
        let is_there = self.store.has(segment);
        Ok(is_there && self.store.found(segment)?.state.is_some())
    }

    /// Whether another segment of the same protection group was cloned on this node, including its pages.
    fn has_forked_sibling(&self, segment: &SegmentId) -> bool {
        self.store.segments().iter().any(|other| {
            let is_sibling = other != segment && *other == segment.sibling(other.copy);
            is_sibling && self.has_pages(other) && matches!(self.is_forked(other), Ok(true))
        })
    }

    async fn try_fork(
        &self,
        segment: &SegmentId,
        fork: &SegmentCloneSource,
        layout: &VolumeSegmentLayout,
    ) -> Result<AppendedLogEnd, SegmentRpcError> {
        let _hurry = self.store.suspend_throttling();
        let tail = fork.complete.tail;
        self.holds.take(PinLsnRequest {
            volume: fork.source.volume.clone(),
            view: fork.view,
            at: Some(fork.complete.vdl),
            keeps: PinRetentionScope::Records,
        });
        // A clone shares its source's coalesced pages, and copies the remaining log records.
        let is_log_only = !self.has_pages(&fork.source) && self.has_forked_sibling(segment);
        let cell = if is_log_only {
            self.cell(&fork.source)?
        } else {
            self.page_holder(&fork.source)?
        };
        let fork = &SegmentCloneSource {
            source: cell.id.clone(),
            ..fork.clone()
        };
        self.coalesce(&cell).await;
        let source = self.find_source(fork)?;
        self.begin_anew(segment, layout).await?;
        let store = self.store.clone();
        let from = fork.source.clone();
        let to = segment.clone();
        let base = source.base;
        let forked = tokio::task::spawn_blocking(move || {
            if is_log_only {
                store.clear_pages(&to)?;
                store.release_records(&to, base)?;
            } else if base > Lsn(0) {
                store.fork(&from, &to, base)?;
            }
            Ok(())
        });
        let forked: Result<(), SegmentStoreError> = forked.await.expect("forking does not panic");
        forked.map_err(|e| disk(&e))?;
        let mut headers = Vec::new();
        let mut after = base;
        while after < tail {
            let records = self.records_of(&fork.source, after, tail).await?;
            after = records.last().map_or(tail, |record| record.header.lsn);
            headers.extend(records.iter().map(|record| record.header));
            let entries = records.into_iter().map(|record| StoreLogEntry::Record {
                segment: segment.clone(),
                record,
            });
            let position = self.store.append(entries.collect()).map_err(|e| disk(&e))?;
            self.store.synced(position).await.map_err(|e| disk(&e))?;
        }
        let state = SegmentProtocolState {
            promised: source.history.epoch(),
            history: source.history,
            complete: fork.complete,
            ..SegmentProtocolState::default()
        };
        let core = SegmentStateMachine::restore(state, base, headers);
        if core.scl() != tail {
            let why = format!("its records end at {}", core.scl());
            return Err(SegmentRpcError::Disk(why));
        }
        let bytes = HostedSegment::first_state(&core);
        let segment = segment.clone();
        let state = StoreLogEntry::State { segment, bytes };
        self.store.append(vec![state]).map_err(|e| disk(&e))
    }

    /// Checks that the source segment has all records up to the clone point, and nothing newer in its pages.
    fn find_source(
        &self,
        fork: &SegmentCloneSource,
    ) -> Result<CloneSourceLogState, SegmentRpcError> {
        let AnnouncedDurablePoint { vdl, tail } = fork.complete;
        let cell = self.cell(&fork.source)?;
        let mut state = cell.lock();
        if state.filling.is_some() {
            let why = "it is being filled from a peer";
            return Err(SegmentRpcError::Disk(String::from(why)));
        }
        let core = state.undamaged()?;
        if !core.reaches(tail) {
            return Err(SegmentRpcError::Behind(core.scl()));
        }
        if core.base() > tail {
            return Err(SegmentRpcError::TooOld);
        }
        Ok(CloneSourceLogState {
            base: core.base(),
            history: core.state().history.up_to(vdl),
        })
    }

    /// Creates an empty segment to clone into, and removes the leftovers of an interrupted cloning attempt.
    async fn begin_anew(
        &self,
        segment: &SegmentId,
        layout: &VolumeSegmentLayout,
    ) -> Result<(), SegmentRpcError> {
        let left = self.cell(segment).ok();
        if let Some(cell) = left {
            let mut state = cell.lock();
            if state.filling.is_some() || state.pulling {
                let why = "what is left of it is being filled from a peer";
                return Err(SegmentRpcError::Disk(String::from(why)));
            }
            state.trouble = Some(String::from("it is being rebuilt"));
        }
        let mut entries = Vec::new();
        {
            let mut cells = self.cells.write().expect("no holder panics");
            cells.remove(segment);
        }
        if self.store.has(segment) {
            let segment = segment.clone();
            entries.push(StoreLogEntry::Drop { segment });
        }
        entries.push(StoreLogEntry::Create {
            segment: segment.clone(),
            page_bytes: layout.page_bytes,
        });
        let position = self.store.append(entries).map_err(|e| disk(&e))?;
        self.store.synced(position).await.map_err(|e| disk(&e))
    }

    /// Reads the next batch of log records from a clone's source segment, up to the LSN `tail`.
    async fn records_of(
        &self,
        source: &SegmentId,
        after: Lsn,
        tail: Lsn,
    ) -> Result<Vec<RedoRecord>, SegmentRpcError> {
        let store = self.store.clone();
        let source = source.clone();
        let read =
            tokio::task::spawn_blocking(move || store.records(&source, after, RECORDS_BYTES_MAX));
        let read = read.await.expect("reading records does not panic");
        match read.map_err(|e| disk(&e))? {
            RecordsAfterLsn::Records(mut records) => {
                records.retain(|record| record.header.lsn <= tail);
                Ok(records)
            }
            RecordsAfterLsn::Gone { .. } => Err(SegmentRpcError::TooOld),
        }
    }
}
