//! Disaster recovery of DB instances and Multi-AZ DB clusters.
//!
//! An instance keeps its resource id, by which Terraform knows it. So its earlier backups stay its own.

mod archived_log_listing;

use std::collections::BTreeSet;

use quorate_backup::{ArchivedLogRun, PackedSnapshotManifest, cut_missing, end_chain};
use quorate_base::{UnixMillis, ZoneName};
use quorate_control::{
    BackupDamage, CatalogError, CatalogRewriteDraft, DamagedBackupRemedy, Endpoint,
    ObjectsNeededForRestore, Record, RecoveryHooks, ResourceRecoveryPlan, ResourceRestoreStage,
    RestorableBackupSummary, StoredRecord, Txn, View, is_object_of, key_of,
};

use crate::blue_green::{BlueGreenDeployment, BlueGreenStage};
use crate::clusters::model::Cluster;
use crate::clusters::multi_az_endpoints::change_endpoints;
use crate::clusters::record_changes::member_endpoint_id;
use crate::decide::backup::{automated_of, bases_of, choose_restore, restorable_to};
use crate::events::{RegionAccount, instance_event};
use crate::model::{
    CrossRegionInstanceSource, DesiredInstanceState, Event, EventCategory, HostEngineList,
    Instance, InstanceContinuousBackup, InstanceMemberLifecycle, InstanceRestoreSource,
    InstanceSettings, InstanceStatus, InstanceTopology, ParameterDiscoveryRequest,
    QueuedInstanceOperation, RemoteFollowerRegistration, Snapshot, SnapshotObject, SnapshotStatus,
    SupportedEngineParameters, SuspectLogFinding, reported_name,
};
use crate::offerings::major_of;
use crate::proxies::{GatewayProxyReport, ProxyDrainRequest};

pub use archived_log_listing::archived_log;

/// The reason recorded for the gap in an instance's archived log when the region is restored to an earlier state.
pub const FORKED: &str = "the region went on from an earlier state";
/// An unlimited retention period: whatever is still in the archive counts, however long ago the disaster was.
pub const ANY_AGE_DAYS: u32 = u32::MAX;

/// The disaster recovery hook of DB instances.
pub struct InstanceDisasterRecovery;

