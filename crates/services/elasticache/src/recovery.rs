//! Disaster recovery of ElastiCache caches.

use std::collections::BTreeSet;

use quorate_base::{Epoch, UnixMillis, ZoneName};
use quorate_control::{
    CatalogError, CatalogRewriteDraft, ObjectsNeededForRestore, Record, RecoveryHooks,
    ResourceRecoveryPlan, ResourceRestoreStage, RestorableBackupSummary, StoredRecord, View,
    is_object_of, key_of,
};

use crate::model::{
    Cache, CacheRunIntent, CacheStatus, ClientAuth, Event, HostEngineList, MemberLifecycleState,
    NodeSentinelAddresses, QueuedCacheOperation, Shard, ShardMember, SlotRange, Snapshot,
    SnapshotStatus, SnapshotTrigger,
};

/// The disaster recovery hook of ElastiCache.
pub struct CacheDisasterRecovery;

impl RecoveryHooks for CacheDisasterRecovery {
    fn kind(&self) -> &'static str {
        "cache"
    }

    fn local_tables(&self) -> &'static [&'static str] {
        &[
            HostEngineList::TABLE,
            NodeSentinelAddresses::TABLE,
            Event::TABLE,
        ]
    }

    fn backup_tables(&self) -> &'static [&'static str] {
        &[Snapshot::TABLE]
    }

    fn redact(&self, backups: &mut CatalogRewriteDraft) -> Result<(), CatalogError> {
        backups.change_all(|snapshot: &mut Snapshot| snapshot.settings.auth = ClientAuth::None)
    }

    fn is_unencrypted(&self, catalog: &View, object: &str) -> Result<bool, CatalogError> {
        Ok(catalog
            .find(|it: &Snapshot| {
                !it.settings.is_encrypted_at_rest() && is_object_of(object, &it.resource_id)
            })?
            .is_some())
    }

    fn archived(
        &self,
        backups: &CatalogRewriteDraft,
    ) -> Result<Vec<RestorableBackupSummary>, CatalogError> {
        let row = |StoredRecord { id, record, .. }: StoredRecord<Snapshot>| {
            RestorableBackupSummary::snapshot(
                &id,
                &record.cache,
                record.created_at,
                objects_of(&record),
                record.settings.is_encrypted_at_rest(),
            )
        };
        Ok(usable(backups)?.map(row).collect())
    }

    fn receive(
        &self,
        backups: &CatalogRewriteDraft,
        id: &str,
        catalog: &mut CatalogRewriteDraft,
    ) -> Result<Option<String>, CatalogError> {
        let manual = |snapshot| Snapshot {
            source: SnapshotTrigger::Manual,
            ..snapshot
        };
        let snapshot = backups.read(id)?.map(manual);
        Ok(snapshot.and_then(|snapshot| catalog.add(id, &snapshot)))
    }

    /// When a region is restored as a copy, fails the cache snapshots in progress. Their object names are not random, so the
    /// original and the copy must not both finish one.
    fn fork(&self, catalog: &mut CatalogRewriteDraft, _: UnixMillis) -> Result<(), CatalogError> {
        catalog.change_all(|snapshot: &mut Snapshot| {
            if snapshot.status == SnapshotStatus::Creating {
                snapshot.status = SnapshotStatus::Failed;
                snapshot.takers.clear();
            }
        })
    }

    fn lose(
        &self,
        _: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        _: &BTreeSet<String>,
        _: UnixMillis,
    ) -> Result<Option<String>, CatalogError> {
        Ok(Some(key_of::<Snapshot>(&backup.id)))
    }

    fn restore(
        &self,
        catalog: &mut CatalogRewriteDraft,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        let mut fates = Vec::new();
        for stored in catalog.list::<Cache>()? {
            fates.extend(recreate_from_snapshot(catalog, stored, now)?);
        }
        Ok(fates)
    }

    fn survive(
        &self,
        catalog: &mut CatalogRewriteDraft,
        zone: &ZoneName,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        let mut fates = Vec::new();
        for mut stored in catalog.list::<Cache>()? {
            let cache = &mut stored.record;
            let is_cluster = cache.settings.cluster_mode;
            let shards = cache.topology.shards.values_mut();
            let kept: Vec<bool> = shards
                .map(|shard| keep_zone(shard, zone, is_cluster, now))
                .collect();
            let source = match kept.iter().filter(|kept| !**kept).count() {
                0 => String::from("its nodes in this zone, as of their last save"),
                lost if lost < kept.len() => format!(
                    "its nodes in this zone: {lost} of {} shards are EMPTY",
                    kept.len()
                ),
                _ => {
                    fates.extend(recreate_from_snapshot(catalog, stored, now)?);
                    continue;
                }
            };
            catalog.put(&stored.id, &stored.record);
            fates.push(ResourceRecoveryPlan::new(&stored.id, source));
        }
        Ok(fates)
    }

    fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
        id: &str,
    ) -> Result<ResourceRestoreStage, CatalogError> {
        let Some(cache) = catalog.read::<Cache>(id)? else {
            return Ok(ResourceRestoreStage::Failed(None));
        };
        let mut members = cache
            .topology
            .shards
            .values()
            .flat_map(|shard| shard.members.values());
        let settings = &cache.settings;
        Ok(match cache.status {
            CacheStatus::CreateFailed | CacheStatus::RestoreFailed => {
                ResourceRestoreStage::Failed(cache.status_detail)
            }
            _ if members.any(|member| member.node.is_none()) => ResourceRestoreStage::Unplaced(
                format!("{} {}", settings.engine.as_str(), settings.engine_version),
            ),
            CacheStatus::Creating => ResourceRestoreStage::UnderWay,
            _ => ResourceRestoreStage::Back,
        })
    }
}

