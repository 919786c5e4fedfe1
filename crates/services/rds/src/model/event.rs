//! Resource events, which DescribeEvents returns.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{Dated, Record};

/// One event. Id in the catalog: `{millis:013}-{random}`, so that ids order by time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When the event happened.
    pub at: UnixMillis,
    /// The kind of resource.
    pub source: EventSource,
    /// The resource's identifier.
    pub source_id: String,
    /// Its ARN.
    pub source_arn: String,
    /// One sentence; AWS's where AWS has one.
    pub message: String,
    /// AWS's categories.
    pub categories: Vec<EventCategory>,
}

/// `SourceType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventSource {
    /// A DB instance.
    DbInstance,
    /// A DB parameter group.
    DbParameterGroup,
    /// A DB cluster.
    DbCluster,
    /// A snapshot of a DB cluster.
    DbClusterSnapshot,
    /// A snapshot of a DB instance.
    DbSnapshot,
}

/// `EventCategories`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventCategory {
    /// Snapshots.
    Backup,
    /// Starts, stops and restarts.
    Availability,
    /// A resource's settings were changed.
    ConfigurationChange,
    /// A resource was created.
    Creation,
    /// A resource was deleted.
    Deletion,
    /// A change of primary.
    Failover,
    /// Something is wrong.
    Failure,
    /// Space is short.
    LowStorage,
    /// Version upgrades and other maintenance.
    Maintenance,
    /// An informational event.
    Notification,
    /// A resource has recovered from a fault.
    Recovery,
    /// Replicas.
    ReadReplica,
}

impl Record for Event {
    const TABLE: &'static str = "rds/event";
    const VERSION: u32 = 1;
}

impl Dated for Event {
    fn at(&self) -> UnixMillis {
        self.at
    }
}
