//! Automated backups: assigns a cluster's log archiver, schedules base snapshots, and enforces retention.

use std::collections::BTreeSet;

use rand::RngExt;

use quorate_backup::{BASE_PAUSE_MS, BaseBackup, decide_expiry, is_base_due, retention_start};
use quorate_base::UnixMillis;
use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::backup_roles::{RedoArchiverAssignmentStep, bases_of, decide_archiver};
use quorate_rds::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterSnapshot, ClusterStatus, VolumeCopyAttempt,
};
use quorate_rds::events::snapshot_event;
use quorate_rds::model::{DesiredInstanceState, EventCategory, SnapshotStatus, resource_id};
use quorate_volume::protocol::Lsn;

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::snapshot::readers_of;
use crate::controller::trial_restore::plan_trial;
use crate::decide::trial_restore::is_trusted;
use crate::decide::volume_copy_assignment::{VolumeCopyAccessMode, decide_reading};

const DAY_MS: u64 = 86_400_000;
/// How long a cluster's first automated snapshot waits for a DB instance. A clone usually gets one at once, and its writer would
/// abort a snapshot that began without a writer.
const INSTANCE_WAIT_MS: u64 = 20_000;

/// Plans the next change to an Aurora cluster's automated backups, if one is due.
pub(crate) fn plan_backup(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let Some(backup) = world.backup_of(&cluster.resource_id) else {
        return plan_record(world, stored);
    };
    plan_archiver(world, stored, backup)
        .or_else(|| plan_base(world, stored, backup))
        .or_else(|| plan_expiry(world, cluster, backup))
        // Plan trial restores after retention cleanup, which back-to-back trials would otherwise starve.
        .or_else(|| plan_trial(world, stored, backup))
}

/// Whether a cluster's log should be archived for automated backups.
pub(super) fn is_wanted(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    world.aurora.backs_up
        && cluster.desired != DesiredInstanceState::Deleted
        && cluster.created
        && cluster.restore.is_none()
}

fn plan_record(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    is_wanted(world, &stored.record).then(|| PlannedCatalogChange {
        txn: Txn::new()
            .insert(
                &stored.record.resource_id,
                &ClusterContinuousBackup::default(),
            )
            .require(stored),
        what: format!("cluster {}: continuous backup starts", stored.id),
    })
}

fn plan_archiver(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    backup: &StoredRecord<ClusterContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let archiver = backup.record.archiver.as_ref();
    let decision = decide_archiver(
        archiver,
        is_wanted(world, &stored.record),
        &readers_of(world, stored),
        &world.roster.alive(),
        world.now,
    );
    let (next, what) = match decision {
        RedoArchiverAssignmentStep::Wait => return None,
        RedoArchiverAssignmentStep::Over(why) => (archiver?.failed(why.clone(), world.now), why),
        RedoArchiverAssignmentStep::Begin { node, number } => {
            let what = format!("attempt {number} on {node}");
            let next = VolumeCopyAttempt {
                number,
                node,
                since: world.now,
                reading_epoch: None,
                filling_epoch: None,
                run: None,
                failure: None,
                percent: 0,
            };
            (next, what)
        }
    };
    let record = ClusterContinuousBackup {
        archiver: Some(next),
        ..backup.record.clone()
    };
    Some(PlannedCatalogChange {
        txn: Txn::new().replace(backup, &record).require(stored),
        what: format!("cluster {}: archiving its log: {what}", stored.id),
    })
}

/// The automated snapshots of a cluster.
fn automated<'a>(
    world: &'a AuroraPlanningSnapshot,
    resource_id: &'a str,
) -> impl Iterator<Item = &'a StoredRecord<ClusterSnapshot>> {
    world
        .snapshots
        .indexed(resource_id)
        .filter(|snapshot| snapshot.record.automated)
}

pub(super) fn bases(world: &AuroraPlanningSnapshot, resource_id: &str) -> Vec<BaseBackup<Lsn>> {
    let snapshots = world.snapshots.indexed(resource_id);
    bases_of(snapshots.map(|s| (s.id.as_str(), &s.record)), resource_id)
}

