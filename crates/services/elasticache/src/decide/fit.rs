//! Whether a cache's keys fit where a change would put them. An engine evicts what does not, without a word.

use std::collections::BTreeMap;

use crate::decide::slots::without;
use crate::model::{Cache, EngineVersion, MemberNumber, Order, ShardNumber, SlotRange};
use crate::offerings::{effective_parameters, find_node_type};

/// The engines' memory limit with this node type and these parameters; none for Memcached, which restarts empty.
#[must_use]
pub fn memory_limit(
    cache: &Cache,
    node_type: &str,
    parameters: &BTreeMap<String, String>,
) -> Option<u64> {
    let engine = EngineVersion {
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
    if let Some(Order::RemoveShards(going)) = cache.orders.first_mut()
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
        (cache.settings.shards, cache.orders) = (1, vec![Order::RemoveShards(vec![leaves])]);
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
