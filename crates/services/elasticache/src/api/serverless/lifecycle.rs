//! `DescribeServerlessCaches`, `ModifyServerlessCache`, `DeleteServerlessCache`.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;

use crate::api::engines::AvailableEngines;
use crate::api::replication_group::commit;
use crate::api::serverless::{request, xml};
use crate::api::shared_cache_logic::{CacheInventory, change_version, requested_engine};
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, snapshot, user,
};
use crate::events::add_event;
use crate::model::{
    Cache, CacheRunIntent, CacheStatus, QueuedCacheOperation, Snapshot, SnapshotTrigger,
};

/// `DescribeServerlessCaches`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read_token(&context.params)?;
    let caches = CacheInventory::read(context).await?;
    let found = match context.params.text("ServerlessCacheName") {
        Some(name) => vec![caches.serverless(name)?],
        None => caches
            .all()
            .filter(|cache| cache.record.settings.is_serverless())
            .collect(),
    };
    let page = page.cut(found, |cache| cache.id.clone());
    Ok(page.into_result("ServerlessCaches", |cache| {
        xml::cache("member", context, cache)
    }))
}

/// `ModifyServerlessCache`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    retry(|| async {
        let stored = find_available(context).await?;
        let mut cache = stored.record.clone();
        change_engine(context, &mut cache).await?;
        let notices = request::apply(context, &mut cache.settings).await?;
        cache.status = CacheStatus::Modifying;
        let mut txn = user::hold_groups(context, Txn::new(), &cache.settings.auth).await?;
        for notice in notices {
            txn = add_event(txn, UnixMillis::now(), &stored.id, &cache, &notice);
        }
        let stored = commit(context, txn, &stored, cache).await?;
        Ok(vec![xml::cache("ServerlessCache", context, &stored)])
    })
    .await
}

/// Has the controller change the engine or its major version at once.
async fn change_engine(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let engine = requested_engine(context, cache)?;
    let becomes = Some(engine).filter(|engine| *engine != cache.settings.engine);
    let major = xml::major_version(&cache.settings);
    if context.params.text_or("MajorEngineVersion", &major) == major && becomes.is_none() {
        return Ok(());
    }
    change_version(
        context,
        cache,
        engine,
        becomes,
        request::version_asked(&context.params, engine),
    )
    .await?;
    if let Some(version) = &cache.pending.engine_version {
        AvailableEngines::read(context).await?.check_zones(
            context,
            engine,
            version,
            &context.region.zones,
        )?;
        cache.pending.apply_now = true;
    }
    Ok(())
}

/// `DeleteServerlessCache`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    retry(|| async {
        let stored = find(context).await?;
        if stored.record.status == CacheStatus::Deleting {
            return Err(invalid_state(&stored, "is already being deleted"));
        }
        // Only a pending manual snapshot blocks the deletion: an automated one would be deleted with its cache anyway.
        for order in &stored.record.orders {
            if let QueuedCacheOperation::Snapshot { name, .. } = order
                && let Some(taken) = context.read::<Snapshot>(name).await?
                && taken.record.source == SnapshotTrigger::Manual
            {
                return Err(invalid_state(
                    &stored,
                    &format!("cannot be deleted while snapshot {name} is being created"),
                ));
            }
        }
        let mut txn = Txn::new();
        let mut final_snapshot = None;
        if let Some(name) = context.params.text("FinalSnapshotName") {
            let (id, snapshot) =
                snapshot::intent(context, &stored, ErrorResourceKind::ServerlessCache, name)
                    .await?;
            txn = txn.insert(&id, &snapshot);
            final_snapshot = Some(id);
        }
        let cache = Cache {
            desired: CacheRunIntent::Deleted { final_snapshot },
            status: CacheStatus::Deleting,
            ..stored.record.clone()
        };
        let stored = commit(context, txn, &stored, cache).await?;
        Ok(vec![xml::cache("ServerlessCache", context, &stored)])
    })
    .await
}

/// The cache that the request names, if its status is shown as `available`.
pub(super) async fn find_available(context: &RequestContext<'_>) -> Result<StoredRecord<Cache>> {
    let stored = find(context).await?;
    match stored.record.status {
        CacheStatus::Available | CacheStatus::Snapshotting => Ok(stored),
        other => Err(invalid_state(
            &stored,
            &format!(
                "must be in available state; it is {}",
                other.of_serverless()
            ),
        )),
    }
}

async fn find(context: &RequestContext<'_>) -> Result<StoredRecord<Cache>> {
    let name = context.params.required("ServerlessCacheName")?;
    CacheInventory::read(context)
        .await?
        .serverless(name)
        .cloned()
}

fn invalid_state(stored: &StoredRecord<Cache>, why: &str) -> ElastiCacheError {
    ElastiCacheError::InvalidState(
        ErrorResourceKind::ServerlessCache,
        format!("Serverless cache {} {why}.", stored.id),
    )
}
