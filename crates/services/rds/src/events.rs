//! Builds the RDS events that are stored in the catalog.

use quorate_base::{AccountId, Arn, RegionName, UnixMillis};
use quorate_control::{Txn, event_id};

use crate::model::{
    Event, EventCategory, RdsEventSourceType, Snapshot, SnapshotStatus, cluster_named,
    reword_for_cluster,
};

/// The region and the account that own the resources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionAccount {
    /// The region that the resources are in.
    pub region: RegionName,
    /// The account.
    pub account: AccountId,
}

impl RegionAccount {
    /// The ARN of a DB instance.
    #[must_use]
    pub fn instance_arn(&self, id: &str) -> String {
        self.arn("db", id)
    }

    /// The ARN of a DB cluster.
    #[must_use]
    pub fn cluster_arn(&self, id: &str) -> String {
        self.arn("cluster", id)
    }

    /// The ARN of a DB cluster snapshot.
    #[must_use]
    pub fn cluster_snapshot_arn(&self, id: &str) -> String {
        self.arn("cluster-snapshot", id)
    }

    /// The ARN of a snapshot of a DB instance.
    #[must_use]
    pub fn snapshot_arn(&self, id: &str) -> String {
        self.arn("snapshot", id)
    }

    fn arn(&self, kind: &str, id: &str) -> String {
        Arn {
            service: String::from("rds"),
            region: self.region.clone(),
            account: self.account.clone(),
            resource: format!("{kind}:{id}"),
        }
        .to_string()
    }
}

/// Builds an event about a DB instance, and returns it with its catalog id. For a Multi-AZ DB cluster it becomes a cluster event.
#[must_use]
pub fn instance_event(
    at: UnixMillis,
    owner: &RegionAccount,
    instance: &str,
    message: &str,
    category: EventCategory,
) -> (String, Event) {
    if let Some(cluster) = cluster_named(instance) {
        return cluster_event(at, owner, cluster, &reword_for_cluster(message), category);
    }
    let of = (
        RdsEventSourceType::DbInstance,
        instance,
        owner.instance_arn(instance),
    );
    event(at, of, message, category)
}

/// An event of a DB cluster with the id that it is stored under.
#[must_use]
pub fn cluster_event(
    at: UnixMillis,
    owner: &RegionAccount,
    cluster: &str,
    message: &str,
    category: EventCategory,
) -> (String, Event) {
    let of = (
        RdsEventSourceType::DbCluster,
        cluster,
        owner.cluster_arn(cluster),
    );
    event(at, of, message, category)
}

/// An event of a parameter group with the id that it is stored under.
#[must_use]
pub fn parameter_group_event(
    at: UnixMillis,
    group: &str,
    arn: String,
    message: &str,
) -> (String, Event) {
    event(
        at,
        (RdsEventSourceType::DbParameterGroup, group, arn),
        message,
        EventCategory::ConfigurationChange,
    )
}

/// Builds an event about a DB cluster snapshot, and returns it with its catalog id.
#[must_use]
pub fn snapshot_event(
    at: UnixMillis,
    owner: &RegionAccount,
    snapshot: &str,
    message: &str,
    category: EventCategory,
) -> (String, Event) {
    let of = (
        RdsEventSourceType::DbClusterSnapshot,
        snapshot,
        owner.cluster_snapshot_arn(snapshot),
    );
    event(at, of, message, category)
}

/// Builds an event about a DB instance's snapshot, and returns it with its catalog id.
#[must_use]
pub fn instance_snapshot_event(
    at: UnixMillis,
    owner: &RegionAccount,
    snapshot: &str,
    message: &str,
    category: EventCategory,
) -> (String, Event) {
    if let Some(snapshot) = cluster_named(snapshot) {
        return snapshot_event(at, owner, snapshot, message, category);
    }
    let of = (
        RdsEventSourceType::DbSnapshot,
        snapshot,
        owner.snapshot_arn(snapshot),
    );
    event(at, of, message, category)
}

/// Adds the DB instance's own event for a snapshot that begins or is complete. Users' event handlers that copy snapshots wait for
/// it.
pub fn with_backup_event(
    txn: Txn,
    at: UnixMillis,
    owner: &RegionAccount,
    snapshot: &Snapshot,
) -> Txn {
    if cluster_named(&snapshot.instance).is_some() {
        return txn;
    }
    let message = if snapshot.status == SnapshotStatus::Creating {
        "Backing up DB instance"
    } else {
        "Finished DB Instance backup"
    };
    let (id, event) = instance_event(
        at,
        owner,
        &snapshot.instance,
        message,
        EventCategory::Backup,
    );
    txn.put(&id, &event)
}

/// Builds an RDS event about the resource with this source type, identifier and ARN. Returns it with its catalog id.
fn event(
    at: UnixMillis,
    (source, source_id, source_arn): (RdsEventSourceType, &str, String),
    message: &str,
    category: EventCategory,
) -> (String, Event) {
    let event = Event {
        at,
        source,
        source_id: source_id.to_owned(),
        source_arn,
        message: message.to_owned(),
        categories: vec![category],
    };
    (event_id(at), event)
}
