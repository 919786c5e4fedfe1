//! Resource events, which DescribeEvents returns.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{ExpiringEventRecord, Record};

/// One RDS event, as `DescribeEvents` returns it. Its catalog id is `{millis:013}-{random}`, so that ids sort by time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When the event happened.
    pub at: UnixMillis,
    /// The kind of resource.
    pub source: RdsEventSourceType,
    /// The resource's identifier.
    pub source_id: String,
    /// The ARN of the resource that the event is about.
    pub source_arn: String,
    /// The event's message. It has AWS's wording if AWS has the same event.
    pub message: String,
    /// AWS's categories.
    pub categories: Vec<EventCategory>,
}

/// `SourceType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RdsEventSourceType {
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
    /// An event about a snapshot.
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
    /// An event about a resource's failure.
    Failure,
    /// A database is running out of storage space.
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

impl ExpiringEventRecord for Event {
    fn at(&self) -> UnixMillis {
        self.at
    }
}
