//! RPCs from a partition to another region. Each request may be duplicated or delayed.

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{Ballot, ItemKey, KeyPage, Span, Version};

/// A request to another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Ask {
    /// Apply those of these versions that win conflict resolution. Each item appears at most once.
    Take(Vec<Version>),
    /// Paxos accept request: the ballot of the base version, and the proposed version derived from it.
    Accept(Ballot, Version),
    /// Requests the recent Paxos ballots of this key range, which the caller may not have seen.
    Recent(Span),
}

/// A reply from another region.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// The versions were applied, except those of these keys.
    Left(Vec<ItemKey>),
    /// The version is accepted.
    Accepted,
    /// The proposal is rejected. Holds the promised ballot and the accepted version.
    Outvoted(Ballot, Version),
    /// Keys with their ballots.
    Recent(KeyPage<(ItemKey, Ballot)>),
}
