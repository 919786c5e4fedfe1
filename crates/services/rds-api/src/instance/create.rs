//! `CreateDBInstance`.

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::{Endpoint, Txn, retry};
use quorate_rds::clusters::model::MemberIdentifierIndex;
use quorate_rds::clusters::multi_az_endpoints::endpoints;
use quorate_rds::clusters::record_changes::{member_endpoint_id, protocol_of};
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::{
    Instance, InstanceSettings, ParameterGroup, PasswordVerifier, StorageLimitState, Tag,
    cluster_named,
};
use quorate_rds::offerings::{ApiEngine, EngineProgram, is_stand_in};
use quorate_wire::query::QueryParams;

use crate::clusters::multi_az;
use crate::clusters::parameter_group::{for_version, named};
use crate::engines::AvailableEngines;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::instance::storage::{StorageSettings, StorageType, check_threshold};
use crate::instance::{iam_auth, time_windows, validation, xml};
use crate::master_secret::NewMasterSecret;
use crate::parameter_group::{self};
use crate::{
    HandlerResult, RdsError, RequestContext, Result, endpoint_allocation, identifier, option_group,
    refused, stored_option_checks, subnet_group,
};

/// `CreateDBInstance`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let id = context.record_id(identifier::new_id(params, "DBInstanceIdentifier")?);
    let tags = context.tags()?;
    let (settings, secret) = settings(context).await?;
    let instance = Instance {
        storage: StorageLimitState::of_new(),
        ..intent(context, &id, settings, tags, None).await?
    };
    let with_secret = || NewMasterSecret::insert(secret.as_ref(), Txn::new());
    retry(|| insert(context, &id, &instance, with_secret())).await
}

/// Reads all instances and clusters, and refuses an identifier that is already in use.
async fn fleet_without(context: &RequestContext<'_>, id: &str) -> Result<RegionDatabaseRecords> {
    let fleet = RegionDatabaseRecords::read(context).await?;
    if fleet.is_taken(id) {
        return Err(RdsError::InstanceAlreadyExists);
    }
    Ok(fleet)
}

/// The record of an instance that is to be made, with addresses reserved for its endpoints.
pub(crate) async fn intent(
    context: &RequestContext<'_>,
    id: &str,
    settings: InstanceSettings,
    tags: Vec<Tag>,
    source: Option<String>,
) -> Result<Instance> {
    fleet_without(context, id).await?;
    let endpoint = context.reserve_port(settings.port_asked)?;
    let cluster = cluster_named(id).map(|name| multi_az::form(context, name, settings.port_asked));
    let kind = if cluster.is_some() { "cluster" } else { "db" };
    let resource_id = quorate_rds::model::resource_id(kind);
    Ok(Instance {
        source,
        tags,
        cluster: cluster.transpose()?,
        ..Instance::new(resource_id, UnixMillis::now(), settings, endpoint)
    })
}

/// Writes the instance with its endpoint, and describes it.
pub(crate) async fn insert(
    context: &RequestContext<'_>,
    id: &str,
    instance: &Instance,
    txn: Txn,
) -> HandlerResult {
    if instance.settings.storage_encrypted
        && let Some(why) = quorate_folders::refusal(context.catalog().view())?
    {
        return crate::error::refused(why);
    }
    let fleet = fleet_without(context, id).await?;
    let txn = hold_groups(context, txn, &instance.settings).await?;
    let protocol = protocol_of(&instance.settings.engine_version);
    let endpoint = Endpoint::without_targets(instance.endpoint, protocol);
    let mut endpoints = endpoints(id, instance);
    endpoints.insert(member_endpoint_id(id), endpoint);
    let mut txn = txn
        .insert(id, instance)
        .require_absent::<MemberIdentifierIndex>(id);
    for (endpoint_id, endpoint) in &endpoints {
        txn = txn.insert(endpoint_id, endpoint);
    }
    if let (Some(form), Some(cluster)) = (&instance.cluster, cluster_named(id)) {
        txn = multi_az::claim_names(txn, cluster, &instance.resource_id, form);
    }
    let addresses = endpoints
        .iter()
        .map(|(id, endpoint)| (id.as_str(), endpoint.at));
    let txn = endpoint_allocation::claim_new(context, txn, addresses).await?;
    context.commit(txn).await?;
    let fleet = fleet.with(id, instance.clone());
    Ok(vec![xml::db_instance(context, &fleet, id, instance)])
}

