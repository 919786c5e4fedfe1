//! Trial restores of an instance's backups, and the checksums of the source that they are compared with.

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_engines::TableChecksumCursor;

use crate::model::{InstanceContinuousBackup, InstanceRestoreSource};

/// A trial restore, which is verified and then discarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialRestore {
    /// The node that runs the trial restore.
    pub node: NodeId,
    /// When the trial restore was requested.
    pub began: UnixMillis,
    /// The backup that is being restored; none once the trial is over.
    pub restore: Option<InstanceRestoreSource>,
    /// Why the trial restore failed, once it has.
    pub failure: Option<String>,
}

/// A successful trial restore, whose data was intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassedTrialRestore {
    /// When the trial restore ended.
    pub at: UnixMillis,
    /// How long the trial restore took.
    pub took_ms: u64,
}

/// The request to the primary's agent for the checksums of the next trial restore. It stays until that trial is over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialRestoreChecksumRequest {
    /// When the checksums were requested.
    pub asked_at: UnixMillis,
    /// The time limit for computing the checksums on the primary.
    pub within_ms: u64,
    /// The outcome of the request for checksums; none while it is pending.
    pub outcome: Option<ReferenceChecksumOutcome>,
}

/// The outcome of asking the primary for the checksums that a trial restore is compared with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferenceChecksumOutcome {
    /// The primary has computed the checksums, and stored them in the archive.
    Taken(ReferenceChecksums),
    /// No checksums could be taken, for this reason. The trial restore runs without them.
    Failed(String),
}

/// The primary's data checksums for a trial restore: their object in the archive, and when they were computed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceChecksums {
    /// The name of the archive object that holds the checksums.
    pub object: String,
    /// The epoch of the primary that computed the checksums. A later primary may lack its last transactions.
    pub epoch: Epoch,
    /// A lower bound on the checksums' point in time.
    pub began: UnixMillis,
    /// The latest possible time of the database snapshot that was checksummed.
    pub ended: UnixMillis,
    /// The point in the data at which the next trial restore's checksums continue, if the data is too large to checksum at once.
    pub next: Option<TableChecksumCursor>,
}

impl TrialRestoreChecksumRequest {
    /// The archive folder that holds the checksums which the primary computes for this request.
    #[must_use]
    pub fn folder(&self, resource_id: &str) -> String {
        let backups = InstanceContinuousBackup::folder(resource_id);
        format!("{backups}/checksums/{}", self.asked_at.0)
    }
}
