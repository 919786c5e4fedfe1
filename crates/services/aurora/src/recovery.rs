//! Disaster recovery of Aurora clusters.

use std::collections::BTreeSet;

use quorate_backup::{ArchivedLogRun, cut_missing, decide_restore, end_chain, restorable};
use quorate_base::{Epoch, UnixMillis, ZoneName};
use quorate_control::{
    BackupDamage, CatalogError, CatalogRewriteDraft, DamagedBackupRemedy, ObjectsNeededForRestore,
    Record, RecoveryHooks, ResourceRecoveryPlan, ResourceRestoreStage, RestorableBackupSummary,
    StoredRecord, View, is_object_of, key_of,
};
use quorate_rds::clusters::backup_roles::bases_of;
use quorate_rds::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterRestore, ClusterRestoreSource, ClusterSnapshot,
    ClusterStatus, ClusterUpgradeHistory, MemberDeletionIntent, ProtectionGroup,
    RetainedPreLossBackup, SnapshotArchiveLayout, VolumeRecord,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::{RegionAccount, cluster_event};
use quorate_rds::model::{
    DesiredInstanceState, EngineParameterStatus, EventCategory, InstanceMemberLifecycle,
    InstanceStatus, SnapshotStatus,
};
use quorate_rds::offerings::is_of_other_format;
use quorate_rds::recovery::{ANY_AGE_DAYS, FORKED, archived_log};
use quorate_volume::protocol::WRITE_QUORUM;

/// How far a disaster recovery advances a protection group's membership epoch. The surviving catalog may lack the last membership
/// changes, which the segments have seen.
const MEMBERSHIP_GAP: u32 = 16;

/// The hook through which disaster recovery handles Aurora clusters.
pub struct ClusterDisasterRecovery;

