//! The statuses of caches and their members, with AWS's words.

use serde::{Deserialize, Serialize};

/// `Status` of a replication group and `CacheClusterStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CacheStatus {
    /// The cache's nodes are being placed on hosts and started.
    Creating,
    /// The cache serves clients, and no operation is in progress.
    Available,
    /// A change, a failover or a change of nodes is being carried out.
    Modifying,
    /// The cache's servers are restarting at a user's request.
    Rebooting,
    /// A snapshot is being taken.
    Snapshotting,
    /// The cache is being deleted.
    Deleting,
    /// The cache could not be created; events say why.
    CreateFailed,
    /// The snapshot from which the cache was to be restored could not be loaded.
    RestoreFailed,
}

impl CacheStatus {
    /// The status string of a replication group.
    #[must_use]
    pub fn of_group(self) -> &'static str {
        match self {
            CacheStatus::Creating => "creating",
            CacheStatus::Available => "available",
            CacheStatus::Modifying | CacheStatus::Rebooting => "modifying",
            CacheStatus::Snapshotting => "snapshotting",
            CacheStatus::Deleting => "deleting",
            CacheStatus::CreateFailed | CacheStatus::RestoreFailed => "create-failed",
        }
    }

    /// The status string of a serverless cache.
    #[must_use]
    pub fn of_serverless(self) -> &'static str {
        match self {
            CacheStatus::Snapshotting => "available",
            other => other.of_group(),
        }
    }

    /// The status string of a cache cluster.
    #[must_use]
    pub fn of_cluster(self) -> &'static str {
        match self {
            CacheStatus::Rebooting => "rebooting cluster nodes",
            CacheStatus::RestoreFailed => "restore-failed",
            CacheStatus::CreateFailed => "incompatible-network",
            other => other.of_group(),
        }
    }
}