impl RecoveryHooks for InstanceDisasterRecovery {
    fn kind(&self) -> &'static str {
        "instance"
    }

    fn local_tables(&self) -> &'static [&'static str] {
        &[
            HostEngineList::TABLE,
            ParameterDiscoveryRequest::TABLE,
            SupportedEngineParameters::TABLE,
            Event::TABLE,
            ProxyDrainRequest::TABLE,
            GatewayProxyReport::TABLE,
        ]
    }

    fn backup_tables(&self) -> &'static [&'static str] {
        &[Snapshot::TABLE, InstanceContinuousBackup::TABLE]
    }

    fn redact_encrypted(&self, backups: &mut CatalogRewriteDraft) -> Result<(), CatalogError> {
        let redact = |settings: &mut InstanceSettings| {
            if settings.storage_encrypted {
                settings.master_verifier = Default::default();
            }
        };
        backups.change_all(|snapshot: &mut Snapshot| redact(&mut snapshot.settings))?;
        backups.change_all(|log: &mut InstanceContinuousBackup| {
            log.retained
                .iter_mut()
                .for_each(|retained| redact(&mut retained.settings))
        })
    }

    fn is_unencrypted(&self, catalog: &View, object: &str) -> Result<bool, CatalogError> {
        Ok(catalog
            .find(|it: &Instance| {
                !it.settings.storage_encrypted && is_object_of(object, &it.resource_id)
            })?
            .is_some()
            || catalog
                .find(|it: &Snapshot| {
                    !it.settings.storage_encrypted
                        && (is_object_of(object, &it.resource_id)
                            || is_object_of(object, &it.instance_resource_id))
                })?
                .is_some())
    }

    fn archived(
        &self,
        backups: &CatalogRewriteDraft,
    ) -> Result<Vec<RestorableBackupSummary>, CatalogError> {
        let snapshots = backups.list::<Snapshot>()?;
        let row = |(snapshot, object, at): (&StoredRecord<Snapshot>, _, _)| {
            RestorableBackupSummary::snapshot(
                &snapshot.id,
                reported_name(&snapshot.record.instance),
                at,
                objects_of(object),
                snapshot.record.settings.storage_encrypted,
            )
        };
        let mut rows: Vec<_> = snapshots.iter().filter_map(usable).map(row).collect();
        for log in backups.list::<InstanceContinuousBackup>()? {
            let automated = automated_of(&snapshots, &log.id);
            if let Some((_, newest)) = automated
                .iter()
                .max_by_key(|(_, snapshot)| snapshot.created_at)
            {
                let name = reported_name(&newest.instance);
                rows.extend(archived_log(
                    &log.id,
                    name,
                    &log.record.chains,
                    &bases_of(&automated),
                    newest.settings.storage_encrypted,
                ));
            }
        }
        Ok(rows)
    }

    fn parts(&self, manifest: &[u8]) -> Result<Vec<String>, String> {
        let manifest =
            PackedSnapshotManifest::decode(manifest).map_err(|error| error.to_string())?;
        Ok(manifest
            .packs()
            .iter()
            .map(|pack| pack.name.clone())
            .collect())
    }

    fn receive(
        &self,
        backups: &CatalogRewriteDraft,
        id: &str,
        catalog: &mut CatalogRewriteDraft,
    ) -> Result<Option<String>, CatalogError> {
        let manual = |snapshot| Snapshot {
            automated: false,
            ..snapshot
        };
        let snapshot = backups.read(id)?.map(manual);
        Ok(snapshot.and_then(|snapshot| catalog.add(&id.replace("rds:", ""), &snapshot)))
    }

    fn fork(&self, catalog: &mut CatalogRewriteDraft, _: UnixMillis) -> Result<(), CatalogError> {
        for StoredRecord { id, mut record, .. } in catalog.list::<InstanceContinuousBackup>()? {
            let _was_open = end_chain(&mut record.chains, FORKED);
            record.restart_archiver();
            record.drop_checksums(&id);
            record.trial.take_if(|trial| trial.restore.is_some());
            catalog.put(&id, &record);
        }
        // A cluster that is restored to an earlier state leaves its global cluster. Other regions may have more data, and must not
        // be rebuilt from it.
        for stored in catalog
            .list::<Cluster>()?
            .iter()
            .filter(|it| it.record.global.is_some())
        {
            let mut cluster = stored.record.clone();
            crate::global::leave(&mut cluster);
            catalog.apply(crate::clusters::record_changes::change(stored, &cluster));
        }
        // Forget cross-region replicas: one may have more data than its restored source, and must not be rebuilt from it.
        catalog.discard_if(|_: &RemoteFollowerRegistration| true)
    }

    fn lose(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        missing: &BTreeSet<String>,
        _: UnixMillis,
    ) -> Result<Option<String>, CatalogError> {
        if backup.name.is_some() {
            return Ok(Some(key_of::<Snapshot>(&backup.id)));
        }
        if let Some(mut log) = catalog.read::<InstanceContinuousBackup>(&backup.id)? {
            if cut_missing(&mut log.chains, missing) {
                log.restart_archiver();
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
        let snapshot = catalog.read::<Snapshot>(&backup.id)?;
        let id = snapshot
            .as_ref()
            .map_or(&backup.id, |it| &it.instance_resource_id);
        let instances = catalog.list::<Instance>()?;
        let Some(instance) = instances.iter().find(|it| it.record.resource_id == *id) else {
            return Ok(DamagedBackupRemedy::None);
        };
        let owner = RegionAccount {
            region: damage.region.clone(),
            account: damage.account.clone(),
        };
        let (key, event) = instance_event(
            damage.at,
            &owner,
            &instance.id,
            &damage.message,
            EventCategory::Backup,
        );
        catalog.put(&key, &event);
        let Some(mut log) = catalog.read::<InstanceContinuousBackup>(id)? else {
            return Ok(DamagedBackupRemedy::None);
        };
        let standby = log.suspect.and_then(|it| it.standby);
        log.suspect = Some(SuspectLogFinding {
            since: damage.at,
            standby,
        });
        catalog.put(id, &log);
        Ok(match snapshot {
            None => DamagedBackupRemedy::NewBase,
            Some(snapshot) if snapshot.automated => DamagedBackupRemedy::Replacement,
            Some(_) => DamagedBackupRemedy::None,
        })
    }

    fn restore(
        &self,
        catalog: &mut CatalogRewriteDraft,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        catalog.change_all(BlueGreenDeployment::abandon)?;
        let mut fates = Vec::new();
        for mut stored in catalog.list::<Instance>()? {
            // Keep each instance in its old zone: placed all at once, they would all pick the same emptiest node.
            if let Some(zone) = stored.record.topology.primary_zone() {
                stored.record.settings.zone = Some(zone);
            }
            fates.extend(recreate_from_backup(catalog, &stored, now)?);
        }
        Ok(fates)
    }

    fn survive(
        &self,
        catalog: &mut CatalogRewriteDraft,
        zone: &ZoneName,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        catalog.change_all(|deployment: &mut BlueGreenDeployment| {
            // Keep a blue/green deployment whose green side was opening to clients. The lost zones may have completed that
            // switchover, and the green side may have taken writes.
            if deployment.stage != BlueGreenStage::Opening {
                deployment.abandon();
            }
        })?;
        let mut instances = catalog.list::<Instance>()?;
        instances.sort_by_key(|stored| stored.record.source.is_some());
        let mut fates = Vec::new();
        let mut set_back = Vec::new();
        for stored in &instances {
            let mut record = stored.record.clone();
            let Some(is_complete) = keep_zone(&mut record.topology, zone, now) else {
                set_back.push(&stored.id);
                fates.extend(recreate_from_backup(catalog, stored, now)?);
                continue;
            };
            let source = if record
                .source
                .as_ref()
                .is_some_and(|id| set_back.contains(&id))
            {
                record.order = Some(QueuedInstanceOperation::Promote);
                "its copy, which is promoted: it may have more than its source"
            } else if is_complete {
                "its copy: nothing is lost"
            } else {
                set_back.push(&stored.id);
                "a standby that was NOT IN SYNC: a restore to a point in time may have more"
            };
            replace(catalog, stored, &record)?;
            fates.push(ResourceRecoveryPlan::new(&stored.id, source));
        }
        Ok(fates)
    }

    fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
        id: &str,
    ) -> Result<ResourceRestoreStage, CatalogError> {
        let Some(instance) = catalog.read::<Instance>(id)? else {
            return Ok(ResourceRestoreStage::Failed(None));
        };
        let is_far = catalog
            .read::<CrossRegionInstanceSource>(&instance.resource_id)?
            .is_some();
        let source = instance
            .source
            .as_ref()
            .filter(|_| !is_far)
            .map(|source| self.progress(catalog, source));
        let settings = &instance.settings;
        Ok(match (instance.status, source.transpose()?) {
            (InstanceStatus::Failed | InstanceStatus::IncompatibleParameters, _) => {
                ResourceRestoreStage::Failed(instance.status_detail)
            }
            (_, Some(ResourceRestoreStage::Failed(_))) => {
                ResourceRestoreStage::Failed(Some(String::from("its source has failed")))
            }
            _ if instance.topology.primary.is_none() => ResourceRestoreStage::Unplaced(format!(
                "{} {}",
                settings.engine, settings.engine_version
            )),
            (InstanceStatus::Creating, source)
                if source == Some(ResourceRestoreStage::Later) || is_far =>
            {
                ResourceRestoreStage::Later
            }
            (InstanceStatus::Creating, _) => ResourceRestoreStage::UnderWay,
            _ => ResourceRestoreStage::Back,
        })
    }
}

