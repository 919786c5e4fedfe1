//! The one table from action names to handlers.

use quorate_rds::clusters::model::{ClusterParameterGroup as ClusterGroup, ClusterSnapshot};
use quorate_rds::model::{ParameterGroup as Group, Snapshot};

use super::blue_green;
use super::global;
use crate::clusters::snapshot::{self as cluster_snapshot, describe_attributes, modify_attribute};
use crate::clusters::{cluster, endpoint, member, multi_az, restore};
use crate::request_param_tables::{AURORA_CLUSTERS, AURORA_INSTANCES, INSTANCES, OTHERS};
use crate::roles_and_activity_streams::{
    IamRoleOwnerKind, add_role, remove_role, start_stream, stop_stream,
};
use crate::{
    HandlerResult, RdsError, RequestContext, Result, automated_backups, backup_replication,
    certificate, engines, event, event_subscription, http_endpoint, instance, log_file,
    maintenance, option_group, parameter_group as groups, proxy, snapshot, subnet_group, tags,
};

/// Routes an RDS API action to its handler, and returns the response.
pub(crate) async fn dispatch(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    if is_on_member(action, context).await? {
        return on_member(action, context).await;
    }
    for table in OTHERS.iter().chain([&INSTANCES]) {
        table.check(&context.request)?;
    }
    match action {
        "CreateDBInstance" => instance::create(context).await,
        "CreateDBInstanceReadReplica" => instance::create_replica(context).await,
        "DescribeDBInstances" => instance::describe(context).await,
        "ModifyDBInstance" => instance::modify(context).await,
        "RebootDBInstance" => instance::reboot(context).await,
        "StartDBInstance" => instance::start(context).await,
        "StopDBInstance" => instance::stop(context).await,
        "PromoteReadReplica" => instance::promote(context).await,
        "DeleteDBInstance" => instance::delete(context).await,

        "AddRoleToDBInstance" => add_role(context, IamRoleOwnerKind::Instance).await,
        "AddRoleToDBCluster" => add_role(context, IamRoleOwnerKind::Cluster).await,
        "RemoveRoleFromDBInstance" => remove_role(context, IamRoleOwnerKind::Instance).await,
        "RemoveRoleFromDBCluster" => remove_role(context, IamRoleOwnerKind::Cluster).await,
        "EnableHttpEndpoint" => http_endpoint::switch(context, true).await,
        "DisableHttpEndpoint" => http_endpoint::switch(context, false).await,
        "StartActivityStream" => start_stream(context).await,
        "StopActivityStream" => stop_stream(context).await,
        action if action.contains("DBProx") => on_proxy(action, context).await,
        action if action.contains("Cluster") => on_cluster(action, context).await,

        "CreateDBSnapshot" => snapshot::create(context).await,
        "DescribeDBSnapshots" => snapshot::describe(context).await,
        "CopyDBSnapshot" => snapshot::copy(context).await,
        "DeleteDBSnapshot" => snapshot::delete(context).await,
        "DescribeDBSnapshotAttributes" => describe_attributes::<Snapshot>(context).await,
        "ModifyDBSnapshot" => snapshot::modify(context).await,
        "ModifyDBSnapshotAttribute" => modify_attribute::<Snapshot>(context).await,
        "RestoreDBInstanceFromDBSnapshot" => snapshot::restore(context).await,
        "RestoreDBInstanceToPointInTime" => snapshot::restore_to_point_in_time(context).await,
        "DescribeDBInstanceAutomatedBackups" => automated_backups::describe(context).await,
        "DeleteDBInstanceAutomatedBackup" => automated_backups::delete(context).await,
        "StartDBInstanceAutomatedBackupsReplication" => backup_replication::start(context).await,
        "StopDBInstanceAutomatedBackupsReplication" => backup_replication::stop(context).await,

        "CreateDBSubnetGroup" => subnet_group::create(context).await,
        "DescribeDBSubnetGroups" => subnet_group::describe(context).await,
        "ModifyDBSubnetGroup" => subnet_group::modify(context).await,
        "DeleteDBSubnetGroup" => subnet_group::delete(context).await,

        "CreateDBParameterGroup" => groups::create::<Group>(context).await,
        "CopyDBParameterGroup" => groups::copy::<Group>(context).await,
        "DescribeDBParameterGroups" => groups::describe_groups::<Group>(context).await,
        "DescribeDBParameters" => groups::describe_parameters::<Group>(context).await,
        "DescribeEngineDefaultParameters" => groups::describe_defaults::<Group>(context).await,
        "ModifyDBParameterGroup" => groups::modify::<Group>(context).await,
        "ResetDBParameterGroup" => groups::reset::<Group>(context).await,
        "DeleteDBParameterGroup" => groups::delete::<Group>(context).await,

        "CreateOptionGroup" => option_group::create(context).await,
        "DescribeOptionGroups" => option_group::describe(context).await,
        "DescribeOptionGroupOptions" => option_group::describe_options(context).await,
        "ModifyOptionGroup" => option_group::modify(context).await,
        "DeleteOptionGroup" => option_group::delete(context).await,

        "AddTagsToResource" => tags::add(context).await,
        "RemoveTagsFromResource" => tags::remove(context).await,
        "ListTagsForResource" => tags::list(context).await,

        "DescribeDBEngineVersions" => engines::describe_versions(context).await,
        "DescribeOrderableDBInstanceOptions" => engines::describe_orderable(context).await,
        "DescribeDBLogFiles" => log_file::describe(context).await,
        "DownloadDBLogFilePortion" => log_file::download(context).await,
        "DescribePendingMaintenanceActions" => maintenance::describe(context).await,
        "ApplyPendingMaintenanceAction" => maintenance::apply(context).await,
        "DescribeCertificates" => certificate::describe(context),
        "DescribeEvents" => event::describe(context).await,
        "DescribeEventCategories" => event_subscription::describe_categories(context),
        "CreateEventSubscription" => event_subscription::create(context).await,
        "DescribeEventSubscriptions" => event_subscription::describe(context).await,
        "ModifyEventSubscription" => event_subscription::modify(context).await,
        "AddSourceIdentifierToSubscription" => event_subscription::add_source(context).await,
        "RemoveSourceIdentifierFromSubscription" => {
            event_subscription::remove_source(context).await
        }
        "DeleteEventSubscription" => event_subscription::delete(context).await,

        other => on_deployment(other, context).await,
    }
}

