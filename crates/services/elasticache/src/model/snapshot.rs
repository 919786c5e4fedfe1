//! Snapshots of caches.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::Record;

use crate::model::{
    CacheApiResourceKind, CacheSettings, MemberNumber, ShardNumber, SlotRange, Tag,
};

/// A snapshot. Id in the catalog: its name, in lower case. Its bytes are in the archive, under
/// `elasticache/snapshot/RESOURCE-ID/NAME/MILLIS/SHARD-ATTEMPT.rdb`: no object's name is used twice, also when a later
/// snapshot has the name of one that is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The id of the source cache, which may have been deleted.
    pub cache: String,
    /// The source cache's `resource_id`, which distinguishes it from a later cache of the same name.
    pub resource_id: String,
    /// The kind of the source cache.
    pub kind: CacheApiResourceKind,
    /// The cache's settings at the time.
    pub settings: CacheSettings,
    /// The name of the cache snapshot that this one was copied from, if it is a copy.
    pub copied_from: Option<String>,
    /// Whether the snapshot is manual or automated.
    pub source: SnapshotTrigger,
    /// `SnapshotStatus`.
    pub status: SnapshotStatus,
    /// When the snapshot was requested.
    pub created_at: UnixMillis,
    /// For each shard: its number, its slots, the name of its RDB file in the archive, and that file's size in bytes.
    pub shards: Vec<(ShardNumber, Vec<SlotRange>, String, u64)>,
    /// The current attempt for each shard that is not in `shards` yet, while the snapshot is being taken.
    pub takers: BTreeMap<ShardNumber, ShardSnapshotAttempt>,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The cache cluster that the snapshot was taken from, and its zone; none if the cache has several shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_from: Option<(String, ZoneName)>,
    /// When the snapshot's source cache was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_created_at: Option<UnixMillis>,
    /// Whether it was made of a retired copy. A cache that is restored from it is protected as its source is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_retired_copy: bool,
    /// The bucket that the snapshot is being exported to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub export_to: Option<String>,
}

/// An attempt to snapshot one shard, and the cache node that is assigned to make it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardSnapshotAttempt {
    /// The cache node that takes the snapshot; none between a failed attempt and the next.
    pub member: Option<MemberNumber>,
    /// The number of the attempt at the shard's snapshot, from 1.
    pub attempt: u32,
    /// When the attempt to snapshot the shard began, or when it failed.
    pub since: UnixMillis,
    /// Why the last attempt failed.
    pub failure: Option<String>,
}

impl Snapshot {
    /// The archive folder of the snapshot with this name.
    #[must_use]
    pub fn folder(&self, name: &str) -> String {
        format!("elasticache/snapshot/{}/{name}", self.resource_id)
    }

    /// The archive object name of one shard's RDB file, for this attempt at the snapshot.
    #[must_use]
    pub fn object(&self, name: &str, shard: ShardNumber, attempt: u32) -> String {
        let folder = self.folder(name);
        let millis = self.created_at.0;
        format!("{folder}/{millis}/{:04}-{attempt}.rdb", shard.0)
    }
}

/// Whether a cache snapshot is manual or automated: the API's `SnapshotSource`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotTrigger {
    /// Requested by a user.
    Manual,
    /// Taken in the daily window, and deleted after the retention period.
    Automated,
}

/// The status of a cache snapshot: the API's `SnapshotStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotStatus {
    /// The snapshot is being taken.
    Creating,
    /// The snapshot is complete, and can be restored.
    Available,
    /// A cache is being restored from the snapshot.
    Restoring,
    /// The snapshot is being copied.
    Copying,
    /// The snapshot is being deleted.
    Deleting,
    /// The snapshot could not be taken; events say why.
    Failed,
}

impl Record for Snapshot {
    const TABLE: &'static str = "elasticache/snapshot";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.resource_id]
    }
}
