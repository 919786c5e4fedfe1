//! `IncreaseReplicaCount`, `DecreaseReplicaCount`, and cache clusters that are made into a group or deleted from it.

use std::collections::BTreeMap;

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::{Endpoint, RelayedProtocol, StoredRecord, Txn, retry};
use quorate_wire::tags::read_tags;

use crate::api::replication_group::create::{REPLICAS_MAX, check_failover};
use crate::api::replication_group::describe_failover_delete::{
    change, change_if, commit, require_available, shard_number,
};
use crate::api::shared_cache_logic::{CacheClusterRef, CacheInventory, reserve};
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, invalid, refused,
    validation,
};
use crate::decide::endpoints::member_endpoint_id;
use crate::model::{
    Cache, CacheStatus, MemberLifecycleState, MemberNumber, QueuedCacheOperation, ShardMember,
    ShardNumber,
};

/// Each shard's requested replica count, and the zones for added replicas.
type RequestedReplicaCounts = BTreeMap<ShardNumber, (u16, Vec<ZoneName>)>;

/// `IncreaseReplicaCount`.
pub(crate) async fn increase_replicas(context: &RequestContext<'_>) -> Reply {
    require_immediate(context)?;
    change(context, |_, stored, cache| { let mut txn = Txn::new();
        for (shard, (wanted, zones)) in wanted(context, cache)? {
            let has = replicas_of(cache, shard);
            if wanted <= has {
                return Err(no_change("more", shard, has, wanted));
            }
            if !zones.is_empty() && zones.len() != usize::from(wanted - has) {
                return Err(ElastiCacheError::InvalidCombination(format!(
                    "PreferredAvailabilityZones must have one zone for each of the {} new replica(s).",
                    wanted - has
                )));
            }
            for at in 0..usize::from(wanted - has) {
                let zone = zones.get(at).cloned();
                txn = add_member(context, &stored.id, cache, shard, zone, None, txn)?;
            }
            cache.settings.replicas = wanted;
        }
        Ok(txn) }).await
}

/// `DecreaseReplicaCount`.
pub(crate) async fn decrease_replicas(context: &RequestContext<'_>) -> Reply {
    require_immediate(context)?;
    let named = context.params.list("ReplicasToRemove", "member");
    change_if(context, Cache::is_stuck, |caches, stored, cache| {
        let going = if named.is_empty() {
            surplus(context, cache)?
        } else {
            named_members(caches, stored, &named)?
        };
        for (shard, members) in going {
            let left = replicas_of(cache, shard) - u16::try_from(members.len()).unwrap_or(0);
            cache.settings.replicas = left;
            cache.order(QueuedCacheOperation::Remove(shard, members));
        }
        check_failover(&cache.settings)?;
        Ok(Txn::new())
    })
    .await
}

/// Adds a replica under an identifier of its own (`CreateCacheCluster` into a group).
pub(crate) async fn add_replica(
    context: &RequestContext<'_>,
    group: &str,
    cluster_id: &str,
    zone: Option<ZoneName>,
) -> Result<StoredRecord<Cache>> {
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        if caches.is_taken(cluster_id) {
            let id = cluster_id.to_owned();
            return Err(ElastiCacheError::AlreadyExists(ErrorResourceKind::CacheCluster, id));
        }
        let stored = caches.group(group)?;
        require_available(stored)?;
        let mut cache = stored.record.clone();
        let shard = ShardNumber(1);
        if cache.settings.cluster_mode {
            return Err(ElastiCacheError::InvalidCombination(String::from(
                "A replica cannot be added this way to a group with cluster mode: use IncreaseReplicaCount.",
            )));
        }
        let has = replicas_of(&cache, shard);
        if i64::from(has) >= REPLICAS_MAX {
            return Err(ElastiCacheError::NodeQuota(format!(
                "Replication group {} already has the maximum of {REPLICAS_MAX} replicas.",
                stored.id
            )));
        }
        let id = Some(cluster_id.to_owned());
        let zone = zone.clone();
        let txn = Txn::new();
        let txn = add_member(context, &stored.id, &mut cache, shard, zone, id, txn)?;
        let own = read_tags(&context.params)?;
        let added = cache.topology.shards.get_mut(&shard).and_then(|s| s.members.values_mut().next_back());
        if let Some(added) = added.filter(|_| !own.is_empty()) {
            // As at AWS, a replica with tags of its own inherits none of the group's.
            added.tags = Some(own);
        }
        cache.settings.replicas = has + 1;
        cache.status = CacheStatus::Modifying;
        commit(context, txn, stored, cache).await
    })
    .await
}

