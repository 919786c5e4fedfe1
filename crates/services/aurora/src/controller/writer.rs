//! Plans changes of an Aurora cluster's writer, such as failovers.

use quorate_base::NodeId;
use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::clusters::model::{
    Cluster, ClusterFailover, ClusterStatus, QueuedClusterOperation,
};
use quorate_rds::clusters::record_changes::set_state;
use quorate_rds::model::{EventCategory, InstanceMemberLifecycle};
use quorate_rds::proxies::{ProxyDrainCause, ProxyDrainStatus};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::member_placement::{place, replacement_node};
use crate::controller::status::is_writable;
use crate::decide::writer::{WriterChoiceInputs, WriterDecision, decide_writer};

/// Shortest time between two attempts to mount a writer again in place.
const REMOUNT_PAUSE_MS: u64 = 2_000;

/// Plans a change of an Aurora cluster's writer, if one is due.
pub(super) fn plan_writer(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let decision = decide_writer(&WriterChoiceInputs {
        cluster,
        alive: &world.roster.alive(),
        leaving: world.roster.leaving(),
        writer_gave_up: writer_gave_up(world, cluster),
        writable: is_writable(world, cluster),
    });
    if let Some(ProxyDrainStatus::Pending(plan)) =
        interruption(world, cluster, &decision).map(|it| it.clearance(&world.view, world.now))
    {
        return plan;
    }
    match decision {
        WriterDecision::Stay => None,
        WriterDecision::Begin { member } => {
            let mut record = cluster.clone();
            record.writer = Some(member.clone());
            Some(change(
                world,
                stored,
                &record,
                &[],
                &format!("{member} is the writer at epoch {}", record.epoch),
            ))
        }
        WriterDecision::Promote { to, reason } => {
            let (_, from) = writer(cluster)?;
            let target = cluster.members.get(&to)?.node.as_ref()?;
            let message = format!("{} failover to DB instance: {to}", started(from, target));
            let record = next_epoch(world, cluster, &to, reason);
            Some(plan_with_event(
                world, stored, &record, &message, &to, reason,
            ))
        }
        // Back off: the previous attempt may have failed the same way.
        WriterDecision::Remount { .. } if is_under_way(world, cluster) => None,
        WriterDecision::Remount { reason } => {
            let (id, _) = writer(cluster)?;
            let record = next_epoch(world, cluster, id, reason);
            let message = format!("Promoting previous primary again: {id}");
            Some(plan_with_event(
                world, stored, &record, &message, id, reason,
            ))
        }
        WriterDecision::PlaceAnew { reason } => {
            let (id, from) = writer(cluster)?;
            let node = replacement_node(world, cluster, from)?;
            let message = format!("{} failover to DB instance: {id}", started(from, &node));
            let mut record = next_epoch(world, cluster, id, reason);
            place(record.members.get_mut(id)?, node, world.now);
            Some(plan_with_event(
                world, stored, &record, &message, id, reason,
            ))
        }
        WriterDecision::DropOrder => {
            let mut record = cluster.clone();
            record.order = None;
            let message = "Cluster failover failed. Check the health of your cluster instances and try again.";
            let events = [PendingClusterEvent::cluster(
                message,
                EventCategory::Failover,
            )];
            Some(change(world, stored, &record, &events, "no failover"))
        }
    }
}

/// The planned interruption for which DB proxies must drain, if the decision replaces a healthy writer.
fn interruption(
    world: &AuroraPlanningSnapshot,
    cluster: &Cluster,
    decision: &WriterDecision,
) -> Option<ProxyDrainCause> {
    let successor = match decision {
        WriterDecision::Promote { to, .. } => cluster.members.get(to),
        WriterDecision::PlaceAnew { .. } => None,
        _ => return None,
    };
    let is_well = cluster.writer_runs()
        && world.roster.is_alive(writer(cluster)?.1)
        && !writer_gave_up(world, cluster);
    is_well.then(|| {
        ProxyDrainCause::of_members(
            cluster,
            cluster.writer_member().into_iter().chain(successor),
        )
    })
}

fn is_under_way(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    let failover = cluster.failover.as_ref();
    failover.is_some_and(|f| world.now.millis_since(f.started_at) < REMOUNT_PAUSE_MS)
}

/// Whether the agent of the cluster's writer reports that it will not open the volume again at the cluster's current epoch.
pub(super) fn writer_gave_up(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    let report = cluster
        .writer_member()
        .and_then(|member| world.member_report(member.node.as_ref()?, &member.resource_id));
    report.is_some_and(|report| report.gave_up && report.epoch == cluster.epoch)
}

fn writer(cluster: &Cluster) -> Option<(&String, &NodeId)> {
    let id = cluster.writer.as_ref()?;
    Some((id, cluster.members.get(id)?.node.as_ref()?))
}

fn started(from: &NodeId, to: &NodeId) -> &'static str {
    if from.zone() == to.zone() {
        "Started same AZ"
    } else {
        "Started cross AZ"
    }
}

/// The cluster's record with `writer` as its writer, at the next epoch. No engine serves at that epoch yet; unaffected readers keep
/// running.
fn next_epoch(
    world: &AuroraPlanningSnapshot,
    cluster: &Cluster,
    writer: &str,
    reason: &str,
) -> Cluster {
    let mut record = cluster.clone();
    record.epoch = cluster.epoch.next();
    record.failover = Some(ClusterFailover {
        from: cluster.writer.clone().unwrap_or_default(),
        reason: reason.to_owned(),
        started_at: world.now,
    });
    record.writer = Some(writer.to_owned());
    record.serving = None;
    record.order = record
        .order
        .filter(|order| !matches!(order, QueuedClusterOperation::Failover { .. }));
    record.status_detail = Some(reason.to_owned());
    if record.status == ClusterStatus::Available {
        record.status = ClusterStatus::FailingOver;
    }
    for (id, member) in &mut record.members {
        let is_concerned = id == writer || cluster.is_writer(id);
        if is_concerned && member.state == InstanceMemberLifecycle::Running {
            set_state(member, InstanceMemberLifecycle::Building, world.now);
        }
    }
    record
}

fn plan_with_event(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    record: &Cluster,
    message: &str,
    to: &str,
    reason: &str,
) -> PlannedCatalogChange {
    let events = [PendingClusterEvent::cluster(
        message,
        EventCategory::Failover,
    )];
    let what = format!("{to} writes at epoch {}: {reason}", record.epoch);
    change(world, stored, record, &events, &what)
}
