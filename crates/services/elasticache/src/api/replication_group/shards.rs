//! `ModifyReplicationGroupShardConfiguration`: shards are added empty, and removed once empty. The controller migrates the slots.

use quorate_base::{Epoch, ZoneName};
use quorate_control::{StoredRecord, Txn};

use crate::api::replication_group::create::SHARDS_MAX;
use crate::api::replication_group::describe_failover_delete::{change, shard_number};
use crate::api::replication_group::replicas::add_member;
use crate::api::replication_group::tls_and_durability;
use crate::api::{ElastiCacheError, Reply, RequestContext, Result, invalid, refused, validation};
use crate::model::{Cache, MemberNumber, QueuedCacheOperation, ShardNumber};

/// `ModifyReplicationGroupShardConfiguration`.
pub(crate) async fn reshard(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    params.required("NodeGroupCount")?;
    params.required("ApplyImmediately")?;
    let wanted =
        validation::number(params, "NodeGroupCount", 1..=i64::from(SHARDS_MAX))?.unwrap_or(1);
    if !context.params.flag("ApplyImmediately")? {
        return invalid(
            "ApplyImmediately must be true: shards are not changed in the maintenance window.",
        );
    }
    change(context, |_, stored, cache| {
        if !stored.record.settings.cluster_mode {
            return refused(format!(
                "Replication group {} has cluster mode disabled: its number of shards cannot be changed.",
                stored.id
            ));
        }
        tls_and_durability::check_resharding(&cache.settings)?;
        let has = cache.topology.shards.len();
        let txn = if usize::from(wanted) > has {
            add_shards(context, stored, cache, usize::from(wanted) - has)?
        } else {
            remove_shards(context, cache, has - usize::from(wanted))?;
            Txn::new()
        };
        cache.settings.shards = wanted;
        Ok(txn) }).await
}

fn add_shards(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cache>,
    cache: &mut Cache,
    count: usize,
) -> Result<Txn> {
    let given = context
        .params
        .structures("ReshardingConfiguration", "ReshardingConfiguration");
    if !given.is_empty() && given.len() != count {
        return refused(format!(
            "ReshardingConfiguration must have one entry for each of the {count} new shard(s)."
        ));
    }
    let last = cache.topology.shards.keys().last().map_or(0, |last| last.0);
    let mut txn = Txn::new();
    for (at, number) in (last + 1..).take(count).enumerate() {
        let zones: Result<Vec<ZoneName>> = given
            .get(at)
            .and_then(|shard| shard.texts("PreferredAvailabilityZones", "AvailabilityZone"))
            .unwrap_or_default()
            .into_iter()
            .map(|zone| validation::zone(context, zone))
            .collect();
        let zones = zones?;
        let number = ShardNumber(number);
        for member in 0..=usize::from(cache.settings.replicas) {
            let zone = zones.get(member).cloned();
            txn = add_member(context, &stored.id, cache, number, zone, None, txn)?;
        }
        let shard = cache.topology.shards.entry(number).or_default();
        shard.primary = Some(MemberNumber(1));
        shard.epoch = Epoch::FIRST;
    }
    Ok(txn)
}

fn remove_shards(context: &RequestContext<'_>, cache: &mut Cache, count: usize) -> Result<()> {
    if count == 0 {
        return Err(ElastiCacheError::NoOperation(String::from(
            "The group already has as many shards as requested.",
        )));
    }
    let named = |name: &str, item: &str| -> Result<Option<Vec<ShardNumber>>> {
        let names = context.params.texts(name, item);
        let numbers = names.map(|names| {
            let numbers = names.iter().map(|name| shard_number(cache, name));
            numbers.collect::<Result<Vec<ShardNumber>>>()
        });
        numbers.transpose()
    };
    let remove = named("NodeGroupsToRemove", "NodeGroupToRemove")?;
    let retain = named("NodeGroupsToRetain", "NodeGroupToRetain")?;
    let going = match (remove, retain) {
        (Some(remove), None) => remove,
        (None, Some(retain)) => {
            let all = cache.topology.shards.keys().copied();
            all.filter(|shard| !retain.contains(shard)).collect()
        }
        _ => {
            return refused(
                "Either NodeGroupsToRemove or NodeGroupsToRetain is required to reduce the number of shards.",
            );
        }
    };
    if going.len() != count {
        return refused(format!(
            "The request removes {} shard(s), but it must remove {count}.",
            going.len()
        ));
    }
    cache.orders.push(QueuedCacheOperation::RemoveShards(going));
    Ok(())
}
