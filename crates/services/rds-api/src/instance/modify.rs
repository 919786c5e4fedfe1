//! `ModifyDBInstance`: reads and validates the request. The `plan` module decides which changes apply at once.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::MemberIdentifierIndex;
use quorate_rds::clusters::record_changes::member_endpoint_id;
use quorate_rds::model::Instance;
use quorate_rds::offerings::{EngineProgram, is_downgrade, major_of, version_asked};

use crate::engines::AvailableEngines;
use crate::instance::create::{hold_parameter_group, parameter_group_for};
use crate::instance::lifecycle::{takes_changes, write};
use crate::instance::modify_plan::ModifyInstanceRequest;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::instance::{iam_auth, time_windows, upgrade_preconditions, validation};
use crate::master_secret::ManagedPasswordChange;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, endpoint_allocation, identifier, option_group,
    refused, stored_option_checks, subnet_group,
};

/// `ModifyDBInstance`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required("DBInstanceIdentifier")?;
    let fleet = RegionDatabaseRecords::read(context).await?;
    let instance = &fleet.find(context, name)?.record;
    let program = EngineProgram::of_version(&instance.settings.engine_version);
    let password = params.text("MasterUserPassword");
    password.map(validation::password).transpose()?;
    // Compute the password verifier only once, because each computation uses a new salt.
    let verifier = password.map(|password| program.verifier(password));
    let mut wanted = requested(context)?;
    if let Some(port) = validation::port(params, "DBPortNumber")? {
        let present = instance.endpoint;
        let pending = instance.pending.endpoint;
        wanted.endpoint = Some(endpoint_allocation::other_port(
            context, present, pending, port,
        )?);
    }
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = fleet.find(context, name)?.clone();
        let calls_off = wanted.multi_az == Some(false) && stored.record.awaits_standby();
        if !takes_changes(stored.record.status) && !calls_off {
            let why = "Database instance is not in available state.";
            return Err(RdsError::InvalidInstanceState(why.to_owned()));
        }
        let settings = &stored.record.settings;
        let master = (context.secret_kind(), settings.master_username.as_str());
        let secret = settings.master_secret.as_ref();
        let master = ManagedPasswordChange::requested(context, secret, master, program).await?;
        let mut wanted = ModifyInstanceRequest {
            verifier: verifier.clone().or_else(|| master.verifier.clone()),
            master_secret: master.secret.clone(),
            ..wanted.clone()
        };
        let txn = resolve_references(context, &fleet, &stored, &mut wanted).await?;
        let txn = master.add_to(txn);
        let mut instance = stored.record.clone();
        let settings = &mut instance.settings;
        let pending = &mut instance.pending;
        let members = context.instance_members();
        members.modify(&context.request, settings, pending)?;
        time_windows::change(context, settings)?;
        stored_option_checks::change(context, &settings.engine, &mut settings.recorded)?;
        wanted.plan(&stored, &mut instance)?;
        write(context, fleet, &stored, &instance, txn).await
    })
    .await
}

/// The request parameters that can be checked without the instance.
fn requested(context: &RequestContext<'_>) -> Result<ModifyInstanceRequest> {
    let params = &context.params;
    let new_id =
        identifier::other_id(params, "NewDBInstanceIdentifier")?.map(|id| context.record_id(id));
    Ok(ModifyInstanceRequest {
        apply_immediately: params.flag("ApplyImmediately")?,
        allocated_storage_gib: validation::amount(params, "AllocatedStorage")?,
        storage_type: params.text("StorageType").map(str::to_owned),
        iops: validation::iops(params)?,
        names_retention: params.text("BackupRetentionPeriod").is_some(),
        names_certificate: params.text("CACertificateIdentifier").is_some(),
        names_throughput: params.text("StorageThroughput").is_some(),
        max_allocated_storage_gib: validation::amount(params, "MaxAllocatedStorage")?,
        multi_az: params.boolean("MultiAZ")?,
        engine_version: params.text("EngineVersion").map(str::to_owned),
        allow_major: params.flag("AllowMajorVersionUpgrade")?,
        new_id,
        parameter_group: params.text("DBParameterGroupName").map(str::to_owned),
        subnet_group: params.text("DBSubnetGroupName").map(str::to_owned),
        ..ModifyInstanceRequest::default()
    })
}

