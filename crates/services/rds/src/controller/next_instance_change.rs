//! The RDS controller's choice of the next catalog change for one DB instance.

use quorate_base::{NodeId, ZoneName};
use quorate_control::{Endpoint, PlannedCatalogChange, StoredRecord, Txn};

use crate::clusters::model::MemberIdentifierIndex;
use crate::clusters::multi_az_endpoints::change_endpoints;
use crate::clusters::record_changes::{member_endpoint_id, protocol_of};
use crate::controller::async_standby::{awaits_exchange, plan_second_standby, plan_silent_readers};
use crate::controller::auto_minor_upgrade::plan_patch;
use crate::controller::backup::plan_backup;
use crate::controller::commit_loss_recovery::plan_resumption;
use crate::controller::decommission::plan_departure;
use crate::controller::inputs::ControllerInputs;
use crate::controller::modify::plan_modification;
use crate::controller::name_reuse_endpoint::plan_endpoint_takeover;
use crate::controller::storage::{plan_storage, space_of};
use crate::controller::trial_restore::plan_trial;
use crate::decide::failover::{FailoverDecision, FailoverInputs, decide_failover};
use crate::decide::status_transitions::{InstanceStatusInputs, decide_status};
use crate::desired_parameters::parameters_in_force;
use crate::events::instance_event;
use crate::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceMemberLifecycle, InstanceStatus,
    MasterUserSecret, MemberReport, QueuedInstanceOperation, SnapshotStatus,
};
use crate::offerings::version_notice;
use crate::proxies::{ProxyDrainCause, ProxyDrainStatus};

/// The maximum standby lag for a planned failover. MySQL reports lag in whole seconds.
const HAND_OVER_LAG_MS: u64 = 1_000;

type EventDraft<'a> = (&'a str, EventCategory);

/// Plans the highest-priority catalog change that a DB instance needs; none if it needs no change.
#[must_use]
pub fn plan_instance(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    if stored.record.desired == DesiredInstanceState::Deleted {
        return plan_removal(world, stored);
    }
    plan_last_snapshot(world, stored)
        .or_else(|| plan_deletion(world, stored))
        .or_else(|| plan_primary(world, stored))
        .or_else(|| plan_resumption(world, stored))
        .or_else(|| plan_failover(world, stored))
        .or_else(|| plan_promotion(world, stored))
        .or_else(|| plan_departure(world, stored))
        .or_else(|| plan_second_standby(world, stored))
        .or_else(|| plan_silent_readers(world, stored))
        .or_else(|| plan_standby(world, stored))
        .or_else(|| plan_endpoint_takeover(world, stored))
        .or_else(|| plan_modification(world, stored))
        .or_else(|| plan_storage(world, stored))
        .or_else(|| plan_status(world, stored))
        .or_else(|| plan_backup(world, stored))
        .or_else(|| plan_trial(world, stored))
        .or_else(|| plan_patch(world, stored))
}

