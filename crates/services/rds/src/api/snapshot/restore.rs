//! `RestoreDBInstanceFromDBSnapshot`.

use quorate_control::{Txn, retry};
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::engines::Engines;
use crate::api::error::RdsError;
use crate::api::identifier;
use crate::api::instance::create::{groups_of, insert, intent};
use crate::api::instance::{Fleet, check, derived_settings};
use crate::api::snapshot::read;
use crate::catalogue::family_of;
use crate::model::{Instance, Restore, Settings, name_told};

/// `RestoreDBInstanceFromDBSnapshot`. Master user and password are those of the snapshot.
pub(crate) async fn restore(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    const NAME: &str = "DBInstanceIdentifier";
    let params = &context.params;
    let id = context.record_id(identifier::instance_id(NAME, params.required(NAME)?)?);
    let tags = context.tags()?;
    let stored = read::named(context).await?;
    read::require_available(&stored)?;
    let settings = settings(context, &stored.record.settings).await?;
    let missing =
        || RdsError::InvalidSnapshotState(format!("The data of {} is missing.", stored.id));
    let object = stored.record.object.clone().ok_or_else(missing)?;
    if Fleet::read(context).await?.is_taken(&id) {
        return Err(RdsError::InstanceAlreadyExists);
    }
    let instance = Instance {
        // The accounts come with the data.
        credentials_applied: Some(settings.master_verifier.fingerprint()),
        restore: Some(Restore {
            snapshot: stored.id.clone(),
            object,
            log: None,
        }),
        ..intent(context, &id, settings, tags, None)?
    };
    retry(|| async {
        let fleet = Fleet::read(context).await?;
        if fleet.is_taken(&id) {
            return Err(RdsError::InstanceAlreadyExists);
        }
        // Written again, unchanged: whoever deletes the snapshot at the same moment reads again and finds the instance.
        let now = read::named(context).await?;
        read::require_available(&now)?;
        if now.record.resource_id != stored.record.resource_id {
            return Err(RdsError::SnapshotNotFound(name_told(&now.id).to_owned()));
        }
        let groups = groups_of(context, &instance.settings).await?;
        let txn = groups.hold(Txn::new()).replace(&now, &now.record);
        insert(context, fleet, &id, &instance, txn).await
    })
    .await
}

/// The settings of what is restored with what the request overrides.
pub(super) async fn settings(
    context: &Context<'_>,
    source: &Settings,
) -> Result<Settings, RdsError> {
    let params = &context.params;
    if let Some(engine) = params.text("Engine").filter(|e| *e != source.engine) {
        return Err(RdsError::InvalidCombination(format!(
            "Invalid DB engine: {engine}. The source's engine is {}.",
            source.engine
        )));
    }
    let mut settings = derived_settings(context, source).await?;
    if params.text("DBParameterGroupName").is_none() {
        // As at AWS, unless another one is named.
        let family = family_of(&source.engine, &source.engine_version);
        settings.parameter_group = format!("default.{family}");
    }
    // A snapshot has no upper size.
    if params.text("MaxAllocatedStorage").is_none() {
        settings.max_allocated_storage_gib = None;
    }
    settings.multi_az = params.boolean("MultiAZ")?.unwrap_or(false);
    if settings.multi_az && settings.zone.is_some() {
        return Err(RdsError::InvalidCombination(String::from(
            "Requesting a specific availability zone is not valid for Multi-AZ instances.",
        )));
    }
    let engines = Engines::read(context).await?;
    let version = &settings.engine_version;
    engines.check_capacity(context, version, settings.zone.as_ref(), settings.multi_az)?;
    settings.port_asked = check::port(params, "Port")?.unwrap_or(source.port_asked);
    Ok(settings)
}
