//! Handles the request parameters that all actions for modifying a cache share.
//!
//! A setting that needs no engine restart is written to the cache's record at once, where agents see it. Other settings go into the
//! record's `pending`. The controller applies those, at once or in the maintenance window.

use quorate_control::StoredRecord;

use crate::api::engines::{self, AvailableEngines};
use crate::api::request_param_tables::table_of;
use crate::api::shared_cache_logic::create_parameters::require_family;
use crate::api::shared_cache_logic::log_delivery;
use crate::api::{
    ElastiCacheError, RequestContext, Result, invalid, parameter_group, refused, validation,
};
use crate::model::{Cache, CacheEngine, CacheStatus, ParameterGroup};
use crate::offerings::{default_group, family_of_any_version, version_key};

/// Applies the settings that take effect immediately, without an engine restart.
pub(crate) fn change_settings(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let params = &context.params;
    let settings = &mut cache.settings;
    let snapshot = params.text("SnapshotWindow");
    let maintenance = params.text("PreferredMaintenanceWindow");
    if snapshot.is_some() || maintenance.is_some() {
        (settings.snapshot_window, settings.maintenance_window) = validation::windows(
            snapshot.unwrap_or(&settings.snapshot_window),
            maintenance.unwrap_or(&settings.maintenance_window),
        )?;
    }
    table_of(cache.kind).modify(&context.request(), settings, &mut cache.pending)?;
    if settings.engine == CacheEngine::Memcached && settings.snapshot_retention_days > 0 {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    if log_delivery::change(params, settings)? && !context.params.flag("ApplyImmediately")? {
        return invalid(
            "To modify the log delivery configuration, set the apply-immediately parameter to true.",
        );
    }
    Ok(())
}

/// Records a requested engine version as a pending change. A version of another family needs a parameter group of that family.
/// Returns that group if the transaction must guard it against concurrent deletion.
pub(crate) async fn change_waiting(
    context: &RequestContext<'_>,
    cache: &mut Cache,
) -> Result<Option<StoredRecord<ParameterGroup>>> {
    let engine = requested_engine(context, cache)?;
    let becomes = Some(engine).filter(|engine| *engine != cache.settings.engine);
    change_version(
        context,
        cache,
        engine,
        becomes,
        context.params.text("EngineVersion"),
    )
    .await?;
    let pending = &cache.pending;
    let version = pending
        .version_asked
        .as_ref()
        .or(pending.engine_version.as_ref());
    let version = version
        .map_or(cache.settings.reported_version(), String::as_str)
        .to_owned();
    change_parameter_group(context, cache, engine, &version).await
}

/// Records another engine version as a pending change. If the installed version already substitutes for the requested one, only the
/// version reported to users changes.
pub(crate) async fn change_version(
    context: &RequestContext<'_>,
    cache: &mut Cache,
    engine: CacheEngine,
    becomes: Option<CacheEngine>,
    requested: Option<&str>,
) -> Result<()> {
    let settings = &mut cache.settings;
    let pending = &mut cache.pending;
    if requested.is_none() && pending.engine == becomes {
        return Ok(());
    }
    if requested.is_none() && becomes.is_none() {
        // The request asks for the cache's current engine and version. That cancels any pending change of either.
        pending.engine = None;
        pending.engine_version = None;
        pending.version_asked = None;
        return Ok(());
    }
    let present = AvailableEngines::read(context).await?;
    let wanted = present.resolve(context, engine, requested)?;
    engines::check_reads(engine, &wanted, settings)?;
    let stands_for = present.reported_version(engine, &wanted, requested);
    let reported = settings.reported_version();
    let next = stands_for.as_ref().unwrap_or(&wanted);
    if becomes.is_none() && version_key(next) < version_key(reported) {
        return refused(format!(
            "Cannot downgrade {engine} from version {reported} to {next}."
        ));
    }
    if becomes.is_some() || wanted != settings.engine_version {
        pending.engine_version = Some(wanted);
        pending.version_asked = stands_for;
    } else {
        pending.engine_version = None;
        pending.version_asked = None;
        settings.version_asked = stands_for;
    }
    pending.engine = becomes;
    Ok(())
}

/// The cache's requested engine. Redis may become Valkey, which is compatible with its data and clients. If the request names
/// none, a pending engine change is kept.
pub(crate) fn requested_engine(context: &RequestContext<'_>, cache: &Cache) -> Result<CacheEngine> {
    let current = cache.settings.engine;
    let Some(requested) = context.params.text("Engine") else {
        return Ok(cache.pending.engine.unwrap_or(current));
    };
    let requested = engines::engine(requested)?;
    if requested == current || (current, requested) == (CacheEngine::Redis, CacheEngine::Valkey) {
        return Ok(requested);
    }
    refused(format!(
        "A cache cannot change from engine {current} to engine {requested}: only redis can become valkey."
    ))
}

async fn change_parameter_group(
    context: &RequestContext<'_>,
    cache: &mut Cache,
    engine: CacheEngine,
    version: &str,
) -> Result<Option<StoredRecord<ParameterGroup>>> {
    let family = family_of_any_version(engine, version).unwrap_or_default();
    let requested = context.params.text("CacheParameterGroupName");
    let current = &cache.settings.parameter_group;
    let wanted = match requested {
        Some(name) => name.to_owned(),
        None if current.starts_with("default.") => {
            default_group(&family, cache.settings.cluster_mode)
        }
        None => current.clone(),
    };
    let group = parameter_group::find(context, &wanted).await?;
    require_family(&group, &family, engine, version)?;
    if group.stored.is_some() {
        group.require_mode(cache.settings.cluster_mode)?;
    }
    if group.name != *current {
        let now = context.read::<ParameterGroup>(current).await?;
        let [now, next] = [&now, &group.stored].map(|it| it.as_ref().map(|it| &it.record));
        parameter_group::keep_databases(cache, now, next)?;
    }
    cache.settings.parameter_group = group.name;
    Ok(group.stored)
}

/// Records whether pending changes apply immediately, and shows that in the status.
pub(crate) fn finish(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let now = context.params.flag("ApplyImmediately")?;
    cache.pending.apply_now = !cache.pending.is_empty() && (cache.pending.apply_now || now);
    if cache.pending.apply_now || !cache.orders.is_empty() {
        cache.status = CacheStatus::Modifying;
    }
    Ok(())
}
