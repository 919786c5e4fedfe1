//! `CreateDBCluster`.

use std::collections::BTreeMap;

use quorate_base::{Epoch, UnixMillis, ZoneName};
use quorate_control::{Stored, Txn, retry};
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::engines::Engines;
use crate::api::error::RdsError;
use crate::api::instance::create::master;
use crate::api::instance::{check, tokens, window};
use crate::api::{identifier, ports, recorded, subnet_group};
use crate::catalogue::{
    AURORA_MYSQL, AURORA_POSTGRESQL, ApiEngine, Program, family_of, version_asked,
};
use crate::clusters::api::capacity;
use crate::clusters::api::cluster::{offered, shape};
use crate::clusters::api::parameter_group;
use crate::clusters::api::restore::create_replica;
use crate::clusters::model::{
    Cluster, ClusterEndpoints, ClusterSettings, ClusterStatus, ClusterUpgrades,
    PendingClusterChanges,
};
use crate::clusters::records;
use crate::model::{Desired, Instance, Recorded, Tag, id_of_cluster};
use crate::secrets::NewSecret;

const RETENTION_DAYS_DEFAULT: u32 = 1;

/// `CreateDBCluster`.
pub(crate) async fn create(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    let params = &context.params;
    if let Some(source) = params.text("ReplicationSourceIdentifier") {
        return create_replica(context, source).await;
    }
    let id = identifier::cluster_id(
        "DBClusterIdentifier",
        params.required("DBClusterIdentifier")?,
    )?;
    let tags = context.tags()?;
    let (settings, secret) = settings(context).await?;
    check_free(context, &id).await?;
    let cluster = intent(context, settings, tags)?;
    retry(|| async {
        check_free(context, &id).await?;
        let txn = Txn::new().require_absent::<Instance>(&id_of_cluster(&id));
        let txn = NewSecret::insert(secret.as_ref(), txn);
        let txn = hold_groups(context, txn, &cluster.settings).await?;
        let txn = records::insertion(txn, &id, &cluster);
        let txn = ports::claim_of_cluster(context, txn, &id, &cluster).await?;
        context.catalog().commit(txn).await?;
        Ok(vec![shape::db_cluster(context, &id, &cluster)])
    })
    .await
}

/// Refuses an identifier that is in use, or promised to a cluster that is being renamed.
pub(crate) async fn check_free(context: &Context<'_>, id: &str) -> Result<(), RdsError> {
    let clusters: Vec<Stored<Cluster>> = context.list().await?;
    let taken = clusters
        .iter()
        .any(|cluster| cluster.id == id || cluster.record.pending.new_id.as_deref() == Some(id));
    let of_multi_az = context.read::<Instance>(&id_of_cluster(id)).await?;
    if taken || of_multi_az.is_some() {
        return Err(RdsError::ClusterAlreadyExists);
    }
    Ok(())
}

/// The groups that settings name are written again, unchanged, with the cluster: whoever deletes one at the same moment
/// then reads again and finds the cluster.
pub(crate) async fn hold_groups(
    context: &Context<'_>,
    mut txn: Txn,
    settings: &ClusterSettings,
) -> Result<Txn, RdsError> {
    let parameter = parameter_group::named(context, &settings.parameter_group).await?;
    if let Some(group) = &parameter.stored {
        txn = txn.replace(group, &group.record);
    }
    let (_, _, subnet) = subnet_group::find(context, &settings.subnet_group).await?;
    if let Some(group) = &subnet {
        txn = txn.replace(group, &group.record);
    }
    Ok(txn)
}

/// The record of a cluster that is to be made, with addresses reserved for its endpoints.
pub(crate) fn intent(
    context: &Context<'_>,
    settings: ClusterSettings,
    tags: Vec<Tag>,
) -> Result<Cluster, RdsError> {
    let endpoints = ClusterEndpoints {
        writer: context.reserve_port(settings.port_asked)?,
        reader: context.reserve_port(settings.port_asked)?,
        custom: BTreeMap::new(),
    };
    Ok(Cluster {
        resource_id: identifier::resource_id("cluster"),
        created_at: UnixMillis::now(),
        settings,
        pending: PendingClusterChanges::default(),
        order: None,
        desired: Desired::Running,
        status: ClusterStatus::Creating,
        status_detail: None,
        endpoints,
        tags,
        epoch: Epoch::FIRST,
        writer: None,
        serving: None,
        failover: None,
        unwritable: None,
        created: false,
        clone_group: None,
        replicates: None,
        restore: None,
        opened: None,
        upgrades: ClusterUpgrades::default(),
        credentials_applied: None,
        unrepeatable_at: None,
        members: BTreeMap::new(),
    })
}

