//! Plans cluster snapshots: assigns each attempt to a node, and fails the snapshots that cannot be taken.

use std::collections::BTreeSet;

use quorate_base::{Epoch, NodeId};
use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{Cluster, ClusterSnapshot, ClusterStatus, VolumeCopyAttempt};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::{cluster_event, snapshot_event};
use quorate_rds::model::SnapshotStatus;
use quorate_rds::model::{DesiredInstanceState, EventCategory};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::change;
use crate::decide::volume_copy_assignment::{
    SnapshotOrRestoreInputs, VolumeCopyAccessMode, VolumeCopyAttemptDecision, decide_reading,
    decide_transfer,
};

const NO_READING: &str = "the cluster had no running writer";

/// Plans the next change to a DB cluster snapshot that is being taken, if one is due.
pub(crate) fn plan_snapshot(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<ClusterSnapshot>,
) -> Option<PlannedCatalogChange> {
    let snapshot = &stored.record;
    if snapshot.status != SnapshotStatus::Creating || snapshot.copied_from.is_some() {
        return None;
    }
    let cluster = world.cluster_of(&snapshot.cluster_resource_id);
    let Some(cluster) = cluster else {
        return Some(plan_failure(
            world,
            stored,
            None,
            "its DB cluster no longer exists",
        ));
    };
    let way = decide_reading(&cluster.record);
    let decision = decide_transfer(&SnapshotOrRestoreInputs {
        attempt: snapshot.attempt.as_ref(),
        asked_at: snapshot.created_at,
        nodes: &readers_of(world, cluster),
        alive: &world.roster.alive(),
        waits_for: (way == VolumeCopyAccessMode::NotYet).then_some(NO_READING),
        now: world.now,
    });
    let mut next = snapshot.clone();
    match decision {
        VolumeCopyAttemptDecision::Wait => None,
        VolumeCopyAttemptDecision::Fail(why) => {
            Some(plan_failure(world, stored, Some(cluster), &why))
        }
        VolumeCopyAttemptDecision::Over(why) => {
            next.attempt = snapshot
                .attempt
                .as_ref()
                .map(|a| a.failed(why.clone(), world.now));
            let txn = Txn::new().replace(stored, &next);
            let what = format!("snapshot {}: {why}", stored.id);
            Some(PlannedCatalogChange { txn, what })
        }
        VolumeCopyAttemptDecision::Begin { node, number } => {
            let what = format!("snapshot {}: attempt {number} on {node}", stored.id);
            let (txn, reading_epoch) = open_reading(Txn::new(), cluster, way);
            next.attempt = Some(VolumeCopyAttempt {
                number,
                node,
                since: world.now,
                reading_epoch,
                filling_epoch: None,
                run: None,
                failure: None,
                percent: 0,
            });
            let txn = txn.replace(stored, &next);
            Some(PlannedCatalogChange { txn, what })
        }
    }
}

/// Prepares a cluster's volume to be read for a snapshot or restore. If the copying agent must open the volume itself, `txn`
/// allocates an epoch for it, which no writer gets. Otherwise `txn` only requires that the cluster is unchanged.
pub(super) fn open_reading(
    txn: Txn,
    cluster: &StoredRecord<Cluster>,
    way: VolumeCopyAccessMode,
) -> (Txn, Option<Epoch>) {
    if way != VolumeCopyAccessMode::AtOwnEpoch {
        return (txn.require(cluster), None);
    }
    let own = cluster.record.epoch.next();
    let record = Cluster {
        epoch: own.next(),
        ..cluster.record.clone()
    };
    (record_changes::change_in(txn, cluster, &record), Some(own))
}

/// The nodes that could copy a cluster's volume for a snapshot: those that hold its segments, with the writer's node last.
pub(super) fn readers_of(
    world: &AuroraPlanningSnapshot,
    cluster: &StoredRecord<Cluster>,
) -> Vec<NodeId> {
    let volume = world.volumes.get(&cluster.record.resource_id);
    let holders: BTreeSet<&NodeId> = volume.map(|v| v.record.nodes()).unwrap_or_default();
    let mut nodes: Vec<NodeId> = holders.into_iter().cloned().collect();
    let writer = cluster.record.writer_member().and_then(|m| m.node.as_ref());
    nodes.sort_by_key(|node| Some(node) == writer);
    nodes
}

/// Fails a snapshot. A cluster whose deletion waited for it is kept, because its data would be lost.
fn plan_failure(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<ClusterSnapshot>,
    cluster: Option<&StoredRecord<Cluster>>,
    why: &str,
) -> PlannedCatalogChange {
    let owner = &world.config.owner;
    let now = world.now;
    let mut next = stored.record.clone();
    next.status = SnapshotStatus::Failed;
    let mut txn = Txn::new().replace(stored, &next);
    let message = format!("{} cluster snapshot failed: {why}", next.word());
    let failure = EventCategory::Failure;
    let (id, event) = snapshot_event(now, owner, &stored.id, &message, failure);
    txn = txn.put(&id, &event);
    if let Some(cluster) =
        cluster.filter(|c| next.is_final && c.record.desired == DesiredInstanceState::Deleted)
    {
        let mut record = cluster.record.clone();
        record.desired = DesiredInstanceState::Running;
        record.status = ClusterStatus::Available;
        let message = format!(
            "DB cluster was not deleted: its final snapshot {} failed: {why}",
            stored.id
        );
        let (id, event) = cluster_event(now, owner, &cluster.id, &message, failure);
        txn = record_changes::change_in(txn, cluster, &record).put(&id, &event);
    }
    PlannedCatalogChange {
        txn,
        what: format!("snapshot {}: failed: {why}", stored.id),
    }
}

/// Returns a cluster from `backing-up` to `available` once no requested snapshot is in progress.
pub(super) fn plan_backed_up(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let is_over =
        cluster.status == ClusterStatus::BackingUp && !world.is_backing_up(&cluster.resource_id);
    let record = Cluster {
        status: ClusterStatus::Available,
        ..cluster.clone()
    };
    is_over.then(|| change(world, stored, &record, &[], "backed up"))
}
