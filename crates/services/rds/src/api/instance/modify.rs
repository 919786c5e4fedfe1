//! `ModifyDBInstance`: reads and checks what is asked; `plan` says what becomes of it.

use quorate_control::{Stored, Txn, retry};
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::engines::Engines;
use crate::api::error::RdsError;
use crate::api::instance::create::{Groups, parameter_group_for};
use crate::api::instance::fleet::Fleet;
use crate::api::instance::plan::Asked;
use crate::api::instance::{check, offered, shape, tokens, upgrade};
use crate::api::{identifier, option_group, ports, recorded, subnet_group};
use crate::catalogue::{Program, is_downgrade, major_of, version_asked};
use crate::clusters::model::MemberName;
use crate::clusters::records::member_endpoint_id;
use crate::model::{Instance, Status};
use crate::secrets::MasterChange;

/// `ModifyDBInstance`.
pub(crate) async fn modify(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    let params = &context.params;
    let name = params.required("DBInstanceIdentifier")?;
    let fleet = Fleet::read(context).await?;
    let instance = &fleet.find(context, name)?.record;
    let program = Program::of_version(&instance.settings.engine_version);
    let password = params.text("MasterUserPassword");
    password.map(check::password).transpose()?;
    // Made once: each verifier has a salt of its own.
    let verifier = password.map(|password| program.verifier(password));
    let mut asked = asked(context)?;
    if let Some(port) = check::port(params, "DBPortNumber")? {
        let (present, pending) = (instance.endpoint, instance.pending.endpoint);
        asked.endpoint = Some(ports::other_port(context, present, pending, port)?);
    }
    retry(|| async {
        let fleet = Fleet::read(context).await?;
        let stored = fleet.find(context, name)?.clone();
        require_modifiable(&stored)?;
        let settings = &stored.record.settings;
        let master = (context.secret_kind(), settings.master_username.as_str());
        let secret = settings.master_secret.as_ref();
        let master = MasterChange::asked(context, secret, master, program).await?;
        let mut asked = Asked {
            verifier: verifier.clone().or_else(|| master.verifier.clone()),
            master_secret: master.secret.clone(),
            ..asked.clone()
        };
        let txn = refer(context, &fleet, &stored, &mut asked).await?;
        let txn = master.add_to(txn);
        let instance = asked.plan(&stored)?;
        let txn = txn.replace(&stored, &instance);
        context.catalog().commit(txn).await?;
        let fleet = fleet.with(&stored.id, instance.clone());
        Ok(vec![shape::db_instance(
            context, &fleet, &stored.id, &instance,
        )])
    })
    .await
}

/// Instances that are full or do not start can be modified, too: that is how they are mended.
fn require_modifiable(stored: &Stored<Instance>) -> Result<(), RdsError> {
    let able = matches!(
        stored.record.status,
        Status::Available | Status::StorageFull | Status::IncompatibleParameters | Status::Failed
    );
    if able {
        return Ok(());
    }
    Err(RdsError::InvalidInstanceState(String::from(
        "Database instance is not in available state.",
    )))
}

/// What the request asks that can be checked by itself.
fn asked(context: &Context<'_>) -> Result<Asked, RdsError> {
    let params = &context.params;
    let class = params
        .text("DBInstanceClass")
        .map(check::class)
        .transpose()?;
    if let Some(engine) = params.text("Engine") {
        check::engine(engine)?;
    }
    let new_id = params
        .text("NewDBInstanceIdentifier")
        .map(|text| identifier::instance_id("NewDBInstanceIdentifier", text))
        .transpose()?
        .map(|id| context.record_id(id));
    Ok(Asked {
        apply_immediately: params.boolean("ApplyImmediately")?.unwrap_or(false),
        class: class.map(|class| class.name),
        allocated_storage_gib: check::amount(params, "AllocatedStorage")?,
        storage_type: params.text("StorageType").map(str::to_owned),
        iops: check::iops(params)?,
        max_allocated_storage_gib: check::amount(params, "MaxAllocatedStorage")?,
        multi_az: params.boolean("MultiAZ")?,
        engine_version: params.text("EngineVersion").map(str::to_owned),
        version_asked: None,
        allow_major: params.boolean("AllowMajorVersionUpgrade")?.unwrap_or(false),
        verifier: None,
        iam_authentication: None,
        endpoint: None,
        new_id,
        parameter_group: params.text("DBParameterGroupName").map(str::to_owned),
        next_group: None,
        option_group: None,
        subnet_group: params.text("DBSubnetGroupName").map(str::to_owned),
        security_groups: check::security_groups(params)?,
        backup_retention_days: check::retention_days(params)?,
        backup_window: params.text("PreferredBackupWindow").map(str::to_owned),
        maintenance_window: params.text("PreferredMaintenanceWindow").map(str::to_owned),
        auto_minor_version_upgrade: params.boolean("AutoMinorVersionUpgrade")?,
        copy_tags_to_snapshot: params.boolean("CopyTagsToSnapshot")?,
        deletion_protection: params.boolean("DeletionProtection")?,
        publicly_accessible: params.boolean("PubliclyAccessible")?,
        master_secret: None,
        recorded: None,
    })
}