/// Dispatches the actions on DB clusters and their subresources, which are recognized by their names.
async fn on_cluster(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    if let Some(done) = multi_az::perform(action, context).await? {
        return Ok(done);
    }
    AURORA_CLUSTERS.check(&context.request)?;
    match action {
        "CreateDBCluster" if context.params.text("GlobalClusterIdentifier").is_some() => {
            global::create_member(context).await
        }
        "CreateDBCluster" => cluster::create(context).await,
        "DescribeDBClusters" => cluster::describe(context).await,
        "ModifyDBCluster" => cluster::modify(context).await,
        "FailoverDBCluster" => cluster::failover(context).await,
        "StopDBCluster" => cluster::stop(context).await,
        "StartDBCluster" => cluster::start(context).await,
        "RebootDBCluster" => cluster::reboot(context).await,
        "DeleteDBCluster" => cluster::delete(context).await,
        "PromoteReadReplicaDBCluster" => restore::promote(context).await,
        "CreateDBClusterParameterGroup" => groups::create::<ClusterGroup>(context).await,
        "CopyDBClusterParameterGroup" => groups::copy::<ClusterGroup>(context).await,
        "DescribeDBClusterParameterGroups" => {
            groups::describe_groups::<ClusterGroup>(context).await
        }
        "DescribeDBClusterParameters" => groups::describe_parameters::<ClusterGroup>(context).await,
        "DescribeEngineDefaultClusterParameters" => {
            groups::describe_defaults::<ClusterGroup>(context).await
        }
        "ModifyDBClusterParameterGroup" => groups::modify::<ClusterGroup>(context).await,
        "ResetDBClusterParameterGroup" => groups::reset::<ClusterGroup>(context).await,
        "DeleteDBClusterParameterGroup" => groups::delete::<ClusterGroup>(context).await,

        "CreateDBClusterEndpoint" => endpoint::create(context).await,
        "DescribeDBClusterEndpoints" => endpoint::describe(context).await,
        "ModifyDBClusterEndpoint" => endpoint::modify(context).await,
        "DeleteDBClusterEndpoint" => endpoint::delete(context).await,

        "CreateGlobalCluster" => global::create(context).await,
        "DescribeGlobalClusters" => global::describe(context).await,
        "ModifyGlobalCluster" => global::modify(context).await,
        "DeleteGlobalCluster" => global::delete(context).await,
        "RemoveFromGlobalCluster" => global::remove(context).await,
        "SwitchoverGlobalCluster" | "FailoverGlobalCluster" => global::switch(context).await,

        "CreateDBClusterSnapshot" => cluster_snapshot::create(context).await,
        "DescribeDBClusterSnapshots" => cluster_snapshot::describe(context).await,
        "CopyDBClusterSnapshot" => cluster_snapshot::copy(context).await,
        "DeleteDBClusterSnapshot" => cluster_snapshot::delete(context).await,
        "DescribeDBClusterSnapshotAttributes" => {
            describe_attributes::<ClusterSnapshot>(context).await
        }
        "ModifyDBClusterSnapshotAttribute" => modify_attribute::<ClusterSnapshot>(context).await,
        "RestoreDBClusterFromSnapshot" => restore::restore_from_snapshot(context).await,
        "RestoreDBClusterToPointInTime" => restore::restore_to_point_in_time(context).await,

        unknown => Err(not_offered(unknown)),
    }
}