/// Returns a replication group's record with one replica removed, for a `DeleteCacheCluster` request that names that replica.
pub(crate) fn remove_replica(
    stored: &StoredRecord<Cache>,
    name: &str,
    shard: ShardNumber,
    member: MemberNumber,
) -> Result<Cache> {
    let kept = |why: String| {
        Err(ElastiCacheError::InvalidState(
            ErrorResourceKind::CacheCluster,
            why,
        ))
    };
    let mut cache = stored.record.clone();
    let has = replicas_of(&cache, shard);
    if has == 0 {
        return kept(String::from(
            "Cannot delete the cache cluster since it is the only member of a replication group. Delete the replication \
             group instead.",
        ));
    }
    if cache.topology.shards.get(&shard).and_then(|s| s.primary) == Some(member) {
        return kept(format!(
            "Cache cluster {name} is serving as primary for replication group {} and cannot be deleted.",
            stored.id
        ));
    }
    if has == 1 && cache.settings.automatic_failover {
        return kept(format!(
            "Cannot delete the cache cluster because it is the only read replica for replication group {} which has \
             autofailover enabled or pending. You can disable autofailover and then delete this cache cluster. \
             Alternatively, to delete the entire replication group, use DeleteReplicationGroup.",
            stored.id
        ));
    }
    require_available(stored)?;
    cache.settings.replicas = has - 1;
    cache
        .orders
        .push(QueuedCacheOperation::Remove(shard, vec![member]));
    cache.status = CacheStatus::Modifying;
    Ok(cache)
}

/// Adds a member to a shard, without a node yet, and adds its endpoint to the transaction.
pub(super) fn add_member(
    context: &RequestContext<'_>,
    id: &str,
    cache: &mut Cache,
    shard_number: ShardNumber,
    zone: Option<ZoneName>,
    cluster_id: Option<String>,
    txn: Txn,
) -> Result<Txn> {
    let at = reserve(context, cache.settings.port_asked)?;
    let shard = cache.topology.shards.entry(shard_number).or_default();
    shard.last_member += 1;
    let number = MemberNumber(shard.last_member);
    let mut member = ShardMember::requested(at, zone, UnixMillis::now());
    member.cluster_id = cluster_id;
    shard.members.insert(number, member);
    let endpoint = Endpoint::without_targets(at, RelayedProtocol::Opaque);
    Ok(txn.insert(&member_endpoint_id(id, shard_number, number), &endpoint))
}

/// A shard's replicas that are not being removed.
fn staying(cache: &Cache, number: ShardNumber) -> Vec<MemberNumber> {
    let is_ordered = |member: &MemberNumber| {
        let removes = |it: &QueuedCacheOperation| matches!(it, QueuedCacheOperation::Remove(of, going) if *of == number && going.contains(member));
        cache.orders.iter().any(removes)
    };
    let shard = cache.topology.shards.get(&number);
    let replicas = shard.into_iter().flat_map(|shard| shard.replicas());
    let replicas = replicas
        .filter(|(it, member)| member.state != MemberLifecycleState::Leaving && !is_ordered(it));
    replicas.map(|(it, _)| it).collect()
}

fn replicas_of(cache: &Cache, shard: ShardNumber) -> u16 {
    u16::try_from(staying(cache, shard).len()).unwrap_or(u16::MAX)
}

