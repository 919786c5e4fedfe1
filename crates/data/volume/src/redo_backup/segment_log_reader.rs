//! Reads a volume's log directly from its segments, while the writer keeps running.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_region::transport::RpcClient;

use crate::durable_lsn_query::ReadViewLsnPoller;
use crate::protocol::{GossipPullMessage, GroupIndex, Lsn, SegmentId, VolumeEpoch};
use crate::redo_backup::archived_file_format::ArchivedRedoEntry;
use crate::redo_backup::group_log_merge::{GroupLogMerger, RedoMergeStepOutcome};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::segment_rpc::{
    LsnTimestamp, LsnTimestampsRequest, PULL, PinRetentionScope, RecordPullRequest,
    RecordPullResponse, SegmentStatus, TIMES,
};

/// Longest wait for one segment's answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum bytes of log records that one read of the redo log returns.
const GIVEN_BYTES_MAX: usize = 4 << 20;

/// Why reading a volume's log cannot continue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RedoBackupReadError {
    /// The next records were coalesced into pages, and no segment has them any more.
    #[error("the segments no longer keep the log that follows LSN {0}")]
    Gone(Lsn),
    /// The records are temporarily unavailable.
    #[error("the log cannot be read: {0}")]
    Unavailable(String),
}

/// Reads a volume's redo log from its segments.
pub struct BackupRedoReader {
    finder: ReadViewLsnPoller,
    own: NodeId,
}

/// A segment that has all of its group's records up to a durable LSN (VDL).
#[derive(Debug, Clone)]
struct RedoBackupSourceSegment {
    segment: SegmentId,
    place: SegmentNodeAddress,
    /// The LSN of the protection group's last log record at or below the volume durable LSN.
    tail: Lsn,
}

/// How far a volume's log is durable according to its segments, and the segments that have it up to there.
#[derive(Debug, Clone)]
pub struct VolumeDurablePoint {
    /// The volume durable LSN (VDL).
    pub vdl: Lsn,
    /// An upper bound on the LSNs that were acknowledged before the segments were queried. None if some protection group had no
    /// read quorum of three responding segments.
    pub bound: Option<Lsn>,
    holders: BTreeMap<GroupIndex, Vec<RedoBackupSourceSegment>>,
}

impl BackupRedoReader {
    /// Creates a log reader on the node `own`, which prefers segments on that node, then in its zone. `id` must be unique among the
    /// volume's readers.
    #[must_use]
    pub fn new(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        own: NodeId,
        id: u64,
    ) -> BackupRedoReader {
        let finder = ReadViewLsnPoller::new(caller, layout, id);
        BackupRedoReader { finder, own }
    }

    /// Updates the placement of the volume's segments.
    pub fn set_layout(&mut self, layout: VolumeSegmentLayout) {
        self.finder.layout = layout;
    }

    /// Makes the segments retain the log records above an LSN. The retention expires a minute after the last call.
    pub async fn hold(&self, after: Lsn) {
        let finder = &self.finder;
        finder
            .hold_and_keep(Some(after), PinRetentionScope::Records, &BTreeSet::new())
            .await;
    }

    /// Releases the log records that the segments retain for this reader of the volume's log.
    pub async fn release_hold(&self) {
        self.finder.hold(None, &BTreeSet::new()).await;
    }

    /// Queries the segments for the volume's durable LSN (VDL).
    ///
    /// # Errors
    /// `Unavailable` if some group has no responding segment with all records up to the last VDL that it learned.
    pub async fn complete(&self) -> Result<VolumeDurablePoint, RedoBackupReadError> {
        let statuses = self.finder.statuses().await;
        let mut known: BTreeMap<GroupIndex, Lsn> = BTreeMap::new();
        for (segment, status) in statuses.iter().filter(|(_, status)| is_complete(status)) {
            let vdl = known.entry(segment.group).or_default();
            *vdl = status.complete.vdl.max(*vdl);
        }
        let missing = self.finder.layout.groups.keys();
        if let Some(group) = missing.into_iter().find(|group| !known.contains_key(group)) {
            let why = format!("no complete segment of protection group {group} answers");
            return Err(RedoBackupReadError::Unavailable(why));
        }
        let vdl = known.values().copied().min().unwrap_or_default();
        let mut holders: BTreeMap<GroupIndex, Vec<RedoBackupSourceSegment>> = BTreeMap::new();
        for (segment, status) in &statuses {
            let place = self.finder.layout.place(segment.group, segment.copy);
            if let Some(place) = place
                && is_complete(status)
                && status.complete.vdl >= vdl
            {
                holders
                    .entry(segment.group)
                    .or_default()
                    .push(RedoBackupSourceSegment {
                        segment: segment.clone(),
                        place: place.clone(),
                        tail: status.complete.tail,
                    });
            }
        }
        for of_group in holders.values_mut() {
            of_group.sort_by_key(|holder| {
                let node = &holder.place.node;
                (*node != self.own, node.zone() != self.own.zone())
            });
        }
        let bound = self.finder.bound(&statuses);
        Ok(VolumeDurablePoint {
            vdl,
            bound,
            holders,
        })
    }

