//! Whether a cache's keys fit where a change would put them. An engine evicts what does not, without a word.

use std::collections::BTreeMap;

use crate::decide::slot_assignment::without;
use crate::model::{
    Cache, InstalledCacheVersion, MemberNumber, QueuedCacheOperation, ShardNumber, SlotRange,
};
use crate::offerings::{effective_parameters, find_node_type};

/// The most memory that the messages of one resharding step take, on the link to one other member.
const QUEUED_BYTES_MAX: u64 = 2 << 20;

/// The engines' memory limit with this node type and these parameters; none for Memcached, which restarts empty.
#[must_use]
pub fn memory_limit(
    cache: &Cache,
    node_type: &str,
    parameters: &BTreeMap<String, String>,
) -> Option<u64> {
    let engine = InstalledCacheVersion {
        engine: cache.settings.engine,
        version: cache.settings.engine_version.clone(),
    };
    let directives = effective_parameters(
        &engine,
        find_node_type(node_type)?,
        cache.settings.cluster_mode,
        parameters,
    );
    directives
        .iter()
        .find(|it| it.name == "maxmemory")?
        .value
        .parse()
        .ok()
}

/// Whether keys of this size fit a memory limit. A cache that evicts by design is always a little above or below its
/// limit, and its snapshot must fit a cache like it.
#[must_use]
pub fn is_within_limit(bytes: u64, limit: u64) -> bool {
    bytes <= limit.saturating_add(limit / 50)
}

/// The engines' memory limit while slots move. A shard queues a message to each other member for each slot that it takes, and would
/// evict keys to make space for those. It also holds an arriving key twice, for which it gets half of the reserved memory.
#[must_use]
pub fn resharding_limit(cache: &Cache, limit: u64) -> u64 {
    let all = find_node_type(&cache.settings.node_type).map_or(0, |it| it.maxmemory_bytes);
    let shards = cache.topology.shards.values();
    let members: usize = shards.map(|shard| shard.members.len()).sum();
    limit + all.saturating_sub(limit) / 2 + members as u64 * QUEUED_BYTES_MAX
}

/// The memory that a shard has for more keys. A twentieth stays free, for its clients' buffers.
#[must_use]
pub fn free_memory(used: u64, limit: u64) -> u64 {
    (limit - limit / 20).saturating_sub(used)
}

/// How many bytes of keys a shard may give another that has `free` bytes, when `going` of its `all` slots are still to move there.
/// None if even all its `data` fits. Nothing if those slots' share does not: a target that is filled to its limit serves nobody.
#[must_use]
pub fn decide_space(data: u64, (going, all): (usize, usize), free: u64) -> Option<u64> {
    let share = u128::from(data) * going as u128 / all.max(1) as u128;
    (data > free).then_some(if share > u128::from(free) { 0 } else { free })
}

/// Ends a shard's part of a resharding: it keeps the slots that its primary has, and so stays. Other shards go on.
pub fn keep_slots(
    cache: &mut Cache,
    (number, primary): (ShardNumber, MemberNumber),
    slots: &[SlotRange],
) {
    let shards = &mut cache.topology.shards;
    let gives = shards
        .get(&number)
        .is_some_and(|it| it.primary == Some(primary) && it.slots_wanted.is_some());
    if !gives || slots.is_empty() {
        return;
    }
    for (other, shard) in shards {
        if *other == number {
            shard.slots = slots.to_vec();
            shard.slots_wanted = Some(slots.to_vec());
        } else if let Some(wanted) = &mut shard.slots_wanted {
            *wanted = without(wanted, slots.iter().copied());
        }
    }
    if let Some(QueuedCacheOperation::RemoveShards(going)) = cache.orders.first_mut()
        && going.contains(&number)
    {
        going.retain(|it| *it != number);
        cache.settings.shards += 1;
        if going.is_empty() {
            cache.orders.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;

    #[test]
    fn slots_are_measured_only_if_they_may_not_fit_and_stay_if_they_will_not() {
        assert_eq!(decide_space(100, (5, 10), 100), None);
        assert_eq!(decide_space(100, (5, 10), 60), Some(60));
        assert_eq!(decide_space(100, (5, 10), 40), Some(0));
    }

    #[test]
    fn a_resharding_borrows_reserved_memory_and_fills_no_shard_to_its_limit() {
        let cache = fixture::cache(1);
        let all = find_node_type(&cache.settings.node_type).unwrap();
        let all = all.maxmemory_bytes;
        let without_reserve = resharding_limit(&cache, all);
        assert!(without_reserve >= all + QUEUED_BYTES_MAX);
        assert_eq!(resharding_limit(&cache, all - 100), without_reserve - 50);
        assert_eq!((free_memory(900, 1_000), free_memory(960, 1_000)), (50, 0));
    }

    #[test]
    fn a_full_caches_snapshot_fits_its_own_limit_and_no_smaller_one() {
        assert!(is_within_limit(1_010, 1_000));
        assert!(!is_within_limit(1_010, 950));
    }

    #[test]
    fn a_shard_that_keeps_slots_is_not_removed() {
        let range = |first, last| vec![SlotRange { first, last }];
        let (stays, leaves) = (ShardNumber(1), ShardNumber(2));
        let mut cache = fixture::cache(1);
        let mut shard = cache.topology.shards[&stays].clone();
        (shard.slots, shard.slots_wanted) = (range(0, 9), Some(range(0, 19)));
        cache.topology.shards.insert(stays, shard.clone());
        (shard.slots, shard.slots_wanted) = (range(10, 19), Some(Vec::new()));
        cache.topology.shards.insert(leaves, shard);
        (cache.settings.shards, cache.orders) =
            (1, vec![QueuedCacheOperation::RemoveShards(vec![leaves])]);
        let before = cache.clone();
        keep_slots(&mut cache, (leaves, MemberNumber(2)), &range(15, 19));
        assert_eq!(cache, before, "only its primary knows its slots");
        keep_slots(&mut cache, (leaves, MemberNumber(1)), &range(15, 19));
        let wanted = |number| cache.topology.shards[&number].slots_wanted.clone();
        assert_eq!(
            (wanted(stays), wanted(leaves)),
            (Some(range(0, 14)), Some(range(15, 19)))
        );
        assert_eq!((cache.settings.shards, cache.orders), (2, Vec::new()));
    }
}
