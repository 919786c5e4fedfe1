//! What a partition asks another region. Each question may arrive twice, or late.

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{Ballot, ItemKey, KeyPage, Span, Version};

/// A question.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Ask {
    /// Take those of these versions that win. No two are of one item.
    Take(Vec<Version>),
    /// Accept a version that was made from the one of this ballot.
    Accept(Ballot, Version),
    /// Which ballots of these keys may the caller lack?
    Recent(Span),
}

/// An answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// The versions are taken, but for those of these keys.
    Left(Vec<ItemKey>),
    /// The version is accepted.
    Accepted,
    /// It is not: the ballot that was promised, and the version that was accepted.
    Outvoted(Ballot, Version),
    /// Keys with their ballots.
    Recent(KeyPage<(ItemKey, Ballot)>),
}
