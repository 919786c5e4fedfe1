//! Plans the changes of caches in cluster mode: promoting a replica when too few primaries are left for an election, and
//! resharding.

use std::collections::BTreeMap;

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::{change, shard_name};
use crate::decide::cluster_takeover::decide_takeover;
use crate::decide::slot_assignment::decide_slots;
use crate::decide::status_transitions::unsettled;
use crate::model::{
    Cache, CacheRunIntent, MemberLifecycleState, MemberNumber, QueuedCacheOperation, Shard,
    ShardNumber, SlotRange,
};

/// Plans the next change that is due for a cache in cluster mode: a takeover, a resharding step, or a shard's removal.
pub(crate) fn plan_cluster(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    if !cache.settings.cluster_mode || cache.desired != CacheRunIntent::Running {
        return None;
    }
    plan_takeover(world, stored)
        .or_else(|| plan_resharding(world, stored))
        .or_else(|| plan_removal_of_shards(world, stored))
}

/// Plans designating the replica that becomes a shard's primary without a Redis Cluster election, or withdrawing that designation.
pub(crate) fn plan_takeover(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = Some(&stored.record).filter(|cache| cache.settings.cluster_mode)?;
    let shards = cache.topology.shards.keys();
    let reports = shards.map(|number| (*number, world.reports(cache, *number)));
    let (number, named) = decide_takeover(
        &cache.topology,
        &reports.collect(),
        cache.settings.durable().is_some(),
    )?;
    // A durable shard need not wait for more status reports: it promotes only a replica that has every acknowledged write.
    if cache.settings.durable().is_none() && world.awaits_reports(cache, number) {
        return None;
    }
    let mut record = cache.clone();
    record.topology.shards.get_mut(&number)?.takeover = named;
    let what = match named {
        Some(to) => format!("{}: {:03} takes over", shard_name(number), to.0),
        None => format!("{}: its primary is back", shard_name(number)),
    };
    Some(change(world, stored, &record, &[], &what))
}

/// Assigns each shard its target slots after shards were added or marked for removal, and ends the resharding once all have them.
fn plan_resharding(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let shards = &mut record.topology.shards;
    if shards.values().any(|shard| shard.slots_wanted.is_some()) {
        let at_end = |shard: &Shard| {
            shard
                .slots_wanted
                .as_ref()
                .is_none_or(|w| shard.slots == *w)
        };
        if !shards.values().all(at_end) {
            return None;
        }
        for shard in shards.values_mut() {
            shard.slots_wanted = None;
        }
        return Some(change(world, stored, &record, &[], "slots have moved"));
    }
    let leaving = shards_being_removed(&record);
    let due = record.topology.shards.iter().any(|(number, shard)| {
        let goes = leaving.contains(number);
        goes != shard.slots.is_empty()
    });
    let settled = unsettled(&record, &world.observed_states(&record)).is_empty();
    let all_run = record.topology.shards.values().all(|shard| {
        let mut members = shard.members.values();
        members.all(|member| member.state == MemberLifecycleState::Running)
    });
    if !due || !settled || !all_run {
        return None;
    }
    let has: BTreeMap<ShardNumber, Vec<SlotRange>> = record
        .topology
        .shards
        .iter()
        .map(|(number, shard)| (*number, shard.slots.clone()))
        .collect();
    for (number, slots) in decide_slots(&has, &leaving) {
        record.topology.shards.get_mut(&number)?.slots_wanted = Some(slots);
    }
    Some(change(world, stored, &record, &[], "slots will move"))
}

/// Plans the removal of shards that resharding has emptied of hash slots: first their cache nodes, then the shards themselves.
fn plan_removal_of_shards(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let leaving = shards_being_removed(&record);
    let shards = &mut record.topology.shards;
    let busy = shards.values().any(|shard| shard.slots_wanted.is_some());
    if leaving.is_empty() || busy {
        return None;
    }
    let mut is_reported = false;
    for number in &leaving {
        let Some(shard) = shards.get_mut(number) else {
            continue;
        };
        if !shard.slots.is_empty() {
            return None;
        }
        let members: Vec<MemberNumber> = shard.members.keys().copied().collect();
        is_reported |= shard.mark_leaving(members, world.now);
    }
    if is_reported {
        return Some(change(world, stored, &record, &[], "shards leave"));
    }
    let gone = |number: &ShardNumber| {
        let shard = shards.get(number);
        shard.is_none_or(|shard| shard.members.is_empty())
    };
    if !leaving.iter().all(gone) {
        return None;
    }
    shards.retain(|number, _| !leaving.contains(number));
    record.orders.remove(0);
    Some(change(world, stored, &record, &[], "shards are gone"))
}

/// The shards that the cache's oldest queued operation removes.
fn shards_being_removed(cache: &Cache) -> Vec<ShardNumber> {
    match cache.orders.first() {
        Some(QueuedCacheOperation::RemoveShards(shards)) => shards.clone(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
