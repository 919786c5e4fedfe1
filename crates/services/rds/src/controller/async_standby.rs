//! The second, asynchronous standby of a Multi-AZ DB cluster. Each of the cluster's three zones has one member, and both standbys
//! serve reads.
//!
//! Commits wait for one standby. If that stops responding, the other takes its place. So the cluster has a promotable member as
//! long as two zones are up.

use std::collections::BTreeSet;

use quorate_base::{NodeId, ZoneName};
use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::change;
use crate::decide::cluster_async_standby::{
    AsyncStandbyStepInputs, SecondStandbyStep, decide_second_standby,
};
use crate::model::{DesiredInstanceState, EventCategory, Instance, QueuedInstanceOperation};

/// Plans swapping a Multi-AZ DB cluster's two standbys, or placing or moving the asynchronous one.
pub(super) fn plan_second_standby(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let topology = &instance.topology;
    if instance.cluster.is_none() || instance.desired != DesiredInstanceState::Running {
        return None;
    }
    let roster = &world.roster;
    let second = topology.second.as_ref();
    let first = topology.standby().map(|(node, _)| node);
    let replaced = world.config.standby_replace_after_ms;
    let is_damaged = |node: Option<&NodeId>| {
        Some(
            world
                .report(node?, &instance.resource_id)?
                .data
                .has_bad_pages,
        )
    };
    let is_only_second_intact = [topology.primary.as_ref(), first, second].map(is_damaged)
        == [Some(true), Some(true), Some(false)];
    let step = decide_second_standby(&AsyncStandbyStepInputs {
        topology,
        first_alive: first.is_some_and(|first| roster.is_alive(first)),
        second_alive: second.is_some_and(|second| roster.is_alive(second)),
        is_next: is_only_second_intact
            || (instance.order == Some(QueuedInstanceOperation::RebootWithFailover)
                && awaits_exchange(instance)),
        second_moves: second.is_some_and(|s| roster.leaves(s) || roster.downtime_ms(s) >= replaced),
    });
    let version = &instance.settings.engine_version;
    match step {
        SecondStandbyStep::Keep => None,
        SecondStandbyStep::Exchange => {
            let mut record = instance.clone();
            record.topology.exchange_standbys();
            let what = format!("commits will wait for {}", second?);
            Some(change(world, stored, &record, &[], &what))
        }
        SecondStandbyStep::Place => {
            let taken: Vec<ZoneName> = topology.members.keys().map(NodeId::zone).collect();
            let node = world.place(version, None, &taken)?;
            Some(place(world, stored, None, &node))
        }
        SecondStandbyStep::Move => {
            let node = world.place(version, Some(&second?.zone()), &[])?;
            Some(place(world, stored, second, &node))
        }
    }
}

/// Plans taking a Multi-AZ DB cluster's lost readers out of its endpoints, and putting back those that have returned.
pub(super) fn plan_silent_readers(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let known = &stored.record.cluster.as_ref()?.silent;
    let roster = &world.roster;
    // A new leader of the catalog counts every node as alive at first.
    let is_silent = |node: &&NodeId| {
        !roster.is_alive(node) || (known.contains(node) && roster.is_awaited(node))
    };
    let readers = stored.record.topology.followers();
    let silent = BTreeSet::from_iter(readers.filter(is_silent).cloned());
    if silent == *known {
        return None;
    }
    let what = format!("{} of its readers are silent", silent.len());
    let mut record = stored.record.clone();
    record.cluster.as_mut()?.silent = silent;
    Some(change(world, stored, &record, &[], &what))
}

/// Whether a Multi-AZ DB cluster's requested failover targets its asynchronous standby. That must first swap roles with the
/// synchronous standby.
pub(super) fn awaits_exchange(instance: &Instance) -> bool {
    let form = instance.cluster.as_ref();
    let next = form.and_then(|form| form.next_writer.as_ref());
    let second = instance.topology.second.as_ref().map(NodeId::zone);
    next.is_some() && next == second.as_ref()
}

fn place(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    from: Option<&NodeId>,
    to: &NodeId,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    let topology = &mut record.topology;
    if let Some(from) = from {
        topology.members.remove(from);
    }
    topology.place(to, world.now);
    topology.second = Some(to.clone());
    let message = format!("A reader is being recreated in {}", to.zone());
    let event = from.map(|_| (message.as_str(), EventCategory::Notification));
    let what = format!("second standby placed on {to}");
    change(world, stored, &record, event.as_slice(), &what)
}
