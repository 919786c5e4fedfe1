//! The records of DB cluster snapshots.
//!
//! Invariants
//! - `image`, the location of the snapshot's data, is set when the status becomes `Available`. All its objects are then durably in
//!   the archive.
//! - A copy within a region shares its source's image. Archived objects never change, and are deleted with the last snapshot that
//!   uses them.
//! - A copy from another region has its own image from the start, and is `Creating` until the objects have arrived.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;
use quorate_volume::protocol::Lsn;

use crate::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterSettings, VolumeCopyAttempt,
};
use crate::model::snapshot_status::{kind, word};
use crate::model::{SnapshotStatus, Tag};

/// A snapshot of a cluster. Id in the catalog: the DB cluster snapshot identifier, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSnapshot {
    /// The snapshot's permanent id, unlike its reusable identifier: `dbcluster-snapshot-…`. It names the snapshot's archive
    /// folder.
    pub resource_id: String,
    /// The cluster's identifier at the time; the cluster may be gone.
    pub cluster: String,
    /// The cluster's `resource_id`, and its volume's id.
    pub cluster_resource_id: String,
    /// When the cluster was made.
    pub cluster_created_at: UnixMillis,
    /// The cluster's settings at the time.
    pub settings: ClusterSettings,
    /// Whether the cluster's volume had been initialized with an engine's files. If not, the snapshot has nothing to copy.
    pub holds_files: bool,
    /// Whether this is an automated snapshot. Those are the base backups for point-in-time restores, and expire with the cluster's
    /// retention period.
    #[serde(default)]
    pub automated: bool,
    /// Whether this is a final snapshot: its cluster is deleted once it has been taken.
    pub is_final: bool,
    /// When it was asked for.
    pub created_at: UnixMillis,
    /// `Status`.
    pub status: SnapshotStatus,
    /// The current or last attempt to take the snapshot, until it is complete.
    pub attempt: Option<VolumeCopyAttempt>,
    /// The location and layout of the snapshot's data in the archive.
    pub image: Option<SnapshotArchiveLayout>,
    /// The ARN of the snapshot that it is a copy of.
    pub copied_from: Option<String>,
    /// The accounts that may restore this snapshot (the `restore` attribute). They are only stored.
    pub restorable_by: BTreeSet<String>,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// The location and layout of a snapshot's pages in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotArchiveLayout {
    /// The archive folder of its objects. A copy has the folder of the original snapshot.
    pub folder: String,
    /// The name of the archive object that lists the snapshot's other objects.
    pub manifest: String,
    /// Bytes of a page.
    pub page_bytes: u32,
    /// The number of pages in each protection group of the volume.
    pub pages_per_group: u64,
    /// The total size of the snapshot's pages, in bytes.
    pub size_bytes: u64,
    /// The LSN as of which the snapshot has the pages; none in snapshots taken by an earlier release.
    #[serde(default)]
    pub lsn: Option<Lsn>,
    /// A time by which all log up to the snapshot's LSN had been written.
    #[serde(default)]
    pub complete_at: Option<UnixMillis>,
}

impl ClusterSnapshot {
    /// The initial record of a manual snapshot of this cluster. It has no tags, and is yet to be taken.
    #[must_use]
    pub fn of(id: &str, cluster: &Cluster, now: UnixMillis) -> ClusterSnapshot {
        ClusterSnapshot {
            resource_id: crate::model::resource_id("dbcluster-snapshot"),
            cluster: id.to_owned(),
            cluster_resource_id: cluster.resource_id.clone(),
            cluster_created_at: cluster.created_at,
            settings: cluster.settings.clone(),
            holds_files: cluster.created,
            automated: false,
            is_final: false,
            created_at: now,
            status: SnapshotStatus::Creating,
            attempt: None,
            image: None,
            copied_from: None,
            restorable_by: BTreeSet::new(),
            tags: Vec::new(),
        }
    }

    /// The archive folder for the objects of all attempts at this snapshot.
    #[must_use]
    pub fn folder(&self) -> String {
        if self.automated {
            let of_cluster = ClusterContinuousBackup::folder(&self.cluster_resource_id);
            return format!("{of_cluster}/{}", self.resource_id);
        }
        format!("rds/cluster-snapshot/{}", self.resource_id)
    }

    /// `SnapshotType`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        kind(self.automated)
    }

    /// The first word of this snapshot's event messages, which says whether it is automated or manual.
    #[must_use]
    pub fn word(&self) -> &'static str {
        word(self.automated)
    }

    /// `PercentProgress`.
    #[must_use]
    pub fn percent(&self) -> u8 {
        match self.status {
            SnapshotStatus::Available | SnapshotStatus::Deleting => 100,
            SnapshotStatus::Creating | SnapshotStatus::Failed => {
                self.attempt.as_ref().map_or(0, |attempt| attempt.percent)
            }
        }
    }
}

impl Record for ClusterSnapshot {
    const TABLE: &'static str = "rds/cluster-snapshot";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.cluster_resource_id]
    }
}
