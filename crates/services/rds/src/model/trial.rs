//! Trial restores of an instance's backups, and the checksums of the source that they are compared with.

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_engines::Rotation;

use crate::model::{InstanceBackup, Restore};

/// A trial restore, which is verified and then discarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The node that makes it.
    pub node: NodeId,
    /// When it was asked for.
    pub began: UnixMillis,
    /// The backup that is being restored; none once the trial is over.
    pub restore: Option<Restore>,
    /// Why it failed, once it has.
    pub failure: Option<String>,
}

/// A successful trial restore, whose data was intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proved {
    /// When it was over.
    pub at: UnixMillis,
    /// How long it took.
    pub took_ms: u64,
}

/// The request to the primary's agent for the checksums of the next trial restore. It stays until that trial is over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChecksumOrder {
    /// When it was made.
    pub asked_at: UnixMillis,
    /// The time limit for computing the checksums on the primary.
    pub within_ms: u64,
    /// The request's outcome.
    pub outcome: Option<ChecksumOutcome>,
}

/// The outcome of a request for checksums.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChecksumOutcome {
    /// The checksums are in the archive.
    Taken(TakenChecksums),
    /// No checksums could be taken, for this reason. The trial restore runs without them.
    Failed(String),
}

/// Checksums that are in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenChecksums {
    /// The name of their object.
    pub object: String,
    /// The epoch of the primary that took them. Its successor may lack its last transactions.
    pub epoch: Epoch,
    /// A lower bound on the checksums' point in time.
    pub began: UnixMillis,
    /// An upper bound on the checksums' point in time.
    pub ended: UnixMillis,
    /// Where the next run of checksums continues, if the data is too large for one run.
    pub next: Option<Rotation>,
}

impl ChecksumOrder {
    /// Where its checksums lie in the archive.
    #[must_use]
    pub fn folder(&self, resource_id: &str) -> String {
        let backups = InstanceBackup::folder(resource_id);
        format!("{backups}/checksums/{}", self.asked_at.0)
    }
}
