//! RPCs from a partition to another region. Each request may be duplicated or delayed.

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{
    Ballot, GlobalTableKeyRange, HashedItemKey, KeyPage, ReplicatedItemVersion,
};

/// A replication request from a global table's partition to another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ReplicationRequest {
    /// Asks the region to apply these item versions, where they win conflict resolution. Each item appears at most once.
    Take(Vec<ReplicatedItemVersion>),
    /// A Paxos accept request: the ballot of the item version being modified, and the proposed new version.
    Accept(Ballot, ReplicatedItemVersion),
    /// Asks the other region for its recent Paxos ballots in this key range. The caller may not have seen them.
    Recent(GlobalTableKeyRange),
}

/// A reply from another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PeerRegionReply {
    /// The other region applied the item versions that it was sent, except those of these keys, which the sender must retry.
    Left(Vec<HashedItemKey>),
    /// The Paxos proposal is accepted.
    Accepted,
    /// The Paxos proposal is rejected. Holds the promised ballot and the accepted item version.
    Outvoted(Ballot, ReplicatedItemVersion),
    /// A page of recently written keys, each with its accepted Paxos ballot.
    Recent(KeyPage<(HashedItemKey, Ballot)>),
}
