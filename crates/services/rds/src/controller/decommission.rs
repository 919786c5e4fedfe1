//! Moves members off a node that is leaving the region: a replacement is built first, and takes over once it has caught up.
//!
//! A primary hands over to its standby (`plan_failover`), which is created for that if need be (`plan_standby`). This module moves
//! standbys, and read replicas, which have no other member to take over.

use quorate_base::NodeId;
use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::clusters::record_changes::member_endpoint_id;
use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::{change, closed_endpoint};
use crate::decide::sync_replication::{CAUGHT_UP_BYTES, CAUGHT_UP_MS};
use crate::model::{DesiredInstanceState, EventCategory, Instance, InstanceMemberLifecycle};

/// Plans the next step of moving an instance's member off a node that is being decommissioned.
pub(super) fn plan_departure(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    if instance.desired != DesiredInstanceState::Running || !instance.topology.is_serving() {
        return None;
    }
    let outgoing = outgoing(world, instance);
    match (&instance.topology.successor, outgoing) {
        (None, None) => None,
        (None, Some(outgoing)) => plan_successor(world, stored, outgoing),
        (Some(successor), Some(outgoing)) if stays(world, successor) => {
            let ready = has_caught_up(world, instance, successor) || is_lost(world, outgoing);
            ready.then(|| plan_change_over(world, stored, outgoing, successor))
        }
        (Some(successor), _) => {
            let mut record = instance.clone();
            record.topology.members.remove(successor);
            record.topology.successor = None;
            let what = format!("the successor on {successor} is abandoned");
            Some(change(world, stored, &record, &[], &what))
        }
    }
}

/// The node of the member that must be replaced, because that node is being decommissioned.
fn outgoing<'i>(world: &ControllerInputs, instance: &'i Instance) -> Option<&'i NodeId> {
    let topology = &instance.topology;
    let member = if instance.source.is_some() {
        topology.primary.as_ref()
    } else {
        let standby = topology.standby().filter(|_| instance.settings.multi_az);
        standby.map(|(node, _)| node)
    };
    member.filter(|node| world.roster.leaves(node))
}

fn is_lost(world: &ControllerInputs, node: &NodeId) -> bool {
    world.roster.downtime_ms(node) >= world.config.standby_replace_after_ms
}

fn stays(world: &ControllerInputs, node: &NodeId) -> bool {
    !world.roster.leaves(node) && !is_lost(world, node)
}

fn has_caught_up(world: &ControllerInputs, instance: &Instance, successor: &NodeId) -> bool {
    let member = instance.topology.members.get(successor);
    let runs = member.is_some_and(|member| member.state == InstanceMemberLifecycle::Running);
    let report = world.report(successor, &instance.resource_id);
    runs && report.is_some_and(|report| {
        // MariaDB reports its replication lag only as a time, not in bytes.
        let is_near = match report.lag_bytes {
            Some(lag) => lag < CAUGHT_UP_BYTES,
            None => report.lag_ms.is_some_and(|lag| lag < CAUGHT_UP_MS),
        };
        report.streaming && is_near
    })
}

/// Places a replacement for the member on the node `outgoing`, in the same zone if that has another node.
fn plan_successor(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    outgoing: &NodeId,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let version = &instance.settings.engine_version;
    let primary = instance.topology.primary_zone();
    let avoid: Vec<_> = primary
        .filter(|_| instance.source.is_none())
        .into_iter()
        .collect();
    let own = outgoing.zone();
    let node = world
        .place(version, Some(&own), &avoid)
        .or_else(|| world.place(version, None, &avoid))?;
    let mut record = instance.clone();
    let topology = &mut record.topology;
    topology.place(&node, world.now);
    topology.successor = Some(node.clone());
    let what = format!("{node} replaces {outgoing}, which is leaving the region");
    Some(change(world, stored, &record, &[], &what))
}

/// Swaps the replacement in for the outgoing member. As with any new standby, the primary then waits for it and declares it in
/// sync.
fn plan_change_over(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    outgoing: &NodeId,
    successor: &NodeId,
) -> PlannedCatalogChange {
    let instance = &stored.record;
    let mut record = instance.clone();
    let topology = &mut record.topology;
    topology.members.remove(outgoing);
    topology.successor = None;
    topology.in_sync = false;
    let is_replica = instance.source.is_some();
    if is_replica {
        topology.primary = Some(successor.clone());
        topology.epoch = topology.epoch.next();
    }
    let subject = if is_replica {
        "read replica"
    } else {
        "standby"
    };
    let message = format!(
        "The {subject} has moved to another host in {}",
        successor.zone()
    );
    let events = [(message.as_str(), EventCategory::Notification)];
    let what = format!("{successor} succeeds {outgoing}");
    let mut plan = change(world, stored, &record, &events, &what);
    if is_replica {
        let endpoint = closed_endpoint(&record);
        plan.txn = plan.txn.put(&member_endpoint_id(&stored.id), &endpoint);
    }
    plan
}
