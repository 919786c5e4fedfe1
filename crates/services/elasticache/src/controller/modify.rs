//! Plans the operations and modifications that users requested for a cache, one step at a time.

use quorate_base::is_within_window;
use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::failover::plan_test_failover;
use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::{change, shard_name};
use crate::controller::snapshots::plan_snapshot;
use crate::decide::endpoints::ObservedServerState;
use crate::decide::memory_fit::memory_limit;
use crate::decide::non_sentinel_failover::is_primary_gone;
use crate::decide::status_transitions::unsettled;
use crate::model::{
    Cache, CacheApiResourceKind, CacheStatus, MemberLifecycleState, MemberNumber, PendingChanges,
    QueuedCacheOperation, ReportedEngineState, ShardNumber, TransitEncryption,
};

/// Plans a cache's oldest queued operation, once the previous one is done and the cache's nodes are healthy. In cluster mode, the
/// nodes handle `TestFailover` themselves.
pub(crate) fn plan_order(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let order = record.orders.first()?.clone();
    if let QueuedCacheOperation::Snapshot { name, member } = &order {
        return plan_snapshot(world, stored, name, *member);
    }
    let named: &[MemberNumber] = match &order {
        QueuedCacheOperation::Reboot(_, members) | QueuedCacheOperation::Remove(_, members) => {
            members
        }
        _ => &[],
    };
    // Without automatic failover, only a user's request for a new primary replaces a lost one. That request must not wait for
    // healthy replicas, since they cannot be healthy without a primary.
    let succeeds = !record.settings.automatic_failover
        && matches!(&order, QueuedCacheOperation::MakePrimary(number, _) if is_headless(world, &record, *number));
    // Several replicas may not start, and the user may remove them one by one.
    let repairs = record.is_stuck()
        && matches!(order, QueuedCacheOperation::Remove(..))
        && has_primaries(world, &record);
    if !succeeds && !repairs && !is_healthy(world, &record, named) {
        return None;
    }
    let mut news = None;
    let what = match &order {
        QueuedCacheOperation::Reboot(number, members) => {
            let shard = record.topology.shards.get_mut(number)?;
            for member in members {
                if let Some(member) = shard.members.get_mut(member) {
                    member.restarts += 1;
                }
            }
            format!("{}: members restart", shard_name(*number))
        }
        QueuedCacheOperation::Remove(number, members) => {
            let shard = record.topology.shards.get_mut(number)?;
            let (stays, going): (Vec<_>, Vec<_>) = members
                .iter()
                .copied()
                .partition(|it| Some(*it) == shard.primary);
            shard.mark_leaving(going, world.now);
            if let Some(primary) = stays.first() {
                let replicas = shard.replicas();
                let left = replicas.filter(|it| it.1.state != MemberLifecycleState::Leaving);
                record.settings.replicas = u16::try_from(left.count()).ok()?;
                news = Some(format!(
                    "Member {:03} is not removed, because it has become the primary",
                    primary.0
                ));
            }
            format!("{}: members leave", shard_name(*number))
        }
        QueuedCacheOperation::MakePrimary(number, to) => {
            let shard = record.topology.shards.get_mut(number)?;
            shard.request_switchover(*to, false, world.now);
            format!("{}: {:03} becomes primary", shard_name(*number), to.0)
        }
        QueuedCacheOperation::TestFailover(number) if !record.settings.cluster_mode => {
            return plan_test_failover(world, stored, *number);
        }
        // These queued operations are executed elsewhere. A shard is removed only after its nodes have migrated its slots away.
        QueuedCacheOperation::TestFailover(_)
        | QueuedCacheOperation::Snapshot { .. }
        | QueuedCacheOperation::RemoveShards(_) => return None,
    };
    record.orders.remove(0);
    if record.kind == CacheApiResourceKind::Memcached
        && matches!(order, QueuedCacheOperation::Remove(..))
    {
        record.configuration_version += 1;
    }
    Some(change(
        world,
        stored,
        &record,
        news.as_deref().as_slice(),
        &what,
    ))
}

/// Applies a cache's pending changes, at once or in its maintenance window.
pub(crate) fn plan_modification(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    if cache.pending.is_empty() {
        return None;
    }
    let due =
        cache.pending.apply_now || is_within_window(&cache.settings.maintenance_window, world.now);
    if !due || cache.status == CacheStatus::Creating {
        return None;
    }
    let mut record = cache.clone();
    if let Some(node_type) = &cache.pending.node_type
        && !fits(world, cache, node_type)?
    {
        record.pending.node_type = None;
        record.pending.apply_now &= !record.pending.is_empty();
        let message = format!(
            "Failed to scale down to cache node type {node_type} because the node has insufficient memory. Select a different node \
             type or reduce the memory usage, and retry"
        );
        return Some(change(world, stored, &record, &[&message], &message));
    }
    let pending = std::mem::take(&mut record.pending);
    apply(&mut record, pending, world);
    record.status = CacheStatus::Modifying;
    Some(change(
        world,
        stored,
        &record,
        &[],
        "pending changes are applied",
    ))
}

