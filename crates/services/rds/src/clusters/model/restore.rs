//! The restore that a cluster begins with.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::clusters::model::{Attempt, LogRun, SnapshotImage};

/// A restore that fills a cluster's volume before its first writer opens it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRestore {
    /// The source of the data.
    pub from: RestoreSource,
    /// Whether the source holds an engine's files.
    pub holds_files: bool,
    /// The source's page size, which the new volume inherits.
    pub page_bytes: u32,
    /// The source's pages per protection group, which the new volume inherits.
    pub pages_per_group: u64,
    /// When it was asked for.
    pub asked_at: UnixMillis,
    /// The present or last attempt.
    pub attempt: Option<Attempt>,
}

/// From where a cluster is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreSource {
    /// A snapshot.
    Snapshot {
        /// Its identifier.
        id: String,
        /// The snapshot's image in the archive.
        image: Option<SnapshotImage>,
    },
    /// Another cluster's volume, as it is when the copy is made.
    Cluster {
        /// The source cluster's identifier when the restore was requested.
        id: String,
        /// Its `resource_id`.
        resource_id: String,
        /// Whether the new volume shares its pages instead of copying them.
        #[serde(default)]
        shares_pages: bool,
    },
    /// A point in time in the archived backups of another cluster, which may be deleted.
    Time {
        /// The source cluster's identifier when the restore was requested.
        id: String,
        /// Its `resource_id`.
        resource_id: String,
        /// The restore's target time.
        to: UnixMillis,
        /// The automated snapshot that is the base.
        base: String,
        /// The base snapshot's image in the archive.
        image: SnapshotImage,
        /// The archived log to apply, which starts at or before the base snapshot.
        runs: Vec<LogRun>,
        /// The number of protection groups that the restore may need.
        groups: u32,
    },
}

impl ClusterRestore {
    /// The cluster whose volume is read, by its resource id.
    #[must_use]
    pub fn source_cluster(&self) -> Option<&str> {
        match &self.from {
            RestoreSource::Snapshot { .. } | RestoreSource::Time { .. } => None,
            RestoreSource::Cluster { resource_id, .. } => Some(resource_id),
        }
    }

    /// The snapshot that is read, by its identifier.
    #[must_use]
    pub fn source_snapshot(&self) -> Option<&str> {
        match &self.from {
            RestoreSource::Snapshot { id, .. } | RestoreSource::Time { base: id, .. } => Some(id),
            RestoreSource::Cluster { .. } => None,
        }
    }

    /// The cluster whose automated backups are read, by its resource id.
    #[must_use]
    pub fn source_backup(&self) -> Option<&str> {
        match &self.from {
            RestoreSource::Time { resource_id, .. } => Some(resource_id),
            RestoreSource::Snapshot { .. } | RestoreSource::Cluster { .. } => None,
        }
    }
}