impl RecoveryHooks for ClusterDisasterRecovery {
    fn kind(&self) -> &'static str {
        "cluster"
    }

    fn local_tables(&self) -> &'static [&'static str] {
        &[VolumeRecord::TABLE]
    }

    fn backup_tables(&self) -> &'static [&'static str] {
        &[ClusterSnapshot::TABLE, ClusterContinuousBackup::TABLE]
    }

    fn redact_encrypted(&self, backups: &mut CatalogRewriteDraft) -> Result<(), CatalogError> {
        backups.change_all(|snapshot: &mut ClusterSnapshot| {
            if snapshot.settings.storage_encrypted {
                snapshot.settings.master_verifier = Default::default();
            }
        })
    }

    fn is_unencrypted(&self, catalog: &View, object: &str) -> Result<bool, CatalogError> {
        Ok(catalog
            .find(|it: &Cluster| {
                !it.settings.storage_encrypted && is_object_of(object, &it.resource_id)
            })?
            .is_some()
            || catalog
                .find(|it: &ClusterSnapshot| {
                    !it.settings.storage_encrypted && is_object_of(object, &it.resource_id)
                })?
                .is_some())
    }

    fn archived(
        &self,
        backups: &CatalogRewriteDraft,
    ) -> Result<Vec<RestorableBackupSummary>, CatalogError> {
        let snapshots = backups.list::<ClusterSnapshot>()?;
        let row = |stored: &StoredRecord<ClusterSnapshot>| {
            let (image, at) = usable(&stored.record)?;
            Some(RestorableBackupSummary::snapshot(
                &stored.id,
                &stored.record.cluster,
                at,
                objects_of(image),
                stored.record.settings.storage_encrypted,
            ))
        };
        let mut rows: Vec<_> = snapshots.iter().filter_map(row).collect();
        for log in backups.list::<ClusterContinuousBackup>()? {
            let all = || {
                snapshots
                    .iter()
                    .map(|stored| (stored.id.as_str(), &stored.record))
            };
            let own = all().filter(|(_, snapshot)| snapshot.cluster_resource_id == log.id);
            if let Some((_, newest)) = own.max_by_key(|(_, snapshot)| snapshot.created_at) {
                rows.extend(archived_log(
                    &log.id,
                    &newest.cluster,
                    &log.record.chains,
                    &bases_of(all(), &log.id),
                    newest.settings.storage_encrypted,
                ));
            }
        }
        Ok(rows)
    }

    fn parts(&self, manifest: &[u8]) -> Result<Vec<String>, String> {
        crate::agent::parts_of(manifest)
    }

    fn receive(
        &self,
        backups: &CatalogRewriteDraft,
        id: &str,
        catalog: &mut CatalogRewriteDraft,
    ) -> Result<Option<String>, CatalogError> {
        let manual = |snapshot| ClusterSnapshot {
            automated: false,
            ..snapshot
        };
        let snapshot = backups.read(id)?.map(manual);
        Ok(snapshot.and_then(|snapshot| catalog.add(&id.replace("rds:", ""), &snapshot)))
    }

    fn fork(&self, catalog: &mut CatalogRewriteDraft, now: UnixMillis) -> Result<(), CatalogError> {
        catalog.change_all(|log: &mut ClusterContinuousBackup| {
            let _was_open = end_chain(&mut log.chains, FORKED);
            log.archiver = log
                .archiver
                .take()
                .map(|last| last.failed(FORKED.to_owned(), now));
            log.trials.running = None;
        })
    }

    fn lose(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        missing: &BTreeSet<String>,
        now: UnixMillis,
    ) -> Result<Option<String>, CatalogError> {
        if backup.name.is_some() {
            return Ok(Some(key_of::<ClusterSnapshot>(&backup.id)));
        }
        if let Some(mut log) = catalog.read::<ClusterContinuousBackup>(&backup.id)? {
            if cut_missing(&mut log.chains, missing) {
                let why = String::from("its log is missing from the archive");
                log.archiver = log.archiver.map(|last| last.failed(why, now));
            }
            catalog.put(&backup.id, &log);
        }
        Ok(None)
    }

    fn mend(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        damage: &BackupDamage,
    ) -> Result<DamagedBackupRemedy, CatalogError> {
        let owner = RegionAccount {
            region: damage.region.clone(),
            account: damage.account.clone(),
        };
        let (key, event) = cluster_event(
            damage.at,
            &owner,
            &backup.resource,
            &damage.message,
            EventCategory::Backup,
        );
        catalog.put(&key, &event);
        let snapshot = backup
            .name
            .as_ref()
            .map(|_| catalog.read::<ClusterSnapshot>(&backup.id))
            .transpose()?
            .flatten();
        let id = snapshot
            .as_ref()
            .map_or(&backup.id, |it| &it.cluster_resource_id);
        let is_manual = snapshot.as_ref().is_some_and(|it| !it.automated);
        let Some(mut log) = catalog
            .read::<ClusterContinuousBackup>(id)?
            .filter(|_| !is_manual)
        else {
            return Ok(DamagedBackupRemedy::None);
        };
        // A new chain gets a base of its own.
        let why = "its backup was damaged";
        if end_chain(&mut log.chains, why) {
            log.archiver = log
                .archiver
                .map(|last| last.failed(why.to_owned(), damage.at));
        }
        catalog.put(id, &log);
        Ok(snapshot.map_or(DamagedBackupRemedy::NewBase, |_| {
            DamagedBackupRemedy::Replacement
        }))
    }

    fn restore(
        &self,
        catalog: &mut CatalogRewriteDraft,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        catalog.discard_if(|snapshot: &ClusterSnapshot| snapshot.image.is_none())?;
        let mut fates = Vec::new();
        for stored in catalog.list::<Cluster>()? {
            let mut record = unplaced(&stored.record, now);
            if record.desired != DesiredInstanceState::Deleted {
                fates.push(begin_from_backup(catalog, &stored, &mut record, now)?);
            }
            catalog.apply(record_changes::change(&stored, &record));
        }
        Ok(fates)
    }

    fn survive(
        &self,
        catalog: &mut CatalogRewriteDraft,
        zone: &ZoneName,
        _: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        catalog.change_all(|volume: &mut VolumeRecord| {
            volume
                .groups
                .iter_mut()
                .for_each(|group| keep_zone(group, zone));
        })?;
        let fate = |StoredRecord { id, record, .. }: StoredRecord<Cluster>| {
            // Lost segments are rebuilt only while the cluster has a running writer.
            let then =
                if record.desired == DesiredInstanceState::Running && !record.members.is_empty() {
                    "It serves once the other zones are back"
                } else {
                    "START IT, with an instance, to get the others back"
                };
            let source = format!("two of six copies, which may lack the last commits. {then}");
            ResourceRecoveryPlan::new(&id, source)
        };
        Ok(catalog.list()?.into_iter().map(fate).collect())
    }

    fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
        id: &str,
    ) -> Result<ResourceRestoreStage, CatalogError> {
        let Some(cluster) = catalog.read::<Cluster>(id)? else {
            return Ok(ResourceRestoreStage::Failed(None));
        };
        let any_member = |status| {
            cluster
                .members
                .values()
                .any(|member| member.status == status)
        };
        let settings = &cluster.settings;
        Ok(
            if cluster.status == ClusterStatus::IncompatibleRestore
                || any_member(InstanceStatus::Failed)
            {
                ResourceRestoreStage::Failed(cluster.status_detail)
            } else if cluster.restore.is_some() {
                ResourceRestoreStage::UnderWay
            } else if cluster.members.values().any(|member| member.node.is_none()) {
                ResourceRestoreStage::Unplaced(format!(
                    "{} {} on /dev/fuse",
                    settings.engine, settings.engine_version
                ))
            } else if cluster.status == ClusterStatus::Creating
                || any_member(InstanceStatus::Creating)
            {
                ResourceRestoreStage::UnderWay
            } else {
                ResourceRestoreStage::Back
            },
        )
    }
}