/// Whether each shard's keys fit this node type. None until each primary has measured them since it was asked for.
fn fits(world: &ControllerInputs, cache: &Cache, node_type: &str) -> Option<bool> {
    let group = world
        .groups
        .iter()
        .find(|it| it.id == cache.settings.parameter_group);
    let parameters = group
        .map(|it| it.record.settings.clone())
        .unwrap_or_default();
    let limit = memory_limit(cache, node_type, &parameters);
    let Some(limit) =
        limit.filter(|_| limit < memory_limit(cache, &cache.settings.node_type, &parameters))
    else {
        return Some(true);
    };
    let mut fits = true;
    for (number, shard) in &cache.topology.shards {
        let report = world.reports(cache, *number).remove(&shard.primary?)?;
        let is_current = report.measured_for.is_none_or(|it| it == node_type);
        (report.engine == ReportedEngineState::Leading && is_current).then_some(())?;
        fits &= report.memory_bytes <= limit;
    }
    Some(fits)
}

/// Whether no switchover is in progress, and every member on a live node, except those `named`, is in its desired state.
fn is_healthy(world: &ControllerInputs, cache: &Cache, named: &[MemberNumber]) -> bool {
    let mut shards = cache.topology.shards.values();
    let unwell = unsettled(cache, &world.observed_states(cache));
    shards.all(|shard| shard.coordinated.is_none())
        && unwell.iter().all(|(_, number)| named.contains(number))
}

/// Whether each shard's primary leads, and none is handing over.
fn has_primaries(world: &ControllerInputs, cache: &Cache) -> bool {
    let sights = world.observed_states(cache);
    cache.topology.shards.iter().all(|(number, shard)| {
        let sight = shard.primary.and_then(|it| sights.get(&(*number, it)));
        shard.coordinated.is_none() && sight == Some(&ObservedServerState::Leads)
    })
}

fn is_headless(world: &ControllerInputs, cache: &Cache, number: ShardNumber) -> bool {
    let shard = cache.topology.shards.get(&number);
    shard.is_some_and(|shard| is_primary_gone(shard, &world.reports(cache, number)))
}

fn apply(record: &mut Cache, pending: PendingChanges, world: &ControllerInputs) {
    let mut restarts = false;
    if let Some(node_type) = pending.node_type {
        // Redis changes its memory limit while it runs; Memcached needs a restart.
        record.settings.node_type = node_type;
        restarts |= record.kind == CacheApiResourceKind::Memcached;
    }
    if let Some(version) = pending.engine_version {
        record.settings.engine = pending.engine.unwrap_or(record.settings.engine);
        record.settings.engine_version = version;
        record.settings.version_asked = pending.version_asked;
        restarts = true;
    }
    if let Some(transit) = pending.transit {
        record.settings.set_transit(transit);
        // Requiring TLS needs a restart, which is the only way to close all plaintext links between the cache's nodes.
        restarts |= transit == TransitEncryption::Required;
    }
    if let Some(durability) = pending.durability {
        let before = record.settings.durable();
        record.settings.durability = Some(durability);
        restarts |= before != record.settings.durable();
    }
    if restarts {
        restart_all(record);
    }
    if let Some(automatic) = pending.automatic_failover {
        record.settings.automatic_failover = automatic;
    }
    if let Some(nodes) = pending.nodes {
        for shard in record.topology.shards.values_mut() {
            let last = nodes.add.keys().map(|number| number.0).max();
            shard.last_member = shard.last_member.max(last.unwrap_or(0));
            shard.members.extend(nodes.add.clone());
            shard.mark_leaving(nodes.remove.clone(), world.now);
        }
        record.configuration_version += 1;
    }
}

/// Queues a rolling restart of all members: replicas first, and the primary after a switchover.
fn restart_all(record: &mut Cache) {
    for (number, shard) in &record.topology.shards {
        let replicas: Vec<MemberNumber> = shard.replicas().map(|(number, _)| number).collect();
        let restart = |member| QueuedCacheOperation::Reboot(*number, vec![member]);
        record.orders.extend(replicas.iter().copied().map(restart));
        if let Some(primary) = shard.primary {
            let next = replicas
                .first()
                .filter(|_| record.settings.automatic_failover);
            let hand_over = next.map(|next| QueuedCacheOperation::MakePrimary(*number, *next));
            record.orders.extend(hand_over);
            record.orders.push(restart(primary));
        }
    }
}
