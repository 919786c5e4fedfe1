//! Major version upgrades of clusters: starts them, and takes a snapshot before the data is upgraded.

use quorate_base::is_within_window;
use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::clusters::model::{
    Cluster, ClusterMajorUpgrade, ClusterStatus, MemberDeletionIntent,
};
use quorate_rds::decide::major_upgrade::{MajorUpgradeStep, decide_upgrade};
use quorate_rds::model::{DesiredInstanceState, EventCategory, InstanceStatus, MajorUpgradeStage};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::backup::base;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::restore::is_read;

/// Plans the controller's next step of an Aurora cluster's major version upgrade. The writer's agent does the rest.
pub(super) fn plan_upgrade(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    if cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let Some(upgrade) = &cluster.upgrades.present else {
        return begin(world, stored);
    };
    // A restored cluster gets its first instance later.
    if cluster.members.is_empty() && !upgrade.is_of_restore {
        return Some(give_up(
            world,
            stored,
            upgrade,
            "its last DB instance was deleted",
        ));
    }
    let saved = match &upgrade.major.stage {
        MajorUpgradeStage::Saving(id) => {
            let mut snapshots = world.snapshots.iter();
            let saved = snapshots.find(|snapshot| snapshot.id == *id);
            saved.map(|saved| saved.record.status)
        }
        _ => None,
    };
    let days = if world.aurora.backs_up && !upgrade.is_of_restore {
        cluster.settings.backup_retention_days
    } else {
        0
    };
    match decide_upgrade(&upgrade.major, days, saved)? {
        MajorUpgradeStep::Save => save(world, stored, upgrade),
        // Delay the upgrade while a snapshot or restore reads the volume. That operation expects the data to have the engine
        // version in its own record.
        MajorUpgradeStep::Change if is_read(world, cluster) => None,
        MajorUpgradeStep::Change => {
            let record = entered(cluster, upgrade, MajorUpgradeStage::Changing);
            let what = "its data is being upgraded";
            Some(change(world, stored, &record, &[], what))
        }
        MajorUpgradeStep::GiveUp => {
            let why = "the snapshot before the upgrade could not be taken";
            Some(give_up(world, stored, upgrade, why))
        }
    }
}

fn give_up(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    upgrade: &ClusterMajorUpgrade,
    why: &str,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    record.upgrades.present = None;
    let to = &upgrade.major.to;
    let message = format!("The DB cluster is not upgraded to version {to}: {why}");
    let events = [PendingClusterEvent::cluster(
        &message,
        EventCategory::Failure,
    )];
    change(world, stored, &record, &events, "not upgraded")
}

/// Starts an Aurora cluster's pending major version upgrade once it is due.
fn begin(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let pending = &cluster.pending;
    let due =
        pending.apply_now || is_within_window(&cluster.settings.maintenance_window, world.now);
    let is_able = matches!(
        cluster.status,
        ClusterStatus::Available | ClusterStatus::Upgrading
    );
    if !due || !is_able || !cluster.is_serving() {
        return None;
    }
    let mut record = cluster.clone();
    let upgrade = record.pending.upgrade.take()?;
    record.pending.apply_now &= !record.pending.is_empty();
    record.status = ClusterStatus::Upgrading;
    let members = record.members.values_mut();
    for member in members.filter(|m| m.desired == MemberDeletionIntent::Running) {
        if member.status == InstanceStatus::Available {
            member.status = InstanceStatus::Upgrading;
        }
    }
    let what = format!("its upgrade to {} begins", upgrade.major.to);
    record.upgrades.present = Some(upgrade);
    Some(change(world, stored, &record, &[], &what))
}

/// Requests the pre-upgrade snapshot. It is also a backup base, and follows the backups' retention.
fn save(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    upgrade: &ClusterMajorUpgrade,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let versions = [&cluster.settings.engine_version, &upgrade.major.to];
    let [from, to] = versions.map(|version| version.replace('.', "-"));
    let minute: String = world.now.to_iso8601().chars().take(16).collect();
    let minute = minute.replace(['T', ':'], "-");
    let id = format!("rds:preupgrade-{}-{from}-to-{to}-{minute}", stored.id);
    if world.snapshots.iter().any(|other| other.id == id) {
        // The snapshot's name is taken, by an upgrade that has just failed. Wait for the next minute, which gives another name.
        return None;
    }
    let record = entered(cluster, upgrade, MajorUpgradeStage::Saving(id.clone()));
    let what = "a snapshot is taken before its upgrade";
    let mut plan = change(world, stored, &record, &[], what);
    plan.txn = plan.txn.insert(&id, &base(cluster, &stored.id, world.now));
    Some(plan)
}

fn entered(cluster: &Cluster, upgrade: &ClusterMajorUpgrade, stage: MajorUpgradeStage) -> Cluster {
    let mut record = cluster.clone();
    let mut upgrade = upgrade.clone();
    upgrade.major.stage = stage;
    record.upgrades.present = Some(upgrade);
    record
}