/// Rewrites the records of the groups that the settings refer to, unchanged, so that a concurrent deletion of a group conflicts.
async fn hold_groups(
    context: &RequestContext<'_>,
    txn: Txn,
    settings: &InstanceSettings,
) -> Result<Txn> {
    let (_, _, subnets) = subnet_group::find(context, &settings.subnet_group).await?;
    let txn = option_group::hold(context, txn, settings.option_group.as_ref()).await?;
    hold_parameter_group(context, txn.hold(&subnets), &settings.parameter_group).await
}

/// Rewrites the parameter group of an instance or Multi-AZ DB cluster unchanged, so that its concurrent deletion conflicts.
pub(crate) async fn hold_parameter_group(
    context: &RequestContext<'_>,
    txn: Txn,
    name: &str,
) -> Result<Txn> {
    if context.of_cluster {
        return Ok(txn.hold(&named(context, name).await?.stored));
    }
    let group = parameter_group::find::<ParameterGroup>(context, name).await?;
    Ok(txn.hold(&group.stored))
}

/// The name under which a parameter group is kept, if it fits an instance or Multi-AZ DB cluster of this engine and version.
pub(crate) async fn parameter_group_for(
    context: &RequestContext<'_>,
    name: &str,
    engine: &str,
    version: &str,
) -> Result<String> {
    if context.of_cluster {
        return Ok(for_version(context, name, engine, version).await?.name);
    }
    let group = parameter_group::find::<ParameterGroup>(context, name).await?;
    Ok(group.for_version(context, engine, version).await?.name)
}

/// Reads and validates all settings in a request for a new instance.
async fn settings(
    context: &RequestContext<'_>,
) -> Result<(InstanceSettings, Option<NewMasterSecret>)> {
    let params = &context.params;
    let engine = validation::engine(params.required("Engine")?)?;
    let name = engine.name();
    params.required("DBInstanceClass")?;
    let engines = AvailableEngines::read(context).await?;
    let (engine_version, version_asked) = version(context, &engines, engine).await?;
    let program = EngineProgram::of_version(&engine_version);
    validation::license(params, &engine_version)?;
    let master = master(context, program, context.secret_kind())?;
    let db_name = params.text("DBName");
    db_name
        .map(|name| validation::db_name(program, name))
        .transpose()?;
    let storage = storage(params)?;
    let place = place(context, &engines, &engine_version).await?;
    let default_group = default_group(name, &engine_version);
    let group = params.text_or("DBParameterGroupName", &default_group);
    let parameter_group = parameter_group_for(context, group, name, &engine_version).await?;
    let option_group = option_group::requested(context, name, &engine_version, None).await?;
    iam_auth::check(context, &engine_version).await?;
    let mut settings = InstanceSettings {
        has_later_defaults: true,
        engine: name.to_owned(),
        version_asked,
        engine_version,
        allocated_storage_gib: storage.size_gib,
        storage_type: storage.kind.as_str().to_owned(),
        iops: storage.iops,
        max_allocated_storage_gib: storage.size_max_gib,
        multi_az: place.multi_az,
        zone: place.zone,
        db_name: db_name.map(str::to_owned),
        master_username: master.username,
        master_verifier: master.verifier,
        master_password_at: None,
        parameter_group,
        option_group,
        subnet_group: place.subnet_group,
        port_asked: validation::port(params, "Port")?.unwrap_or(program.port_default()),
        master_secret: master.secret.as_ref().map(|secret| secret.id.clone()),
        ..InstanceSettings::default()
    };
    context
        .instance_members()
        .create(&context.request, &mut settings)?;
    time_windows::change(context, &mut settings)?;
    stored_option_checks::change(context, name, &mut settings.recorded)?;
    Ok((settings, master.secret))
}