/// Replaces just enough lost segments with empty ones that a write quorum needs every surviving segment.
///
/// Four empty segments could form a recovery quorum by themselves, and would find no log. The other lost segments are repaired as
/// usual, once a writer has filled the new ones.
fn keep_zone(group: &mut ProtectionGroup, zone: &ZoneName) {
    group.sets.truncate(1);
    let places = group.sets.iter_mut().flatten();
    let (kept, lost): (Vec<_>, Vec<_>) = places.partition(|place| place.node.zone() == *zone);
    let empty = WRITE_QUORUM.saturating_sub(kept.len());
    for (index, place) in lost.into_iter().enumerate() {
        if index < empty && !kept.is_empty() {
            place.copy = group.next_copy;
            group.next_copy += 1;
        } else {
            group.made.insert(place.copy);
        }
    }
    group.epoch = (0..MEMBERSHIP_GAP).fold(group.epoch, |epoch, _| epoch.next());
}

fn usable(snapshot: &ClusterSnapshot) -> Option<(&SnapshotArchiveLayout, UnixMillis)> {
    let image = snapshot
        .image
        .as_ref()
        .filter(|_| snapshot.status == SnapshotStatus::Available)?;
    Some((image, image.complete_at.unwrap_or(snapshot.created_at)))
}

fn objects_of(image: &SnapshotArchiveLayout) -> ObjectsNeededForRestore {
    ObjectsNeededForRestore {
        names: Vec::new(),
        manifest: Some(image.manifest.clone()),
    }
}

/// A copy of the cluster's record with only what the user requested, without a volume, a writer or nodes.
fn unplaced(old: &Cluster, now: UnixMillis) -> Cluster {
    let mut cluster = Cluster {
        order: None,
        status_detail: None,
        epoch: Epoch::FIRST,
        opened: None,
        writer: None,
        serving: None,
        unwritable: None,
        failover: None,
        created: false,
        replicates: None,
        restore: None,
        credentials_applied: None,
        inherited_password: None,
        unrepeatable_at: None,
        key_lock: None,
        upgrades: ClusterUpgradeHistory::default(),
        ..old.clone()
    };
    if old.desired != DesiredInstanceState::Deleted {
        (cluster.desired, cluster.status) =
            (DesiredInstanceState::Running, ClusterStatus::Creating);
    }
    for member in cluster.members.values_mut() {
        member.pause = None;
        (member.node, member.address, member.following, member.order) = (None, None, None, None);
        (member.state, member.since) = (InstanceMemberLifecycle::Placed, now);
        member.parameters_applied = EngineParameterStatus::default();
        if member.desired == MemberDeletionIntent::Running {
            member.status = InstanceStatus::Creating;
        }
    }
    cluster
}

