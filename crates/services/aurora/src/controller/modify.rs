//! Applies an Aurora cluster's pending modifications once they are due.

use quorate_base::is_within_window;
use quorate_control::{EndpointAddress, PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{
    Cluster, ClusterStatus, MemberDeletionIntent, QueuedMemberOperation,
};
use quorate_rds::clusters::record_changes::{move_endpoint, writer_endpoint_id};
use quorate_rds::model::{DesiredInstanceState, EventCategory, InstanceStatus};
use quorate_rds::offerings::is_minor_upgrade;

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::rename::{rename_cluster, rename_member};

/// Plans the next step of applying a cluster's pending modifications.
pub(super) fn plan_modification(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    if cluster.desired == DesiredInstanceState::Deleted {
        return None;
    }
    let due = cluster.pending.apply_now
        || is_within_window(&cluster.settings.maintenance_window, world.now);
    take_port(world, stored)
        .or_else(|| take_password(world, stored))
        .or_else(|| take_token_logins(world, stored).filter(|_| due))
        .or_else(|| {
            let new_id = cluster.pending.new_id.as_deref().filter(|_| due)?;
            Some(rename_cluster(world, stored, new_id))
        })
        .or_else(|| take_minor_version(world, stored).filter(|_| due))
        .or_else(|| take_member_changes(world, stored))
}

fn take_password(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let verifier = record.pending.master_verifier.take()?;
    record.ask_password(verifier);
    settle_pending(&mut record);
    if record.desired == DesiredInstanceState::Running {
        record.status = ClusterStatus::ResettingMasterCredentials;
    }
    Some(change(world, stored, &record, &[], "new master password"))
}

fn take_token_logins(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    record.settings.iam_authentication = record.pending.iam_authentication.take()?;
    settle_pending(&mut record);
    Some(change(
        world,
        stored,
        &record,
        &[],
        "IAM authentication changed",
    ))
}

/// Records a later minor version in the cluster's settings, and restarts every member so that it runs that version.
fn take_minor_version(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    use ClusterStatus::{Available, Modifying, Renaming, Upgrading};
    let cluster = &stored.record;
    let is_able = matches!(cluster.status, Available | Modifying | Renaming | Upgrading)
        && cluster.desired == DesiredInstanceState::Running
        && cluster.upgrades.present.is_none();
    let mut record = cluster.clone();
    let to = record.pending.minor_version.take_if(|_| is_able)?;
    settle_pending(&mut record);
    let from = &cluster.settings.engine_version;
    if !is_minor_upgrade(from, &to) {
        let what = format!("it has got {from} from its host since {to} was requested");
        return Some(change(world, stored, &record, &[], &what));
    }
    let message = format!("Database cluster is being patched: source version {from} => {to}");
    record.settings.engine_version = to;
    record.settings.version_asked = None;
    record.status = Upgrading;
    let members = record.members.values_mut();
    for member in members.filter(|m| m.desired == MemberDeletionIntent::Running) {
        member.order = Some(QueuedMemberOperation::Reboot);
        if member.status == InstanceStatus::Available {
            member.status = InstanceStatus::Upgrading;
        }
    }
    let events = [PendingClusterEvent::cluster(
        &message,
        EventCategory::Maintenance,
    )];
    Some(change(world, stored, &record, &events, &message))
}

fn take_port(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let at = record.pending.endpoint.take()?;
    let others = std::mem::take(&mut record.pending.other_endpoints);
    settle_pending(&mut record);
    let kept = record.clone();
    record.endpoints.writer = at;
    record.settings.port_asked = at.port;
    let claim = |txn, (id, to): (&String, &EndpointAddress)| world.ports.claim(txn, *to, id);
    let free = |other: &(&String, &EndpointAddress)| claim(Txn::new(), *other).is_some();
    let others: Vec<_> = others.iter().filter(free).collect();
    for (endpoint, to) in &others {
        move_endpoint(&stored.id, &mut record, endpoint, **to);
    }
    let what = format!("the cluster's endpoints move to port {}", at.port);
    let mut plan = change(world, stored, &record, &[], &what);
    let endpoint = writer_endpoint_id(&stored.id);
    let Some(txn) = world.ports.claim(plan.txn, at, &endpoint) else {
        // Another endpoint has taken this address since the request.
        let message = format!("The DB cluster keeps its port: {} is in use", at.port);
        let events = [PendingClusterEvent::cluster(
            &message,
            EventCategory::Notification,
        )];
        return Some(change(world, stored, &kept, &events, "the port is in use"));
    };
    plan.txn = others.into_iter().try_fold(txn, claim)?;
    Some(plan)
}

/// Whether an Aurora member in this status accepts modifications. One that fails to start does, because a change may fix it.
fn is_settled(status: InstanceStatus) -> bool {
    matches!(
        status,
        InstanceStatus::Available
            | InstanceStatus::Renaming
            | InstanceStatus::Failed
            | InstanceStatus::IncompatibleParameters
    )
}

fn settle_pending(record: &mut Cluster) {
    record.pending.apply_now &= !record.pending.is_empty();
}

fn take_member_changes(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let due = cluster.members.iter().find(|(_, member)| {
        member.desired == MemberDeletionIntent::Running
            && !member.pending.is_empty()
            && is_settled(member.status)
            && (member.pending.apply_now || is_within_window(&member.maintenance_window, world.now))
    });
    let (id, member) = due?;
    if let Some(new_id) = &member.pending.new_id {
        return Some(rename_member(world, stored, id, new_id));
    }
    let mut record = cluster.clone();
    let changed = record.members.get_mut(id)?;
    let pending = std::mem::take(&mut changed.pending);
    changed.class = pending.class?;
    // A class change always needs a restart, even if the parameters stay the same.
    changed.order = Some(QueuedMemberOperation::Reboot);
    changed.status = InstanceStatus::Modifying;
    let message = "Applying modification to the DB instance";
    let events = [PendingClusterEvent::member(
        id,
        message,
        EventCategory::ConfigurationChange,
    )];
    let what = format!("{id}: modification accepted");
    Some(change(world, stored, &record, &events, &what))
}