/// The version that a new instance runs, and the one that users are told in its place.
///
/// AWS's patch level of MySQL is often newer than the hosts'. An older MySQL is closer to it than MariaDB is, so MariaDB stands in
/// only where no MySQL of the series can serve the request.
async fn version(
    context: &RequestContext<'_>,
    engines: &AvailableEngines,
    engine: ApiEngine,
) -> Result<(String, Option<String>)> {
    let requested = context.params.text("EngineVersion");
    let resolved = engines.resolve(context, engine, requested)?;
    let reported = engines.reported_version(engine, &resolved, requested);
    if is_stand_in(&resolved) && reported.is_some() {
        for own in engines.mysql_of_series(&resolved) {
            // Ignore why this MySQL version cannot serve the request. The reason either does not apply to the MariaDB fallback, or
            // is reported for MariaDB later.
            let serves = place(context, engines, own).await.is_ok()
                && iam_auth::check(context, own).await.is_ok()
                && option_group::requested(context, engine.name(), own, None)
                    .await
                    .is_ok();
            if serves {
                return Ok((own.to_owned(), reported));
            }
        }
    }
    Ok((resolved, reported))
}

/// A new instance's placement: subnet group, Multi-AZ and zone.
struct RequestedPlacement {
    subnet_group: String,
    multi_az: bool,
    zone: Option<ZoneName>,
}

/// Chooses a new instance's placement, and checks that its zones, its subnet group and the hosts are compatible.
async fn place(
    context: &RequestContext<'_>,
    engines: &AvailableEngines,
    engine_version: &str,
) -> Result<RequestedPlacement> {
    let params = &context.params;
    let group_name = params.text_or("DBSubnetGroupName", subnet_group::DEFAULT_GROUP);
    let (subnet_group, group, _) = subnet_group::find(context, group_name).await?;
    let multi_az = params.flag("MultiAZ")?;
    let zone = params
        .text("AvailabilityZone")
        .map(|text| validation::zone(context, &group, text))
        .transpose()?;
    if multi_az && zone.is_some() {
        return refused(
            "Requesting a specific availability zone is not valid for Multi-AZ instances.",
        );
    }
    engines.check_capacity(context, engine_version, zone.as_ref(), multi_az)?;
    Ok(RequestedPlacement {
        subnet_group,
        multi_az,
        zone,
    })
}

/// The master user of a new instance or cluster.
pub(crate) struct MasterUser {
    pub(crate) username: String,
    pub(crate) verifier: PasswordVerifier,
    /// The master password's secret, if RDS manages it.
    pub(crate) secret: Option<NewMasterSecret>,
}

/// Reads and validates the master user's name and password for a new instance or cluster. `kind` is `db` or `cluster`.
pub(crate) fn master(
    context: &RequestContext<'_>,
    program: EngineProgram,
    kind: &str,
) -> Result<MasterUser> {
    let params = &context.params;
    let username = given(params, "MasterUsername")?;
    validation::master_username(program, username)?;
    let secret = NewMasterSecret::requested(context, kind, username)?;
    let verifier = if let Some(secret) = &secret {
        secret.verifier(program)
    } else {
        let password = given(params, "MasterUserPassword")?;
        validation::password(password)?;
        program.verifier(password)
    };
    Ok(MasterUser {
        username: username.to_owned(),
        verifier,
        secret,
    })
}

fn storage(params: &QueryParams<'_>) -> Result<StorageSettings> {
    let iops = validation::iops(params)?;
    let kind = match params.text("StorageType") {
        Some(text) => StorageType::parse(text)?,
        None if iops.is_some() => StorageType::Io1,
        None => StorageType::Gp2,
    };
    given(params, "AllocatedStorage")?;
    let storage = StorageSettings {
        kind,
        size_gib: validation::amount(params, "AllocatedStorage")?.unwrap_or_default(),
        iops,
        size_max_gib: validation::amount(params, "MaxAllocatedStorage")?,
    };
    check_threshold(storage.size_gib, storage.size_max_gib)?;
    storage.checked()
}

/// Reads a request parameter that is optional in AWS's service model, but required for this engine.
fn given<'a>(params: &QueryParams<'a>, name: &str) -> Result<&'a str> {
    params.text(name).ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "The parameter {name} must be provided and must not be blank."
        ))
    })
}
