//! The record of the restore that gives a new Aurora cluster its initial data.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::clusters::model::{SnapshotArchiveLayout, VolumeCopyAttempt, VolumeLogFileSeries};

/// A restore that fills a cluster's volume before its first writer opens it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRestore {
    /// The snapshot, cluster or point-in-time backup from which the volume is filled.
    pub from: ClusterRestoreSource,
    /// Whether the restore's source has been initialized with an engine's files.
    pub holds_files: bool,
    /// The source's page size, which the new volume inherits.
    pub page_bytes: u32,
    /// The source's pages per protection group, which the new volume inherits.
    pub pages_per_group: u64,
    /// When the restore was requested.
    pub asked_at: UnixMillis,
    /// The current or last attempt to copy the data into the volume.
    pub attempt: Option<VolumeCopyAttempt>,
}

/// The source from which an Aurora cluster's volume is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterRestoreSource {
    /// The volume is restored from a DB cluster snapshot.
    Snapshot {
        /// The cluster snapshot's identifier.
        id: String,
        /// The snapshot's image in the archive.
        image: Option<SnapshotArchiveLayout>,
    },
    /// The volume is copied or cloned from another cluster's volume, in its state at the time of the copy.
    Cluster {
        /// The source cluster's identifier when the restore was requested.
        id: String,
        /// The source cluster's `resource_id`.
        resource_id: String,
        /// Whether the new volume shares the source's pages (copy-on-write) instead of copying them.
        #[serde(default)]
        shares_pages: bool,
    },
    /// A point in time in the archived backups of another cluster, which may be deleted.
    Time {
        /// The source cluster's identifier when the restore was requested.
        id: String,
        /// The source cluster's `resource_id`.
        resource_id: String,
        /// The point in time to which the cluster is restored.
        to: UnixMillis,
        /// The identifier of the automated snapshot on top of which the log is replayed.
        base: String,
        /// The base snapshot's image in the archive.
        image: SnapshotArchiveLayout,
        /// The archived log to apply, which starts at or before the base snapshot.
        runs: Vec<VolumeLogFileSeries>,
        /// The number of protection groups that the restore may need.
        groups: u32,
    },
}

impl ClusterRestore {
    /// The resource id of the cluster whose volume this restore reads, if any.
    #[must_use]
    pub fn source_cluster(&self) -> Option<&str> {
        match &self.from {
            ClusterRestoreSource::Snapshot { .. } | ClusterRestoreSource::Time { .. } => None,
            ClusterRestoreSource::Cluster { resource_id, .. } => Some(resource_id),
        }
    }

    /// The identifier of the snapshot that this restore reads, if any.
    #[must_use]
    pub fn source_snapshot(&self) -> Option<&str> {
        match &self.from {
            ClusterRestoreSource::Snapshot { id, .. }
            | ClusterRestoreSource::Time { base: id, .. } => Some(id),
            ClusterRestoreSource::Cluster { .. } => None,
        }
    }

    /// The resource id of the cluster whose automated backups this restore reads, if any.
    #[must_use]
    pub fn source_backup(&self) -> Option<&str> {
        match &self.from {
            ClusterRestoreSource::Time { resource_id, .. } => Some(resource_id),
            ClusterRestoreSource::Snapshot { .. } | ClusterRestoreSource::Cluster { .. } => None,
        }
    }
}
