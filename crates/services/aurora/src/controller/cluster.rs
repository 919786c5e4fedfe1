//! Plans the Aurora controller's next change to a cluster's catalog record.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{Cluster, VolumeRecord};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::{cluster_event, instance_event};
use quorate_rds::model::{DesiredInstanceState, EventCategory};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::volume::plan_creation;
use crate::controller::{
    auto_pause, major_upgrade, member_placement, modify, restore, snapshot, status, writer,
};

/// An event to emit for a change of the cluster or of one of its members.
pub(super) struct PendingClusterEvent<'a> {
    pub(super) member: Option<&'a str>,
    pub(super) message: &'a str,
    pub(super) category: EventCategory,
}

impl<'a> PendingClusterEvent<'a> {
    pub(super) fn cluster(message: &'a str, category: EventCategory) -> PendingClusterEvent<'a> {
        PendingClusterEvent {
            member: None,
            message,
            category,
        }
    }

    pub(super) fn member(
        member: &'a str,
        message: &'a str,
        category: EventCategory,
    ) -> PendingClusterEvent<'a> {
        PendingClusterEvent {
            member: Some(member),
            message,
            category,
        }
    }
}

/// Plans the most urgent change that is due to an Aurora cluster, if any.
pub(crate) fn plan_cluster(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    if stored.record.desired == DesiredInstanceState::Deleted && stored.record.members.is_empty() {
        let is_read = restore::is_read(world, &stored.record);
        return (!is_read).then(|| plan_removal(world, stored));
    }
    plan_creation(world, stored)
        .or_else(|| restore::plan_restore(world, stored))
        .or_else(|| status::plan_unwritable(world, stored))
        .or_else(|| auto_pause::plan_pauses(world, stored))
        .or_else(|| writer::plan_writer(world, stored))
        .or_else(|| member_placement::plan_unresponsive_members(world, stored))
        .or_else(|| member_placement::plan_departure(world, stored))
        .or_else(|| member_placement::plan_placement(world, stored))
        .or_else(|| major_upgrade::plan_upgrade(world, stored))
        .or_else(|| modify::plan_modification(world, stored))
        .or_else(|| snapshot::plan_backed_up(world, stored))
        .or_else(|| status::plan_status(world, stored))
        .or_else(|| status::plan_member_status(world, stored))
        .or_else(|| status::plan_storage_detail(world, stored))
}

/// Plans writing the cluster's record, the records derived from it, and events.
pub(super) fn change(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    record: &Cluster,
    events: &[PendingClusterEvent<'_>],
    what: &str,
) -> PlannedCatalogChange {
    PlannedCatalogChange {
        txn: add_event(
            world,
            &stored.id,
            record_changes::change(stored, record),
            events,
        ),
        what: format!("cluster {}: {what}", stored.id),
    }
}

/// Adds events to a transaction. `cluster` is the identifier that the events use.
pub(super) fn add_event(
    world: &AuroraPlanningSnapshot,
    cluster: &str,
    txn: Txn,
    events: &[PendingClusterEvent<'_>],
) -> Txn {
    events.iter().fold(txn, |txn, events| {
        let owner = &world.config.owner;
        let (id, event) = match events.member {
            Some(member) => {
                instance_event(world.now, owner, member, events.message, events.category)
            }
            None => cluster_event(world.now, owner, cluster, events.message, events.category),
        };
        txn.put(&id, &event)
    })
}

/// Removes a deleted cluster with its endpoints and its volume once it has no members. Nodes drop the segments of volumes that
/// are not in the catalog.
fn plan_removal(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> PlannedCatalogChange {
    let txn = record_changes::removal(stored).discard::<VolumeRecord>(&stored.record.resource_id);
    let event = PendingClusterEvent::cluster("DB cluster deleted", EventCategory::Deletion);
    PlannedCatalogChange {
        txn: add_event(world, &stored.id, txn, &[event]),
        what: format!("cluster {}: removed", stored.id),
    }
}
