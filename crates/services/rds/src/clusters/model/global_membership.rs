//! A DB cluster's membership in a global cluster.

use std::net::SocketAddr;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::EndpointAddress;
use quorate_engines::CutoverLogPosition;
use serde::{Deserialize, Serialize};

/// The facts about its global cluster that a cluster's agents and endpoints need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalMembership {
    /// The global cluster's resource id.
    pub global: String,
    /// The `GlobalClusterIdentifier` of the global cluster that this cluster is a member of.
    pub name: String,
    /// The history of writes that this cluster's volume belongs to. Each failover of the global cluster starts a new history.
    pub history: WriteHistoryId,
    /// A lower bound on when this cluster's volume was copied from the primary.
    pub copied_at: UnixMillis,
    /// The global writer endpoint in this region.
    pub endpoint: EndpointAddress,
    /// The global writer endpoint's targets while the primary is in another region.
    pub primary: Vec<SocketAddr>,
    /// Set while the cluster's writer must neither take writes nor replicate from the primary.
    pub demotion: Option<GlobalPrimaryDemotion>,
    /// Whether the writer receives the primary's log.
    pub is_streaming: bool,
    /// The rebuild of this secondary cluster on a new volume, from a new copy of the primary, while one is in progress.
    pub rebuild: Option<SecondaryRebuild>,
}

/// Names a history of writes by the creation or failover that began it. A later one supersedes an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WriteHistoryId {
    /// When this history of writes began, at the global cluster's creation or at a failover.
    pub since: UnixMillis,
    /// The region in which this history of writes began.
    pub region: RegionName,
}

/// The progress of demoting a global cluster's primary writer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GlobalPrimaryDemotion {
    /// The demotion is requested, but the writer may still take writes.
    Due,
    /// The writer is demoted, and its log ends at this position.
    At(CutoverLogPosition),
}

/// A secondary's rebuild from a new copy of the primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondaryRebuild {
    /// The resource id of the new volume on which the secondary cluster is rebuilt.
    pub resource_id: String,
    /// The region of the primary cluster that the secondary is copied from.
    pub source: RegionName,
    /// The primary cluster's history of writes, identified by the creation or failover that began it.
    pub history: WriteHistoryId,
    /// When the rebuild began.
    pub since: UnixMillis,
    /// The snapshot that must preserve the secondary's old volume before the rebuild replaces that.
    pub snapshot: Option<String>,
}

impl GlobalMembership {
    /// Whether both clusters belong to one history of writes, so that either's log can continue the other's.
    pub fn shares_history(&self, other: &GlobalMembership) -> bool {
        self.global == other.global && self.history == other.history
    }
}
