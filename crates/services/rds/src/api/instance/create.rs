//! `CreateDBInstance`.

use quorate_base::{Epoch, UnixMillis, ZoneName};
use quorate_control::{Endpoint, Stored, Txn, retry};
use quorate_wire::query::Params;
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::engines::Engines;
use crate::api::error::RdsError;
use crate::api::instance::fleet::Fleet;
use crate::api::instance::storage::{Storage, StorageType, check_threshold};
use crate::api::instance::{check, offered, shape, tokens, window};
use crate::api::parameter_group::{self, FoundGroup};
use crate::api::{identifier, option_group, ports, recorded, subnet_group};
use crate::catalogue::{ApiEngine, Program, family_of, is_stand_in, version_asked};
use crate::clusters::api::multi_az;
use crate::clusters::api::parameter_group::{for_version, named};
use crate::clusters::model::{ClusterParameterGroup, MemberName};
use crate::clusters::multi_az::endpoints;
use crate::clusters::records::{member_endpoint_id, protocol_of};
use crate::model::{
    Desired, Instance, OptionGroup, ParameterGroup, ParametersApplied, PasswordVerifier,
    PendingChanges, Recorded, Settings, Status, StorageState, SubnetGroup, Tag, Topology,
    cluster_named,
};
use crate::secrets::NewSecret;

const RETENTION_DAYS_DEFAULT: u32 = 1;

/// Groups that a new instance refers to. Their records are written again, unchanged, with the instance:
/// whoever deletes one at the same moment then reads again and finds the instance.
#[derive(Default)]
pub(crate) struct Groups {
    pub(super) parameter: Option<Stored<ParameterGroup>>,
    pub(super) cluster_parameter: Option<Stored<ClusterParameterGroup>>,
    pub(super) option: Option<Stored<OptionGroup>>,
    pub(super) subnet: Option<Stored<SubnetGroup>>,
}

impl Groups {
    pub(crate) fn hold(&self, mut txn: Txn) -> Txn {
        if let Some(group) = &self.parameter {
            txn = txn.replace(group, &group.record);
        }
        if let Some(group) = &self.cluster_parameter {
            txn = txn.replace(group, &group.record);
        }
        if let Some(group) = &self.option {
            txn = txn.replace(group, &group.record);
        }
        if let Some(group) = &self.subnet {
            txn = txn.replace(group, &group.record);
        }
        txn
    }
}

/// `CreateDBInstance`.
pub(crate) async fn create(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    let params = &context.params;
    let id = context.record_id(identifier::instance_id(
        "DBInstanceIdentifier",
        params.required("DBInstanceIdentifier")?,
    )?);
    let tags = context.tags()?;
    let (settings, secret) = settings(context).await?;
    if Fleet::read(context).await?.is_taken(&id) {
        return Err(RdsError::InstanceAlreadyExists);
    }
    let instance = Instance {
        storage: StorageState::of_new(),
        ..intent(context, &id, settings, tags, None)?
    };
    retry(|| async {
        let fleet = Fleet::read(context).await?;
        if fleet.is_taken(&id) {
            return Err(RdsError::InstanceAlreadyExists);
        }
        let groups = groups_of(context, &instance.settings).await?;
        let txn = NewSecret::insert(secret.as_ref(), groups.hold(Txn::new()));
        insert(context, fleet, &id, &instance, txn).await
    })
    .await
}

/// The record of an instance that is to be made, with addresses reserved for its endpoints.
pub(crate) fn intent(
    context: &Context<'_>,
    id: &str,
    settings: Settings,
    tags: Vec<Tag>,
    source: Option<String>,
) -> Result<Instance, RdsError> {
    let endpoint = context.reserve_port(settings.port_asked)?;
    let cluster = cluster_named(id).map(|name| multi_az::form(context, name, settings.port_asked));
    let kind = if cluster.is_some() { "cluster" } else { "db" };
    Ok(Instance {
        resource_id: identifier::resource_id(kind),
        created_at: UnixMillis::now(),
        settings,
        pending: PendingChanges::default(),
        order: None,
        desired: Desired::Running,
        status: Status::Creating,
        status_detail: None,
        source,
        topology: Topology {
            epoch: Epoch::FIRST,
            ..Topology::default()
        },
        endpoint,
        tags,
        parameters_applied: ParametersApplied::default(),
        credentials_applied: None,
        restore: None,
        final_snapshot: None,
        upgrade: None,
        was_upgraded: false,
        former_name: None,
        storage: StorageState::default(),
        cluster: cluster.transpose()?,
    })
}

