//! Snapshots of caches.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::Record;

use crate::model::{CacheKind, MemberNumber, Settings, ShardNumber, SlotRange, Tag};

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
    pub kind: CacheKind,
    /// The cache's settings at the time.
    pub settings: Settings,
    /// The snapshot that it is a copy of, while it is being copied and after.
    pub copied_from: Option<String>,
    /// Whether it is manual or automated.
    pub source: SnapshotSource,
    /// `SnapshotStatus`.
    pub status: SnapshotStatus,
    /// When it was asked for.
    pub created_at: UnixMillis,
    /// The object of each shard, with its slots and size in bytes.
    pub shards: Vec<(ShardNumber, Vec<SlotRange>, String, u64)>,
    /// The current attempt for each shard that is not in `shards` yet, while the snapshot is being taken.
    pub takers: BTreeMap<ShardNumber, Taker>,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The cache cluster that the snapshot was taken from, and its zone; none if the cache has several shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_from: Option<(String, ZoneName)>,
    /// When the cache was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_created_at: Option<UnixMillis>,
    /// The bucket that it is being exported to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub export_to: Option<String>,
}

/// The member assigned to snapshot a shard, and its attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taker {
    /// The member; none after an attempt that failed, until the next.
    pub member: Option<MemberNumber>,
    /// Which attempt it is, from 1.
    pub attempt: u32,
    /// When the attempt began, or failed.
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

    /// The object of one shard.
    #[must_use]
    pub fn object(&self, name: &str, shard: ShardNumber, attempt: u32) -> String {
        let folder = self.folder(name);
        let millis = self.created_at.0;
        format!("{folder}/{millis}/{:04}-{attempt}.rdb", shard.0)
    }
}

/// `SnapshotSource`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotSource {
    /// Requested by a user.
    Manual,
    /// Taken in the daily window, and deleted after the retention period.
    Automated,
}

/// `SnapshotStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotStatus {
    /// Being taken.
    Creating,
    /// In the archive.
    Available,
    /// A cache is being made from it.
    Restoring,
    /// Being copied.
    Copying,
    /// Being deleted.
    Deleting,
    /// It could not be taken; events say why.
    Failed,
}

impl Record for Snapshot {
    const TABLE: &'static str = "elasticache/snapshot";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.resource_id]
    }
}
