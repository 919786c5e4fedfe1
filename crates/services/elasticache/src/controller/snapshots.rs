//! Schedules manual, daily and final snapshots, and releases the snapshot that a cache was restored from.

use std::collections::BTreeMap;

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::change;
use crate::decide::automated_snapshots::{chosen_for_snapshots, decide_daily};
use crate::decide::endpoints::ObservedServerState;
use crate::decide::snapshot::{SnapshotStep, decide_snapshot_step};
use crate::events::add_event;
use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, CacheStatus, MemberLifecycleState, MemberNumber,
    QueuedCacheOperation, ReportedEngineState, ShardNumber, Snapshot, SnapshotStatus,
    SnapshotTrigger,
};

/// Plans the next step of the snapshot that the cache's oldest queued operation, or its deletion, requires.
pub(crate) fn plan_snapshot(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
    name: &str,
    requested: Option<(ShardNumber, MemberNumber)>,
) -> Option<PlannedCatalogChange> {
    let found = world.snapshots.get(name);
    let own = |s: &&StoredRecord<Snapshot>| {
        s.record.resource_id == stored.record.resource_id
            && s.record.status == SnapshotStatus::Creating
    };
    let Some(snapshot) = found.filter(own) else {
        // The snapshot has failed or was deleted, so stop waiting for it.
        let record = ended(&stored.record, false);
        return Some(change(world, stored, &record, &[], "no snapshot is taken"));
    };
    let cache = &stored.record;
    let mut sights = world.observed_states(cache);
    // An agent takes no snapshot while its engine is down, and that may never start again.
    for ((shard, member), sight) in &mut sights {
        let report = world.reports(cache, *shard).remove(member);
        if report.is_some_and(|it| it.engine == ReportedEngineState::Down) {
            *sight = ObservedServerState::Away;
        }
    }
    let mut next = snapshot.record.clone();
    match decide_snapshot_step(cache, &snapshot.record, requested, &sights, world.now) {
        SnapshotStep::Wait => None,
        SnapshotStep::Note(shard, taker) => {
            let what = format!("{}: snapshot {name}: {taker:?}", stored.id);
            next.takers.insert(shard, taker);
            let txn = Txn::new().require(stored).replace(snapshot, &next);
            Some(PlannedCatalogChange { txn, what })
        }
        SnapshotStep::Complete => {
            next.status = SnapshotStatus::Available;
            next.shards.sort();
            let message = outcome(stored, name, "succeeded");
            Some(end(world, stored, snapshot, &next, &message))
        }
        SnapshotStep::Fail(why) => {
            next.status = SnapshotStatus::Failed;
            let mut message = format!("{}: {why}", outcome(stored, name, "failed"));
            if cache.desired != CacheRunIntent::Running {
                message.push_str(". The cache is not deleted");
            }
            Some(end(world, stored, snapshot, &next, &message))
        }
    }
}

/// AWS's event message for a snapshot's outcome.
fn outcome(stored: &StoredRecord<Cache>, name: &str, outcome: &str) -> String {
    let what = match stored.record.kind {
        _ if stored.record.settings.is_serverless() => "serverless cache",
        CacheApiResourceKind::ReplicationGroup => "replication group",
        CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => "cache cluster",
    };
    let id = &stored.id;
    format!("Snapshot {outcome} for snapshot with ID '{name}' of {what} with ID '{id}'")
}

fn end(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
    snapshot: &StoredRecord<Snapshot>,
    next: &Snapshot,
    message: &str,
) -> PlannedCatalogChange {
    let next = Snapshot {
        takers: BTreeMap::new(),
        ..next.clone()
    };
    let record = ended(&stored.record, next.status == SnapshotStatus::Available);
    let txn = Txn::new().replace(stored, &record).replace(snapshot, &next);
    PlannedCatalogChange {
        txn: add_event(txn, world.now, &stored.id, &record, message),
        what: format!("{}: {message}", stored.id),
    }
}

/// The cache's record after its pending snapshot has been `taken`, or has failed. If a final snapshot failed, the cache's deletion
/// is cancelled, because its data would be lost.
fn ended(cache: &Cache, taken: bool) -> Cache {
    let mut cache = cache.clone();
    match (&cache.desired, taken) {
        (CacheRunIntent::Running, _) => {
            cache.orders.remove(0);
        }
        (CacheRunIntent::Deleted { .. }, true) => {
            cache.desired = CacheRunIntent::Deleted {
                final_snapshot: None,
            };
        }
        (CacheRunIntent::Deleted { .. }, false) => {
            cache.desired = CacheRunIntent::Running;
            cache.status = CacheStatus::Available;
        }
    }
    cache
}

/// Queues the daily automated snapshot when it is due.
pub(crate) fn plan_daily(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    let automated = world
        .snapshots
        .indexed(&cache.resource_id)
        .filter(|s| s.record.source == SnapshotTrigger::Automated);
    let newest = automated.map(|snapshot| snapshot.record.created_at).max();
    let name = decide_daily(&stored.id, cache, newest, world.now)?;
    if world.snapshots.get(&name).is_some() {
        return None;
    }
    let snapshot = Snapshot {
        cache: stored.id.clone(),
        resource_id: cache.resource_id.clone(),
        kind: cache.kind,
        settings: cache.settings.clone(),
        copied_from: None,
        source: SnapshotTrigger::Automated,
        status: SnapshotStatus::Creating,
        created_at: world.now,
        shards: Vec::new(),
        takers: BTreeMap::new(),
        tags: quorate_wire::tags::users_tags(&cache.tags),
        taken_from: None,
        export_to: None,
        cache_created_at: Some(cache.created_at),
        is_of_retired_copy: false,
    };
    let mut record = cache.clone();
    record.status = CacheStatus::Snapshotting;
    record.orders.push(QueuedCacheOperation::Snapshot {
        name: name.clone(),
        member: chosen_for_snapshots(&stored.id, cache),
    });
    let what = format!("{}: snapshot {name} is requested", stored.id);
    let txn = Txn::new().replace(stored, &record).insert(&name, &snapshot);
    Some(PlannedCatalogChange { txn, what })
}

/// Releases the snapshot that a cache was restored from, once all its initial members run.
pub(crate) fn plan_restored(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    cache.restore_from.as_ref()?;
    let mut shards = cache.topology.shards.values();
    let runs = shards.all(|shard| {
        let primary = shard.writer().and_then(|number| shard.members.get(&number));
        primary.is_some_and(|member| member.state == MemberLifecycleState::Running)
    });
    let record = Cache {
        restore_from: None,
        ..cache.clone()
    };
    runs.then(|| {
        change(
            world,
            stored,
            &record,
            &[],
            "it runs with its snapshot's data",
        )
    })
}
