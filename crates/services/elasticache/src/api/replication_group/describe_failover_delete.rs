//! `DescribeReplicationGroups`, `TestFailover`, `DeleteReplicationGroup`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;

use crate::api::replication_group::xml;
use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, snapshot};
use crate::model::{Cache, CacheRunIntent, CacheStatus, QueuedCacheOperation, ShardNumber};

/// `DescribeReplicationGroups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let caches = CacheInventory::read(context).await?;
    let groups: Vec<&StoredRecord<Cache>> = match context.params.text("ReplicationGroupId") {
        Some(name) => vec![caches.group(name)?],
        None => caches.groups().collect(),
    };
    let page = page.cut(groups, |group| group.id.clone());
    Ok(page.into_result("ReplicationGroups", |group| xml::to_element(context, group)))
}

/// `TestFailover`.
pub(crate) async fn test_failover(context: &RequestContext<'_>) -> Reply {
    let shard_name = context.params.required("NodeGroupId")?;
    change(context, |_, cache, group| {
        let shard = shard_number(group, shard_name)?;
        let replicas = group.topology.shards.get(&shard).map_or(0, |s| s.replicas().count());
        if !group.settings.automatic_failover || replicas == 0 {
            return Err(ElastiCacheError::TestFailoverNotAvailable(format!(
                "Replication group {} has no automatic failover, or no replica: there is nothing to test.",
                cache.id
            )));
        }
        group.orders.push(QueuedCacheOperation::TestFailover(shard)); Ok(Txn::new())})
    .await
}

/// `DeleteReplicationGroup`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("ReplicationGroupId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let stored = caches.group(name)?;
        let (txn, cache) = deleted(context, ErrorResourceKind::ReplicationGroup, stored).await?;
        write(context, txn, stored, cache).await
    })
    .await
}

/// Marks a cache for deletion. Returns it with a transaction that creates the record of its final snapshot, if one is requested.
pub(crate) async fn deleted(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    stored: &StoredRecord<Cache>,
) -> Result<(Txn, Cache)> {
    if matches!(
        stored.record.status,
        CacheStatus::Deleting | CacheStatus::Snapshotting
    ) {
        let what = match kind {
            ErrorResourceKind::ReplicationGroup => "Replication group",
            _ => "Cache cluster",
        };
        let why = format!(
            "{what} {} has status {} which is not valid for deletion.",
            stored.id,
            stored.record.status.of_group()
        );
        return Err(ElastiCacheError::InvalidState(kind, why));
    }
    let mut txn = Txn::new();
    let name = context.params.text("FinalSnapshotIdentifier");
    let final_snapshot = match name {
        None => None,
        Some(name) => {
            let (id, snapshot) = snapshot::intent(context, stored, kind, name).await?;
            txn = txn.insert(&id, &snapshot);
            Some(id)
        }
    };
    let mut cache = stored.record.clone();
    cache.desired = CacheRunIntent::Deleted { final_snapshot };
    cache.status = CacheStatus::Deleting;
    Ok((txn, cache))
}

/// The shard that a `NodeGroupId` names.
pub(super) fn shard_number(cache: &Cache, name: &str) -> Result<ShardNumber> {
    let shards = cache.topology.shards.keys();
    let found = shards
        .copied()
        .find(|shard| format!("{:04}", shard.0) == name);
    found.ok_or_else(|| ElastiCacheError::NodeGroupNotFound(name.to_owned()))
}

/// Refuses a replication group that has an operation in progress.
pub(super) fn require_available(stored: &StoredRecord<Cache>) -> Result<()> {
    if stored.record.status == CacheStatus::Available {
        return Ok(());
    }
    Err(ElastiCacheError::InvalidState(
        ErrorResourceKind::ReplicationGroup,
        format!(
            "Replication group {} must be in available state to modify; it is {}.",
            stored.id,
            stored.record.status.of_group()
        ),
    ))
}

/// Modifies the available group that the request names, and describes it. `edit` changes a copy of its record.
pub(super) async fn change(
    context: &RequestContext<'_>,
    edit: impl Fn(&CacheInventory, &StoredRecord<Cache>, &mut Cache) -> Result<Txn> + Sync,
) -> Reply {
    change_if(context, |_| false, edit).await
}

/// As [`change`], but also for a group that is not available, if `is_able` says so.
pub(super) async fn change_if(
    context: &RequestContext<'_>,
    is_able: fn(&Cache) -> bool,
    edit: impl Fn(&CacheInventory, &StoredRecord<Cache>, &mut Cache) -> Result<Txn> + Sync,
) -> Reply {
    let name = context.params.required("ReplicationGroupId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let stored = caches.group(name)?;
        if !is_able(&stored.record) {
            require_available(stored)?;
        }
        let mut cache = stored.record.clone();
        let txn = edit(&caches, stored, &mut cache)?;
        cache.status = CacheStatus::Modifying;
        write(context, txn, stored, cache).await
    })
    .await
}

/// Commits a changed replication group's record, and returns its description as the API's response.
pub(super) async fn write(
    context: &RequestContext<'_>,
    txn: Txn,
    stored: &StoredRecord<Cache>,
    cache: Cache,
) -> Reply {
    let stored = commit(context, txn, stored, cache).await?;
    Ok(vec![xml::to_element(context, &stored)])
}

/// Writes a changed cache, and gives it as it is stored.
pub(crate) async fn commit(
    context: &RequestContext<'_>,
    txn: Txn,
    stored: &StoredRecord<Cache>,
    cache: Cache,
) -> Result<StoredRecord<Cache>> {
    if cache.desired == CacheRunIntent::Running {
        context.require_key(&cache.settings)?;
    }
    let revision = context.commit(txn.replace(stored, &cache)).await?;
    Ok(StoredRecord {
        id: stored.id.clone(),
        revision,
        record: cache,
    })
}
