//! Automated backups of instances. Snapshots are requested daily. They are removed with their log when they expire or their
//! instance is deleted.

use quorate_backup::{ExpiredBackups, decide_expiry};
use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::inputs::ControllerInputs;
use crate::decide::backup::{AutomatedBackupStep, automated_of, bases_of, decide_backup};
use crate::events::instance_snapshot_event;
use crate::model::{
    ArchivedLogOffset, EventCategory, Instance, InstanceContinuousBackup, InstanceRestoreSource,
    ReplicaOrBackupReplication, Snapshot, SnapshotStatus, SourceRegionContact, cluster_named,
    id_of_cluster, resource_id,
};

/// Plans the next step for an instance's automated backups.
pub(super) fn plan_backup(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let own = automated(world, &instance.resource_id);
    let backup = world.backups.get(&instance.resource_id);
    let none = InstanceContinuousBackup::default();
    let log = backup.map_or(&none, |backup| &backup.record);
    match decide_backup(instance, &own, log, world.now)? {
        AutomatedBackupStep::Take => plan_snapshot(world, stored),
        AutomatedBackupStep::Remove(id) => plan_end(world, world.snapshots.get(id)?),
        AutomatedBackupStep::Expire(expired) => plan_expiry(world, backup?, expired),
    }
}

pub(super) fn automated<'w>(
    world: &'w ControllerInputs,
    resource_id: &str,
) -> Vec<(&'w str, &'w Snapshot)> {
    automated_of(world.snapshots.indexed(resource_id), resource_id)
}

/// The restores in progress, including trial restores.
fn restores(world: &ControllerInputs) -> impl Iterator<Item = &InstanceRestoreSource> {
    let instances = world.instances.iter();
    let trials = world
        .backups
        .iter()
        .filter_map(|backup| backup.record.open_trial());
    instances
        .filter_map(|instance| instance.record.restore.as_ref())
        .chain(trials)
}

/// Whether a restore is reading an instance's automated backups, which must not be deleted meanwhile.
fn is_restored_from(world: &ControllerInputs, resource_id: &str) -> bool {
    let mut logs = restores(world).filter_map(|restore| restore.log.as_ref());
    logs.any(|log| log.of == resource_id)
}

fn plan_expiry(
    world: &ControllerInputs,
    backup: &StoredRecord<InstanceContinuousBackup>,
    expired: ExpiredBackups<ArchivedLogOffset>,
) -> Option<PlannedCatalogChange> {
    if is_restored_from(world, &backup.id) {
        return None;
    }
    let what = format!("{}: removing old backups: {:?}", backup.id, expired.bases);
    let mut record = backup.record.clone();
    record.chains = expired.chains;
    record.going.extend(expired.folders);
    let bases = expired
        .bases
        .iter()
        .filter_map(|id| world.snapshots.get(id));
    let txn = bases.fold(Txn::new().replace(backup, &record), |txn, base| {
        txn.replace(base, &deleting(&base.record))
    });
    Some(PlannedCatalogChange { txn, what })
}

fn deleting(snapshot: &Snapshot) -> Snapshot {
    Snapshot {
        status: SnapshotStatus::Deleting,
        ..snapshot.clone()
    }
}

/// Plans the removal of deleted instances' archived logs: at once, or when their retention ends.
pub(super) fn plan_logs(world: &ControllerInputs) -> Vec<PlannedCatalogChange> {
    let gone = world
        .backups
        .iter()
        .filter(|backup| !world.has_instance(&backup.id));
    gone.filter_map(|backup| plan_log(world, backup)).collect()
}