/// A snapshot that users can restore, with its object and its point in time.
fn usable(
    stored: &StoredRecord<Snapshot>,
) -> Option<(&StoredRecord<Snapshot>, &SnapshotObject, UnixMillis)> {
    let snapshot = &stored.record;
    let is_usable = snapshot.status == SnapshotStatus::Available && snapshot.replica.is_none();
    let object = snapshot.object.as_ref().filter(|_| is_usable)?;
    Some((
        stored,
        object,
        object.complete_at.unwrap_or(snapshot.created_at),
    ))
}

fn objects_of(object: &SnapshotObject) -> ObjectsNeededForRestore {
    let name = |is_manifest| (object.is_manifest() == is_manifest).then(|| object.name.clone());
    ObjectsNeededForRestore {
        names: Vec::from_iter(name(false)),
        manifest: name(true),
    }
}

/// Reduces an instance to its copy in the surviving `zone`, and makes that the primary. Returns whether it has every commit; none
/// if the zone has no copy.
fn keep_zone(topology: &mut InstanceTopology, zone: &ZoneName, now: UnixMillis) -> Option<bool> {
    let primary = topology.primary.clone()?;
    let mut is_complete = primary.zone() == *zone;
    if !is_complete {
        let has_data = |state| {
            matches!(
                state,
                InstanceMemberLifecycle::Running | InstanceMemberLifecycle::Stopped
            )
        };
        let mut members = topology.members.iter();
        let (successor, _) =
            members.find(|(node, member)| node.zone() == *zone && has_data(member.state))?;
        let successor = successor.clone();
        is_complete = topology.is_promotable(&successor);
        topology.members.retain(|node, _| *node == successor);
        // Mark the surviving copy as in sync, so that it can be promoted. The operator has accepted that it may lack commits.
        (topology.in_sync, topology.second, topology.successor) = (true, None, None);
        topology.promote(&successor, "the other zones are lost", now);
    }
    topology
        .members
        .retain(|node, _| topology.primary.as_ref() == Some(node));
    (topology.second, topology.successor) = (None, None);
    topology.restart_primary();
    Some(is_complete)
}