    /// Starts reading the log after `after`, up to the durable LSN in `complete`. The segments supply the timestamps; `now` stands
    /// in if they lack the final one.
    pub async fn read<'a>(
        &'a self,
        complete: &'a VolumeDurablePoint,
        after: Lsn,
        now: UnixMillis,
    ) -> RedoCursor<'a> {
        let to = complete.vdl.max(after);
        let mut time_marks = self.time_marks(complete, after).await;
        time_marks.retain(|time_mark| time_mark.lsn <= to && time_mark.at <= now);
        if time_marks.last().is_none_or(|last| last.lsn < to) {
            time_marks.push(LsnTimestamp { lsn: to, at: now });
        }
        time_marks.reverse();
        RedoCursor {
            source: self,
            complete,
            walk: GroupLogMerger::new(after, to),
            received: BTreeMap::new(),
            turn: 0,
            time_marks,
        }
    }

    /// The timestamps of the VDLs above an LSN, from the one segment that knows most: different nodes' clocks must not be mixed.
    async fn time_marks(&self, complete: &VolumeDurablePoint, above: Lsn) -> Vec<LsnTimestamp> {
        let mut most = Vec::new();
        let Some(holders) = complete.holders.values().next() else {
            return most;
        };
        for RedoBackupSourceSegment { segment, place, .. } in holders {
            let question = LsnTimestampsRequest {
                segment: segment.clone(),
                above,
            };
            let caller = &self.finder.caller;
            let call = caller.call(&place.node, place.address, TIMES, &question, CALL_TIMEOUT);
            let time_marks: Result<Vec<LsnTimestamp>, _> = call.await;
            let time_marks = time_marks.unwrap_or_default();
            if time_marks.len() > most.len() {
                most = time_marks;
            }
        }
        most
    }
}

/// Whether a segment has all of its group's records up to the durable point that it last heard of.
fn is_complete(status: &SegmentStatus) -> bool {
    status.trouble.is_none() && status.scl >= status.complete.tail
}

/// A sequential read of a volume's log, in progress.
pub struct RedoCursor<'a> {
    source: &'a BackupRedoReader,
    complete: &'a VolumeDurablePoint,
    walk: GroupLogMerger,
    /// The last record received from each group.
    received: BTreeMap<GroupIndex, Lsn>,
    /// The index of the segment to read from first, among a protection group's up-to-date segments.
    turn: usize,
    /// The LSN timestamps that are not yet returned to the log's reader, in reverse order.
    time_marks: Vec<LsnTimestamp>,
}

impl RedoCursor<'_> {
    /// The LSN read so far.
    #[must_use]
    pub fn at(&self) -> Lsn {
        self.walk.at()
    }

    /// The next entries of the log, some megabytes at most; none at the end. The last one of all is a timestamp.
    ///
    /// # Errors
    /// When the next records are unavailable. Entries returned earlier stay valid.
    pub async fn next_entries(&mut self) -> Result<Vec<ArchivedRedoEntry>, RedoBackupReadError> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        while bytes < GIVEN_BYTES_MAX {
            let at = self.walk.at();
            if let Some(time_mark) = self.time_marks.pop_if(|time_mark| time_mark.lsn <= at) {
                if time_mark.lsn == at {
                    entries.push(ArchivedRedoEntry::TimeMark(time_mark));
                }
                continue;
            }
            match self.walk.step() {
                RedoMergeStepOutcome::Record(record) => {
                    bytes += record.change.payload_bytes() + size_of::<ArchivedRedoEntry>();
                    entries.push(ArchivedRedoEntry::Record(record));
                }
                RedoMergeStepOutcome::Missing => self.ask().await?,
                RedoMergeStepOutcome::End => break,
            }
        }
        Ok(entries)
    }

    /// Fetches more log records for each protection group that has none buffered. If none arrive, fetches all groups' records anew
    /// from other segments.
    async fn ask(&mut self) -> Result<(), RedoBackupReadError> {
        let mut came = false;
        for (group, holders) in &self.complete.holders {
            if self.walk.is_offered(*group) {
                continue;
            }
            let after = self.received.get(group).copied();
            let after = after.unwrap_or(self.walk.at()).max(self.walk.at());
            if holders.iter().all(|holder| holder.tail <= after) {
                continue;
            }
            came |= self.ask_group(*group, holders, after).await?;
        }
        if came {
            return Ok(());
        }
        let most = self.complete.holders.values().map(Vec::len).max();
        self.turn += 1;
        self.walk.forget();
        self.received.clear();
        if self.turn > most.unwrap_or_default() {
            let why = format!("no segment has the log after LSN {}", self.walk.at());
            return Err(RedoBackupReadError::Unavailable(why));
        }
        Ok(())
    }

    /// Fetches a protection group's next records from one of its segments. Returns whether any arrived.
    async fn ask_group(
        &mut self,
        group: GroupIndex,
        holders: &[RedoBackupSourceSegment],
        after: Lsn,
    ) -> Result<bool, RedoBackupReadError> {
        let mut gone = 0;
        let turns = (0..holders.len()).map(|n| &holders[(n + self.turn) % holders.len()]);
        for RedoBackupSourceSegment { segment, place, .. } in turns {
            let question = RecordPullRequest {
                segment: segment.clone(),
                pull: GossipPullMessage {
                    history: VolumeEpoch(0),
                    scl: after,
                },
            };
            let caller = &self.source.finder.caller;
            let call = caller.call(&place.node, place.address, PULL, &question, CALL_TIMEOUT);
            match call.await {
                Ok(RecordPullResponse::Ok(pulled)) if pulled.coalesced => gone += 1,
                Ok(RecordPullResponse::Ok(pulled)) => {
                    if let Some(history) = &pulled.history {
                        self.walk.learn(history);
                    }
                    let Some(last) = pulled.records.last().map(|record| record.header.lsn) else {
                        continue;
                    };
                    self.received.insert(group, last);
                    self.walk.offer(group, pulled.records);
                    return Ok(true);
                }
                Ok(RecordPullResponse::Err(e)) => {
                    tracing::debug!(%segment, error = %e, "no records of a log")
                }
                Err(e) => tracing::debug!(%segment, error = %e, "no records of a log"),
            }
        }
        if gone == holders.len() {
            return Err(RedoBackupReadError::Gone(after));
        }
        Ok(false)
    }
}