fn plan_log(
    world: &ControllerInputs,
    backup: &StoredRecord<InstanceContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let replication = world.following.iter().find(|following| {
        following.id == backup.id && following.record.contact != SourceRegionContact::Ended
    });
    if let Some(ReplicaOrBackupReplication::Backups(days)) =
        replication.map(|following| following.record.purpose)
    {
        // These backups are replicated from another region, which may be lost. So count their retention back from their latest
        // restorable time, and not from the current time.
        let chains = &backup.record.chains;
        let bases = bases_of(&automated(world, &backup.id));
        let start = quorate_backup::retention_start(chains, &bases, world.now);
        return plan_expiry(world, backup, decide_expiry(chains, &bases, days, start)?);
    }
    let mut record = backup.record.clone();
    record.archiver = None;
    record.drop_checksums(&backup.id);
    if let Some(chain) = record.chains.last_mut() {
        chain
            .ended
            .get_or_insert_with(|| String::from("its DB instance was deleted"));
    }
    if let Some(retained) = record
        .retained
        .clone()
        .filter(|_| !record.chains.is_empty())
    {
        if record != backup.record {
            return Some(PlannedCatalogChange {
                txn: Txn::new().replace(backup, &record),
                what: format!("{}: its automated backups are retained", backup.id),
            });
        }
        let bases = bases_of(&automated(world, &backup.id));
        let days = retained.settings.backup_retention_days;
        let expired = decide_expiry(&record.chains, &bases, days, world.now)?;
        return plan_expiry(world, backup, expired);
    }
    if is_restored_from(world, &backup.id) {
        return None;
    }
    record.retained = None;
    let runs = std::mem::take(&mut record.chains)
        .into_iter()
        .flat_map(|chain| chain.runs);
    record.going.extend(runs.map(|run| run.folder));
    if record != backup.record {
        return Some(PlannedCatalogChange {
            txn: Txn::new().replace(backup, &record),
            what: format!("{}: removing its archived log", backup.id),
        });
    }
    record.going.is_empty().then(|| PlannedCatalogChange {
        txn: Txn::new().remove(backup),
        what: format!("{}: its archived log was removed", backup.id),
    })
}

/// Plans the cleanup of snapshots whose instance is deleted. Automated ones are removed, as are initial snapshots of deleted
/// replicas. A pending snapshot fails, also if its instance does not start: a deletion or a stop may wait for it.
#[must_use]
pub fn plan_orphans(world: &ControllerInputs) -> Vec<PlannedCatalogChange> {
    let is_there = |id: &String| {
        let mut instances = world.instances.iter().map(|stored| &stored.record);
        world.has_instance(id)
            || instances.any(|instance| {
                let mut nodes = instance.topology.members.keys();
                nodes.any(|n| instance.copy_name(n).as_ref() == Some(id))
            })
    };
    let plan = |snapshot: &StoredRecord<Snapshot>| {
        let record = &snapshot.record;
        let backup = world.backups.get(&record.instance_resource_id);
        let is_retained = record.automated && backup.is_some_and(|b| b.record.retained.is_some());
        let is_copied = (record.copied_from.is_some() && !record.automated)
            || world
                .following
                .iter()
                .any(|following| record.replica.as_ref() == Some(&following.id));
        let has_source = is_retained || is_copied || is_there(&record.instance_resource_id);
        let is_wanted = record.replica.as_ref().is_none_or(is_there)
            || world
                .followers
                .iter()
                .any(|follower| follower.record.replica == record.replica);
        let is_nobodys = record.automated || record.replica.is_some();
        let mut instances = world.instances.indexed(&record.instance_resource_id);
        let is_pending = record.status == SnapshotStatus::Creating
            && record.copied_from.is_none()
            && record.replica.is_none();
        if is_pending && instances.any(|it| it.record.has_failed_primary()) {
            Some(plan_failure(world, snapshot, "does not start"))
        } else if record.status == SnapshotStatus::Deleting || (has_source && is_wanted) {
            None
        } else if is_nobodys {
            plan_end(world, snapshot)
        } else {
            (record.status == SnapshotStatus::Creating)
                .then(|| plan_failure(world, snapshot, "was deleted"))
        }
    };
    world.snapshots.iter().filter_map(plan).collect()
}

fn plan_failure(
    world: &ControllerInputs,
    snapshot: &StoredRecord<Snapshot>,
    why: &str,
) -> PlannedCatalogChange {
    let record = Snapshot {
        status: SnapshotStatus::Failed,
        ..snapshot.record.clone()
    };
    let message = &format!(
        "{} snapshot failed: its DB instance {why}",
        record.event_prefix()
    );
    let owner = &world.config.owner;
    let category = EventCategory::Failure;
    let (id, event) = instance_snapshot_event(world.now, owner, &snapshot.id, message, category);
    PlannedCatalogChange {
        txn: Txn::new().replace(snapshot, &record).put(&id, &event),
        what: format!("snapshot {} has failed", snapshot.id),
    }
}

/// Plans a snapshot's deletion, unless a restore or a copy reads it.
fn plan_end(
    world: &ControllerInputs,
    snapshot: &StoredRecord<Snapshot>,
) -> Option<PlannedCatalogChange> {
    let is_read = restores(world).any(|restore| restore.snapshot == snapshot.id)
        || world
            .clusters
            .iter()
            .any(|it| it.record.instance_snapshot.as_ref() == Some(&snapshot.id));
    (!is_read).then(|| PlannedCatalogChange {
        txn: Txn::new().replace(snapshot, &deleting(&snapshot.record)),
        what: format!("removing snapshot {}", snapshot.id),
    })
}

