//! Handles `CreateDBInstance` with a `DBClusterIdentifier`, which adds a DB instance to an Aurora cluster.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, retry};
use quorate_rds::clusters::model::{
    Cluster, ClusterMember, ClusterStatus, MemberDeletionIntent, MemberIdentifierIndex,
    PendingMemberChanges,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::{
    EngineParameterStatus, Instance, InstanceMemberLifecycle, InstanceStatus, StoredOptions,
    id_of_cluster,
};
use quorate_rds::offerings::{ApiEngine, matches_version};
use quorate_wire::query::QueryParams;

use crate::clusters::member::lookup;
use crate::clusters::{cluster, host_check, serverless};
use crate::instance::create::{hold_parameter_group, parameter_group_for};
use crate::instance::{RegionDatabaseRecords, time_windows, validation};
use crate::option_group::default_of;
use crate::request_param_tables::AURORA_INSTANCES;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, endpoint_allocation, identifier, invalid,
    refused, stored_option_checks, subnet_group,
};

/// The most members of a cluster: a writer and fifteen readers.
const MEMBERS_MAX: usize = 16;

/// Whether a `CreateDBInstance` request is for a cluster's instance: it names a cluster, or an Aurora engine.
pub(crate) fn is_for_cluster(context: &RequestContext<'_>) -> bool {
    let params = &context.params;
    let engine = params.text("Engine").and_then(ApiEngine::find);
    params.text("DBClusterIdentifier").is_some() || engine.is_some_and(ApiEngine::is_clusters)
}

/// Handles `CreateDBInstance` for an instance of an Aurora cluster.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let id = identifier::new_id(params, "DBInstanceIdentifier")?;
    let cluster_name = params.text("DBClusterIdentifier").ok_or_else(|| {
        RdsError::InvalidCombination(format!(
            "The parameter DBClusterIdentifier must be provided: a DB instance with engine {} is a member of a DB \
             cluster (CreateDBCluster makes one).",
            params.text("Engine").unwrap_or_default()
        ))
    })?;
    let of_multi_az = id_of_cluster(&cluster::id_of(context, cluster_name));
    if context.read::<Instance>(&of_multi_az).await?.is_some() {
        return invalid(
            "CreateDBInstance can't be used to create a DB instance in a Multi-AZ DB cluster. Use CreateDBCluster instead.",
        );
    }
    let mut first = cluster::find(context, cluster_name).await?;
    first.record = first.record.as_restored();
    let member = intent(context, &first).await?;
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = cluster::find(context, cluster_name).await?;
        check_space(&fleet, &stored, &id)?;
        let mut record = stored.record.clone();
        record.members.insert(id.clone(), member.clone());
        let name = MemberIdentifierIndex {
            cluster: record.resource_id.clone(),
        };
        let mut txn = record_changes::change(&stored, &record)
            .insert(&id, &name)
            .require_absent::<Instance>(&id);
        txn = hold_parameter_group(context, txn, &member.parameter_group).await?;
        txn = endpoint_allocation::claim_of_cluster(context, txn, &stored.id, &record).await?;
        context.commit(txn).await?;
        let fleet = fleet.with_cluster(&stored.id, record);
        lookup::describe(context, &fleet, &stored.id, &id)
    })
    .await
}

fn check_space(
    fleet: &RegionDatabaseRecords,
    stored: &StoredRecord<Cluster>,
    id: &str,
) -> Result<()> {
    if fleet.is_taken(id) {
        return Err(RdsError::InstanceAlreadyExists);
    }
    require_running(stored)?;
    if stored.record.members.len() >= MEMBERS_MAX {
        return Err(RdsError::InstanceQuotaExceeded(format!(
            "DB cluster {} already has the maximum of {MEMBERS_MAX} DB instances.",
            stored.id
        )));
    }
    Ok(())
}

/// Refuses clusters that are stopped, stopping, starting or being deleted.
pub(super) fn require_running(stored: &StoredRecord<Cluster>) -> Result<()> {
    let status = stored.record.status;
    match status {
        ClusterStatus::Stopping
        | ClusterStatus::Stopped
        | ClusterStatus::Starting
        | ClusterStatus::Deleting => Err(RdsError::InvalidClusterState(format!(
            "DB cluster {} is not in available state: it is {status}.",
            stored.id
        ))),
        _ => Ok(()),
    }
}