/// Writes the instance with its endpoint, and describes it.
pub(crate) async fn insert(
    context: &Context<'_>,
    fleet: Fleet,
    id: &str,
    instance: &Instance,
    txn: Txn,
) -> Result<Vec<Element>, RdsError> {
    let endpoint = Endpoint {
        at: instance.endpoint,
        targets: Vec::new(),
        epoch: Epoch::FIRST,
        protocol: protocol_of(&instance.settings.engine_version),
        cluster: None,
        direct: false,
    };
    let mut endpoints = endpoints(id, instance);
    endpoints.insert(member_endpoint_id(id), endpoint);
    let mut txn = txn.insert(id, instance).require_absent::<MemberName>(id);
    for (endpoint_id, endpoint) in &endpoints {
        txn = txn.insert(endpoint_id, endpoint);
    }
    if let (Some(form), Some(cluster)) = (&instance.cluster, cluster_named(id)) {
        txn = multi_az::claim_names(txn, cluster, &instance.resource_id, form);
    }
    let addresses = endpoints
        .iter()
        .map(|(id, endpoint)| (id.as_str(), endpoint.at));
    let txn = ports::claim_new(context, txn, addresses).await?;
    context.catalog().commit(txn).await?;
    let fleet = fleet.with(id, instance.clone());
    Ok(vec![shape::db_instance(context, &fleet, id, instance)])
}

/// The groups that settings name, as they are at this moment.
pub(crate) async fn groups_of(
    context: &Context<'_>,
    settings: &Settings,
) -> Result<Groups, RdsError> {
    let name = &settings.parameter_group;
    let (parameter, cluster_parameter) = if context.of_cluster {
        (None, named(context, name).await?.stored)
    } else {
        let group = parameter_group::find::<ParameterGroup>(context, name).await?;
        (group.stored, None)
    };
    let (_, _, subnet) = subnet_group::find(context, &settings.subnet_group).await?;
    let option = match &settings.option_group {
        Some(name) => context.read(name).await?,
        None => None,
    };
    Ok(Groups {
        parameter,
        cluster_parameter,
        option,
        subnet,
    })
}

/// The parameter group with this name, for an instance or Multi-AZ DB cluster of this engine and version.
pub(crate) async fn parameter_group_for(
    context: &Context<'_>,
    name: &str,
    engine: &str,
    engine_version: &str,
) -> Result<FoundGroup<ParameterGroup>, RdsError> {
    if context.of_cluster {
        let group = for_version(context, name, engine, engine_version).await?;
        return Ok(FoundGroup {
            name: group.name,
            family: group.family,
            description: group.description,
            stored: None,
        });
    }
    let group = parameter_group::find(context, name).await?;
    let family = family_of(engine, engine_version);
    if group.family != family {
        return Err(RdsError::InvalidCombination(format!(
            "The Parameter Group {} with DBParameterGroupFamily {} cannot be used for this instance. Please use a \
             Parameter Group with DBParameterGroupFamily {family}",
            group.name, group.family
        )));
    }
    Ok(group)
}

/// Reads and checks everything that a request for a new instance says.
async fn settings(context: &Context<'_>) -> Result<(Settings, Option<NewSecret>), RdsError> {
    let params = &context.params;
    let engine = check::engine(params.required("Engine")?)?;
    let name = engine.name();
    let class = check::class(params.required("DBInstanceClass")?)?;
    let engines = Engines::read(context).await?;
    let (engine_version, version_asked) = version(context, &engines, engine).await?;
    let program = Program::of_version(&engine_version);
    offered::check(context, name, &engine_version)?;
    let master = master(params, program, context.secret_kind())?;
    let db_name = params.text("DBName");
    db_name
        .map(|name| check::db_name(program, name))
        .transpose()?;
    let storage = storage(params)?;
    let place = place(context, &engines, &engine_version).await?;
    let default_group = format!("default.{}", family_of(name, &engine_version));
    let parameter_group = params
        .text("DBParameterGroupName")
        .unwrap_or(&default_group);
    let parameter_group =
        parameter_group_for(context, parameter_group, name, &engine_version).await?;
    let option_group = option_group::asked(context, name, &engine_version, None).await?;
    let (backup_window, maintenance_window) = window::asked(params)?;
    let iam_authentication = tokens::asked(context, &engine_version)
        .await?
        .unwrap_or(false);
    let flag =
        |name: &str, default: bool| params.boolean(name).map(|value| value.unwrap_or(default));
    let settings = Settings {
        engine: name.to_owned(),
        version_asked,
        engine_version,
        class: class.name,
        allocated_storage_gib: storage.size_gib,
        storage_type: storage.kind.as_str().to_owned(),
        iops: storage.iops,
        max_allocated_storage_gib: storage.size_max_gib,
        storage_encrypted: flag("StorageEncrypted", false)?,
        multi_az: place.multi_az,
        zone: place.zone,
        db_name: db_name.map(str::to_owned),
        master_username: master.username,
        master_verifier: master.verifier,
        parameter_group: parameter_group.name,
        option_group,
        subnet_group: place.subnet_group,
        port_asked: check::port(params, "Port")?.unwrap_or(program.port_default()),
        backup_retention_days: check::retention_days(params)?.unwrap_or(RETENTION_DAYS_DEFAULT),
        backup_window,
        maintenance_window,
        auto_minor_version_upgrade: flag("AutoMinorVersionUpgrade", true)?,
        copy_tags_to_snapshot: flag("CopyTagsToSnapshot", false)?,
        deletion_protection: flag("DeletionProtection", false)?,
        publicly_accessible: flag("PubliclyAccessible", false)?,
        iam_authentication,
        security_groups: check::security_groups(params)?.unwrap_or_default(),
        master_secret: master.secret.as_ref().map(|secret| secret.id.clone()),
        recorded: recorded::asked(context, name, &Recorded::default())?,
    };
    Ok((settings, master.secret))
}

