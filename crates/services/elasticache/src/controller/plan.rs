//! The cache controller's choice of the next catalog change for one cache.

use quorate_base::ZoneName;
use quorate_control::{Endpoint, PlannedCatalogChange, StoredRecord, Txn};
use quorate_kms::UnusableKeyRecord;

use crate::controller::endpoints::plan_endpoints;
use crate::controller::failover::plan_failover;
use crate::controller::inputs::ControllerInputs;
use crate::controller::member_relocation::{plan_departure, plan_replacement};
use crate::controller::modify::{plan_modification, plan_order};
use crate::controller::snapshots::{plan_daily, plan_restored, plan_snapshot};
use crate::controller::takeover_and_resharding::{plan_cluster, plan_takeover};
use crate::decide::placement::decide_placement;
use crate::decide::status_transitions::decide_status;
use crate::events::add_event;
use crate::model::{Cache, CacheRunIntent, MemberNumber, Shard, ShardNumber};
/// Plans the highest-priority catalog change that a cache needs; none if it needs no change.
pub(crate) fn plan_cache(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    if let CacheRunIntent::Deleted { final_snapshot } = &stored.record.desired {
        return match final_snapshot {
            Some(name) => plan_failover(world, stored)
                .or_else(|| plan_takeover(world, stored))
                .or_else(|| plan_snapshot(world, stored, name, None)),
            None => plan_removal(world, stored),
        };
    }
    plan_place(world, stored)
        .or_else(|| plan_replacement(world, stored))
        .or_else(|| plan_departure(world, stored))
        .or_else(|| plan_failover(world, stored))
        .or_else(|| plan_cluster(world, stored))
        .or_else(|| plan_order(world, stored))
        .or_else(|| plan_modification(world, stored))
        .or_else(|| plan_endpoints(world, stored))
        .or_else(|| plan_restored(world, stored))
        .or_else(|| plan_daily(world, stored).filter(|_| !stored.record.is_key_locked))
        .or_else(|| plan_status(world, stored))
}

/// Emits an event when the cache's KMS key becomes unusable, or usable again.
pub(crate) fn plan_key_lock(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
    lock: Option<UnusableKeyRecord>,
) -> Option<PlannedCatalogChange> {
    let message = match (&lock, stored.record.is_key_locked) {
        (Some(lock), false) => {
            format!("The cache can be neither changed nor backed up without its KMS key: {lock}")
        }
        (None, true) => String::from("The cache's KMS key is accessible again"),
        _ => return None,
    };
    let record = Cache {
        is_key_locked: lock.is_some(),
        ..stored.record.clone()
    };
    Some(change(world, stored, &record, &[&message], &message))
}

/// Builds a plan that replaces a cache's catalog record, and emits these events about the cache. `what` describes the change.
pub(crate) fn change(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
    record: &Cache,
    events: &[&str],
    what: &str,
) -> PlannedCatalogChange {
    let txn = Txn::new().replace(stored, record);
    let event = |txn, message: &&str| add_event(txn, world.now, &stored.id, record, message);
    PlannedCatalogChange {
        txn: events.iter().fold(txn, event),
        what: format!("{}: {what}", stored.id),
    }
}

/// The zones of the shard's members, except for the member `but`.
pub(crate) fn zones_beside(shard: &Shard, but: MemberNumber) -> Vec<ZoneName> {
    let others = shard.members.iter().filter(|(number, _)| **number != but);
    others.filter_map(|(_, member)| member.zone()).collect()
}

/// Places each of a cache's members that has no host yet on a Quorate node.
fn plan_place(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    let mut members = cache
        .topology
        .shards
        .values()
        .flat_map(|shard| shard.members.values());
    if members.all(|member| member.node.is_some()) {
        return None;
    }
    let mut places = world.places(cache.settings.engine, &cache.settings.engine_version);
    let mut record = cache.clone();
    let mut placed = Vec::new();
    let shards = cache.topology.shards.values();
    let mut leading: Vec<ZoneName> = shards.filter_map(Shard::primary_zone).collect();
    for (number, shard) in &mut record.topology.shards {
        let unplaced: Vec<MemberNumber> = shard
            .members
            .iter()
            .filter(|(_, member)| member.node.is_none())
            .map(|(number, _)| *number)
            .collect();
        for member_number in unplaced {
            let beside = zones_beside(shard, member_number);
            let Some(member) = shard.members.get_mut(&member_number) else {
                continue;
            };
            let leads = shard.primary == Some(member_number);
            let others: &[ZoneName] = if leads { &leading } else { &[] };
            let requested = member.zone_asked.as_ref();
            let Some(node) = decide_placement(&places, requested, &beside, others) else {
                continue;
            };
            if leads {
                leading.push(node.zone());
            }
            for place in places.iter_mut().filter(|place| place.node == node) {
                place.members += 1;
            }
            placed.push(format!("{}/{} on {node}", number.0, member_number.0));
            member.node = Some(node);
            member.since = world.now;
        }
    }
    (!placed.is_empty()).then(|| {
        change(
            world,
            stored,
            &record,
            &[],
            &format!("placed {}", placed.join(", ")),
        )
    })
}

fn plan_status(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    if world.has_uncovered_slots(&stored.record) {
        return None;
    }
    let next = decide_status(
        &stored.record,
        &world.observed_states(&stored.record),
        &world.watched(&stored.id),
    )?;
    let mut record = stored.record.clone();
    record.status = next.to;
    record.status_detail = None;
    let reported: Vec<&str> = next.message.into_iter().collect();
    Some(change(
        world,
        stored,
        &record,
        &reported,
        &format!("status {:?}", next.to),
    ))
}

/// Removes a deleted cache's record once every member on a live node has removed its data. A node that returns later removes its
/// orphaned folder itself.
fn plan_removal(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    let mut members = cache
        .topology
        .shards
        .values()
        .flat_map(|shard| shard.members.values());
    if members.any(|member| {
        member
            .node
            .as_ref()
            .is_some_and(|node| world.roster.is_alive(node))
    }) {
        return None;
    }
    let txn = Txn::new().remove(stored);
    let own = world
        .endpoints
        .iter()
        .map(|endpoint| &endpoint.id)
        .filter(|id| is_endpoint_of(id, &stored.id));
    let txn = own.fold(txn, |txn, id| txn.discard::<Endpoint>(id));
    Some(PlannedCatalogChange {
        txn: add_event(txn, world.now, &stored.id, cache, "Deleted"),
        what: format!("{}: removed", stored.id),
    })
}

/// Whether the endpoint with this catalog id belongs to the cache with this name.
pub(crate) fn is_endpoint_of(endpoint: &str, cache: &str) -> bool {
    let rest = endpoint
        .strip_prefix("elasticache:")
        .and_then(|rest| rest.strip_prefix(cache));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/']))
}

/// A shard's number as logs show it, such as `0001`.
pub(crate) fn shard_name(number: ShardNumber) -> String {
    format!("{:04}", number.0)
}
