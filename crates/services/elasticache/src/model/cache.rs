//! A cache's catalog record: its desired and observed state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{EndpointAddress, Record};

use crate::model::{
    CacheEngine, CacheSettings, CacheShardLayout, CacheStatus, Durability, MemberNumber,
    ShardMember, ShardNumber, Tag, TransitEncryption,
};

/// A replication group, or a cache cluster that is in none. Id in the catalog: its identifier, in lower case.
///
/// API handlers write `settings`, `pending`, `orders`, `desired`, `tags`, the status that the answer must show, and members
/// that are asked for: their numbers and ports, not yet their nodes. The controller and the agents write the rest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cache {
    /// The kind of resource that the API shows this cache as.
    pub kind: CacheApiResourceKind,
    /// The cache's unique id, as in `cache-ABCDEFGHIJKLMNOPQRST`. It is never reused, because it names the cache's folders on
    /// nodes.
    pub resource_id: String,
    /// When the cache was created.
    pub created_at: UnixMillis,
    /// The settings in force.
    pub settings: CacheSettings,
    /// The changes that wait for the maintenance window, or (with `apply_now`) for the controller.
    pub pending: PendingChanges,
    /// The queued operations that users have requested, such as reboots and failovers, oldest first.
    pub orders: Vec<QueuedCacheOperation>,
    /// Whether the cache should run or be deleted.
    pub desired: CacheRunIntent,
    /// The cache's API status: a replication group's `Status`, or a cache cluster's `CacheClusterStatus`.
    pub status: CacheStatus,
    /// Why the status is not `available`, where there is more to say than the status.
    pub status_detail: Option<String>,
    /// The cache's shards, each with its members, its primary and its failover epoch.
    pub topology: CacheShardLayout,
    /// The fixed address of the primary endpoint, the configuration endpoint, or a standalone node.
    #[serde(rename = "endpoint_port")]
    pub endpoint: EndpointAddress,
    /// Where the reader endpoint is, of a group without cluster mode.
    #[serde(rename = "reader_port")]
    pub reader: Option<EndpointAddress>,
    /// The password of the cache's internal Redis accounts, which Quorate's agents, replicas and Sentinels use.
    pub inner_password: String,
    /// The snapshot to restore from, until the first member has loaded it.
    pub restore_from: Option<String>,
    /// The version of a Memcached cluster's auto discovery list, incremented with each change of its nodes.
    pub configuration_version: u64,
    /// Unused and always empty. Earlier versions cannot read a record without this field.
    pub parameters_applied: String,
    /// Unused and always false, but earlier versions need the field. See [`ShardMember::parameters`].
    pub pending_reboot: bool,
    /// The cache's tags.
    pub tags: Vec<Tag>,
    /// Whether its engines hide CONFIG from clients, as ElastiCache's do: set at creation, if all hosts supported it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hides_config: bool,
    /// Whether the controller has found the cache's KMS key disabled, and has emitted an event about it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_key_locked: bool,
}

/// The kind of resource that the API shows a cache as.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CacheApiResourceKind {
    /// A replication group. The API also shows each of its nodes as a cache cluster.
    ReplicationGroup,
    /// A Redis or Valkey cluster of one node, in no group.
    LoneNode,
    /// A Memcached cluster.
    Memcached,
}

/// Changes that were accepted and are not in force (`PendingModifiedValues`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingChanges {
    /// Whether the pending changes apply at once rather than in the maintenance window.
    pub apply_now: bool,
    /// The pending `CacheNodeType`.
    pub node_type: Option<String>,
    /// The pending `Engine`. A Redis cache can become a Valkey one, which runs the pending engine version.
    #[serde(default)]
    pub engine: Option<CacheEngine>,
    /// The pending `EngineVersion`.
    pub engine_version: Option<String>,
    /// The pending engine version as it is reported to users; see [`CacheSettings::version_asked`](crate::model::CacheSettings).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_asked: Option<String>,
    /// The pending `AutomaticFailoverEnabled`.
    pub automatic_failover: Option<bool>,
    /// The pending in-transit encryption: `TransitEncryptionEnabled` and `TransitEncryptionMode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transit: Option<TransitEncryption>,
    /// `Durability`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// The Memcached nodes to add and to remove.
    pub nodes: Option<PendingMemcachedNodeChange>,
}

/// A change of a Memcached cluster's nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingMemcachedNodeChange {
    /// The members to add, without nodes yet. Their endpoints are already in the endpoint table.
    pub add: BTreeMap<MemberNumber, ShardMember>,
    /// The members to remove.
    pub remove: Vec<MemberNumber>,
}

impl PendingChanges {
    /// Whether no change is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self
            == PendingChanges {
                apply_now: self.apply_now,
                ..PendingChanges::default()
            }
    }
}

/// A one-time operation that a user requested, queued until it is executed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueuedCacheOperation {
    /// `RebootCacheCluster`: these members' engines restart.
    Reboot(ShardNumber, Vec<MemberNumber>),
    /// Fail this shard over, as a `TestFailover` call has requested.
    TestFailover(ShardNumber),
    /// `CreateSnapshot`: take the snapshot with this name from the given cache node, or else from a replica of each shard.
    Snapshot {
        /// The snapshot's name.
        name: String,
        /// The cache node from which to take the snapshot.
        member: Option<(ShardNumber, MemberNumber)>,
    },
    /// Make this node its shard's primary, by a lossless switchover (`FAILOVER TO`).
    MakePrimary(ShardNumber, MemberNumber),
    /// Remove these members, as `DecreaseReplicaCount` does.
    Remove(ShardNumber, Vec<MemberNumber>),
    /// Remove these shards once their slots have migrated (`ModifyReplicationGroupShardConfiguration`). Added shards enter the
    /// topology at once, without nodes or slots.
    RemoveShards(Vec<ShardNumber>),
}

/// Whether a cache should be running or deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CacheRunIntent {
    /// The cache's servers should run.
    Running,
    /// Take the final snapshot if one is named, then delete engines and data, and then the record.
    Deleted {
        /// `FinalSnapshotIdentifier`.
        final_snapshot: Option<String>,
    },
}

impl Cache {
    /// Whether a change cannot end because an engine does not start. Calls that may repair it are then accepted.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        matches!(self.status, CacheStatus::Modifying | CacheStatus::Rebooting)
            && self.status_detail.is_some()
    }

    /// Records why the change that is under way, if any, cannot end.
    pub fn note_unstartable(&mut self, why: &str) {
        if matches!(self.status, CacheStatus::Modifying | CacheStatus::Rebooting) {
            self.status_detail.get_or_insert_with(|| why.to_owned());
        }
    }

    /// Queues a snapshot, a change of primary or a removal of members. It overtakes the orders of a change that is stuck.
    pub fn order(&mut self, order: QueuedCacheOperation) {
        if !self.is_stuck() {
            return self.orders.push(order);
        }
        if let QueuedCacheOperation::Remove(shard, going) = &order {
            let needs_one = |it: &QueuedCacheOperation| matches!(it, QueuedCacheOperation::MakePrimary(of, to) if of == shard && going.contains(to));
            self.orders.retain(|it| !needs_one(it));
        }
        self.orders.insert(0, order);
    }

    /// Whether snapshots of it can be taken. As at AWS, Memcached has them only in a serverless cache.
    #[must_use]
    pub fn has_snapshots(&self) -> bool {
        self.kind != CacheApiResourceKind::Memcached || self.settings.is_serverless()
    }
}

impl Record for Cache {
    const TABLE: &'static str = "elasticache/cache";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.resource_id]
    }
}
