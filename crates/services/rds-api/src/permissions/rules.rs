//! For each RDS action, the request parameters that name the resources on which IAM must authorize it.

use quorate_wire::call_permissions::CallerAllowRequirement;
use quorate_wire::call_permissions::condition_keys::{TagConditionKeyPrefix, rds};
use quorate_wire::query_resource_rules::ResourceParameterRule;

use crate::model::{Op, member as m};

/// The kinds of RDS resource that an ARN can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ArnResourceKind {
    Db,
    Cluster,
    Snapshot,
    ClusterSnapshot,
    AutoBackup,
    Endpoint,
    SubnetGroup,
    Parameters,
    ClusterParameters,
    Options,
    Subscription,
    Proxy,
    ProxyEndpoint,
    TargetGroup,
    Deployment,
}

impl ArnResourceKind {
    pub(super) fn tag_prefix(self) -> Option<TagConditionKeyPrefix> {
        Some(match self {
            ArnResourceKind::Db => rds::DbTag,
            ArnResourceKind::Cluster => rds::ClusterTag,
            ArnResourceKind::Snapshot => rds::SnapshotTag,
            ArnResourceKind::ClusterSnapshot => rds::ClusterSnapshotTag,
            ArnResourceKind::SubnetGroup => rds::SubgrpTag,
            ArnResourceKind::Parameters => rds::PgTag,
            ArnResourceKind::ClusterParameters => rds::ClusterPgTag,
            ArnResourceKind::Options => rds::OgTag,
            ArnResourceKind::Subscription => rds::EsTag,
            ArnResourceKind::AutoBackup
            | ArnResourceKind::Endpoint
            | ArnResourceKind::Proxy
            | ArnResourceKind::ProxyEndpoint
            | ArnResourceKind::Deployment
            | ArnResourceKind::TargetGroup => return None,
        })
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            ArnResourceKind::Db => "db",
            ArnResourceKind::Cluster => "cluster",
            ArnResourceKind::Snapshot => "snapshot",
            ArnResourceKind::ClusterSnapshot => "cluster-snapshot",
            ArnResourceKind::AutoBackup => "auto-backup",
            ArnResourceKind::Endpoint => "cluster-endpoint",
            ArnResourceKind::SubnetGroup => "subgrp",
            ArnResourceKind::Parameters => "pg",
            ArnResourceKind::ClusterParameters => "cluster-pg",
            ArnResourceKind::Options => "og",
            ArnResourceKind::Subscription => "es",
            ArnResourceKind::Proxy => "db-proxy",
            ArnResourceKind::ProxyEndpoint => "db-proxy-endpoint",
            ArnResourceKind::TargetGroup => "target-group",
            ArnResourceKind::Deployment => "deployment",
        }
    }

    pub(super) fn parse(word: &str) -> Option<ArnResourceKind> {
        [
            ArnResourceKind::Db,
            ArnResourceKind::Cluster,
            ArnResourceKind::Snapshot,
            ArnResourceKind::ClusterSnapshot,
            ArnResourceKind::AutoBackup,
            ArnResourceKind::Endpoint,
            ArnResourceKind::SubnetGroup,
            ArnResourceKind::Parameters,
            ArnResourceKind::ClusterParameters,
            ArnResourceKind::Options,
            ArnResourceKind::Subscription,
            ArnResourceKind::Proxy,
            ArnResourceKind::ProxyEndpoint,
            ArnResourceKind::TargetGroup,
            ArnResourceKind::Deployment,
        ]
        .into_iter()
        .find(|kind| kind.word() == word)
    }
}

/// How an action uses the resource in one request parameter. If the parameter is an ARN, that determines the resource's kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResourceParameterUsage {
    Plain(ArnResourceKind),
    /// The named resource's data is restored, copied or replicated.
    Source(ArnResourceKind),
    /// The resource is created as a side effect, which needs permission for this other action.
    Creates(ArnResourceKind, Op),
    /// AWS authorizes the action on this resource too, and earlier Quorate releases did not.
    Further(ArnResourceKind),
    /// The request parameter names automated backups, by their ARN or by a resource id.
    Backups,
    /// A global cluster, whose ARN has no region.
    Global,
    /// A cluster of a global cluster, in any region.
    GlobalMember,
    /// The request parameter names an IAM role that is passed to RDS.
    Role(CallerAllowRequirement),
}

