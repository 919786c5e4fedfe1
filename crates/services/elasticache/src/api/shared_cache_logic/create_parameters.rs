//! The request parameters shared by all actions that create a cache.

use quorate_base::ZoneName;
use quorate_control::StoredRecord;

use crate::api::engines::{AvailableEngines, check_reads};
use crate::api::parameter_group::{self, StoredOrDefaultParameterGroup};
use crate::api::request_param_tables::table_of;
use crate::api::shared_cache_logic::log_delivery;
use crate::api::{
    ElastiCacheError, ErrorResourceKind, RequestContext, Result, refused, snapshot, subnet_group,
    validation,
};
use crate::model::{CacheApiResourceKind, CacheEngine, CacheSettings, Snapshot};
use crate::offerings::{default_group, family_of_any_version, has_data_tiering};

/// AWS's default ports.
const REDIS_PORT: u16 = 6379;
const MEMCACHED_PORT: u16 = 11_211;

/// The snapshot that a new cache begins with, if the request names one.
pub(crate) async fn restore_source(
    context: &RequestContext<'_>,
) -> Result<Option<StoredRecord<Snapshot>>> {
    let (kind, name) = match ["SnapshotName", "ServerlessCacheSnapshotName"]
        .map(|name| context.params.text(name))
    {
        [None, None] => return Ok(None),
        [Some(name), None] => (ErrorResourceKind::Snapshot, name),
        [None, Some(name)] => (ErrorResourceKind::ServerlessSnapshot, name),
        [Some(_), Some(_)] => {
            return refused("Give either SnapshotName or ServerlessCacheSnapshotName.");
        }
    };
    snapshot::find_available(context, kind, name)
        .await
        .map(Some)
}

/// The port that an engine has at AWS.
pub(crate) fn default_port(engine: CacheEngine) -> u16 {
    match engine {
        CacheEngine::Redis | CacheEngine::Valkey => REDIS_PORT,
        CacheEngine::Memcached => MEMCACHED_PORT,
    }
}

/// Reads and validates the settings for a new cache, as for a single node. Parameters that the request omits come from `base`, if
/// given.
pub(crate) async fn new_settings(
    context: &RequestContext<'_>,
    (kind, engine): (CacheApiResourceKind, CacheEngine),
    base: Option<&CacheSettings>,
    cluster_mode: bool,
) -> Result<CacheSettings> {
    let params = &context.params;
    let node_type = params
        .text("CacheNodeType")
        .or(base.map(|base| base.node_type.as_str()))
        .filter(|name| !name.is_empty())
        .ok_or_else(|| {
            ElastiCacheError::InvalidValue(String::from(
                "The parameter CacheNodeType must be provided and must not be blank.",
            ))
        })?;
    let engines = AvailableEngines::read(context).await?;
    let requested = match (
        params.text("EngineVersion"),
        params.text("CacheParameterGroupName"),
    ) {
        (None, Some(group)) => {
            engines.of_family(engine, &parameter_group::find(context, group).await?.family)
        }
        (requested, _) => requested,
    };
    let engine_version = engines.resolve(context, engine, requested)?;
    base.map_or(Ok(()), |base| check_reads(engine, &engine_version, base))?;
    let version_asked = engines.reported_version(engine, &engine_version, requested);
    let reported = version_asked.as_ref().unwrap_or(&engine_version);
    let parameter_group = group_for(context, engine, reported, cluster_mode).await?;
    let subnets = params.text_or("CacheSubnetGroupName", subnet_group::DEFAULT_GROUP);
    let (subnet_group, _) = subnet_group::find(context, subnets).await?;
    let [daily, weekly] =
        ["SnapshotWindow", "PreferredMaintenanceWindow"].map(|name| params.text(name));
    let (daily, weekly) =
        context
            .region
            .window_hour
            .windows(daily, weekly, validation::WINDOW_MINUTES_MIN);
    let (snapshot_window, maintenance_window) = validation::windows(&daily, &weekly)?;
    let port = default_port(engine);
    let mut settings = CacheSettings {
        engine,
        version_asked,
        engine_version,
        node_type: node_type.to_owned(),
        cluster_mode,
        shards: 1,
        port_asked: validation::port(params)?.unwrap_or(port),
        parameter_group: parameter_group.name,
        subnet_group,
        snapshot_window,
        maintenance_window,
        ..CacheSettings::default()
    };
    table_of(kind).derive(&context.request(), &mut settings)?;
    log_delivery::change(params, &mut settings)?;
    check_data_tiering(context, &settings)?;
    Ok(settings)
}

/// Checks that data tiering is requested with exactly the node types that have it, as AWS requires.
fn check_data_tiering(context: &RequestContext<'_>, settings: &CacheSettings) -> Result<()> {
    let has = has_data_tiering(&settings.node_type);
    // A request without `CacheNodeType` restores a snapshot with that snapshot's node type. It need not set `DataTieringEnabled`
    // explicitly.
    let implied = has && context.params.text("CacheNodeType").is_none();
    let requested = context.params.boolean("DataTieringEnabled")?;
    if requested.unwrap_or(implied) == has {
        return Ok(());
    }
    refused(format!(
        "DataTieringEnabled must be true for node types of the r6gd family, and false for all others. The requested node type is {}.",
        settings.node_type
    ))
}

/// The parameter group that the request names, or the default one, for an engine's version.
async fn group_for(
    context: &RequestContext<'_>,
    engine: CacheEngine,
    version: &str,
    cluster_mode: bool,
) -> Result<StoredOrDefaultParameterGroup> {
    let family = family_of_any_version(engine, version).ok_or_else(|| {
        ElastiCacheError::InvalidCombination(format!(
            "{engine} {version} is too old to be offered: no parameter group family is known for it."
        ))
    })?;
    let default = default_group(&family, cluster_mode);
    let name = context.params.text("CacheParameterGroupName");
    let group = parameter_group::find(context, name.unwrap_or(&default)).await?;
    require_family(&group, &family, engine, version)?;
    group.require_mode(cluster_mode)?;
    Ok(group)
}

/// Refuses a parameter group of another family.
pub(super) fn require_family(
    group: &StoredOrDefaultParameterGroup,
    family: &str,
    engine: CacheEngine,
    version: &str,
) -> Result<()> {
    if group.family == family {
        return Ok(());
    }
    refused(format!(
        "Expected a parameter group of family {family} but found one of family {}: {} {version} cannot use {}.",
        group.family, engine, group.name
    ))
}

/// The zones of a list in the request; none where it is not given.
pub(crate) fn zones_of(
    context: &RequestContext<'_>,
    name: &str,
    item: &str,
) -> Result<Vec<ZoneName>> {
    let given = context.params.list(name, item);
    let zones = given.iter().map(|zone| validation::zone(context, zone));
    zones.collect()
}
