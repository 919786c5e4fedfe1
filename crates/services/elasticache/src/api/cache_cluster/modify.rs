//! `ModifyCacheCluster`.

use std::collections::BTreeMap;

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::{Endpoint, RelayedProtocol, StoredRecord, Txn, retry};

use crate::api::cache_cluster::create::NODES_MAX;
use crate::api::cache_cluster::describe_reboot_delete::{nodes_named, require_available, write};
use crate::api::cache_cluster::xml;
use crate::api::shared_cache_logic::{
    CacheClusterRef, CacheInventory, change_settings, change_waiting, finish, reserve, zones_of,
};
use crate::api::{Reply, RequestContext, Result, refused, validation};
use crate::decide::endpoints::member_endpoint_id;
use crate::model::{
    Cache, CacheApiResourceKind, MemberNumber, PendingMemcachedNodeChange, QueuedCacheOperation,
    ShardMember, ShardNumber,
};

/// The number of the only shard in a Memcached cluster's record.
const SHARD: ShardNumber = ShardNumber(1);

/// `ModifyCacheCluster`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("CacheClusterId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let cluster = caches.cluster(name)?;
        if cluster.member.is_some() {
            return refused(format!(
                "Cache cluster {name} is a member of replication group {}: use ModifyReplicationGroup.",
                cluster.stored.id
            ));
        }
        if !cluster.stored.record.is_stuck() {
            require_available(name, cluster)?;
        }
        let mut cache = cluster.stored.record.clone();
        change_settings(context, &mut cache)?;
        let group = change_waiting(context, &mut cache).await?;
        let txn = change_nodes(context, cluster, &mut cache, Txn::new().hold(&group))?;
        finish(context, &mut cache)?;
        write(context, txn, name, cluster, cache).await }).await
}

/// Applies `NumCacheNodes`: adds or removes nodes now, or in the maintenance window with their ports reserved now. Requesting the
/// current count cancels a pending change.
fn change_nodes(
    context: &RequestContext<'_>,
    cluster: CacheClusterRef<'_>,
    cache: &mut Cache,
    mut txn: Txn,
) -> Result<Txn> {
    let params = &context.params;
    let remove = context.params.list("CacheNodeIdsToRemove", "CacheNodeId");
    let Some(wanted) = validation::number(params, "NumCacheNodes", 1..=NODES_MAX)? else {
        if !remove.is_empty() {
            return refused("CacheNodeIdsToRemove needs NumCacheNodes.");
        }
        return Ok(txn);
    };
    let has = xml::members_of(cluster).len();
    let wanted = usize::from(wanted);
    if cache.kind != CacheApiResourceKind::Memcached {
        if wanted != 1 {
            return refused(
                "NumCacheNodes should be 1 if engine is not memcached: create a replication group for replicas.",
            );
        }
        return Ok(txn);
    }
    if wanted + remove.len() != has && (wanted < has || !remove.is_empty()) {
        return refused(format!(
            "The cluster has {has} node(s). To reach {wanted}, CacheNodeIdsToRemove must name {} node(s), but it names {}.",
            has.saturating_sub(wanted),
            remove.len()
        ));
    }
    if let Some(waiting) = cache.pending.nodes.take() {
        for number in waiting.add.keys() {
            txn = txn.discard::<Endpoint>(&member_endpoint_id(&cluster.stored.id, SHARD, *number));
        }
    }
    let going = nodes_named(cluster, &remove)?
        .remove(&SHARD)
        .unwrap_or_default();
    let zones = zones_of(context, "NewAvailabilityZones", "PreferredAvailabilityZone")?;
    let (add, txn) = added_nodes(
        context,
        cluster.stored,
        cache,
        wanted.saturating_sub(has),
        &zones,
        txn,
    )?;
    if add.is_empty() && going.is_empty() {
        return Ok(txn);
    }
    if !context.params.flag("ApplyImmediately")? {
        cache.pending.nodes = Some(PendingMemcachedNodeChange { add, remove: going });
        return Ok(txn);
    }
    cache.settings.replicas = u16::try_from(wanted - 1).unwrap_or(0);
    cache.status = crate::model::CacheStatus::Modifying;
    if !going.is_empty() {
        cache
            .orders
            .push(QueuedCacheOperation::Remove(SHARD, going));
    }
    let shard = cache.topology.shards.entry(SHARD).or_default();
    shard.members.extend(add);
    Ok(txn)
}

/// Creates the records of the nodes that are added to a Memcached cluster, each with an address. Their endpoints are added to
/// `txn`.
fn added_nodes(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cache>,
    cache: &mut Cache,
    count: usize,
    zones: &[ZoneName],
    mut txn: Txn,
) -> Result<(BTreeMap<MemberNumber, ShardMember>, Txn)> {
    if !zones.is_empty() && zones.len() != count {
        return refused(format!(
            "NewAvailabilityZones must have one zone for each of the {count} new node(s)."
        ));
    }
    let mut add = BTreeMap::new();
    for nth in 0..count {
        let at = reserve(context, cache.settings.port_asked)?;
        let shard = cache.topology.shards.entry(SHARD).or_default();
        shard.last_member += 1;
        let number = MemberNumber(shard.last_member);
        let endpoint = Endpoint::without_targets(at, RelayedProtocol::Memcached);
        txn = txn.insert(&member_endpoint_id(&stored.id, SHARD, number), &endpoint);
        let member = ShardMember::requested(at, zones.get(nth).cloned(), UnixMillis::now());
        add.insert(number, member);
    }
    Ok((add, txn))
}
