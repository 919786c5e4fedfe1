//! The messages between writers and segments.

use serde::{Deserialize, Serialize};

use super::{Lsn, MembershipEpoch, RedoRecord, RedoRecordHeader, TruncationHistory, VolumeEpoch};

/// The epochs that a writer sends with each request to a segment: its own, and that of the protection group's set of copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterRequestEpochs {
    /// The writer's epoch.
    pub epoch: VolumeEpoch,
    /// The version of the group's membership by which the writer counts quorums.
    pub membership: MembershipEpoch,
}

/// The durable point that a writer announces to a protection group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnouncedDurablePoint {
    /// The volume durable LSN (VDL).
    pub vdl: Lsn,
    /// The LSN of the protection group's last log record at or below the volume durable LSN, `vdl`.
    pub tail: Lsn,
}

/// A request to append records to a segment. Without records it is a heartbeat, which announces the VDL and asks for the
/// segment's progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendMessage {
    /// The epochs of the writer that sends the request.
    pub epochs: WriterRequestEpochs,
    /// The writer's durable LSN (VDL), and the protection group's last record at or below it.
    pub complete: AnnouncedDurablePoint,
    /// The log records to append, in LSN order.
    pub records: Vec<RedoRecord>,
}

/// A segment's reply to being fenced (sealed) by a new writer: it rejects lower epochs from here on, and reports its records and
/// state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSegmentReport {
    /// The segment complete LSN: the end of the segment's gapless chain of records.
    pub scl: Lsn,
    /// The history of log truncations that the segment has adopted.
    pub history: TruncationHistory,
    /// The volume durable LSN (VDL) that a writer last announced to the segment, with the protection group's last record at or
    /// below it.
    pub complete: AnnouncedDurablePoint,
    /// The headers of the segment's records above `complete.vdl`, in the order of LSNs, also beyond gaps.
    pub headers: Vec<RedoRecordHeader>,
}

/// A request that a segment adopt a new writer's log truncations. It also gives the end of the group's log after them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptTruncationsMessage {
    /// The writer epoch and membership epoch of the writer that asks the segment to adopt its log truncations.
    pub epochs: WriterRequestEpochs,
    /// All log truncations, ending with the sending writer's own.
    pub history: TruncationHistory,
    /// The group's last record that survives the latest truncation. The segment pulls any missing records up to it from its
    /// peers.
    pub tail: Lsn,
}

/// A segment's gossip request for the log records after the end of its gapless log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GossipPullMessage {
    /// The epoch of the latest log truncation that the requester knows.
    pub history: VolumeEpoch,
    /// The end of the requesting segment's gapless log (its SCL).
    pub scl: Lsn,
}

/// Why a segment rejects a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SegmentRejection {
    /// The segment has promised to reject writers below this epoch.
    #[error("another writer has epoch {0}")]
    Epoch(VolumeEpoch),
    /// The protection group's set of copies has changed since the sender learned it.
    #[error("the group's membership is at {0}")]
    Membership(MembershipEpoch),
    /// The segment must first adopt the writer's history of log truncations.
    #[error("the writer's history is not adopted")]
    NotAdopted,
}
