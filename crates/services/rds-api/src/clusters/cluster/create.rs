//! `CreateDBCluster`.

use std::collections::BTreeMap;

use quorate_base::{Epoch, UnixMillis, ZoneName};
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{
    Cluster, ClusterEndpoints, ClusterSettings, ClusterStatus, ClusterUpgradeHistory,
    PendingClusterChanges,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::ClientAccessLevel;
use quorate_rds::model::{DesiredInstanceState, Instance, Tag, id_of_cluster};
use quorate_rds::offerings::{AURORA_MYSQL, AURORA_POSTGRESQL, ApiEngine, EngineProgram};

use crate::clusters::cluster::xml;
use crate::clusters::restore::create_replica;
use crate::clusters::{host_check, parameter_group, serverless};
use crate::engines::AvailableEngines;
use crate::instance::create::master;
use crate::instance::{iam_auth, time_windows, validation};
use crate::master_secret::NewMasterSecret;
use crate::request_param_tables::AURORA_CLUSTERS;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, cross_version_restore, endpoint_allocation,
    identifier, stored_option_checks, subnet_group,
};

/// `CreateDBCluster`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    if let Some(source) = params.text("ReplicationSourceIdentifier") {
        return create_replica(context, source).await;
    }
    let id = identifier::new_id(params, "DBClusterIdentifier")?;
    let tags = context.tags()?;
    let (settings, secret) = settings(context, params.text("EngineVersion")).await?;
    check_free(context, &id).await?;
    let cluster = intent(context, settings, tags)?;
    let with_secret = || async { Ok(NewMasterSecret::insert(secret.as_ref(), Txn::new())) };
    insert(context, &id, &cluster, with_secret).await
}

/// Writes a new cluster with its endpoints, and describes it. `begin` creates the initial transaction, again for each retry.
pub(crate) async fn insert<F: Future<Output = Result<Txn>>>(
    context: &RequestContext<'_>,
    id: &str,
    cluster: &Cluster,
    begin: impl Fn() -> F,
) -> HandlerResult {
    if cluster.settings.storage_encrypted
        && let Some(why) = quorate_folders::refusal(context.catalog().view())?
    {
        return crate::error::refused(why);
    }
    retry(|| async {
        check_free(context, id).await?;
        let txn = begin()
            .await?
            .require_absent::<Instance>(&id_of_cluster(id));
        let group = parameter_group::named(context, &cluster.settings.parameter_group).await?;
        let (_, _, subnets) = subnet_group::find(context, &cluster.settings.subnet_group).await?;
        let txn = record_changes::insertion(txn.hold(&group.stored).hold(&subnets), id, cluster);
        let txn = endpoint_allocation::claim_of_cluster(context, txn, id, cluster).await?;
        context.commit(txn).await?;
        Ok(vec![xml::db_cluster(context, id, cluster)])
    })
    .await
}

/// Refuses an identifier that is in use, or promised to a cluster that is being renamed.
pub(crate) async fn check_free(context: &RequestContext<'_>, id: &str) -> Result<()> {
    let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
    let taken = clusters
        .iter()
        .any(|cluster| cluster.id == id || cluster.record.pending.new_id.as_deref() == Some(id));
    let of_multi_az = context.read::<Instance>(&id_of_cluster(id)).await?;
    if taken || of_multi_az.is_some() {
        return Err(RdsError::ClusterAlreadyExists);
    }
    Ok(())
}

