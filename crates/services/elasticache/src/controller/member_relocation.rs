//! Moves cache nodes off hosts that stay down, or that are being decommissioned.

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::{change, shard_name, zones_beside};
use crate::decide::non_sentinel_failover::decide_replacement_primary;
use crate::decide::placement::decide_placement;
use crate::decide::status_transitions::unsettled;
use crate::model::{
    Cache, CacheApiResourceKind, CacheStatus, MemberLifecycleState, MemberNumber,
    QueuedCacheOperation, Shard, ShardMember,
};

/// How long the host of a serverless Memcached may be down before the cache moves to another. It is short: the cache has only one
/// node, which would come back empty anyway.
const ONLY_NODE_REPLACE_AFTER_MS: u64 = 2_000;

/// Plans moving one cache node off a host that has been down too long, or is being decommissioned. A primary is never moved. The
/// Sentinels must first promote a replica, and without automatic failover the primary may not be replaced at all.
pub(crate) fn plan_replacement(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;

    for (number, shard) in &cache.topology.shards {
        let Some(lost) = lost_member(world, cache, shard) else {
            continue;
        };
        let places = world.places(cache.settings.engine, &cache.settings.engine_version);
        let beside = zones_beside(shard, lost);
        let Some(node) = decide_placement(&places, None, &beside, &[]) else {
            continue;
        };
        let mut record = cache.clone();
        let changed = record.topology.shards.get_mut(number)?;
        changed.in_sync.replicas.remove(&lost);
        let member = changed.members.get_mut(&lost)?;
        let what = format!("{}/{} placed again on {node}", shard_name(*number), lost.0);
        let why = if is_leaving(world, member) {
            "is leaving the region"
        } else {
            "does not answer"
        };
        let message = format!(
            "The node of member {:03} {why}: it is replaced in {}",
            lost.0,
            node.zone()
        );
        member.place_anew(node, world.now);
        return Some(change(world, stored, &record, &[message.as_str()], &what));
    }
    None
}

/// The first cache node of this shard that must move to another host, if any.
fn lost_member(world: &ControllerInputs, cache: &Cache, shard: &Shard) -> Option<MemberNumber> {
    // A replacement replica syncs from the primary, so the primary must be up.
    let has_source = shard
        .primary_member()
        .and_then(|primary| primary.node.as_ref())
        .is_some_and(|node| world.roster.is_alive(node));
    let memcached = cache.kind == CacheApiResourceKind::Memcached;
    if !memcached && !has_source {
        return None;
    }
    // Move nodes off a host that is being decommissioned one at a time, and only while the cache is healthy. Clients and the
    // primary then always have other replicas.
    let is_well = || unsettled(cache, &world.observed_states(cache)).is_empty();
    let replace_after_ms = match memcached && cache.settings.is_serverless() {
        true => ONLY_NODE_REPLACE_AFTER_MS,
        false => world.config.replace_after_ms,
    };
    let is_lost = |member: &ShardMember| {
        let away = |node| {
            !world.roster.is_alive(node) && world.roster.downtime_ms(node) >= replace_after_ms
        };
        let is_away = member.node.as_ref().is_some_and(away);
        member.state != MemberLifecycleState::Leaving
            && (is_away || (is_leaving(world, member) && is_well()))
    };
    let mut members = shard.members.iter();
    let lost = members.find(|(number, member)| Some(**number) != shard.primary && is_lost(member));
    lost.map(|(number, _)| *number)
}

fn is_leaving(world: &ControllerInputs, member: &ShardMember) -> bool {
    let mut nodes = member.node.iter();
    nodes.any(|node| world.roster.leaves(node))
}

/// Switches over from a primary whose node is leaving the region. A primary without a replica stays, because its data is nowhere
/// else.
pub(crate) fn plan_departure(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    if cache.status != CacheStatus::Available || !cache.orders.is_empty() {
        return None;
    }
    let mut shards = cache.topology.shards.iter();
    let (number, successor) = shards.find_map(|(number, shard)| {
        shard
            .primary_member()
            .filter(|primary| is_leaving(world, primary))?;
        let mut reports = world.reports(cache, *number);
        reports.retain(|member, _| !is_leaving(world, &shard.members[member]));
        let successor = decide_replacement_primary(shard, &reports)?;
        shard.coordinated.is_none().then_some((*number, successor))
    })?;
    let mut record = cache.clone();
    record
        .orders
        .push(QueuedCacheOperation::MakePrimary(number, successor));
    let what = format!(
        "{}: {:03} becomes primary, because the primary's node is leaving",
        shard_name(number),
        successor.0
    );
    Some(change(world, stored, &record, &[], &what))
}
