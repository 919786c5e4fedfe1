//! The statuses of caches and their members, with AWS's words.

use serde::{Deserialize, Serialize};

/// `Status` of a replication group and `CacheClusterStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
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

impl Status {
    /// The status string of a replication group.
    #[must_use]
    pub fn of_group(self) -> &'static str {
        match self {
            Status::Creating => "creating",
            Status::Available => "available",
            Status::Modifying | Status::Rebooting => "modifying",
            Status::Snapshotting => "snapshotting",
            Status::Deleting => "deleting",
            Status::CreateFailed | Status::RestoreFailed => "create-failed",
        }
    }

    /// The status string of a serverless cache.
    #[must_use]
    pub fn of_serverless(self) -> &'static str {
        match self {
            Status::Snapshotting => "available",
            other => other.of_group(),
        }
    }

    /// The status string of a cache cluster.
    #[must_use]
    pub fn of_cluster(self) -> &'static str {
        match self {
            Status::Rebooting => "rebooting cluster nodes",
            Status::RestoreFailed => "restore-failed",
            Status::CreateFailed => "incompatible-network",
            other => other.of_group(),
        }
    }
}