/// For each shard whose replica count is reduced, the replicas to remove: those with the highest numbers.
fn surplus(
    context: &RequestContext<'_>,
    cache: &Cache,
) -> Result<Vec<(ShardNumber, Vec<MemberNumber>)>> {
    let mut going = Vec::new();
    for (number, (wanted, _)) in wanted(context, cache)? {
        let has = replicas_of(cache, number);
        if wanted >= has {
            return Err(no_change("fewer", number, has, wanted));
        }
        going.push((
            number,
            staying(cache, number).split_off(usize::from(wanted)),
        ));
    }
    Ok(going)
}

fn named_members(
    caches: &CacheInventory,
    stored: &StoredRecord<Cache>,
    names: &[&str],
) -> Result<Vec<(ShardNumber, Vec<MemberNumber>)>> {
    let mut going: BTreeMap<ShardNumber, Vec<MemberNumber>> = BTreeMap::new();
    for name in names {
        let cluster: CacheClusterRef<'_> = caches.cluster(name)?;
        let member = cluster.member.filter(|_| cluster.stored.id == stored.id);
        let replica =
            member.filter(|(shard, member)| staying(&stored.record, *shard).contains(member));
        let Some((shard, member)) = replica else {
            return invalid(format!(
                "Cache cluster {name} is not a read replica of replication group {}.",
                stored.id
            ));
        };
        let members = going.entry(shard).or_default();
        if !members.contains(&member) {
            members.push(member);
        }
    }
    Ok(going.into_iter().collect())
}

/// Reads each shard's requested replica count: from `NewReplicaCount` for all shards, or from `ReplicaConfiguration` for the listed
/// ones.
fn wanted(context: &RequestContext<'_>, cache: &Cache) -> Result<RequestedReplicaCounts> {
    let params = &context.params;
    let bounds = 0..=REPLICAS_MAX;
    let all = validation::number(params, "NewReplicaCount", bounds.clone())?;
    let given = params.structures("ReplicaConfiguration", "ConfigureShard");
    match (all, given.is_empty()) {
        (Some(_), false) | (None, true) => {
            return refused("Give either NewReplicaCount or ReplicaConfiguration.");
        }
        (Some(count), true) => {
            let shards = cache.topology.shards.keys();
            return Ok(shards.map(|shard| (*shard, (count, Vec::new()))).collect());
        }
        (None, false) => {}
    }
    let mut wanted = RequestedReplicaCounts::new();
    for shard in given {
        let number = shard_number(cache, shard.required("NodeGroupId")?)?;
        shard.required("NewReplicaCount")?;
        let count = validation::number(&shard, "NewReplicaCount", bounds.clone())?.unwrap_or(0);
        let zones = shard.texts("PreferredAvailabilityZones", "PreferredAvailabilityZone");
        let zones = zones.unwrap_or_default();
        // As at AWS, `PreferredAvailabilityZones` may list the zones of all of the shard's nodes. The last ones are then those of
        // the added replicas.
        let coming = usize::from(count.saturating_sub(replicas_of(cache, number)));
        let skip = match zones.len() == usize::from(count) + 1 {
            true => zones.len() - coming,
            false => 0,
        };
        let zones: Result<Vec<ZoneName>> = zones
            .into_iter()
            .skip(skip)
            .map(|zone| validation::zone(context, zone))
            .collect();
        wanted.insert(number, (count, zones?));
    }
    Ok(wanted)
}

fn require_immediate(context: &RequestContext<'_>) -> Result<()> {
    context.params.required("ApplyImmediately")?;
    if context.params.flag("ApplyImmediately")? {
        return Ok(());
    }
    invalid("ApplyImmediately must be true: replicas are not changed in the maintenance window.")
}

fn no_change(what: &str, shard: ShardNumber, has: u16, wanted: u16) -> ElastiCacheError {
    let why = format!(
        "Shard {:04} has {has} replica(s), and {wanted} is not {what}.",
        shard.0
    );
    if has == wanted {
        ElastiCacheError::NoOperation(why)
    } else {
        ElastiCacheError::InvalidCombination(why)
    }
}