/// The version that a new instance runs, and the one that users are told in its place.
///
/// AWS's patch level of MySQL is often newer than the hosts'. An older MySQL is closer to it than MariaDB is, so MariaDB stands in
/// only where no MySQL of the series can serve the request.
async fn version(
    context: &Context<'_>,
    engines: &Engines,
    engine: ApiEngine,
) -> Result<(String, Option<String>), RdsError> {
    let asked = context.params.text("EngineVersion");
    let resolved = engines.resolve(context, engine, asked)?;
    let told = version_asked(&resolved, asked);
    if is_stand_in(&resolved) && told.is_some() {
        for own in engines.mysql_of_series(&resolved) {
            // What MySQL would be refused for is either no obstacle to MariaDB, or is reported for it later.
            let serves = place(context, engines, own).await.is_ok()
                && tokens::asked(context, own).await.is_ok()
                && option_group::asked(context, engine.name(), own, None)
                    .await
                    .is_ok();
            if serves {
                return Ok((own.to_owned(), told));
            }
        }
    }
    Ok((resolved, told))
}

/// Where a new instance may stand.
struct Place {
    subnet_group: String,
    multi_az: bool,
    zone: Option<ZoneName>,
}

/// Checks that the zones, the subnet group and the hosts go together.
async fn place(
    context: &Context<'_>,
    engines: &Engines,
    engine_version: &str,
) -> Result<Place, RdsError> {
    let params = &context.params;
    let group_name = params
        .text("DBSubnetGroupName")
        .unwrap_or(subnet_group::DEFAULT_GROUP);
    let (subnet_group, group, _) = subnet_group::find(context, group_name).await?;
    let multi_az = params.boolean("MultiAZ")?.unwrap_or(false);
    let zone = params
        .text("AvailabilityZone")
        .map(|text| check::zone(context, &group, text))
        .transpose()?;
    if multi_az && zone.is_some() {
        return Err(RdsError::InvalidCombination(String::from(
            "Requesting a specific availability zone is not valid for Multi-AZ instances.",
        )));
    }
    engines.check_capacity(context, engine_version, zone.as_ref(), multi_az)?;
    Ok(Place {
        subnet_group,
        multi_az,
        zone,
    })
}

/// The master user of something new.
pub(crate) struct Master {
    pub(crate) username: String,
    pub(crate) verifier: PasswordVerifier,
    /// The password, where RDS makes it.
    pub(crate) secret: Option<NewSecret>,
}

/// Name and password of the master user of a new `db` or `cluster`.
pub(crate) fn master(
    params: &Params<'_>,
    program: Program,
    kind: &str,
) -> Result<Master, RdsError> {
    let username = given(params, "MasterUsername")?;
    check::master_username(program, username)?;
    let secret = NewSecret::asked(params, kind, username)?;
    let verifier = if let Some(secret) = &secret {
        secret.verifier(program)
    } else {
        let password = given(params, "MasterUserPassword")?;
        check::password(password)?;
        program.verifier(password)
    };
    Ok(Master {
        username: username.to_owned(),
        verifier,
        secret,
    })
}

fn storage(params: &Params<'_>) -> Result<Storage, RdsError> {
    let iops = check::iops(params)?;
    let kind = match params.text("StorageType") {
        Some(text) => StorageType::parse(text)?,
        None if iops.is_some() => StorageType::Io1,
        None => StorageType::Gp2,
    };
    given(params, "AllocatedStorage")?;
    let storage = Storage {
        kind,
        size_gib: check::amount(params, "AllocatedStorage")?.unwrap_or_default(),
        iops,
        size_max_gib: check::amount(params, "MaxAllocatedStorage")?,
    };
    check_threshold(storage.size_gib, storage.size_max_gib)?;
    storage.checked()
}

/// A parameter that the service model calls optional and that this engine needs.
fn given<'a>(params: &Params<'a>, name: &str) -> Result<&'a str, RdsError> {
    params.text(name).ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "The parameter {name} must be provided and must not be blank."
        ))
    })
}
