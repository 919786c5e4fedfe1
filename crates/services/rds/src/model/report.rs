//! The member reports that an agent sends with each renewal of its node's session. They are not persisted.

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;

/// One member as its agent sees it. Key among the node's observations: `rds/RESOURCE-ID`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The state of the member's database engine.
    pub engine: ReportedMemberEngineState,
    /// The instance's failover epoch at which the member's engine runs.
    pub epoch: Epoch,
    /// For a follower: whether it streams from its upstream.
    pub streaming: bool,
    /// For a follower: bytes of log that it has not replayed; none when unknown.
    pub lag_bytes: Option<u64>,
    /// A standby's or replica's lag in milliseconds: the age of its newest replayed commit, while it still has log to replay.
    pub lag_ms: Option<u64>,
    /// Whether the member's file system is full. For a follower: whether it has too little space to be promoted.
    pub storage_full: bool,
    /// A sentence about the current activity or fault.
    pub detail: Option<String>,
    /// The member's storage usage. Agents of earlier releases do not report it.
    #[serde(default)]
    pub data: StorageUsageReport,
    /// How soon this standby could take over, if its engine acknowledges log before applying it.
    #[serde(default)]
    pub takeover: TakeoverReadiness,
}

/// A standby's report of how quickly it could take over as primary.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverReadiness {
    /// Whether a planned failover must wait, because the standby has not seen the request, or has not applied all earlier
    /// changes.
    pub waits: bool,
    /// Whether a failover to this standby would take more than seconds.
    pub is_slow: bool,
}

/// A member's usage of the allocated storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageUsageReport {
    /// Bytes of tables and indexes, with `log_bytes` once those count; none until they were measured.
    pub bytes: Option<u64>,
    /// Bytes of log files, and of the WAL or binlog that is retained for users; unknown to agents of earlier versions.
    #[serde(default)]
    pub log_bytes: Option<u64>,
    /// The free bytes of the allocated storage.
    pub free_bytes: Option<u64>,
    /// By how many bytes the data grew within the last hour.
    pub grown_bytes: u64,
    /// Whether clients are read-only, because the storage is full.
    pub reads_only: bool,
    /// Whether the data is to be replaced by a fresh copy, as a scrub has found it damaged.
    #[serde(default)]
    pub is_damaged: bool,
    /// Whether the last scrub has found damage, also if no copy can replace this one yet.
    #[serde(default)]
    pub has_bad_pages: bool,
}

/// The state of a member's engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportedMemberEngineState {
    /// The member's engine is not running.
    Down,
    /// The data is being copied or rewound.
    Building,
    /// The member's engine was started, and does not serve yet.
    Starting,
    /// The engine runs as a standby or read replica.
    Following,
    /// The engine runs as the primary.
    Leading,
}

impl MemberReport {
    /// The key of this instance's report among the status reports that a node sends to the catalog's leader.
    #[must_use]
    pub fn key(resource_id: &str) -> String {
        format!("rds/{resource_id}")
    }

    /// The subject under which a node warns of an engine that makes no progress.
    #[must_use]
    pub fn stall_subject(resource_id: &str) -> String {
        format!("stall of {resource_id}")
    }
}