fn plan_base(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    backup: &StoredRecord<ClusterContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let is_free =
        cluster.status == ClusterStatus::Available && !world.is_snapshotted(&cluster.resource_id);
    if !is_free || !is_wanted(world, cluster) {
        return None;
    }
    let mut began = automated(world, &cluster.resource_id).map(|snapshot| {
        let is_failed = snapshot.record.status == SnapshotStatus::Failed;
        (snapshot.record.created_at, is_failed)
    });
    let mut bases = bases(world, &cluster.resource_id);
    bases.retain(|base| is_trusted(&backup.record, base));
    let window = &cluster.settings.backup_window;
    let is_due = match decide_reading(cluster) {
        VolumeCopyAccessMode::BesideWriter => is_base_due(
            &backup.record.chains,
            &bases,
            began.max(),
            window,
            world.now,
        ),
        // Without a writer the data does not change, so one snapshot is enough.
        VolumeCopyAccessMode::AtOwnEpoch => {
            world.now.millis_since(cluster.created_at) >= INSTANCE_WAIT_MS
                && began
                    .all(|(at, is_failed)| is_failed && world.now.millis_since(at) >= BASE_PAUSE_MS)
        }
        VolumeCopyAccessMode::NotYet => false,
    };
    if !is_due {
        return None;
    }
    let snapshot = base(cluster, &stored.id, world.now);
    let id = free_name(world, &stored.id)?;
    let message = "Creating automated cluster snapshot";
    let owner = &world.config.owner;
    let (event_id, event) = snapshot_event(world.now, owner, &id, message, EventCategory::Backup);
    let txn = Txn::new()
        .insert(&id, &snapshot)
        .put(&event_id, &event)
        .require(stored);
    let what = format!("cluster {}: {id} is requested", stored.id);
    Some(PlannedCatalogChange { txn, what })
}

pub(super) fn base(cluster: &Cluster, id: &str, now: UnixMillis) -> ClusterSnapshot {
    ClusterSnapshot {
        resource_id: resource_id("dbcluster-snapshot"),
        cluster: id.to_owned(),
        cluster_resource_id: cluster.resource_id.clone(),
        cluster_created_at: cluster.created_at,
        settings: cluster.settings.clone(),
        holds_files: cluster.created,
        automated: true,
        is_final: false,
        created_at: now,
        status: SnapshotStatus::Creating,
        attempt: None,
        image: None,
        copied_from: None,
        restorable_by: BTreeSet::new(),
        tags: if cluster.settings.copy_tags_to_snapshot {
            quorate_rds::model::users_tags(&cluster.tags)
        } else {
            Vec::new()
        },
    }
}

/// An unused name for an automated snapshot, in AWS's form, as in `rds:books-2026-11-24-03-15`. It gets more digits if an earlier
/// cluster's snapshot has that name.
fn free_name(world: &AuroraPlanningSnapshot, cluster: &str) -> Option<String> {
    let minute: String = world.now.to_iso8601().chars().take(16).collect();
    let name = format!("rds:{cluster}-{}", minute.replace(['T', ':'], "-"));
    let is_free = |name: &String| !world.snapshots.iter().any(|other| other.id == *name);
    let digits = rand::rng().random_range(0..10_000_u32);
    [name.clone(), format!("{name}-{digits:04}")]
        .into_iter()
        .find(is_free)
}

/// Whether a restore reads a cluster's automated backups: none of them is deleted meanwhile.
fn is_restored_from(world: &AuroraPlanningSnapshot, resource_id: &str) -> bool {
    let is_own = |id: &str| automated(world, resource_id).any(|snapshot| snapshot.id == id);
    world.clusters.iter().any(|other| {
        let is_over = other.record.status == ClusterStatus::IncompatibleRestore
            || other.record.desired == DesiredInstanceState::Deleted;
        let restore = other.record.restore.as_ref().filter(|_| !is_over);
        restore.is_some_and(|restore| {
            restore.source_backup() == Some(resource_id)
                || restore.source_snapshot().is_some_and(is_own)
        })
    })
}