/// Request parameters of DB instances that requests about clusters must not have. Multi-AZ DB clusters use the handlers of
/// instances. Those would read these request parameters in place of the authorized ones.
pub(super) const OF_INSTANCES: &[&str] = &[
    m::DBInstanceIdentifier,
    m::NewDBInstanceIdentifier,
    m::DBInstanceClass,
    m::DBParameterGroupName,
    m::DBName,
    m::DBSnapshotIdentifier,
    m::SourceDBInstanceIdentifier,
    m::SourceDbiResourceId,
    m::SourceDBInstanceAutomatedBackupsArn,
    m::SourceDBSnapshotIdentifier,
    m::TargetDBSnapshotIdentifier,
    m::TargetDBInstanceIdentifier,
    m::SnapshotIdentifier,
];

/// The authorization rule for the groups and IAM roles that an action's settings can name. It is empty for actions that set no
/// settings.
pub(super) fn settings(action: Op) -> ResourceParameterRule<ResourceParameterUsage> {
    let mut rule = match action {
        Op::CreateDBInstance
        | Op::CreateDBInstanceReadReplica
        | Op::ModifyDBInstance
        | Op::RestoreDBInstanceFromDBSnapshot
        | Op::RestoreDBInstanceToPointInTime => vec![
            (
                m::DBParameterGroupName,
                ResourceParameterUsage::Plain(ArnResourceKind::Parameters),
            ),
            (
                m::OptionGroupName,
                ResourceParameterUsage::Plain(ArnResourceKind::Options),
            ),
        ],
        Op::CreateDBCluster
        | Op::ModifyDBCluster
        | Op::RestoreDBClusterFromSnapshot
        | Op::RestoreDBClusterToPointInTime => vec![(
            m::DBClusterParameterGroupName,
            ResourceParameterUsage::Plain(ArnResourceKind::ClusterParameters),
        )],
        _ => return Vec::new(),
    };
    rule.extend([
        (
            m::DBSubnetGroupName,
            ResourceParameterUsage::Plain(ArnResourceKind::SubnetGroup),
        ),
        (
            m::MonitoringRoleArn,
            ResourceParameterUsage::Role(CallerAllowRequirement::Allow),
        ),
    ]);
    rule
}

