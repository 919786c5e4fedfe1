//! Plans the status transitions of Aurora clusters and their members.

use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::clusters::model::{Cluster, ClusterStatus, STORAGE_DETAIL, few_segments};
use quorate_rds::model::{EventCategory, InstanceStatus};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::writer::writer_gave_up;
use crate::decide::lifecycle::{decide_cluster_status, decide_member_status};
use crate::decide::quorum::unwritable_group;

/// Plans the completion of a failover, or the cluster's next status transition.
pub(super) fn plan_status(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    plan_failover_end(world, stored).or_else(|| plan_next_status(world, stored))
}

fn plan_failover_end(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    cluster.failover.as_ref().filter(|_| cluster.is_serving())?;
    let mut record = cluster.clone();
    record.failover = None;
    record.status_detail = None;
    if record.status == ClusterStatus::FailingOver {
        record.status = ClusterStatus::Available;
    }
    let message = format!(
        "Completed failover to DB instance: {}",
        cluster.writer.as_deref().unwrap_or_default()
    );
    let events = [PendingClusterEvent::cluster(
        &message,
        EventCategory::Failover,
    )];
    Some(change(
        world,
        stored,
        &record,
        &events,
        "failover completed",
    ))
}

fn plan_next_status(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let placed = world
        .volumes
        .get(&cluster.resource_id)
        .is_some_and(|volume| !volume.record.groups.is_empty());
    let next = decide_cluster_status(cluster, &world.roster.alive(), placed)?;
    let mut record = cluster.clone();
    record.status = next.to;
    if next.to == ClusterStatus::Stopped {
        // The next start remounts, which needs an unused epoch.
        record.epoch = cluster.epoch.next();
        record.serving = None;
        record.failover = None;
    }
    let event: Vec<PendingClusterEvent<'_>> = next
        .message
        .iter()
        .map(|message| PendingClusterEvent::cluster(message, next.category))
        .collect();
    let what = format!("status {}", next.to);
    Some(change(world, stored, &record, &event, &what))
}

/// Whether the cluster's volume can be opened for writing: enough of its segments are on nodes that have reported in.
pub(super) fn is_writable(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    let volume = world.volumes.get(&cluster.resource_id);
    volume.is_none_or(|volume| unwritable_group(&volume.record, &world.roster.heard()).is_none())
}

/// Records whether the volume is unwritable, for agents to read.
pub(super) fn plan_unwritable(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let volume = world.volumes.get(&cluster.resource_id);
    let unwritable =
        volume.and_then(|volume| unwritable_group(&volume.record, &world.roster.alive()));
    // While the volume is unwritable, a writer whose engine has exited must stop counting as serving. No reader may follow it, and
    // no endpoint may route to it.
    let is_over = unwritable.is_some() && cluster.is_serving() && writer_gave_up(world, cluster);
    if unwritable == cluster.unwritable && !is_over {
        return None;
    }
    let what = unwritable.map_or_else(
        || String::from("every protection group has a write quorum again"),
        |group| format!("protection group {group} has no write quorum"),
    );
    let mut record = cluster.clone();
    record.unwritable = unwritable;
    if is_over {
        record.serving = None;
    }
    Some(change(world, stored, &record, &[], &what))
}

/// Shows in the cluster's status detail that the volume is unwritable, while nodes are down or the writer's agent reports it.
/// This overrides the reason of a failover in progress, which waits for the same segments.
pub(super) fn plan_storage_detail(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let report = cluster
        .writer_member()
        .and_then(|member| world.member_report(member.node.as_ref()?, &member.resource_id));
    let of_storage = |detail: &String| detail.starts_with(STORAGE_DETAIL);
    let reported = report.and_then(|report| report.detail).filter(of_storage);
    let seen = cluster.unwritable.map(few_segments);
    let is_seen = seen.is_some();
    let reported = seen.or(reported);
    let present = cluster.status_detail.as_ref();
    if !(is_seen || present.is_none_or(of_storage)) || present == reported.as_ref() {
        return None;
    }
    let what = reported
        .clone()
        .unwrap_or_else(|| "storage is back".to_owned());
    let mut record = cluster.clone();
    let failover = cluster.failover.as_ref();
    record.status_detail = reported.or(failover.map(|failover| failover.reason.clone()));
    Some(change(world, stored, &record, &[], &what))
}

/// Plans the status transition of the first member for which one is due.
pub(super) fn plan_member_status(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let (id, next) = cluster
        .members
        .iter()
        .find_map(|(id, member)| Some((id, decide_member_status(cluster, id, member)?)))?;
    let mut record = cluster.clone();
    record.members.get_mut(id)?.status = next.to;
    if next.to == InstanceStatus::Available && cluster.detail_of(id).is_some() {
        record.status_detail = None;
    }
    let event: Vec<PendingClusterEvent<'_>> = next
        .message
        .iter()
        .map(|message| PendingClusterEvent::member(id, message, next.category))
        .collect();
    let what = format!("{id} {}", next.to);
    Some(change(world, stored, &record, &event, &what))
}