fn plan_snapshot(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    // Name the snapshot as AWS does, as in `rds:books-2026-11-24-03-15`.
    let name = |time: &str| match cluster_named(&stored.id) {
        Some(cluster) => id_of_cluster(&format!("rds:{cluster}-{time}")),
        None => format!("rds:{}-{time}", stored.id),
    };
    // After a gap in the log, nothing is restorable until this snapshot exists. So if its name is taken, append the seconds instead
    // of waiting a minute.
    let with_second = |minute: &str| name(&format!("{minute}-{:02}", world.now.0 / 1_000 % 60));
    let ordered = ordered_snapshot(world, stored, name);
    let (id, txn) = ordered.or_else(|| ordered_snapshot(world, stored, with_second))?;
    Some(PlannedCatalogChange {
        txn: txn.require(stored),
        what: format!("{}: snapshot {id} is requested", stored.id),
    })
}

/// A new automated snapshot, and the catalog write that requests it. None if the name is taken.
pub(super) fn ordered_snapshot(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    name: impl FnOnce(&str) -> String,
) -> Option<(String, Txn)> {
    let minute: String = world.now.to_iso8601().chars().take(16).collect();
    let id = name(&minute.replace(['T', ':'], "-"));
    if world.snapshots.get(&id).is_some() {
        return None;
    }
    let instance = &stored.record;
    let tags = instance
        .settings
        .copy_tags_to_snapshot
        .then(|| quorate_wire::tags::users_tags(&instance.tags));
    let snapshot = Snapshot {
        automated: true,
        tags: tags.unwrap_or_default(),
        ..Snapshot::of(&stored.id, instance, resource_id("dbsnapshot"), world.now)
    };
    let message = "Creating automated snapshot";
    let owner = &world.config.owner;
    let (event_id, event) =
        instance_snapshot_event(world.now, owner, &id, message, EventCategory::Creation);
    let txn = Txn::new().insert(&id, &snapshot).put(&event_id, &event);
    Some((
        id,
        crate::events::with_backup_event(txn, world.now, owner, &snapshot),
    ))
}

#[cfg(test)]
mod tests {
    use quorate_base::UnixMillis;

    use super::*;
    use crate::test_region::TestRegion;

    async fn carry_out(region: &TestRegion, plans: Vec<PlannedCatalogChange>) {
        for plan in plans {
            region.catalog.commit(plan.txn).await.unwrap();
        }
    }

    async fn status(region: &TestRegion, id: &str) -> SnapshotStatus {
        let stored = region.catalog.read::<Snapshot>(id).await.unwrap();
        stored.unwrap().record.status
    }

    #[tokio::test]
    async fn snapshots_whose_instance_is_gone_go_or_stay_as_what_they_are() {
        let region = TestRegion::with_instances(&["one"]).await;
        let gone = region.instance("one").await;
        let of = |automated, status, replica: Option<&str>| Snapshot {
            automated,
            status,
            replica: replica.map(str::to_owned),
            ..Snapshot::of("one", &gone, String::from("s"), UnixMillis(0))
        };
        let all = [
            ("daily", of(true, SnapshotStatus::Available, None)),
            ("kept", of(false, SnapshotStatus::Available, None)),
            ("late", of(false, SnapshotStatus::Creating, None)),
            ("seed", of(false, SnapshotStatus::Creating, Some("db-gone"))),
        ];
        let txn = all
            .iter()
            .fold(Txn::new(), |txn, (id, s)| txn.insert(id, s));
        region.catalog.commit(txn).await.unwrap();
        carry_out(&region, plan_orphans(&region.poll())).await;
        assert_eq!(status(&region, "seed").await, SnapshotStatus::Deleting);
        assert_eq!(status(&region, "late").await, SnapshotStatus::Creating);

        let stored = region.catalog.read::<Instance>("one").await.unwrap();
        let txn = Txn::new().remove(&stored.unwrap());
        region.catalog.commit(txn).await.unwrap();
        carry_out(&region, plan_orphans(&region.poll())).await;
        assert_eq!(status(&region, "daily").await, SnapshotStatus::Deleting);
        assert_eq!(status(&region, "kept").await, SnapshotStatus::Available);
        assert_eq!(status(&region, "late").await, SnapshotStatus::Failed);
        assert!(plan_orphans(&region.poll()).is_empty());
    }
}
