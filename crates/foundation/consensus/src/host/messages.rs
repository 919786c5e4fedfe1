//! The RPC messages between hosts.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::host::openraft_type_config::{
    AppendRequest, AppendResponse, GroupId, LeaderId, SnapshotMeta, Vote, VoteRequest, VoteResponse,
};
use crate::single_group_types::{VoterId, VoterNodeAddress};

pub(crate) const PULSE: &str = "groups.pulse";
pub(crate) const BUNDLE: &str = "groups.bundle";
pub(crate) const PIECE: &str = "groups.snapshot-piece";
pub(crate) const INSTALL: &str = "groups.snapshot-install";

/// A heartbeat between hosts, with the sender's id and its incarnation, which changes at each process start.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct HostHeartbeat {
    pub(crate) from: VoterId,
    pub(crate) incarnation: u64,
}

/// A batch of Raft messages from many groups to one peer.
#[derive(Serialize, Deserialize)]
pub(crate) struct RaftMessageBatch {
    pub(crate) from: HostHeartbeat,
    pub(crate) asks: Vec<(GroupId, RaftRequest)>,
}

/// The responses to a batch of Raft messages, in the same order.
#[derive(Serialize, Deserialize)]
pub(crate) struct RaftResponseBatch {
    pub(crate) from: HostHeartbeat,
    pub(crate) answers: Vec<RaftResponse>,
}

/// A request from one replica of a Raft group to another.
#[derive(Serialize, Deserialize)]
pub(crate) enum RaftRequest {
    /// Raft's `AppendEntries`: asks the replica to store log entries, and tells it the commit index.
    Append(AppendRequest),
    /// Raft's `RequestVote`: asks the replica to vote for a candidate.
    Vote(VoteRequest),
    /// Asks a follower to promise this leader not to vote for another candidate for a while, which backs the leader's read lease.
    Confirm(LeaderId),
    /// Asks the leader to step aside, because this voter is about to campaign.
    Yield(VoterNodeAddress),
    /// Asks the recipient to start an election, once the leader has stepped aside.
    Campaign,
}

/// A Raft replica's response to a request from another replica of its group.
#[derive(Serialize, Deserialize)]
pub(crate) enum RaftResponse {
    /// The replica refused the Raft message, or did not handle it in time.
    Refused(String),
    Append(AppendResponse),
    Vote(VoteResponse),
    /// Success: the follower has promised not to vote against the leader, or the request for a leadership transfer was accepted.
    Done,
}

/// One chunk of a snapshot transfer.
#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    pub(crate) from: VoterId,
    pub(crate) group: GroupId,
    pub(crate) transfer: u64,
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
}

/// A request to install a snapshot whose chunks have all been sent.
#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotInstallRequest {
    pub(crate) from: VoterId,
    pub(crate) group: GroupId,
    pub(crate) transfer: u64,
    pub(crate) length: u64,
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
}
