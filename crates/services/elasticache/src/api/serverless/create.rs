//! `CreateServerlessCache`.

use quorate_control::Stored;

use crate::api::cache::{Plan, ShardPlan, default_port, write_new_telling};
use crate::api::engines::{self, Engines, check_reads};
use crate::api::serverless::{request, shape};
use crate::api::{
    Context, Kind, Reply, Result, check, invalid, refused, snapshot, subnet_group, tags,
};
use crate::model::{CacheKind, Engine, Serverless, Settings, Snapshot};
use crate::offerings::{default_group, family_of_any_version};

/// The replicas of a serverless cache. With the primary, that is one member in each of three zones.
const REPLICAS: u16 = 2;

/// `CreateServerlessCache`.
pub(crate) async fn create(context: &Context<'_>) -> Reply {
    let params = &context.params;
    let id = check::cache_id(
        "ServerlessCacheName",
        params.required("ServerlessCacheName")?,
    )?;
    let engines = Engines::read(context).await?;
    let mut settings = defaults(context, &engines)?;
    let notices = request::apply(context, &mut settings).await?;
    let source = restore_source(context).await?;
    if let Some(source) = &source {
        check_fit(&settings, source, engines.serverless_capacity()?)?;
    }
    let plan = Plan {
        kind: match settings.engine {
            Engine::Redis | Engine::Valkey => CacheKind::ReplicationGroup,
            Engine::Memcached => CacheKind::Memcached,
        },
        shards: vec![ShardPlan {
            slots: Vec::new(),
            zones: vec![None; usize::from(settings.replicas) + 1],
        }],
        settings,
        tags: tags::of_restored(params, source.as_ref())?,
        restore_from: source.map(|snapshot| snapshot.id),
    };
    let stored = write_new_telling(context, &id, plan, &notices).await?;
    Ok(vec![shape::cache("ServerlessCache", context, &stored)])
}

/// Builds a new serverless cache's default settings, from the requested engine and its version.
fn defaults(context: &Context<'_>, engines: &Engines) -> Result<Settings> {
    let engine = engines::engine(context.params.required("Engine")?)?;
    let requested = request::version_asked(&context.params, engine);
    let engine_version = engines.resolve(context, engine, requested)?;
    let replicates = engine != Engine::Memcached;
    if replicates {
        engines.check_sentinels(context)?;
        engines.check_zones(context, engine, &engine_version, &context.region.zones)?;
    }
    let (snapshot_window, maintenance_window) =
        context
            .region
            .window_hour
            .windows(None, None, check::WINDOW_MINUTES_MIN);
    let settings = Settings {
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
        serverless: Some(Serverless::default()),
        ..Settings::default()
    };
    request::check_version(&settings)?;
    Ok(settings)
}

/// Looks up the snapshot that the request's `SnapshotArnsToRestore` names, if it names one.
async fn restore_source(context: &Context<'_>) -> Result<Option<Stored<Snapshot>>> {
    let arn = match context.params.list("SnapshotArnsToRestore", "SnapshotArn")[..] {
        [] => return Ok(None),
        [arn] => arn,
        _ => return refused("SnapshotArnsToRestore takes one snapshot here."),
    };
    let kinds = [
        ("serverlesscachesnapshot", Kind::ServerlessSnapshot),
        ("snapshot", Kind::Snapshot),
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
fn check_fit(settings: &Settings, source: &Stored<Snapshot>, capacity: u64) -> Result<()> {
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
        .and_then(Serverless::storage_bytes_max);
    let space = maximum.unwrap_or(capacity).min(capacity);
    if bytes > space {
        return refused(format!(
            "Snapshot {} has {bytes} bytes, but DataStorage and the hosts' memory allow the cache only {space}.",
            source.id
        ));
    }
    Ok(())
}