/// Checks what refers to other records, replaces names by what they mean, and gives the conditions under which
/// that stays true.
async fn refer(
    context: &Context<'_>,
    fleet: &Fleet,
    stored: &Stored<Instance>,
    asked: &mut Asked,
) -> Result<Txn, RdsError> {
    let settings = &stored.record.settings;
    let engine = settings.engine.as_str();
    offered::check(context, engine, &settings.engine_version)?;
    asked.iam_authentication = tokens::asked(context, &settings.engine_version).await?;
    asked.recorded = Some(recorded::asked(context, engine, &settings.recorded)?);
    let major = take_version(context, fleet, stored, asked).await?;
    let version = major.as_ref().unwrap_or(&settings.engine_version);
    let before = settings.option_group.as_ref().filter(|_| major.is_none());
    asked.option_group = option_group::asked(context, engine, version, before).await?;
    let mut groups = Groups::default();
    if let Some(name) = &asked.option_group {
        groups.option = context.read(name).await?;
    }
    if let Some(name) = asked.parameter_group.as_ref().or(asked.next_group.as_ref()) {
        let group = parameter_group_for(context, name, engine, version).await?;
        let taken = match &major {
            Some(_) => &mut asked.next_group,
            None => &mut asked.parameter_group,
        };
        *taken = Some(group.name);
        if context.of_cluster {
            groups.cluster_parameter = context.read(taken.as_deref().unwrap_or_default()).await?;
        }
        groups.parameter = group.stored;
    }
    if let Some(name) = &asked.subnet_group {
        let (id, _, group) = subnet_group::find(context, name).await?;
        asked.subnet_group = Some(id);
        groups.subnet = group;
    }
    if asked.multi_az == Some(true) {
        let engines = Engines::read(context).await?;
        engines.check_capacity(context, &settings.engine_version, None, true)?;
    }
    let mut txn = groups.hold(Txn::new());
    if let Some(at) = asked.endpoint {
        let endpoint = member_endpoint_id(&stored.id);
        txn = ports::claim_other(context, fleet, txn, &endpoint, at).await?;
    }
    if let Some(new_id) = asked.new_id.as_ref().filter(|id| **id != stored.id) {
        let promised = stored.record.pending.new_id.as_ref() == Some(new_id);
        if fleet.is_taken(new_id) && !promised {
            return Err(RdsError::InstanceAlreadyExists);
        }
        txn = txn
            .require_absent::<Instance>(new_id)
            .require_absent::<MemberName>(new_id);
    }
    Ok(txn)
}

/// Replaces the version that is asked for by the one that it means. Answers that one where it is of another major version: the
/// parameter group that is asked for is then for later, too.
async fn take_version(
    context: &Context<'_>,
    fleet: &Fleet,
    stored: &Stored<Instance>,
    asked: &mut Asked,
) -> Result<Option<String>, RdsError> {
    let settings = &stored.record.settings;
    let current = &settings.engine_version;
    let Some(version) = &asked.engine_version else {
        return Ok(None);
    };
    let stands_for = Some(version.as_str()).filter(|v| !is_downgrade(settings.version_told(), v));
    asked.version_asked = version_asked(current, stands_for);
    if asked.version_asked.is_some() {
        asked.engine_version = Some(current.clone());
        return Ok(None);
    }
    let engines = Engines::read(context).await?;
    // An older MySQL may run in place of the version that users are told. Tools send that version again with each change.
    let is_told = settings.version_asked.as_ref() == Some(version);
    if is_told && !engines.mysql_of_series(current).any(|own| own == version) {
        asked.version_asked.clone_from(&settings.version_asked);
        asked.engine_version = Some(current.clone());
        return Ok(None);
    }
    let from = (current.as_str(), settings.version_told());
    let allow_major = asked.allow_major;
    let target = upgrade::target(&engines, &settings.engine, from, version, allow_major)?;
    asked.engine_version = Some(target.version.clone());
    if major_of(&target.version) == major_of(current) {
        return Ok(None);
    }
    let multi_az = asked.multi_az.unwrap_or(settings.multi_az);
    let read = (fleet, &engines);
    let group = upgrade::check_major(context, read, stored, &target.version, multi_az).await?;
    asked.version_asked = target.told;
    asked.next_group = Some(group);
    asked.parameter_group = None;
    Ok(Some(target.version))
}