/// Chooses the restore of a DB instance that loses the least data, from its snapshots and archived log. Returns it with its point
/// in time.
fn latest(
    catalog: &CatalogRewriteDraft,
    resource_id: &str,
    now: UnixMillis,
) -> Result<Option<(UnixMillis, InstanceRestoreSource)>, CatalogError> {
    let mut snapshots = catalog.list::<Snapshot>()?;
    snapshots.retain(|snapshot| snapshot.record.instance_resource_id == resource_id);
    let log: InstanceContinuousBackup = catalog.read(resource_id)?.unwrap_or_default();
    let automated = automated_of(&snapshots, resource_id);
    let end = restorable_to(&log, &automated, ANY_AGE_DAYS, now).pop();
    let through_log = choose_restore(resource_id, &log, &automated, ANY_AGE_DAYS, None, now);
    let plain = snapshots
        .iter()
        .filter_map(usable)
        .map(|(snapshot, object, at)| {
            let snapshot = snapshot.id.clone();
            let object = object.clone();
            (
                at,
                InstanceRestoreSource {
                    snapshot,
                    object,
                    log: None,
                },
            )
        });
    let through_log = end.map(|end| end.latest).zip(through_log.ok());
    Ok(plain.chain(through_log).max_by_key(|(at, _)| *at))
}

/// Schedules an instance to be recreated from its latest backup. None for one that was being deleted.
fn recreate_from_backup(
    catalog: &mut CatalogRewriteDraft,
    stored: &StoredRecord<Instance>,
    now: UnixMillis,
) -> Result<Option<ResourceRecoveryPlan>, CatalogError> {
    let old = stored.record.clone();
    let mut record = Instance {
        pending: old.pending,
        source: old.source,
        tags: old.tags,
        cluster: old.cluster,
        former_name: old.former_name,
        access: old.access,
        ..Instance::new(old.resource_id, old.created_at, old.settings, old.endpoint)
    };
    record.topology.last_incarnation = old.topology.last_incarnation;
    if old.desired == DesiredInstanceState::Deleted {
        (record.desired, record.status) = (old.desired, old.status);
        return replace(catalog, stored, &record).map(|()| None);
    }
    let id = record.resource_id.clone();
    // Discard the instance's snapshots that are still being taken. They would capture the restored data, but carry their earlier
    // date.
    catalog.discard_if(|snapshot: &Snapshot| {
        snapshot.instance_resource_id == id && snapshot.object.is_none()
    })?;
    if let Some(log) = catalog.read::<InstanceContinuousBackup>(&id)? {
        // Reset the backup's log archiver: the old one has a higher epoch than the restored primary, and would lock the new one
        // out.
        catalog.put(
            &id,
            &InstanceContinuousBackup {
                archiver: None,
                ..log
            },
        );
    }
    let mut fate = ResourceRecoveryPlan::new(&stored.id, ResourceRecoveryPlan::EMPTY);
    let (as_of, restore) = latest(catalog, &id, now)?.unzip();
    if let Some(source) = &record.source {
        fate.source = format!("a new copy of {source}");
    } else if let Some(restore) = restore.or(old.restore) {
        if let Some(base) = catalog.read::<Snapshot>(&restore.snapshot)?
            && major_of(&base.settings.engine_version) != major_of(&record.settings.engine_version)
        {
            record.settings.engine_version = base.settings.engine_version;
            record.settings.version_asked = base.settings.version_asked;
            record.settings.parameter_group = base.settings.parameter_group;
        }
        fate.as_of = as_of;
        fate.source = format!("snapshot {}", reported_name(&restore.snapshot));
        fate.objects = objects_of(&restore.object);
        if let Some(log) = &restore.log {
            fate.source += " and its log";
            fate.objects
                .names
                .extend(log.runs.iter().flat_map(ArchivedLogRun::names));
        }
        record.restore = Some(restore);
    }
    replace(catalog, stored, &record).map(|()| Some(fate))
}

/// Writes an instance, and closes its endpoint unless the same primary serves.
pub(crate) fn replace(
    catalog: &mut CatalogRewriteDraft,
    old: &StoredRecord<Instance>,
    new: &Instance,
) -> Result<(), CatalogError> {
    let txn = Txn::new().put(&old.id, new);
    catalog.apply(change_endpoints(
        txn,
        Some((&old.id, &old.record)),
        Some((&old.id, new)),
    ));
    let id = member_endpoint_id(&old.id);
    if let Some(open) = catalog
        .read::<Endpoint>(&id)?
        .filter(|_| !new.topology.is_serving())
    {
        let epoch = new.topology.epoch;
        catalog.put(
            &id,
            &Endpoint {
                epoch,
                ..Endpoint::without_targets(open.at, open.protocol)
            },
        );
    }
    Ok(())
}