fn plan_expiry(
    world: &AuroraPlanningSnapshot,
    cluster: &Cluster,
    backup: &StoredRecord<ClusterContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let id = &cluster.resource_id;
    if cluster.desired == DesiredInstanceState::Deleted {
        return plan_end_of_base(world, id);
    }
    if is_restored_from(world, id) || backup.record.trials.running.is_some() {
        return None;
    }
    let days = cluster.settings.backup_retention_days;
    let bases = bases(world, id);
    let chains = &backup.record.chains;
    let start = retention_start(chains, &bases, world.now);
    let expired = decide_expiry(chains, &bases, days, start);
    let mut expired = expired.unwrap_or_default();
    let is_superseded = |snapshot: &StoredRecord<ClusterSnapshot>| {
        let newer = bases
            .iter()
            .any(|base| base.at > snapshot.record.created_at);
        // A snapshot of a volume that was lost in a disaster is not a PITR base, so it expires by its own age.
        let is_old = snapshot.record.status == SnapshotStatus::Available
            && snapshot
                .record
                .image
                .as_ref()
                .is_some_and(|image| image.lsn.is_none())
            && start.millis_since(snapshot.record.created_at) > u64::from(days) * DAY_MS;
        (snapshot.record.status == SnapshotStatus::Failed || is_old) && newer
    };
    let failed = automated(world, id).filter(|snapshot| is_superseded(snapshot));
    expired
        .bases
        .extend(failed.map(|snapshot| snapshot.id.clone()));
    let mut record = backup.record.clone();
    let former = record.former.take_if(|_| !bases.is_empty());
    if expired.bases.is_empty() && expired.folders.is_empty() && former.is_none() {
        return None;
    }
    record
        .going
        .extend(former.into_iter().flat_map(|former| former.folders));
    if !expired.folders.is_empty() {
        record.chains = expired.chains;
        record.going.extend(expired.folders);
    }
    let mut txn = Txn::new().replace(backup, &record);
    for snapshot in automated(world, id).filter(|s| expired.bases.contains(&s.id)) {
        txn = txn.replace(snapshot, &deleting(&snapshot.record));
    }
    let what = format!("cluster {}: removing old backups: {:?}", id, expired.bases);
    Some(PlannedCatalogChange { txn, what })
}

fn deleting(snapshot: &ClusterSnapshot) -> ClusterSnapshot {
    ClusterSnapshot {
        status: SnapshotStatus::Deleting,
        ..snapshot.clone()
    }
}

/// Cancels a base snapshot in progress, so that the cluster's deletion does not wait for it.
fn plan_end_of_base(
    world: &AuroraPlanningSnapshot,
    resource_id: &str,
) -> Option<PlannedCatalogChange> {
    let mut taken = automated(world, resource_id);
    let taken = taken.find(|s| s.record.status == SnapshotStatus::Creating)?;
    Some(PlannedCatalogChange {
        txn: Txn::new().replace(taken, &deleting(&taken.record)),
        what: format!("snapshot {}: its cluster is deleted", taken.id),
    })
}

/// Plans the next step for the automated backups of a deleted cluster: they are deleted too.
pub(crate) fn plan_backup_removal(
    world: &AuroraPlanningSnapshot,
    backup: &StoredRecord<ClusterContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let id = &backup.id;
    if world.cluster_of(id).is_some() || is_restored_from(world, id) {
        return None;
    }
    let left: Vec<_> = automated(world, id).collect();
    let mut record = backup.record.clone();
    record.archiver = None;
    record.trials.running = None;
    let former = record.former.take();
    record
        .going
        .extend(former.into_iter().flat_map(|former| former.folders));
    let chains = std::mem::take(&mut record.chains);
    let runs = chains.into_iter().flat_map(|chain| chain.runs);
    record.going.extend(runs.map(|run| run.folder));
    let staying = |snapshot: &&&StoredRecord<ClusterSnapshot>| {
        snapshot.record.status != SnapshotStatus::Deleting
    };
    if record != backup.record || left.iter().any(|snapshot| staying(&snapshot)) {
        let txn = left
            .iter()
            .filter(staying)
            .fold(Txn::new().replace(backup, &record), |txn, snapshot| {
                txn.replace(snapshot, &deleting(&snapshot.record))
            });
        let what = format!("volume {id}: removing its automated backups");
        return Some(PlannedCatalogChange { txn, what });
    }
    (left.is_empty() && record.going.is_empty()).then(|| PlannedCatalogChange {
        txn: Txn::new().remove(backup),
        what: format!("volume {id}: its automated backups were removed"),
    })
}