fn usable(
    catalog: &CatalogRewriteDraft,
) -> Result<impl Iterator<Item = StoredRecord<Snapshot>> + use<>, CatalogError> {
    let snapshots = catalog.list::<Snapshot>()?.into_iter();
    Ok(snapshots.filter(|stored| {
        matches!(
            stored.record.status,
            SnapshotStatus::Available | SnapshotStatus::Restoring
        )
    }))
}

fn objects_of(snapshot: &Snapshot) -> ObjectsNeededForRestore {
    ObjectsNeededForRestore {
        names: snapshot
            .shards
            .iter()
            .map(|(_, _, object, _)| object.clone())
            .collect(),
        manifest: None,
    }
}

/// Moves a shard's primary to the `zone` that survived a disaster, so that no empty primary wipes its replica there. False if the
/// shard has no data in that zone.
fn keep_zone(shard: &mut Shard, zone: &ZoneName, is_cluster: bool, now: UnixMillis) -> bool {
    let is_there = |member: &ShardMember| member.zone().as_ref() == Some(zone);
    if shard.primary.is_none() {
        return false;
    }
    if !shard.primary_member().is_some_and(is_there) {
        let successor = shard
            .replicas()
            .find(|(_, member)| is_there(member) && member.state == MemberLifecycleState::Running);
        match successor.map(|(number, _)| number) {
            None => return false,
            Some(successor) if is_cluster => shard.takeover = Some(successor),
            Some(successor) => drop(shard.succeed(successor)),
        }
    }
    shard.coordinated = None;
    // Rebuild the members outside the surviving zone, except in cluster mode: a cluster detects an empty node by itself.
    for (number, member) in shard.members.iter_mut().filter(|_| !is_cluster) {
        if let Some(node) = member.node.clone().filter(|node| node.zone() != *zone) {
            member.place_anew(node, now);
            shard.in_sync.replicas.remove(number);
        }
    }
    true
}

/// A copy of a shard's definition with no nodes assigned, as at its creation.
fn unplaced(old: &Shard, slots: Vec<SlotRange>, now: UnixMillis) -> Shard {
    let staying = old
        .members
        .iter()
        .filter(|(_, member)| member.state != MemberLifecycleState::Leaving);
    let members = staying.map(|(number, old)| {
        let member = ShardMember {
            cluster_id: old.cluster_id.clone(),
            created_at: old.created_at,
            incarnation: old.incarnation + 1,
            tags: old.tags.clone(),
            ..ShardMember::requested(old.endpoint, old.zone_asked.clone(), now)
        };
        (*number, member)
    });
    Shard {
        slots,
        members: members.collect(),
        primary: old.primary,
        epoch: Epoch::FIRST,
        last_member: old.last_member,
        ..Shard::default()
    }
}

/// Schedules a cache to be recreated from its latest snapshot. None for one that was being deleted.
fn recreate_from_snapshot(
    catalog: &mut CatalogRewriteDraft,
    stored: StoredRecord<Cache>,
    now: UnixMillis,
) -> Result<Option<ResourceRecoveryPlan>, CatalogError> {
    let StoredRecord {
        id,
        record: mut cache,
        ..
    } = stored;
    let own = usable(catalog)?.filter(|stored| {
        stored.record.resource_id == cache.resource_id
            || cache.restore_from.as_ref() == Some(&stored.id)
    });
    // Prefer original snapshots: a copy's date is that of the copying, not of its data.
    let mut latest = own.max_by_key(|stored| {
        (
            stored.record.copied_from.is_none(),
            stored.record.created_at,
        )
    });
    let unfit = latest.take_if(|stored| stored.record.shards.len() > cache.topology.shards.len());
    let fate = match (&latest, unfit) {
        (Some(snapshot), _) => ResourceRecoveryPlan {
            as_of: Some(snapshot.record.created_at),
            objects: objects_of(&snapshot.record),
            ..ResourceRecoveryPlan::new(&id, format!("snapshot {}", snapshot.id))
        },
        (_, Some(snapshot)) => ResourceRecoveryPlan::new(
            &id,
            format!(
                "EMPTY: snapshot {} has more shards. Restore it into a new cache",
                snapshot.id
            ),
        ),
        _ if !cache.has_snapshots() => {
            ResourceRecoveryPlan::new(&id, "EMPTY: Memcached keeps nothing")
        }
        _ => ResourceRecoveryPlan::new(&id, ResourceRecoveryPlan::EMPTY),
    };
    for (index, shard) in cache.topology.shards.values_mut().enumerate() {
        // Shards that came after the snapshot get their slots by resharding.
        let slots = match latest
            .as_ref()
            .filter(|stored| stored.record.settings.cluster_mode)
        {
            Some(snapshot) => snapshot
                .record
                .shards
                .get(index)
                .map(|(_, slots, ..)| slots.clone()),
            None => Some(shard.slots.clone()),
        };
        *shard = unplaced(shard, slots.unwrap_or_default(), now);
    }
    cache
        .orders
        .retain(|order| matches!(order, QueuedCacheOperation::RemoveShards(_)));
    let stays = cache.desired
        != CacheRunIntent::Deleted {
            final_snapshot: None,
        };
    if stays {
        cache.restore_from = latest.map(|snapshot| snapshot.id);
        (cache.desired, cache.status, cache.status_detail) =
            (CacheRunIntent::Running, CacheStatus::Creating, None);
    }
    catalog.put(&id, &cache);
    Ok(stays.then_some(fate))
}