#[rustfmt::skip]
pub(super) fn resources(action: Op) -> ResourceParameterRule<ResourceParameterUsage> {
    use {ArnResourceKind::*, ResourceParameterUsage::*};
    match action {
        Op::CreateDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::DBClusterIdentifier, Plain(Cluster))],
        Op::CreateDBInstanceReadReplica => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::SourceDBInstanceIdentifier, Source(Db)),
            (m::SourceDBClusterIdentifier, Source(Cluster))],
        Op::DescribeDBInstances | Op::RebootDBInstance | Op::StartDBInstance | Op::PromoteReadReplica
            | Op::DescribeDBLogFiles | Op::DownloadDBLogFilePortion | Op::DescribeDBInstanceAutomatedBackups => vec![(m::DBInstanceIdentifier, Plain(Db))],
        Op::ModifyDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::NewDBInstanceIdentifier, Plain(Db))],
        Op::StopDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::DBSnapshotIdentifier, Creates(Snapshot, Op::CreateDBSnapshot)),
            (m::DBSnapshotIdentifier, Further(Snapshot))],
        Op::DeleteDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::FinalDBSnapshotIdentifier, Creates(Snapshot, Op::CreateDBSnapshot))],
        Op::RestoreDBInstanceFromDBSnapshot => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::DBSnapshotIdentifier, Source(Snapshot)),
            (m::DBClusterSnapshotIdentifier, Source(ClusterSnapshot))],
        Op::AddRoleToDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::RoleArn, Role(CallerAllowRequirement::Allow))],
        Op::RemoveRoleFromDBInstance => vec![(m::DBInstanceIdentifier, Plain(Db)), (m::RoleArn, Role(CallerAllowRequirement::AllowIfStrict))],
        Op::DeleteDBInstanceAutomatedBackup => vec![(m::DbiResourceId, Backups)],
        Op::RestoreDBInstanceToPointInTime => vec![(m::TargetDBInstanceIdentifier, Plain(Db)),
            (m::SourceDBInstanceIdentifier, Source(Db)), (m::SourceDbiResourceId, Backups), (m::SourceDBInstanceAutomatedBackupsArn, Backups)],
        Op::StartDBInstanceAutomatedBackupsReplication => vec![(m::SourceDBInstanceArn, Source(Db))],
        Op::StopDBInstanceAutomatedBackupsReplication => vec![(m::SourceDBInstanceArn, Plain(Db))],
        Op::CreateDBSnapshot => vec![(m::DBSnapshotIdentifier, Plain(Snapshot)), (m::DBInstanceIdentifier, Plain(Db))],
        Op::DescribeDBSnapshots => vec![(m::DBSnapshotIdentifier, Plain(Snapshot)), (m::DBInstanceIdentifier, Further(Db))],
        Op::DeleteDBSnapshot | Op::ModifyDBSnapshot | Op::DescribeDBSnapshotAttributes | Op::ModifyDBSnapshotAttribute => vec![(m::DBSnapshotIdentifier, Plain(Snapshot))],
        Op::CopyDBSnapshot => vec![(m::TargetDBSnapshotIdentifier, Plain(Snapshot)), (m::SourceDBSnapshotIdentifier, Source(Snapshot))],
        Op::CreateDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)), (m::ReplicationSourceIdentifier, Source(Db)),
            (m::GlobalClusterIdentifier, Global)],
        Op::FailoverDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)), (m::TargetDBInstanceIdentifier, Further(Db))],
        Op::DescribeDBClusters | Op::StopDBCluster | Op::StartDBCluster | Op::RebootDBCluster
            | Op::PromoteReadReplicaDBCluster | Op::DescribeDBClusterEndpoints => vec![(m::DBClusterIdentifier, Plain(Cluster))],
        Op::ModifyDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)), (m::NewDBClusterIdentifier, Plain(Cluster)),
            (m::DBInstanceParameterGroupName, Plain(Parameters))],
        Op::DeleteDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)),
            (m::FinalDBSnapshotIdentifier, Creates(ClusterSnapshot, Op::CreateDBClusterSnapshot)), (m::FinalDBSnapshotIdentifier, Further(ClusterSnapshot))],
        Op::AddRoleToDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)), (m::RoleArn, Role(CallerAllowRequirement::Allow))],
        Op::RemoveRoleFromDBCluster => vec![(m::DBClusterIdentifier, Plain(Cluster)), (m::RoleArn, Role(CallerAllowRequirement::AllowIfStrict))],
        Op::RestoreDBClusterFromSnapshot => vec![(m::DBClusterIdentifier, Plain(Cluster)),
            (m::SnapshotIdentifier, Source(ClusterSnapshot)), (m::DBClusterSnapshotIdentifier, Source(ClusterSnapshot))],
        Op::RestoreDBClusterToPointInTime => vec![(m::DBClusterIdentifier, Plain(Cluster)),
            (m::SourceDBClusterIdentifier, Source(Cluster)), (m::SourceDbClusterResourceId, Backups)],
        Op::EnableHttpEndpoint | Op::DisableHttpEndpoint | Op::StartActivityStream | Op::StopActivityStream => vec![(m::ResourceArn, Plain(Cluster))],
        Op::CreateDBClusterEndpoint => vec![(m::DBClusterEndpointIdentifier, Plain(Endpoint)), (m::DBClusterIdentifier, Plain(Cluster))],
        Op::ModifyDBClusterEndpoint | Op::DeleteDBClusterEndpoint => vec![(m::DBClusterEndpointIdentifier, Plain(Endpoint))],
        Op::CreateDBClusterSnapshot => vec![(m::DBClusterSnapshotIdentifier, Plain(ClusterSnapshot)), (m::DBClusterIdentifier, Plain(Cluster))],
        Op::DescribeDBClusterSnapshots => vec![(m::DBClusterSnapshotIdentifier, Plain(ClusterSnapshot)), (m::DBClusterIdentifier, Further(Cluster))],
        Op::DeleteDBClusterSnapshot | Op::DescribeDBClusterSnapshotAttributes
            | Op::ModifyDBClusterSnapshotAttribute => vec![(m::DBClusterSnapshotIdentifier, Plain(ClusterSnapshot))],
        Op::CopyDBClusterSnapshot => vec![(m::TargetDBClusterSnapshotIdentifier, Plain(ClusterSnapshot)),
            (m::SourceDBClusterSnapshotIdentifier, Source(ClusterSnapshot))],
        Op::CreateDBSubnetGroup | Op::DescribeDBSubnetGroups | Op::ModifyDBSubnetGroup | Op::DeleteDBSubnetGroup
            => vec![(m::DBSubnetGroupName, Plain(SubnetGroup))],
        Op::CreateDBParameterGroup | Op::DescribeDBParameterGroups | Op::DescribeDBParameters | Op::ModifyDBParameterGroup
            | Op::ResetDBParameterGroup | Op::DeleteDBParameterGroup => vec![(m::DBParameterGroupName, Plain(Parameters))],
        Op::CopyDBParameterGroup => vec![(m::TargetDBParameterGroupIdentifier, Plain(Parameters)), (m::SourceDBParameterGroupIdentifier, Plain(Parameters))],
        Op::CreateDBClusterParameterGroup | Op::DescribeDBClusterParameterGroups | Op::DescribeDBClusterParameters
            | Op::ModifyDBClusterParameterGroup | Op::ResetDBClusterParameterGroup | Op::DeleteDBClusterParameterGroup
            => vec![(m::DBClusterParameterGroupName, Plain(ClusterParameters))],
        Op::CopyDBClusterParameterGroup => vec![(m::TargetDBClusterParameterGroupIdentifier, Plain(ClusterParameters)),
            (m::SourceDBClusterParameterGroupIdentifier, Plain(ClusterParameters))],
        Op::CreateOptionGroup | Op::DescribeOptionGroups | Op::ModifyOptionGroup | Op::DeleteOptionGroup => vec![(m::OptionGroupName, Plain(Options))],
        Op::CreateEventSubscription | Op::DescribeEventSubscriptions | Op::ModifyEventSubscription | Op::DeleteEventSubscription
            | Op::AddSourceIdentifierToSubscription | Op::RemoveSourceIdentifierFromSubscription => vec![(m::SubscriptionName, Plain(Subscription))],
        Op::CreateDBProxy | Op::ModifyDBProxy => vec![(m::DBProxyName, Plain(Proxy)), (m::RoleArn, Role(CallerAllowRequirement::Allow))],
        Op::DescribeDBProxies | Op::DeleteDBProxy => vec![(m::DBProxyName, Plain(Proxy))],
        Op::CreateDBProxyEndpoint | Op::DescribeDBProxyEndpoints => vec![(m::DBProxyEndpointName, Plain(ProxyEndpoint)), (m::DBProxyName, Plain(Proxy))],
        Op::ModifyDBProxyEndpoint | Op::DeleteDBProxyEndpoint => vec![(m::DBProxyEndpointName, Plain(ProxyEndpoint))],
        Op::DescribeDBProxyTargetGroups | Op::DescribeDBProxyTargets | Op::ModifyDBProxyTargetGroup | Op::RegisterDBProxyTargets
        | Op::DeregisterDBProxyTargets => vec![(m::DBProxyName, Plain(TargetGroup))],
        Op::CreateBlueGreenDeployment => vec![(m::BlueGreenDeploymentName, Plain(Deployment)), (m::Source, Source(Db)), (m::TargetDBParameterGroupName, Plain(Parameters)), (m::TargetDBClusterParameterGroupName, Plain(ClusterParameters))],
        Op::DescribeBlueGreenDeployments | Op::SwitchoverBlueGreenDeployment | Op::DeleteBlueGreenDeployment => vec![(m::BlueGreenDeploymentIdentifier, Plain(Deployment))],
        Op::CreateGlobalCluster => vec![(m::GlobalClusterIdentifier, Global), (m::SourceDBClusterIdentifier, Plain(Cluster))],
        Op::DescribeGlobalClusters | Op::DeleteGlobalCluster => vec![(m::GlobalClusterIdentifier, Global)],
        Op::ModifyGlobalCluster => vec![(m::GlobalClusterIdentifier, Global), (m::NewGlobalClusterIdentifier, Global)],
        Op::RemoveFromGlobalCluster => vec![(m::GlobalClusterIdentifier, Global), (m::DbClusterIdentifier, GlobalMember)],
        Op::SwitchoverGlobalCluster | Op::FailoverGlobalCluster => vec![(m::GlobalClusterIdentifier, Global), (m::TargetDbClusterIdentifier, GlobalMember)],
        Op::AddTagsToResource | Op::RemoveTagsFromResource | Op::ListTagsForResource => vec![(m::ResourceName, Plain(Db))],
        Op::DescribePendingMaintenanceActions | Op::ApplyPendingMaintenanceAction => vec![(m::ResourceIdentifier, Plain(Db))],
        Op::DescribeEngineDefaultParameters | Op::DescribeEngineDefaultClusterParameters | Op::DescribeOptionGroupOptions
            | Op::DescribeCertificates | Op::DescribeDBEngineVersions | Op::DescribeOrderableDBInstanceOptions | Op::DescribeEvents
            | Op::DescribeEventCategories => vec![],
    }
}