async fn on_proxy(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    match action {
        "CreateDBProxy" => proxy::proxies::create(context).await,
        "DescribeDBProxies" => proxy::proxies::describe(context).await,
        "ModifyDBProxy" => proxy::proxies::modify(context).await,
        "DeleteDBProxy" => proxy::proxies::delete(context).await,
        "CreateDBProxyEndpoint" => proxy::endpoint::create(context).await,
        "DescribeDBProxyEndpoints" => proxy::endpoint::describe(context).await,
        "ModifyDBProxyEndpoint" => proxy::endpoint::modify(context).await,
        "DeleteDBProxyEndpoint" => proxy::endpoint::delete(context).await,
        "DescribeDBProxyTargetGroups" => proxy::target_group::describe(context).await,
        "ModifyDBProxyTargetGroup" => proxy::target_group::modify(context).await,
        "RegisterDBProxyTargets" => proxy::target_database::register(context).await,
        "DescribeDBProxyTargets" => proxy::target_database::describe(context).await,
        "DeregisterDBProxyTargets" => proxy::target_database::deregister(context).await,
        unknown => Err(not_offered(unknown)),
    }
}

async fn on_deployment(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    match action {
        "CreateBlueGreenDeployment" => blue_green::create(context).await,
        "DescribeBlueGreenDeployments" => blue_green::describe(context).await,
        "SwitchoverBlueGreenDeployment" => blue_green::switch_over(context).await,
        "DeleteBlueGreenDeployment" => blue_green::delete(context).await,
        unknown => Err(not_offered(unknown)),
    }
}

fn not_offered(action: &str) -> RdsError {
    quorate_wire::unsupported::RDS
        .explain(action)
        .map(RdsError::NotOffered)
        .unwrap_or_else(|| RdsError::UnknownAction(action.to_owned()))
}

async fn is_on_member(action: &str, context: &RequestContext<'_>) -> Result<bool> {
    match action {
        "CreateDBInstance" => Ok(member::is_for_cluster(context)),
        "ModifyDBInstance" | "RebootDBInstance" | "StartDBInstance" | "StopDBInstance"
        | "PromoteReadReplica" | "DeleteDBInstance" => member::is_member(context).await,
        _ => Ok(false),
    }
}

/// Routes an action on a DB instance that belongs to an Aurora or Multi-AZ DB cluster to its handler.
async fn on_member(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    if action != "CreateDBInstance"
        && let Some(done) = multi_az::on_member(action, context).await?
    {
        return Ok(done);
    }
    AURORA_INSTANCES.check(&context.request)?;
    match action {
        "CreateDBInstance" => member::create(context).await,
        "ModifyDBInstance" => member::modify(context).await,
        "RebootDBInstance" => member::reboot(context).await,
        "DeleteDBInstance" => member::delete(context).await,
        unknown => Err(member::not_for_members(unknown)),
    }
}