/// The restore that loses the least data, and its point in time.
fn latest(
    cluster: &StoredRecord<Cluster>,
    snapshots: &[StoredRecord<ClusterSnapshot>],
    log: &ClusterContinuousBackup,
    now: UnixMillis,
) -> Option<(UnixMillis, ClusterRestore)> {
    let of_snapshot = |stored: &StoredRecord<ClusterSnapshot>| {
        let (image, at) = usable(&stored.record)?;
        let restore = ClusterRestore {
            from: ClusterRestoreSource::Snapshot {
                id: stored.id.clone(),
                image: Some(image.clone()),
            },
            holds_files: stored.record.holds_files,
            page_bytes: image.page_bytes,
            pages_per_group: image.pages_per_group,
            asked_at: now,
            attempt: None,
        };
        Some((at, restore))
    };
    let through_log = || {
        let resource_id = cluster.record.resource_id.clone();
        let bases = bases_of(
            snapshots.iter().map(|s| (s.id.as_str(), &s.record)),
            &resource_id,
        );
        let to = restorable(&log.chains, &bases, ANY_AGE_DAYS, now)
            .pop()?
            .latest;
        let plan = decide_restore(&log.chains, &bases, ANY_AGE_DAYS, to, now).ok()?;
        let base = snapshots.iter().find(|snapshot| snapshot.id == plan.base)?;
        let from = ClusterRestoreSource::Time {
            id: cluster.id.clone(),
            resource_id,
            to,
            base: plan.base,
            image: base.record.image.clone()?,
            runs: plan.runs,
            groups: plan.groups,
        };
        Some((
            to,
            ClusterRestore {
                from,
                ..of_snapshot(base)?.1
            },
        ))
    };
    let former = log.former.clone().map(|former| (former.at, former.restore));
    let all = snapshots
        .iter()
        .filter_map(of_snapshot)
        .chain(former)
        .chain(through_log());
    all.max_by_key(|(at, _)| *at)
}

/// Sets `record` up to be restored from its latest backup, and separates the lost volume's backups from future ones.
fn begin_from_backup(
    catalog: &mut CatalogRewriteDraft,
    old: &StoredRecord<Cluster>,
    record: &mut Cluster,
    now: UnixMillis,
) -> Result<ResourceRecoveryPlan, CatalogError> {
    let id = &old.record.resource_id;
    let mut snapshots = catalog.list::<ClusterSnapshot>()?;
    snapshots.retain(|snapshot| snapshot.record.cluster_resource_id == *id);
    let log: ClusterContinuousBackup = catalog.read(id)?.unwrap_or_default();
    let latest = latest(old, &snapshots, &log, now);
    let runs = log.chains.into_iter().flat_map(|chain| chain.runs);
    let earlier = log.former.into_iter().flat_map(|former| former.folders);
    let folders = runs.map(|run| run.folder).chain(earlier).collect();
    let former = latest.clone().map(|(at, restore)| RetainedPreLossBackup {
        at,
        restore,
        folders,
    });
    catalog.put(
        id,
        &ClusterContinuousBackup {
            former,
            going: log.going,
            ..ClusterContinuousBackup::default()
        },
    );
    for StoredRecord { id, mut record, .. } in snapshots {
        record.image = record
            .image
            .map(|image| SnapshotArchiveLayout { lsn: None, ..image });
        catalog.put(&id, &record);
    }
    let (as_of, restore) = latest.unzip();
    let restore = restore.or_else(|| old.record.restore.clone());
    let (base, image, runs) = match restore.as_ref().map(|restore| &restore.from) {
        Some(ClusterRestoreSource::Time {
            base, image, runs, ..
        }) => (base, image, runs.as_slice()),
        Some(ClusterRestoreSource::Snapshot {
            id,
            image: Some(image),
        }) => (id, image, &[][..]),
        _ => {
            return Ok(ResourceRecoveryPlan::new(
                &old.id,
                ResourceRecoveryPlan::EMPTY,
            ));
        }
    };
    let mut fate = ResourceRecoveryPlan {
        as_of,
        objects: objects_of(image),
        ..ResourceRecoveryPlan::new(&old.id, format!("snapshot {base}"))
    };
    if !runs.is_empty() {
        fate.source += " and its log";
        fate.objects
            .names
            .extend(runs.iter().flat_map(ArchivedLogRun::names));
    }
    if old.record.replicates.is_some() {
        fate.source += "; it is no replica any more";
    }
    let settings = &mut record.settings;
    if let Some(then) = catalog
        .read::<ClusterSnapshot>(base)?
        .map(|base| base.settings)
        && is_of_other_format(
            &settings.engine,
            &then.engine_version,
            &settings.engine_version,
        )
    {
        settings.engine_version = then.engine_version;
        settings.version_asked = then.version_asked;
        settings.parameter_group = then.parameter_group;
    }
    record.restore = restore.map(|restore| ClusterRestore {
        asked_at: now,
        attempt: None,
        ..restore
    });
    Ok(fate)
}