/// The record of a cluster that is to be made, with addresses reserved for its endpoints.
pub(crate) fn intent(
    context: &RequestContext<'_>,
    settings: ClusterSettings,
    tags: Vec<Tag>,
) -> Result<Cluster> {
    let endpoints = ClusterEndpoints {
        writer: context.reserve_port(settings.port_asked)?,
        reader: context.reserve_port(settings.port_asked)?,
        custom: BTreeMap::new(),
    };
    Ok(Cluster {
        resource_id: quorate_rds::model::resource_id("cluster"),
        created_at: UnixMillis::now(),
        settings,
        pending: PendingClusterChanges::default(),
        order: None,
        desired: DesiredInstanceState::Running,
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
        upgrades: ClusterUpgradeHistory::default(),
        credentials_applied: None,
        inherited_password: None,
        unrepeatable_at: None,
        instance_snapshot: None,
        key_lock: None,
        access: ClientAccessLevel::Open,
        global: None,
        first_resource_id: None,
        members: BTreeMap::new(),
    })
}

/// Reads and validates all settings in a request for a new cluster.
pub(crate) async fn settings(
    context: &RequestContext<'_>,
    version: Option<&str>,
) -> Result<(ClusterSettings, Option<NewMasterSecret>)> {
    let params = &context.params;
    let requested = params.required("Engine")?;
    let clusters = ApiEngine::find(requested).filter(|engine| engine.is_clusters());
    let engine = clusters.ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Invalid DB engine: {requested}. Clusters of this installation have: {AURORA_MYSQL}, {AURORA_POSTGRESQL}"
        ))
    })?;
    let engines = AvailableEngines::read(context).await?;
    let engine_version = engines.resolve(context, engine, version)?;
    let program = EngineProgram::of_version(&engine_version);
    let master = master(context, program, "cluster")?;
    let database_name = params.text("DatabaseName");
    database_name
        .map(|name| validation::db_name(program, name))
        .transpose()?;
    let mut settings = ClusterSettings {
        engine: engine.name().to_owned(),
        version_asked: engines.reported_version(engine, &engine_version, version),
        engine_version,
        master_username: master.username,
        master_verifier: master.verifier,
        database_name: database_name.map(str::to_owned),
        port_asked: program.port_default(),
        has_later_defaults: cross_version_restore::earlier_node(context)
            .await?
            .is_none(),
        has_aurora_tls_default: true,
        master_secret: master.secret.as_ref().map(|secret| secret.id.clone()),
        ..ClusterSettings::default()
    };
    AURORA_CLUSTERS.create(&context.request, &mut settings)?;
    complete(context, &mut settings).await?;
    Ok((settings, master.secret))
}

/// Sets a new or restored cluster's subnet group, parameter group, zones, windows and port from the request. As at AWS, a restored
/// cluster does not inherit its source's groups.
pub(crate) async fn complete(
    context: &RequestContext<'_>,
    settings: &mut ClusterSettings,
) -> Result<()> {
    let params = &context.params;
    let engine = &settings.engine;
    let version = &settings.engine_version;
    let name = params.text_or("DBSubnetGroupName", subnet_group::DEFAULT_GROUP);
    let (name, subnets, _) = subnet_group::find(context, name).await?;
    settings.subnet_group = name;
    settings.zones = zones(context, |text| validation::zone(context, &subnets, text))?;
    host_check::check(context, version, None).await?;
    let default = default_group(engine, version);
    let name = params.text_or("DBClusterParameterGroupName", &default);
    let group = parameter_group::for_version(context, name, engine, version).await?;
    settings.parameter_group = group.name;
    iam_auth::check(context, version).await?;
    settings.port_asked = validation::port(params, "Port")?.unwrap_or(settings.port_asked);
    stored_option_checks::change(context, engine, &mut settings.recorded)?;
    serverless::change(context, settings).await?;
    time_windows::change(context, settings)
}

/// The Availability Zones that the request names for a cluster, or all zones of the region if it names none.
pub(crate) fn zones(
    context: &RequestContext<'_>,
    check: impl Fn(&str) -> Result<ZoneName>,
) -> Result<Vec<ZoneName>> {
    let requested = context.params.list("AvailabilityZones", "AvailabilityZone");
    if requested.is_empty() {
        return Ok(context.region.zones.clone());
    }
    requested.into_iter().map(check).collect()
}
