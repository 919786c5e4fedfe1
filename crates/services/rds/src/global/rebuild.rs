//! A secondary that cannot follow gets a new volume. It keeps the old one until the primary's snapshot is in this region's archive.

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{CatalogError, StoredRecord, Txn, View};

use super::GlobalCluster;
use crate::clusters::model::{
    Cluster, ClusterRestore, ClusterRestoreSource, ClusterSnapshot, ClusterStatus,
    ClusterUpgradeHistory, CrossRegionClusterSource, GlobalMembership, MemberIdentifierIndex,
    SecondaryRebuild, VolumeRecord,
};
use crate::clusters::record_changes;
use crate::events::{RegionAccount, cluster_event};
use crate::model::{EventCategory, SnapshotStatus, SourceRegionContact, resource_id};
use crate::proxies::Proxy;

/// Starts rebuilding a secondary on a new volume. `keeps_data` asks for a snapshot of the old volume.
pub fn begin_rebuild(
    owner: &RegionAccount,
    global: &GlobalCluster,
    stored: &StoredRecord<Cluster>,
    why: &str,
    keeps_data: bool,
) -> Txn {
    let now = UnixMillis::now();
    let time = now.to_string()[..19].replace(['T', ':'], "-");
    let rebuild = SecondaryRebuild {
        resource_id: resource_id("cluster"),
        source: global.home.clone(),
        history: global.history.clone(),
        since: now,
        snapshot: keeps_data.then(|| format!("rds:unplanned-global-failover-{}-{time}", stored.id)),
    };
    let mut txn = Txn::new().insert(
        &rebuild.resource_id,
        &CrossRegionClusterSource {
            region: global.home.clone(),
            source: stored.record.clone(),
            contact: SourceRegionContact::Pending,
        },
    );
    let mut message = format!(
        "Started resynchronizing the DB cluster with the primary in Region {}: {why}.",
        global.home
    );
    if let Some(name) = &rebuild.snapshot {
        txn = txn.insert(name, &ClusterSnapshot::of(&stored.id, &stored.record, now));
        message += &format!(" Its present data is kept in the snapshot {name}.");
    }
    let mut next = stored.record.clone();
    if let Some(own) = &mut next.global {
        own.rebuild = Some(rebuild);
        own.is_streaming = false;
    }
    let (id, event) = cluster_event(now, owner, &stored.id, &message, EventCategory::Failure);
    record_changes::change_in(txn, stored, &next).put(&id, &event)
}

/// The record of a global cluster's secondary with a new, empty volume, which awaits a snapshot of the primary. None unless the
/// secondary is being rebuilt.
pub fn rebuilt(old: &Cluster, now: UnixMillis) -> Option<Cluster> {
    let mut own = old.global.clone()?;
    let rebuild = own.rebuild.take()?;
    // The page size and the protection group size are zero until they are filled in from the snapshot.
    let restore = ClusterRestore {
        from: ClusterRestoreSource::Snapshot {
            id: CrossRegionClusterSource::seed(&rebuild.resource_id),
            image: None,
        },
        holds_files: true,
        page_bytes: 0,
        pages_per_group: 0,
        asked_at: now,
        attempt: None,
    };
    let mut cluster = Cluster {
        resource_id: rebuild.resource_id,
        first_resource_id: Some(old.public_id().to_owned()),
        global: Some(GlobalMembership {
            history: rebuild.history,
            copied_at: rebuild.since,
            demotion: None,
            ..own
        }),
        restore: Some(restore),
        status: ClusterStatus::Creating,
        status_detail: None,
        order: None,
        epoch: Epoch::FIRST,
        opened: None,
        writer: None,
        serving: None,
        unwritable: None,
        failover: None,
        created: false,
        clone_group: None,
        credentials_applied: None,
        unrepeatable_at: None,
        upgrades: ClusterUpgradeHistory::default(),
        ..old.clone()
    };
    for member in cluster.members.values_mut() {
        let desired = member.desired;
        *member = member.unplaced(member.created_at);
        member.desired = desired;
    }
    Some(cluster)
}

/// The transaction that replaces a rebuilt secondary's old volume, or abandons the rebuild so that another begins. None while the
/// rebuild must wait.
pub fn replace_volume(
    view: &View,
    old: &StoredRecord<Cluster>,
    next: &Cluster,
) -> Result<Option<Txn>, CatalogError> {
    let old_id = &old.record.resource_id;
    let mut abandoned = old.record.clone();
    let mut txn = Txn::new();
    let mut has_failed = next.status == ClusterStatus::IncompatibleRestore;
    if let Some(name) = abandoned
        .global
        .as_mut()
        .and_then(|own| own.rebuild.take()?.snapshot)
    {
        match view.read::<ClusterSnapshot>(&name)? {
            Some(kept) if kept.record.status == SnapshotStatus::Available => {
                txn = txn.require(&kept)
            }
            Some(kept) if kept.record.status == SnapshotStatus::Creating => return Ok(None),
            _ => has_failed = true,
        }
    }
    if has_failed {
        if let Some(own) = abandoned.global.as_mut().filter(|_| !old.record.created) {
            own.copied_at = UnixMillis::now();
        }
        return Ok(Some(record_changes::change(old, &abandoned)));
    }
    let restores_it = |it: &Cluster| {
        it.status == ClusterStatus::Creating
            && it.restore.as_ref().is_some_and(|restore| {
                restore.source_cluster().or(restore.source_backup()) == Some(old_id)
            })
    };
    let is_read = view.find(restores_it)?.is_some()
        || !view
            .lookup(old_id, |it: &ClusterSnapshot| {
                it.status == SnapshotStatus::Creating
            })?
            .is_empty();
    if next.awaits_seed() || is_read {
        return Ok(None);
    }
    for name in next.members.keys() {
        txn = txn.put(
            name,
            &MemberIdentifierIndex {
                cluster: next.resource_id.clone(),
            },
        );
    }
    let txn = Proxy::retarget(view, txn, old_id, &next.resource_id)?;
    Ok(Some(
        record_changes::change_in(txn, old, next).discard::<VolumeRecord>(old_id),
    ))
}
