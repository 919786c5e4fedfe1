//! The member reports that an agent sends with each renewal of its node's session. They are not persisted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;

use crate::model::{MemberNumber, ShardNumber};

/// A cache node's status, as its host's agent reports it to the controller. Stored under `MemberReport::key` among the host's
/// reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Whether the cache server is down, is starting, or runs as a primary or a replica.
    pub engine: ReportedEngineState,
    /// The shard's failover epoch, as the reporting agent knows it.
    pub epoch: Epoch,
    /// The value of the record's `restarts` counter when the engine was started.
    pub started: u32,
    /// Of a replica: its link to the primary.
    pub link: Option<ReplicationLink>,
    /// The server's replication offset: the bytes of the replication stream that it has written or applied.
    pub offset: u64,
    /// The memory that the cache server uses, in bytes.
    pub memory_bytes: u64,
    /// The node type that the cache had or was to get when the agent measured that. Agents of earlier versions do not report this.
    #[serde(default)]
    pub measured_for: Option<String>,
    /// For a replica: whether it has lost the connection to its primary. In cluster mode, it is set only if the replica considers
    /// the primary down, and has all of the primary's data.
    #[serde(default)]
    pub primary_lost: bool,
    /// How long the primary has been lost.
    #[serde(default)]
    pub primary_lost_ms: u64,
    /// For a replica that has lost its primary: whether the primary's port is closed, so that no more writes can arrive.
    #[serde(default)]
    pub primary_dead: bool,
    /// Of a cluster's member: whether its engine knows slots that nobody serves.
    #[serde(default)]
    pub uncovered: bool,
    /// Whether the engine has every write that it ever acknowledged. Agents of earlier versions do not report this.
    #[serde(default)]
    pub is_whole: bool,
    /// In cluster mode: the newest Redis Cluster configuration epoch whose writes the server has, as primary or as replica.
    #[serde(default)]
    pub has_epoch: u64,
    /// A sentence about the current activity or fault.
    pub detail: Option<String>,
}

/// The run state and replication role of a cache node's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportedEngineState {
    /// The cache server is not running.
    Down,
    /// The cache server has started, but is loading its data or does not answer yet.
    Starting,
    /// The cache server answers, as a primary or as a standalone node.
    Leading,
    /// The cache server answers, as a replica.
    Following,
}

/// A replica's link to its primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationLink {
    /// Whether the replication link is up.
    pub up: bool,
    /// Whether the replica is receiving a full sync.
    pub copying: bool,
    /// The replica's lag in bytes, as far as it is known.
    pub lag_bytes: Option<u64>,
}

impl MemberReport {
    /// The key of a cache node's status among the reports that its host sends to the controller.
    #[must_use]
    pub fn key(resource_id: &str, shard: ShardNumber, member: MemberNumber) -> String {
        format!("elasticache/{resource_id}/{:04}/{:03}", shard.0, member.0)
    }
}

/// The status that one host's Sentinels report for each cache that they monitor. Stored under `WATCH_KEY` among the host's reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostSentinelsReport {
    /// The Sentinels' view of each cache, by the cache's id.
    pub caches: BTreeMap<String, SentinelCacheView>,
}

/// The key of the Sentinels' status among the reports that a host sends to the controller.
pub const WATCH_KEY: &str = "elasticache/sentinel";

/// One Sentinel's view of one cache.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentinelCacheView {
    /// The number of other Sentinels that this Sentinel knows to monitor the cache.
    pub others: u16,
    /// The number of replicas that the Sentinel knows and may promote.
    pub replicas: u16,
    /// Whether the Sentinel considers the primary down.
    pub down: bool,
}
