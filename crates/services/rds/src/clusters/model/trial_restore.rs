//! Trial restores of a cluster: pages are rebuilt from the archive and compared with the volume's.

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_volume::protocol::PageId;

use crate::clusters::model::SnapshotArchiveLayout;

/// The trial restore that is running, and the results of earlier ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterTrialRestoreHistory {
    /// The trial restore that is running. Retention removes nothing meanwhile.
    pub running: Option<ClusterTrialRestore>,
    /// When the newest trial restore began.
    pub began: Option<UnixMillis>,
    /// How many trial restores in a row have failed or were abandoned.
    pub misses: u32,
    /// The first page that the next trial restore compares, if the volume is too large for one trial.
    pub next_page: PageId,
    /// The newest trial restore that passed.
    pub passed: Option<PassedClusterTrialRestore>,
    /// Why the backup may be unusable, according to a trial restore. The next trial restore that passes clears it.
    pub failure: Option<String>,
    /// The completion time (`complete_at`) of the last base snapshot that failed a trial restore. The backup schedule then requires
    /// a later snapshot.
    pub failed_base_at: Option<UnixMillis>,
}

/// One trial restore of a cluster's backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTrialRestore {
    /// The node that runs the trial restore.
    pub node: NodeId,
    /// When the controller requested the trial restore.
    pub began: UnixMillis,
    /// The identifier of the automated snapshot that the trial restore starts from.
    pub base: String,
    /// The base snapshot's image in the archive.
    pub image: SnapshotArchiveLayout,
}

/// A successful trial restore of a cluster's backup: the rebuilt pages matched those of the live volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassedClusterTrialRestore {
    /// When the trial restore ended.
    pub at: UnixMillis,
    /// How long the trial restore took.
    pub took_ms: u64,
}

impl ClusterTrialRestoreHistory {
    /// Whether this record is empty, because the cluster has never had a trial restore.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == ClusterTrialRestoreHistory::default()
    }
}
