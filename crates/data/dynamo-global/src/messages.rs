//! RPCs from a partition to another region. Each request may be duplicated or delayed.

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{Ballot, ItemKey, KeyPage, Span, Version};

/// A request to another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Ask {
    /// Asks the region to apply these item versions, where they win conflict resolution. Each item appears at most once.
    Take(Vec<Version>),
    /// A Paxos accept request: the ballot of the item version being modified, and the proposed new version.
    Accept(Ballot, Version),
    /// Requests the recent Paxos ballots of this key range, which the caller may not have seen.
    Recent(Span),
}

/// A reply from another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// The item versions were applied, except those of these keys.
    Left(Vec<ItemKey>),
    /// The Paxos proposal is accepted.
    Accepted,
    /// The Paxos proposal is rejected. Holds the promised ballot and the accepted item version.
    Outvoted(Ballot, Version),
    /// A page of recently written keys, each with its accepted Paxos ballot.
    Recent(KeyPage<(ItemKey, Ballot)>),
}
