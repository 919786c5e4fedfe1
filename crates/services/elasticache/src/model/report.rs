//! The member reports that an agent sends with each renewal of its node's session. They are not persisted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;

use crate::model::{MemberNumber, ShardNumber};

/// One member as its agent sees it. Key among the node's observations: `MemberReport::key`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The engine's state.
    pub engine: EngineState,
    /// The shard's epoch that the agent goes by.
    pub epoch: Epoch,
    /// The value of the record's `restarts` counter when the engine was started.
    pub started: u32,
    /// Of a replica: its link to the primary.
    pub link: Option<ReplicationLink>,
    /// Bytes of the replication stream that it has written or applied.
    pub offset: u64,
    /// Bytes of memory that it uses.
    pub memory_bytes: u64,
    /// Of a replica: whether it is without its primary. In a cluster: whether it has all that its primary had, and considers it
    /// down.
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
    /// With cluster mode: the newest of the cluster's epochs whose writes it has, as primary or as replica.
    #[serde(default)]
    pub has_epoch: u64,
    /// A sentence about the current activity or fault.
    pub detail: Option<String>,
}

/// The state of a member's engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EngineState {
    /// No process.
    Down,
    /// Started; it loads what it has, or does not answer yet.
    Starting,
    /// Answers, as a primary or as a standalone node.
    Leading,
    /// Answers, as a replica.
    Following,
}

/// A replica's link to its primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationLink {
    /// Whether it is up.
    pub up: bool,
    /// Whether a full copy is being received.
    pub copying: bool,
    /// The replica's lag in bytes, as far as it is known.
    pub lag_bytes: Option<u64>,
}

impl MemberReport {
    /// The key under which a node's observations hold the report of a member.
    #[must_use]
    pub fn key(resource_id: &str, shard: ShardNumber, member: MemberNumber) -> String {
        format!("elasticache/{resource_id}/{:04}/{:03}", shard.0, member.0)
    }
}

/// A node's Sentinels' report on each monitored cache. Key among the node's observations: `WATCH_KEY`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchReport {
    /// The Sentinels' view of each cache, by the cache's id.
    pub caches: BTreeMap<String, Watched>,
}

/// The key under which a node's observations hold its `WatchReport`.
pub const WATCH_KEY: &str = "elasticache/sentinel";

/// One Sentinel's view of one cache.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    /// Other Sentinels that it knows to watch the cache.
    pub others: u16,
    /// Replicas that it knows and may promote.
    pub replicas: u16,
    /// Whether it considers the primary down.
    pub down: bool,
}
