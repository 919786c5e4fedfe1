//! The status and the kind of a snapshot, of a DB instance or of a DB cluster.

use serde::{Deserialize, Serialize};

/// `Status` of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SnapshotStatus {
    /// Being taken.
    Creating,
    /// The snapshot is complete in the archive, and can be restored.
    Available,
    /// It could not be taken; an event says why.
    Failed,
    /// Being deleted.
    Deleting,
}

impl SnapshotStatus {
    /// The status string in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            SnapshotStatus::Creating => "creating",
            SnapshotStatus::Available => "available",
            SnapshotStatus::Failed => "failed",
            SnapshotStatus::Deleting => "deleting",
        }
    }
}

/// `SnapshotType`.
#[must_use]
pub(crate) fn kind(automated: bool) -> &'static str {
    if automated { "automated" } else { "manual" }
}

/// The first word of an event message about a snapshot: `Automated` or `Manual`.
#[must_use]
pub(crate) fn word(automated: bool) -> &'static str {
    if automated { "Automated" } else { "Manual" }
}
