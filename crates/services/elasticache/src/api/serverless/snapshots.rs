//! The API actions that create, describe, copy, export and delete a `ServerlessCacheSnapshot`.

use quorate_archive::is_bucket_name;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::read_tags;

use crate::api::replication_group::commit;
use crate::api::request_param_tables::SERVERLESS_SNAPSHOTS;
use crate::api::serverless::{lifecycle, xml};
use crate::api::{ErrorResourceKind, Reply, RequestContext, invalid, snapshot, tags, validation};
use crate::model::{CacheEngine, CacheStatus, QueuedCacheOperation, Snapshot};

const NAME: &str = "ServerlessCacheSnapshotName";
const KIND: ErrorResourceKind = ErrorResourceKind::ServerlessSnapshot;

/// `CreateServerlessCacheSnapshot`.
pub(crate) async fn create_snapshot(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required(NAME)?;
    let tags = read_tags(&context.params)?;
    retry(|| async {
        let stored = lifecycle::find_available(context).await?;
        let (id, mut snapshot) =
            snapshot::intent(context, &stored, ErrorResourceKind::ServerlessCache, name).await?;
        snapshot.tags = tags::inherited(&tags, snapshot.tags)?;
        SERVERLESS_SNAPSHOTS.set(&context.request(), &mut snapshot.settings)?;
        context.bind_key(&mut snapshot.settings)?;
        let mut cache = stored.record.clone();
        cache.orders.push(QueuedCacheOperation::Snapshot {
            name: id.clone(),
            member: None,
        });
        cache.status = CacheStatus::Snapshotting;
        commit(context, Txn::new().insert(&id, &snapshot), &stored, cache).await?;
        Ok(vec![xml::snapshot(context, &id, &snapshot)])
    })
    .await
}

/// `DescribeServerlessCacheSnapshots`.
pub(crate) async fn describe_snapshots(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let page = MarkerPageRequest::read_token(params)?;
    let source = validation::word(params, "SnapshotType", &["manual", "automated"])?;
    let cache = params.text("ServerlessCacheName");
    let mut found: Vec<StoredRecord<Snapshot>> = match params.text(NAME) {
        Some(name) => vec![snapshot::find(context, KIND, name).await?],
        None => context.list().await?,
    };
    found.retain(|StoredRecord { record, .. }| {
        record.settings.is_serverless()
            && cache.is_none_or(|cache| record.cache.eq_ignore_ascii_case(cache))
            && source.is_none_or(|source| source == snapshot::source_word(record.source))
    });
    let page = page.cut(found, |snapshot| snapshot.id.clone());
    Ok(page.into_result("ServerlessCacheSnapshots", |it| {
        xml::snapshot(context, &it.id, &it.record)
    }))
}

/// `CopyServerlessCacheSnapshot`.
pub(crate) async fn copy_snapshot(context: &RequestContext<'_>) -> Reply {
    let (id, copy) = snapshot::begin_copy(context, KIND, SERVERLESS_SNAPSHOTS, NAME).await?;
    Ok(vec![xml::snapshot(context, &id, &copy)])
}

/// `DeleteServerlessCacheSnapshot`.
pub(crate) async fn delete_snapshot(context: &RequestContext<'_>) -> Reply {
    let (id, snapshot) =
        snapshot::begin_deletion(context, KIND, context.params.required(NAME)?).await?;
    Ok(vec![xml::snapshot(context, &id, &snapshot)])
}

/// `ExportServerlessCacheSnapshot`.
pub(crate) async fn export_snapshot(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required(NAME)?;
    let bucket = context.params.required("S3BucketName")?;
    if !is_bucket_name(bucket) {
        return invalid(format!(
            "Invalid value '{bucket}' for S3BucketName: it is not the name of a bucket."
        ));
    }
    retry(|| async {
        let stored = snapshot::find_available(context, KIND, name).await?;
        if stored.record.settings.engine == CacheEngine::Memcached {
            return invalid("Only snapshots of valkey and redis can be exported.");
        }
        let snapshot = Snapshot {
            export_to: Some(bucket.to_owned()),
            ..stored.record.clone()
        };
        context
            .commit(Txn::new().replace(&stored, &snapshot))
            .await?;
        Ok(vec![xml::snapshot(context, &stored.id, &snapshot)])
    })
    .await
}
