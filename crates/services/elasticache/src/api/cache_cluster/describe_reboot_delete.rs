//! `DescribeCacheClusters`, `RebootCacheCluster`, `DeleteCacheCluster`.

use std::collections::BTreeMap;

use quorate_control::{Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParseError;

use crate::api::cache_cluster::xml;
use crate::api::replication_group::{commit, deleted, remove_replica};
use crate::api::shared_cache_logic::{CacheClusterRef, CacheInventory};
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, invalid, refused,
};
use crate::model::{
    Cache, CacheApiResourceKind, CacheStatus, MemberLifecycleState, MemberNumber,
    QueuedCacheOperation, ShardNumber,
};

/// `DescribeCacheClusters`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let with_nodes = context.params.flag("ShowCacheNodeInfo")?;
    let alone = context
        .params
        .flag("ShowCacheClustersNotInReplicationGroups")?;
    let caches = CacheInventory::read(context).await?;
    let mut clusters: Vec<(String, CacheClusterRef<'_>)> = caches.clusters().collect();
    if alone {
        clusters.retain(|(_, cluster)| cluster.member.is_none());
    }
    if let Some(name) = context.params.text("CacheClusterId") {
        clusters.retain(|(id, _)| id.eq_ignore_ascii_case(name));
        if clusters.is_empty() {
            let name = name.to_owned();
            return Err(ElastiCacheError::NotFound(
                ErrorResourceKind::CacheCluster,
                name,
            ));
        }
    }
    let page = page.cut(clusters, |(id, _)| id.clone());
    Ok(page.into_result("CacheClusters", |(id, cluster)| {
        xml::to_element(context, &id, cluster, with_nodes)
    }))
}

/// `RebootCacheCluster`.
pub(crate) async fn reboot(context: &RequestContext<'_>) -> Reply {
    let given = context.params.texts("CacheNodeIdsToReboot", "CacheNodeId");
    let nodes = given
        .filter(|nodes| !nodes.is_empty())
        .ok_or_else(|| QueryParseError::Missing(String::from("CacheNodeIdsToReboot")))?;
    let name = context.params.required("CacheClusterId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let cluster = caches.cluster(name)?;
        require_available(name, cluster)?;
        let mut cache = cluster.stored.record.clone();
        if cache.settings.cluster_mode {
            return Err(ElastiCacheError::InvalidState(
                ErrorResourceKind::CacheCluster,
                String::from(
                    "Nodes of a group with cluster mode cannot be rebooted: use TestFailover.",
                ),
            ));
        }
        for (shard, members) in nodes_named(cluster, &nodes)? {
            // Switch over before rebooting a primary. Otherwise Sentinels may fail over from it just as it comes back and accepts
            // writes.
            cache.orders.extend(hand_over(&cache, shard, &members));
            cache
                .orders
                .push(QueuedCacheOperation::Reboot(shard, members));
        }
        cache.status = CacheStatus::Rebooting;
        write(context, Txn::new(), name, cluster, cache).await
    })
    .await
}

/// The switchover to queue before a reboot, if the primary is among the rebooted members and can fail over.
fn hand_over(
    cache: &Cache,
    number: ShardNumber,
    restarting: &[MemberNumber],
) -> Option<QueuedCacheOperation> {
    let shard = cache.topology.shards.get(&number)?;
    let primary = shard.primary.filter(|p| restarting.contains(p));
    let can = cache.settings.automatic_failover && primary.is_some();
    let mut replicas = shard.replicas();
    let next = replicas.find(|(number, member)| {
        member.state == MemberLifecycleState::Running && !restarting.contains(number)
    });
    let (next, _) = next.filter(|_| can)?;
    Some(QueuedCacheOperation::MakePrimary(number, next))
}

/// `DeleteCacheCluster`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("CacheClusterId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let cluster = caches.cluster(name)?;
        let (txn, cache) = match cluster.member {
            None => deleted(context, ErrorResourceKind::CacheCluster, cluster.stored).await?,
            Some(_) if context.params.text("FinalSnapshotIdentifier").is_some() => {
                return refused("A final snapshot cannot be taken when a replica is deleted: take one with CreateSnapshot.");
            }
            Some((shard, member)) => (
                Txn::new(),
                remove_replica(cluster.stored, name, shard, member)?,
            ),
        };
        write(context, txn, name, cluster, cache).await }).await
}

/// Fails unless the cache cluster is available, with no operation in progress.
pub(super) fn require_available(name: &str, cluster: CacheClusterRef<'_>) -> Result<()> {
    if cluster.stored.record.status == CacheStatus::Available {
        return Ok(());
    }
    Err(ElastiCacheError::InvalidState(
        ErrorResourceKind::CacheCluster,
        format!("Cache cluster {name} is not in available state."),
    ))
}

/// Resolves cache node ids to members.
pub(super) fn nodes_named(
    cluster: CacheClusterRef<'_>,
    names: &[&str],
) -> Result<BTreeMap<ShardNumber, Vec<MemberNumber>>> {
    let memcached = cluster.stored.record.kind == CacheApiResourceKind::Memcached;
    let members = xml::members_of(cluster);
    let mut found: BTreeMap<ShardNumber, Vec<MemberNumber>> = BTreeMap::new();
    for name in names {
        let named = |number: MemberNumber| match memcached {
            true => format!("{:04}", number.0) == *name,
            false => *name == "0001",
        };
        let Some((shard, number, _)) = members.iter().find(|(_, number, _)| named(*number)) else {
            return invalid(format!("The cache cluster has no node {name}."));
        };
        let numbers = found.entry(*shard).or_default();
        if !numbers.contains(number) {
            numbers.push(*number);
        }
    }
    Ok(found)
}

/// Commits the changed record of the cache cluster with this name, and describes the cluster.
pub(super) async fn write(
    context: &RequestContext<'_>,
    txn: Txn,
    name: &str,
    cluster: CacheClusterRef<'_>,
    cache: Cache,
) -> Reply {
    let stored = &commit(context, txn, cluster.stored, cache).await?;
    let id = name.to_ascii_lowercase();
    let cluster = CacheClusterRef { stored, ..cluster };
    Ok(vec![xml::to_element(context, &id, cluster, false)])
}