/// Builds the record of an Aurora cluster's new DB instance from the request, and reserves a port for its endpoint.
async fn intent(
    context: &RequestContext<'_>,
    cluster: &StoredRecord<Cluster>,
) -> Result<ClusterMember> {
    let params = &context.params;
    let tags = context.tags()?;
    params.required("Engine")?;
    check_like_cluster(params, cluster)?;
    params.required("DBInstanceClass")?;
    let settings = &cluster.record.settings;
    let engine = &settings.engine;
    let version = &settings.engine_version;
    let (_, group, _) = subnet_group::find(context, &settings.subnet_group).await?;
    let zone = params
        .text("AvailabilityZone")
        .map(|text| validation::zone(context, &group, text))
        .transpose()?;
    host_check::check(context, version, zone.as_ref()).await?;
    let default_group = default_group(engine, version);
    let group = params.text_or("DBParameterGroupName", &default_group);
    let group = parameter_group_for(context, group, engine, version).await?;
    let window = params.text_or("PreferredMaintenanceWindow", &settings.maintenance_window);
    let (_, maintenance_window) = time_windows::checked(&settings.backup_window, window)?;
    let now = UnixMillis::now();
    let mut member = ClusterMember {
        resource_id: quorate_rds::model::resource_id("db"),
        created_at: now,
        zone,
        parameter_group: group,
        maintenance_window,
        copy_tags_to_snapshot: settings.copy_tags_to_snapshot,
        pending: PendingMemberChanges::default(),
        desired: MemberDeletionIntent::Running,
        order: None,
        status: InstanceStatus::Creating,
        node: None,
        state: InstanceMemberLifecycle::Placed,
        address: None,
        following: None,
        incarnation: 0,
        since: now,
        endpoint: context.reserve_port(settings.port_asked)?,
        tags,
        parameters_applied: EngineParameterStatus::default(),
        pause: None,
        draining: None,
        // The fields below are placeholders. They are set from the request later, through the table of request parameters.
        class: String::new(),
        promotion_tier: 0,
        auto_minor_version_upgrade: false,
        publicly_accessible: false,
        recorded: StoredOptions::default(),
    };
    AURORA_INSTANCES.derive(&context.request, &mut member)?;
    stored_option_checks::change(context, engine, &mut member.recorded)?;
    Ok(member)
}

/// Engine, version, licence, encryption, options and subnet group are the cluster's: naming others is refused.
pub(super) fn check_like_cluster(
    params: &QueryParams<'_>,
    cluster: &StoredRecord<Cluster>,
) -> Result<()> {
    let settings = &cluster.record.settings;
    if let Some(engine) = params
        .text("Engine")
        .filter(|engine| *engine != settings.engine)
    {
        return refused(format!(
            "The engine name requested for your DB instance ({engine}) doesn't match the engine name of your DB cluster \
             ({}).",
            settings.engine
        ));
    }
    let version = &settings.engine_version;
    if let Some(requested) = params.text("EngineVersion")
        && !matches_version(version, requested)
        && requested != settings.reported_version()
    {
        return refused(format!(
            "The engine version that you requested for your DB instance ({requested}) does not match the engine version of \
             your DB cluster ({version})."
        ));
    }
    validation::license(params, version)?;
    serverless::check_class(params, settings)?;
    if let Some(name) = params
        .text("OptionGroupName")
        .filter(|name| *name != default_of(&settings.engine, version))
    {
        return Err(RdsError::OptionGroupNotFound(name.to_owned()));
    }
    let encrypted = settings.storage_encrypted;
    if let Some(requested) = params.boolean("StorageEncrypted")?
        && requested != encrypted
    {
        return refused(format!(
            "If you specify storageEncrypted for instance that will be part of cluster it should match cluster setting; \
             requested: {requested}, cluster: {encrypted}"
        ));
    }
    if let Some(requested) = params.text("DBSubnetGroupName")
        && !requested.eq_ignore_ascii_case(&settings.subnet_group)
    {
        return refused(format!(
            "The DB subnet group that you requested for your DB instance ({requested}) does not match the DB subnet group of \
             your DB cluster ({}).",
            settings.subnet_group
        ));
    }
    Ok(())
}