/// Builds a plan that replaces a DB instance's catalog record, updates its endpoints, and emits these events. `what` describes the
/// change.
pub(crate) fn change(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    record: &Instance,
    events: &[EventDraft<'_>],
    what: &str,
) -> PlannedCatalogChange {
    let before = (&*stored.id, &stored.record);
    let after = (&*stored.id, record);
    let txn = change_endpoints(Txn::new(), Some(before), Some(after));
    let mut txn = txn.replace(stored, record);
    for (message, category) in events {
        let (id, event) = instance_event(
            world.now,
            &world.config.owner,
            &stored.id,
            message,
            *category,
        );
        txn = txn.put(&id, &event);
    }
    PlannedCatalogChange {
        txn,
        what: format!("{}: {what}", stored.id),
    }
}

/// The endpoint's record with no target, at the instance's epoch: old connections are cut, new ones wait.
pub(crate) fn closed_endpoint(instance: &Instance) -> Endpoint {
    Endpoint {
        at: instance.endpoint,
        targets: Vec::new(),
        epoch: instance.topology.epoch,
        protocol: protocol_of(&instance.settings.engine_version),
        cluster: None,
        draining: Vec::new(),
        direct: false,
    }
}

fn plan_primary(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    if instance.topology.primary.is_some() {
        return None;
    }
    let settings = &instance.settings;
    let node = world.place(&settings.engine_version, settings.zone.as_ref(), &[])?;
    let mut record = instance.clone();
    record.topology.primary = Some(node.clone());
    record.topology.place(&node, world.now);
    let notice = version_notice(&settings.engine_version, settings.reported_version());
    let reported = notice
        .as_deref()
        .map(|notice| (notice, EventCategory::Notification));
    let mut plan = change(
        world,
        stored,
        &record,
        reported.as_slice(),
        &format!("primary placed on {node}"),
    );
    // Rewrite the source's record to wake its agent, which watches only that record, and must admit the replica before it can copy
    // the data.
    if let Some(source) = instance
        .source
        .as_ref()
        .and_then(|id| world.instances.get(id))
    {
        plan.txn = plan.txn.replace(source, &source.record);
    }
    Some(plan)
}

fn plan_failover(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let topology = &instance.topology;
    let primary = topology.primary.as_ref()?;
    let decision = decide_failover(&FailoverInputs {
        topology,
        desired: instance.desired,
        order: instance
            .order
            .as_ref()
            .filter(|_| !awaits_exchange(instance) && !awaits_replay(world, instance)),
        primary_alive: world.roster.is_alive(primary),
        standby_alive: topology
            .standby()
            .is_some_and(|(node, _)| world.roster.is_alive(node)),
        only_standby_has_space: is_only_of_primary(world, instance, |it| it.storage_full),
        only_standby_is_intact: is_only_of_primary(world, instance, |it| it.data.is_damaged),
        only_standby_stays: world.roster.leaves(primary)
            && topology
                .standby()
                .is_some_and(|(node, _)| !world.roster.leaves(node)),
    });
    match decision {
        FailoverDecision::Stay => None,
        FailoverDecision::RestartPrimary => {
            let mut record = instance.clone();
            record.topology.restart_primary();
            Some(change(
                world,
                stored,
                &record,
                &[],
                "primary restarts at its epoch",
            ))
        }
        FailoverDecision::Promote { to, reason } => {
            let is_well = world.roster.is_alive(primary)
                && topology.is_serving()
                && !topology.primary_down
                && !topology.is_primary_behind();
            if is_well
                && let ProxyDrainStatus::Pending(plan) =
                    ProxyDrainCause::failover(instance).clearance(&world.view, world.now)
            {
                return plan;
            }
            let mut record = instance.clone();
            record.topology.promote(&to, reason, world.now);
            if matches!(
                record.order,
                Some(
                    QueuedInstanceOperation::RebootWithFailover | QueuedInstanceOperation::HandOver
                )
            ) {
                record.order = None;
                if let Some(failover) = &mut record.topology.failover {
                    failover.is_planned = true;
                }
            }
            if let Some(form) = &mut record.cluster {
                form.next_writer = None;
            }
            let begins = if instance.settings.multi_az {
                "Multi-AZ instance failover started"
            } else {
                "The DB instance moves to another host"
            };
            let message = format!("{begins}: {reason}");
            let events = [(message.as_str(), EventCategory::Failover)];
            let what = format!(
                "{to} takes over from {primary} at epoch {}",
                record.topology.epoch
            );
            let mut plan = change(world, stored, &record, &events, &what);
            plan.txn = plan
                .txn
                .put(&member_endpoint_id(&stored.id), &closed_endpoint(&record));
            Some(plan)
        }
    }
}

/// Lets a DB instance stop or be deleted once the snapshot that must precede that is available. If the snapshot fails, the instance
/// stays: its data would be lost.
fn plan_last_snapshot(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let name = stored.record.final_snapshot.as_ref()?;
    let snapshot = world.snapshots.get(name);
    let mut record = stored.record.clone();
    record.final_snapshot = None;
    match snapshot.map(|snapshot| snapshot.record.status) {
        Some(SnapshotStatus::Creating) => None,
        Some(SnapshotStatus::Available) => {
            record.desired = match record.status {
                InstanceStatus::Stopping => DesiredInstanceState::Stopped,
                _ if is_copied(world, stored) => DesiredInstanceState::Running,
                _ => DesiredInstanceState::Deleted,
            };
            Some(change(
                world,
                stored,
                &record,
                &[],
                "its last snapshot is taken",
            ))
        }
        _ => {
            let message = match record.status {
                InstanceStatus::Stopping => {
                    "The DB instance is not stopped: its snapshot could not be taken"
                }
                _ => "The DB instance is not deleted: its final snapshot could not be taken",
            };
            record.status = InstanceStatus::Available;
            let events = [(message, EventCategory::Failure)];
            Some(change(world, stored, &record, &events, message))
        }
    }
}

/// Whether a new read replica still needs this instance. It is promoted when its source goes, so it must have the data by then.
fn is_copied(world: &ControllerInputs, stored: &StoredRecord<Instance>) -> bool {
    let mut replicas = world.replicas(&stored.id);
    replicas.any(|it| it.record.copies_from(&stored.id)) && !stored.record.has_failed_primary()
}

/// Begins a deletion that has waited for new read replicas.
fn plan_deletion(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let waits = instance.status == InstanceStatus::Deleting && instance.final_snapshot.is_none();
    (waits && !is_copied(world, stored)).then(|| {
        let record = Instance {
            desired: DesiredInstanceState::Deleted,
            ..instance.clone()
        };
        change(world, stored, &record, &[], "no new replica needs it")
    })
}

/// Whether a planned failover should wait, because clients would stall while the standby applies its backlog of received log.
fn awaits_replay(world: &ControllerInputs, instance: &Instance) -> bool {
    let standby = instance.topology.standby();
    let report = standby.and_then(|(node, _)| world.report(node, &instance.resource_id));
    report.is_some_and(|report| match instance.order {
        Some(QueuedInstanceOperation::HandOver) => {
            report.takeover.waits || !report.streaming || report.lag_ms > Some(HAND_OVER_LAG_MS)
        }
        Some(QueuedInstanceOperation::RebootWithFailover) => report.takeover.waits,
        _ => false,
    })
}

/// Whether the primary reports a fault that the standby does not have. False if a report is missing.
fn is_only_of_primary(
    world: &ControllerInputs,
    instance: &Instance,
    fault: fn(&MemberReport) -> bool,
) -> bool {
    let has_it = |node: &NodeId| Some(fault(&world.report(node, &instance.resource_id)?));
    let topology = &instance.topology;
    let (Some(primary), Some((standby, _))) = (&topology.primary, topology.standby()) else {
        return false;
    };
    has_it(primary) == Some(true) && has_it(standby) == Some(false)
}

/// Plans a read replica's promotion to a standalone instance. Its agent promotes the engine once the record has no source.
fn plan_promotion(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    if instance.order != Some(QueuedInstanceOperation::Promote) {
        return None;
    }
    let mut record = instance.clone();
    record.order = None;
    record.source = None;
    record.upgrade = None;
    record.status = InstanceStatus::Modifying;
    // If it has no copy of its source, it must fail, and not begin with an empty database.
    record.topology.serving.get_or_insert(record.topology.epoch);
    record.topology.epoch = record.topology.epoch.next();
    let events = [(
        "Promoted Read Replica to a standalone database instance",
        EventCategory::ReadReplica,
    )];
    let mut plan = change(world, stored, &record, &events, "replica promoted");
    plan.txn = plan
        .txn
        .put(&member_endpoint_id(&stored.id), &closed_endpoint(&record));
    Some(plan)
}

fn plan_standby(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let topology = &instance.topology;
    let primary = topology.primary.as_ref()?;
    let is_due = topology.is_serving()
        && !topology.is_primary_behind()
        && !topology.in_sync
        && topology.successor.is_none();
    if !is_due || instance.desired != DesiredInstanceState::Running {
        return None;
    }
    let settings = &instance.settings;
    let place = |avoid: &[ZoneName]| world.place(&settings.engine_version, None, avoid);
    // Without Multi-AZ there is a standby only while the instance moves to another node.
    let moves = world.roster.leaves(primary) && instance.source.is_none();
    let mut record = instance.clone();
    match topology.standby() {
        None if settings.multi_az => {
            // Exclude the zones that already have a member of this instance. A Multi-AZ DB cluster has one member in each of its
            // zones.
            let taken: Vec<ZoneName> = topology.members.keys().map(NodeId::zone).collect();
            let node = place(&taken)?;
            record.topology.place(&node, world.now);
            Some(change(
                world,
                stored,
                &record,
                &[],
                &format!("standby placed on {node}"),
            ))
        }
        None if moves => {
            let own = primary.zone();
            let beside = world.place(&settings.engine_version, Some(&own), &[]);
            let node = beside.or_else(|| place(&[]))?;
            let what = format!("moves to {node}, because {primary} is leaving the region");
            record.topology.place(&node, world.now);
            Some(change(world, stored, &record, &[], &what))
        }
        Some((node, _)) if !settings.multi_az && !moves => {
            let node = node.clone();
            record.topology.members.remove(&node);
            Some(change(
                world,
                stored,
                &record,
                &[],
                &format!("standby on {node} abandoned"),
            ))
        }
        Some((node, _))
            if world.roster.downtime_ms(node) >= world.config.standby_replace_after_ms =>
        {
            let away = node.clone();
            let to = match &instance.cluster {
                Some(_) => world.place(&settings.engine_version, Some(&away.zone()), &[])?,
                None => place(&[primary.zone(), away.zone()])?,
            };
            record.topology.members.remove(&away);
            record.topology.place(&to, world.now);
            let message = format!(
                "The zone of the standby does not answer: a new standby is created in {}",
                to.zone()
            );
            let events = [(message.as_str(), EventCategory::Notification)];
            Some(change(
                world,
                stored,
                &record,
                &events,
                &format!("standby moves from {away} to {to}"),
            ))
        }
        _ => None,
    }
}

fn plan_status(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let topology = &instance.topology;
    let group = world.group_of(instance);
    let all_stopped = topology.members.iter().all(|(node, member)| {
        member.state == InstanceMemberLifecycle::Stopped || !world.roster.is_alive(node)
    });
    let facts = InstanceStatusInputs {
        // Skip the parameter check for an available instance: it evaluates formulas, and that status does not depend on it.
        parameters_in_force: instance.status != InstanceStatus::Available
            && parameters_in_force(instance, group),
        space: space_of(world, instance),
        all_stopped,
    };
    let next = decide_status(instance, facts)?;
    let mut record = instance.clone();
    record.status = next.to;
    if next.to == InstanceStatus::Available {
        record.status_detail = None;
    }
    let event: Vec<EventDraft<'_>> = next.message.iter().map(|m| (*m, next.category)).collect();
    Some(change(
        world,
        stored,
        &record,
        &event,
        &format!("status {}", next.to),
    ))
}

/// Removes a deleted instance's record once every member on a live node has removed its data. A node that returns later removes its
/// orphaned data itself. Replicas are promoted first.
fn plan_removal(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let waiting = world
        .replicas(&stored.id)
        .find(|replica| replica.record.order.is_none());
    if let Some(replica) = waiting.filter(|r| r.record.desired != DesiredInstanceState::Deleted) {
        let mut record = replica.record.clone();
        record.order = Some(QueuedInstanceOperation::Promote);
        return Some(change(
            world,
            replica,
            &record,
            &[],
            "promoted because its source is deleted",
        ));
    }
    if world
        .replicas(&stored.id)
        .any(|r| r.record.desired != DesiredInstanceState::Deleted)
    {
        return None;
    }
    if stored
        .record
        .topology
        .members
        .keys()
        .any(|node| world.roster.is_alive(node))
    {
        return None;
    }
    let (id, event) = instance_event(
        world.now,
        &world.config.owner,
        &stored.id,
        "DB instance deleted",
        EventCategory::Deletion,
    );
    let mut txn = Txn::new()
        .remove(stored)
        .discard::<Endpoint>(&member_endpoint_id(&stored.id))
        .put(&id, &event);
    if let Some(secret) = &stored.record.settings.master_secret {
        txn = txn.discard::<MasterUserSecret>(secret);
    }
    txn = change_endpoints(txn, Some((&stored.id, &stored.record)), None);
    for its in stored
        .record
        .cluster
        .iter()
        .flat_map(|form| form.instances.values())
    {
        txn = txn.discard::<MemberIdentifierIndex>(&its.id);
    }
    Some(PlannedCatalogChange {
        txn,
        what: format!("{}: removed", stored.id),
    })
}
