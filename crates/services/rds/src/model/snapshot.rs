//! Snapshots of DB instances.
//!
//! Invariant: `object` is set with the step to `Available`, once it is in the archive for good. A copy has that of its source.
//! A copy from another region has its object's name from the start, and is `Creating` until the object is there.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::model::{
    ArchivedLogOffset, Instance, InstanceSettings, LogToReplay, SnapshotStatus, Tag,
    snapshot_status,
};

/// A snapshot of an instance. Id in the catalog: the DB snapshot identifier, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The snapshot's permanent id, unlike its reusable identifier: `dbsnapshot-…`.
    pub resource_id: String,
    /// The instance's identifier at the time; the instance may be gone.
    pub instance: String,
    /// The instance's `resource_id`.
    pub instance_resource_id: String,
    /// When the snapshot's source DB instance was created.
    pub instance_created_at: UnixMillis,
    /// The instance's settings at the time.
    pub settings: InstanceSettings,
    /// The later major version that `ModifyDBSnapshot` gave this snapshot. Each restore upgrades the data to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgraded_to: Option<String>,
    /// Whether it is an automated snapshot, subject to the instance's retention.
    #[serde(default)]
    pub automated: bool,
    /// The replica that this snapshot seeds: a read replica, by its resource id, or a standby, by its copy's name. Users do not
    /// see such a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<String>,
    /// When the snapshot was requested.
    pub created_at: UnixMillis,
    /// The snapshot's `Status` in the API.
    pub status: SnapshotStatus,
    /// The number of failed attempts to take the snapshot.
    pub failures: u32,
    /// The archive object that holds the snapshot's data.
    pub object: Option<SnapshotObject>,
    /// The ARN of the snapshot that this one was copied from, if it is a copy.
    pub copied_from: Option<String>,
    /// Whether it was made of a retired copy, whose data is older than these settings.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_retired_copy: bool,
    /// Whether it was made of a read replica, whose data still names a source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_replica: bool,
    /// The accounts that may restore this snapshot (the `restore` attribute). They are only stored.
    pub restorable_by: BTreeSet<String>,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// The archive object that holds a DB snapshot's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotObject {
    /// The object's name in the archive.
    pub name: String,
    /// The snapshot's size in the archive, including all data files (packs) that it needs.
    pub size_bytes: u64,
    /// The size of the database's data in the snapshot, in bytes.
    pub data_bytes: u64,
    /// The offset in the archived log from which a restore of this snapshot replays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_from: Option<ArchivedLogOffset>,
    /// A time by which the snapshot's copy was complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_at: Option<UnixMillis>,
}

impl SnapshotObject {
    /// The suffix of a manifest's name. The name tells the format, as an older gateway drops fields when it copies a record.
    pub const MANIFEST_ENDING: &'static str = ".manifest";

    /// Whether this archive object is a manifest that lists data files, called packs (formats 2 and 3), and not the data itself
    /// (format 1).
    #[must_use]
    pub fn is_manifest(&self) -> bool {
        self.name.ends_with(Self::MANIFEST_ENDING)
    }
}

/// The snapshot and archived log from which a new DB instance is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceRestoreSource {
    /// The DB snapshot identifier.
    pub snapshot: String,
    /// The archive object that holds the data of the snapshot to restore.
    pub object: SnapshotObject,
    /// The archived log that rolls the snapshot forward to a later point in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<LogToReplay>,
}

impl Snapshot {
    /// The record of a snapshot that is yet to be taken of this instance.
    #[must_use]
    pub fn of(id: &str, instance: &Instance, resource_id: String, now: UnixMillis) -> Snapshot {
        Snapshot {
            resource_id,
            instance: id.to_owned(),
            instance_resource_id: instance.resource_id.clone(),
            instance_created_at: instance.created_at,
            settings: instance.settings.clone(),
            upgraded_to: None,
            automated: false,
            replica: None,
            created_at: now,
            status: SnapshotStatus::Creating,
            failures: 0,
            object: None,
            copied_from: None,
            is_of_retired_copy: false,
            is_of_replica: instance.source.is_some(),
            restorable_by: BTreeSet::new(),
            tags: Vec::new(),
        }
    }

    /// Whether a user-visible snapshot is being taken. A copy of another snapshot does not count, as its data already exists.
    #[must_use]
    pub fn is_taken_for_users(&self) -> bool {
        self.status == SnapshotStatus::Creating
            && self.replica.is_none()
            && self.copied_from.is_none()
    }

    /// `SnapshotType`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        snapshot_status::kind(self.automated)
    }

    /// The first word of this snapshot's event messages, which says whether it is automated or manual.
    #[must_use]
    pub fn event_prefix(&self) -> &'static str {
        snapshot_status::word(self.automated)
    }

    /// The archive folder of this snapshot's objects.
    #[must_use]
    pub fn folder(&self) -> String {
        format!("rds/snapshot/{}", self.resource_id)
    }
}

impl Record for Snapshot {
    const TABLE: &'static str = "rds/snapshot";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.instance_resource_id]
    }
}