/// Validates and resolves the other resources that a `ModifyDBInstance` request names. Returns a transaction whose conditions fail
/// if those change concurrently.
async fn resolve_references(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    stored: &StoredRecord<Instance>,
    requested: &mut ModifyInstanceRequest,
) -> Result<Txn> {
    let settings = &stored.record.settings;
    let engine = settings.engine.as_str();
    if let Some(other) = context
        .params
        .text("Engine")
        .filter(|other| *other != engine)
    {
        validation::engine(other)?;
        return refused(format!(
            "The engine of a DB instance cannot change from {engine} to {other}: move the data to a new instance."
        ));
    }
    validation::license(&context.params, &settings.engine_version)?;
    iam_auth::check(context, &settings.engine_version).await?;
    let major = take_version(context, fleet, stored, requested).await?;
    let version = major.as_ref().unwrap_or(&settings.engine_version);
    let before = settings.option_group.as_ref().filter(|_| major.is_none());
    requested.option_group = option_group::requested(context, engine, version, before).await?;
    let mut txn = option_group::hold(context, Txn::new(), requested.option_group.as_ref()).await?;
    let taken = match &major {
        Some(_) => &mut requested.next_group,
        None => &mut requested.parameter_group,
    };
    if let Some(name) = taken {
        *name = parameter_group_for(context, name, engine, version).await?;
        txn = hold_parameter_group(context, txn, name).await?;
    }
    if let Some(name) = &requested.subnet_group {
        let (id, _, group) = subnet_group::find(context, name).await?;
        requested.subnet_group = Some(id);
        txn = txn.hold(&group);
    }
    if requested.multi_az == Some(true) {
        let engines = AvailableEngines::read(context).await?;
        engines.check_capacity(context, &settings.engine_version, None, true)?;
    }
    if let Some(at) = requested.endpoint {
        let endpoint = member_endpoint_id(&stored.id);
        txn = endpoint_allocation::claim_other(context, fleet, txn, &endpoint, at).await?;
    }
    if let Some(new_id) = requested.new_id.as_ref().filter(|id| **id != stored.id) {
        let promised = stored.record.pending.new_id.as_ref() == Some(new_id);
        if fleet.is_taken(new_id) && !promised {
            return Err(RdsError::InstanceAlreadyExists);
        }
        txn = txn
            .require_absent::<Instance>(new_id)
            .require_absent::<MemberIdentifierIndex>(new_id);
    }
    Ok(txn)
}

/// Resolves the requested version to an installed one. Returns it if it is a major upgrade; the requested parameter group then
/// applies after the upgrade.
async fn take_version(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    stored: &StoredRecord<Instance>,
    requested: &mut ModifyInstanceRequest,
) -> Result<Option<String>> {
    let settings = &stored.record.settings;
    let current = &settings.engine_version;
    let Some(version) = &requested.engine_version else {
        return Ok(None);
    };
    let engines = AvailableEngines::read(context).await?;
    let from = (current.as_str(), settings.reported_version());
    let allow_major = requested.allow_major;
    if upgrade_preconditions::keeps_stand_in(
        &engines,
        &settings.engine,
        from,
        version,
        allow_major,
    )? {
        requested.version_asked = requested.engine_version.replace(current.clone());
        return Ok(None);
    }
    let stands_for =
        Some(version.as_str()).filter(|v| !is_downgrade(settings.reported_version(), v));
    requested.version_asked = version_asked(current, stands_for);
    if requested.version_asked.is_some() {
        requested.engine_version = Some(current.clone());
        return Ok(None);
    }
    // An older MySQL may run in place of the version that the API reports. Tools send that reported version with every
    // modification, so do not take it for an upgrade.
    let is_reported = settings.version_asked.as_ref() == Some(version);
    if is_reported && !engines.mysql_of_series(current).any(|own| own == version) {
        requested.version_asked.clone_from(&settings.version_asked);
        requested.engine_version = Some(current.clone());
        return Ok(None);
    }

    let target =
        upgrade_preconditions::target(&engines, &settings.engine, from, version, allow_major)?;
    requested.engine_version = Some(target.version.clone());
    if major_of(&target.version) == major_of(current) {
        return Ok(None);
    }
    let multi_az = requested.multi_az.unwrap_or(settings.multi_az);
    let read = (fleet, &engines);
    let group =
        upgrade_preconditions::check_major(context, read, stored, &target.version, multi_az)
            .await?;
    requested.version_asked = target.reported;
    requested.next_group = Some(group);
    requested.parameter_group = None;
    Ok(Some(target.version))
}
