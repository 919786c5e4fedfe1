//! `RestoreDBInstanceFromDBSnapshot`.

use quorate_control::{Txn, retry};
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::{
    Instance, InstanceRestoreSource, InstanceSettings, MajorUpgrade, Snapshot, reported_name,
};
use quorate_rds::offerings::{is_minor_upgrade, matches_version};

use crate::cross_version_restore::later_version;
use crate::engines::AvailableEngines;
use crate::instance::create::{insert, intent};
use crate::instance::{derived_settings, time_windows, validation};
use crate::snapshot::lookup;
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, refused};

/// `RestoreDBInstanceFromDBSnapshot`. Master user and password are those of the snapshot.
pub(crate) async fn restore(context: &RequestContext<'_>) -> HandlerResult {
    const NAME: &str = "DBInstanceIdentifier";
    let params = &context.params;
    let id = context.record_id(identifier::new_id(params, NAME)?);
    let tags = context.tags()?;
    let stored = lookup::named(context).await?;
    lookup::require_available(&stored)?;
    let (settings, upgrade) = upgraded_settings(context, &stored.record).await?;
    let missing =
        || RdsError::InvalidSnapshotState(format!("The data of {} is missing.", stored.id));
    let object = stored.record.object.clone().ok_or_else(missing)?;
    let instance = Instance {
        upgrade,
        // The restored data already has the master user and its password. A retired copy may have one that was changed since.
        credentials_applied: (!stored.record.is_of_retired_copy)
            .then(|| settings.master_verifier.fingerprint()),
        restore: Some(InstanceRestoreSource {
            snapshot: stored.id.clone(),
            object,
            log: None,
        }),
        ..intent(context, &id, settings, tags, None).await?
    };
    retry(|| async {
        let now = lookup::named(context).await?;
        lookup::require_available(&now)?;
        if now.record.resource_id != stored.record.resource_id {
            return Err(RdsError::SnapshotNotFound(
                reported_name(&now.id).to_owned(),
            ));
        }
        insert(context, &id, &instance, Txn::new().hold(&now)).await
    })
    .await
}

/// The settings of a restored instance. Also returns the upgrade to run after the restore, if the snapshot or the request has a
/// later major version.
async fn upgraded_settings(
    context: &RequestContext<'_>,
    snapshot: &Snapshot,
) -> Result<(InstanceSettings, Option<MajorUpgrade>)> {
    let source = &snapshot.settings;
    let requested = context
        .params
        .text("EngineVersion")
        .or(snapshot.upgraded_to.as_deref());
    let from = (source.engine_version.as_str(), source.reported_version());
    let Some(later) = later_version(context, &source.engine, from, requested).await? else {
        return Ok((settings(context, source).await?, None));
    };
    let is_minor = is_minor_upgrade(from.0, &later.version);
    let later = InstanceSettings {
        engine_version: later.version,
        version_asked: later.reported,
        option_group: source.option_group.clone().filter(|_| is_minor),
        ..source.clone()
    };
    let mut settings = settings(context, &later).await?;
    if is_minor {
        return Ok((settings, None));
    }
    settings.engine_version.clone_from(&source.engine_version);
    settings.version_asked.clone_from(&source.version_asked);
    let upgrade = MajorUpgrade::new(
        later.engine_version,
        later.version_asked,
        settings.parameter_group.clone(),
    );
    Ok((settings, Some(upgrade)))
}

/// The settings of a restored instance: its source's, with the request's overrides.
pub(super) async fn settings(
    context: &RequestContext<'_>,
    source: &InstanceSettings,
) -> Result<InstanceSettings> {
    let params = &context.params;
    if let Some(engine) = params.text("Engine").filter(|e| *e != source.engine) {
        return refused(format!(
            "Invalid DB engine: {engine}. The source's engine is {}.",
            source.engine
        ));
    }
    // Only a restore of a Multi-AZ DB cluster takes an `EngineVersion`.
    let current = &source.engine_version;
    if let Some(requested) = params.text("EngineVersion").filter(|requested| {
        !matches_version(current, requested) && *requested != source.reported_version()
    }) {
        return refused(format!(
            "Cannot find upgrade target from {current} with requested version {requested}."
        ));
    }
    let mut settings = derived_settings(context, source).await?;
    if params.text("DBParameterGroupName").is_none() {
        // As at AWS, a restore gets the default parameter group unless the request names one.
        settings.parameter_group = default_group(&source.engine, current);
    }
    time_windows::change(context, &mut settings)?;
    // A snapshot does not carry its source's storage autoscaling maximum.
    if params.text("MaxAllocatedStorage").is_none() {
        settings.max_allocated_storage_gib = None;
    }
    settings.multi_az = params.flag("MultiAZ")?;
    if settings.multi_az && settings.zone.is_some() {
        return refused(
            "Requesting a specific availability zone is not valid for Multi-AZ instances.",
        );
    }
    let engines = AvailableEngines::read(context).await?;
    let version = &settings.engine_version;
    engines.check_capacity(context, version, settings.zone.as_ref(), settings.multi_az)?;
    settings.port_asked = validation::port(params, "Port")?.unwrap_or(source.port_asked);
    Ok(settings)
}
