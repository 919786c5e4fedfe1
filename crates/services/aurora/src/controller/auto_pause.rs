//! Plans the pausing of Aurora Serverless members.

use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::blue_green::BlueGreenDeployment;
use quorate_rds::clusters::backup_roles::is_archived_asleep;
use quorate_rds::clusters::model::{Cluster, ClusterMember};
use quorate_rds::model::EventCategory;

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::restore::is_read;
use crate::decide::auto_pause::{AutoPauseInputs, decide_pauses};

/// The time allowed for archiving a paused cluster's last records; far more than an archiver needs.
const ARCHIVED_WITHIN_MS: u64 = 600_000;

/// Whether a paused cluster's log is overdue for archiving. That means that its writer died while pausing. Its last log records
/// cannot be archived until the next writer declares them durable.
fn is_archiving_overdue(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    let is_late = cluster
        .asleep_since()
        .is_some_and(|since| world.now.millis_since(since) > ARCHIVED_WITHIN_MS);
    is_late
        && world.backup_of(&cluster.resource_id).is_some_and(|log| {
            log.record.open_chain().is_some() && !is_archived_asleep(cluster, &log.record)
        })
}

pub(super) fn plan_pauses(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let id = &stored.record.resource_id;
    cluster.settings.scaling?;
    let report =
        |member: &ClusterMember| world.member_report(member.node.as_ref()?, &member.resource_id);
    let is_tried = world
        .backup_of(id)
        .is_some_and(|backup| backup.record.trials.running.is_some());
    let record = decide_pauses(&AutoPauseInputs {
        cluster,
        alive: &world.roster.alive(),
        leaving: world.roster.leaving(),
        is_idle: &|member| report(member).is_some_and(|report| report.is_idle),
        needs_writer: cluster.replicates.is_some()
            || is_archiving_overdue(world, cluster)
            || is_deployed(world, id)
            || world
                .clusters
                .iter()
                .any(|other| other.record.followed() == Some(id))
            || world
                .followers
                .iter()
                .any(|follower| follower.record.source == *id)
            || world.volumes.get(id).is_some_and(|volume| {
                volume
                    .record
                    .groups
                    .iter()
                    .any(|group| group.sets.len() > 1)
            }),
        is_read: cluster.is_serving() && (is_tried || is_read(world, cluster)),
        now: world.now,
    })?;
    let resumed = record.members.iter().filter(|(name, member)| {
        cluster.members[*name].pause.is_some() && member.pause.is_none() && record.runs(member)
    });
    let events = Vec::from_iter(resumed.map(|(name, _)| {
        PendingClusterEvent::member(
            name,
            "Successfully resumed the DB instance.",
            EventCategory::Notification,
        )
    }));
    let pauses = Vec::from_iter(
        record
            .members
            .iter()
            .map(|(name, member)| (name, member.pause)),
    );
    Some(change(
        world,
        stored,
        &record,
        &events,
        &format!("pauses: {pauses:?}"),
    ))
}

/// Whether a blue/green deployment needs the cluster's writer. An unreadable record counts as yes, which prevents a pause.
fn is_deployed(world: &AuroraPlanningSnapshot, cluster: &str) -> bool {
    !world
        .view
        .lookup(cluster, BlueGreenDeployment::needs_writers)
        .is_ok_and(|found| found.is_empty())
}
