//! Controller-driven failovers and switchovers of replication groups without cluster mode.

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::{change, shard_name};
use crate::decide::non_sentinel_failover::{decide_replacement_primary, decide_successor};
use crate::events;
use crate::model::{Cache, QueuedCacheOperation, ShardNumber};

/// Designates the replica that becomes primary when no Sentinel can elect one.
pub(crate) fn plan_failover(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    if cache.settings.cluster_mode {
        return None;
    }
    let seen = world.watched(&stored.id);
    let mut shards = cache.topology.shards.iter();
    let (number, old, new) = shards.find_map(|(number, shard)| {
        if world.awaits_reports(cache, *number) {
            return None;
        }
        let reports = world.reports(cache, *number);
        let node = shard.primary_member()?.node.as_ref();
        let away_ms = node.map_or(0, |node| world.roster.downtime_ms(node));
        let new = decide_successor(cache, shard, &reports, away_ms, &seen)?;
        Some((*number, shard.primary?, new))
    })?;
    let mut record = cache.clone();
    let shard = record.topology.shards.get_mut(&number)?;
    // Promote the most advanced replica first, so that no write is lost. If a user asked for another primary, queue a switchover to
    // that one.
    let requested = shard.succeed(new).filter(|requested| !requested.is_test);
    if let Some(requested) = requested.filter(|requested| requested.to != new) {
        record
            .orders
            .insert(0, QueuedCacheOperation::MakePrimary(number, requested.to));
    }
    let message = events::failover(&stored.id, cache, number, old, new);
    let what = format!("{}: {:03} succeeds {:03}", shard_name(number), new.0, old.0);
    Some(change(world, stored, &record, &[&message], &what))
}

/// Begins a `TestFailover` as a lossless switchover, which needs every Sentinel to confirm that it has stopped monitoring the
/// shard.
///
/// If a Sentinel is down, the primary restarts instead. It stops once its replicas have everything, and the Sentinels elect one of
/// them.
pub(crate) fn plan_test_failover(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
    number: ShardNumber,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    record.orders.remove(0);
    let shard = record.topology.shards.get_mut(&number)?;
    let successor = decide_replacement_primary(shard, &world.reports(&stored.record, number));
    let Some(to) = successor else {
        let message =
            "Test failover could not be carried out: no replica has caught up with the primary";
        return Some(change(world, stored, &record, &[message], message));
    };
    let what = if world.all_sentinels_answer() {
        shard.request_switchover(to, true, world.now);
        format!(
            "{}: {:03} becomes primary, as a test",
            shard_name(number),
            to.0
        )
    } else {
        shard.members.get_mut(&shard.primary?)?.restarts += 1;
        format!("{}: the primary restarts, as a test", shard_name(number))
    };
    let message = format!(
        "Test Failover API called for node group {}",
        shard_name(number)
    );
    Some(change(world, stored, &record, &[&message], &what))
}