/// Reads and checks everything that a request for a new cluster says.
async fn settings(context: &Context<'_>) -> Result<(ClusterSettings, Option<NewSecret>), RdsError> {
    let params = &context.params;
    let asked = params.required("Engine")?;
    let clusters = ApiEngine::find(asked).filter(|engine| engine.is_clusters());
    let engine = clusters.ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Invalid DB engine: {asked}. Clusters of this installation have: {AURORA_MYSQL}, {AURORA_POSTGRESQL}"
        ))
    })?;
    let engines = Engines::read(context).await?;
    let engine_version = engines.resolve(context, engine, params.text("EngineVersion"))?;
    let program = Program::of_version(&engine_version);
    offered::check(context)?;
    let master = master(params, program, "cluster")?;
    let database_name = params.text("DatabaseName");
    database_name
        .map(|name| check::db_name(program, name))
        .transpose()?;
    let group_name = params
        .text("DBSubnetGroupName")
        .unwrap_or(subnet_group::DEFAULT_GROUP);
    let (subnet_group, group, _) = subnet_group::find(context, group_name).await?;
    let zones = zones(context, |text| check::zone(context, &group, text))?;
    capacity::check(context, &engine_version, None).await?;
    let default_group = format!("default.{}", family_of(engine.name(), &engine_version));
    let parameter_group = params
        .text("DBClusterParameterGroupName")
        .unwrap_or(&default_group);
    let parameter_group =
        parameter_group::for_version(context, parameter_group, engine.name(), &engine_version)
            .await?;
    let (backup_window, maintenance_window) = window::asked(params)?;
    let iam_authentication = tokens::asked(context, &engine_version)
        .await?
        .unwrap_or(false);
    let flag = |name: &str| params.boolean(name).map(Option::unwrap_or_default);
    let settings = ClusterSettings {
        engine: engine.name().to_owned(),
        version_asked: version_asked(&engine_version, params.text("EngineVersion")),
        engine_version,
        master_username: master.username,
        master_verifier: master.verifier,
        database_name: database_name.map(str::to_owned),
        port_asked: check::port(params, "Port")?.unwrap_or(program.port_default()),
        parameter_group: parameter_group.name,
        subnet_group,
        zones,
        backup_retention_days: retention_days(context)?.unwrap_or(RETENTION_DAYS_DEFAULT),
        backup_window,
        maintenance_window,
        storage_encrypted: flag("StorageEncrypted")?,
        storage_type: params.text("StorageType").unwrap_or("aurora").to_owned(),
        copy_tags_to_snapshot: flag("CopyTagsToSnapshot")?,
        deletion_protection: flag("DeletionProtection")?,
        iam_authentication,
        security_groups: check::security_groups(params)?.unwrap_or_default(),
        master_secret: master.secret.as_ref().map(|secret| secret.id.clone()),
        recorded: recorded::asked(context, engine.name(), &Recorded::default())?,
    };
    Ok((settings, master.secret))
}

/// `BackupRetentionPeriod`: clusters always keep backups for a day at least.
pub(crate) fn retention_days(context: &Context<'_>) -> Result<Option<u32>, RdsError> {
    let days = check::retention_days(&context.params)?;
    if days == Some(0) {
        return Err(RdsError::InvalidValue(String::from(
            "Invalid backup retention period: 0. Must be between 1 and 35.",
        )));
    }
    Ok(days)
}

/// The zones asked for; all of the region's where none are.
pub(crate) fn zones(
    context: &Context<'_>,
    check: impl Fn(&str) -> Result<ZoneName, RdsError>,
) -> Result<Vec<ZoneName>, RdsError> {
    let asked = context
        .params
        .texts("AvailabilityZones", "AvailabilityZone")
        .unwrap_or_default();
    if asked.is_empty() {
        return Ok(context.region.zones.clone());
    }
    asked.into_iter().map(check).collect()
}
