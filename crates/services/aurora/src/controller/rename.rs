//! Renames clusters and members: the record and everything that names it change in one transaction. Files on disk are named by
//! resource id, and do not move.

use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::clusters::model::{Cluster, ClusterStatus, MemberIdentifierIndex};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{EventCategory, Instance, InstanceStatus};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, add_event, change};

pub(super) fn rename_cluster(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    new_id: &str,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    record.pending.new_id = None;
    record.pending.apply_now &= !record.pending.is_empty();
    if record.status == ClusterStatus::Renaming {
        record.status = ClusterStatus::Available;
    }
    if world.clusters.iter().any(|cluster| cluster.id == new_id) {
        let message = format!("The DB cluster keeps its name: {new_id} is in use");
        let events = [PendingClusterEvent::cluster(
            &message,
            EventCategory::Notification,
        )];
        return change(world, stored, &record, &events, "not renamed");
    }
    let message = format!("Renamed DB cluster from {} to {new_id}", stored.id);
    let events = [PendingClusterEvent::cluster(
        &message,
        EventCategory::Notification,
    )];
    let txn = record_changes::renaming(stored, new_id, &record);
    PlannedCatalogChange {
        txn: add_event(world, new_id, txn, &events),
        what: format!("cluster {}: renamed to {new_id}", stored.id),
    }
}

pub(super) fn rename_member(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    id: &str,
    new_id: &str,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    if let Some(member) = record.members.get_mut(id) {
        member.pending.new_id = None;
        member.pending.apply_now &= !member.pending.is_empty();
        if member.status == InstanceStatus::Renaming {
            member.status = InstanceStatus::Available;
        }
    }
    if world.is_instance_id_taken(new_id) {
        let message = format!("The DB instance keeps its name: {new_id} is in use");
        let events = [PendingClusterEvent::member(
            id,
            &message,
            EventCategory::Notification,
        )];
        return change(world, stored, &record, &events, "not renamed");
    }
    record.rename_member(id, new_id);
    let name = MemberIdentifierIndex {
        cluster: record.resource_id.clone(),
    };
    let message = format!("Renamed instance from {id} to {new_id}");
    let events = [PendingClusterEvent::member(
        new_id,
        &message,
        EventCategory::Notification,
    )];
    let txn = record_changes::change(stored, &record)
        .discard::<MemberIdentifierIndex>(id)
        .insert(new_id, &name)
        .require_absent::<Instance>(new_id);
    PlannedCatalogChange {
        txn: add_event(world, &stored.id, txn, &events),
        what: format!("cluster {}: {id} renamed to {new_id}", stored.id),
    }
}
