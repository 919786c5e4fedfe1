//! `CreateServerlessCache`.

use quorate_control::StoredRecord;

use crate::api::engines::{self, AvailableEngines, check_reads};
use crate::api::serverless::{request, xml};
use crate::api::shared_cache_logic::{
    NewCachePlan, NewCacheShardPlan, default_port, write_new_with_events,
};
use crate::api::{
    ErrorResourceKind, Reply, RequestContext, Result, invalid, refused, snapshot, subnet_group,
    tags, validation,
};
use crate::model::{
    CacheApiResourceKind, CacheEngine, CacheSettings, ServerlessSettings, Snapshot,
};
use crate::offerings::{default_group, family_of_any_version};

/// The replicas of a serverless cache. With the primary, that is one member in each of three zones.
const REPLICAS: u16 = 2;

/// `CreateServerlessCache`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let id = validation::cache_id(
        "ServerlessCacheName",
        params.required("ServerlessCacheName")?,
    )?;
    let engines = AvailableEngines::read(context).await?;
    let mut settings = defaults(context, &engines)?;
    let notices = request::apply(context, &mut settings).await?;
    let source = restore_source(context).await?;
    if let Some(source) = &source {
        check_fit(&settings, source, engines.serverless_capacity()?)?;
    }
    let plan = NewCachePlan {
        kind: match settings.engine {
            CacheEngine::Redis | CacheEngine::Valkey => CacheApiResourceKind::ReplicationGroup,
            CacheEngine::Memcached => CacheApiResourceKind::Memcached,
        },
        shards: vec![NewCacheShardPlan {
            slots: Vec::new(),
            zones: vec![None; usize::from(settings.replicas) + 1],
        }],
        settings,
        tags: tags::of_restored(params, source.as_ref())?,
        restore_from: source.map(|snapshot| snapshot.id),
    };
    let stored = write_new_with_events(context, &id, plan, &notices).await?;
    Ok(vec![xml::cache("ServerlessCache", context, &stored)])
}

/// Builds a new serverless cache's default settings, from the requested engine and its version.
fn defaults(context: &RequestContext<'_>, engines: &AvailableEngines) -> Result<CacheSettings> {
    let engine = engines::engine(context.params.required("Engine")?)?;
    let requested = request::version_asked(&context.params, engine);
    let engine_version = engines.resolve(context, engine, requested)?;
    let replicates = engine != CacheEngine::Memcached;
    if replicates {
        engines.check_sentinels(context)?;
        engines.check_zones(context, engine, &engine_version, &context.region.zones)?;
    }
    let (snapshot_window, maintenance_window) =
        context
            .region
            .window_hour
            .windows(None, None, validation::WINDOW_MINUTES_MIN);
    let settings = CacheSettings {
        engine,
        version_asked: engines.reported_version(engine, &engine_version, requested),
        parameter_group: default_group(
            &family_of_any_version(engine, &engine_version).unwrap_or_default(),
            false,
        ),
        engine_version,
        shards: 1,
        replicas: if replicates { REPLICAS } else { 0 },
        automatic_failover: replicates,
        multi_az: replicates,
        port_asked: default_port(engine),
        transit_encryption: true,
        subnet_group: subnet_group::DEFAULT_GROUP.to_owned(),
        snapshot_window,
        maintenance_window,
        serverless: Some(ServerlessSettings::default()),
        ..CacheSettings::default()
    };
    request::check_version(&settings)?;
    Ok(settings)
}

/// Looks up the snapshot that the request's `SnapshotArnsToRestore` names, if it names one.
async fn restore_source(context: &RequestContext<'_>) -> Result<Option<StoredRecord<Snapshot>>> {
    let arn = match context.params.list("SnapshotArnsToRestore", "SnapshotArn")[..] {
        [] => return Ok(None),
        [arn] => arn,
        _ => return refused("SnapshotArnsToRestore takes one snapshot here."),
    };
    let kinds = [
        (
            "serverlesscachesnapshot",
            ErrorResourceKind::ServerlessSnapshot,
        ),
        ("snapshot", ErrorResourceKind::Snapshot),
    ];
    let named = kinds
        .into_iter()
        .find_map(|(word, kind)| Some((kind, arn.strip_prefix(&context.arn(word, ""))?)));
    let Some((kind, name)) = named else {
        return invalid(format!(
            "{arn} is not a snapshot of this region. Files in S3 cannot be restored here."
        ));
    };
    snapshot::find_available(context, kind, name)
        .await
        .map(Some)
}

/// Refuses a snapshot that the new cache could not load.
fn check_fit(
    settings: &CacheSettings,
    source: &StoredRecord<Snapshot>,
    capacity: u64,
) -> Result<()> {
    check_reads(
        settings.engine,
        &settings.engine_version,
        &source.record.settings,
    )?;
    let [(.., bytes)] = source.record.shards[..] else {
        return refused(format!(
            "Snapshot {} has several shards. Restore it into a replication group with one shard, and take a snapshot of that.",
            source.id
        ));
    };
    let maximum = settings
        .serverless
        .as_ref()
        .and_then(ServerlessSettings::storage_bytes_max);
    let space = maximum.unwrap_or(capacity).min(capacity);
    if bytes > space {
        return refused(format!(
            "Snapshot {} has {bytes} bytes, but DataStorage and the hosts' memory allow the cache only {space}.",
            source.id
        ));
    }
    Ok(())
}
