//! Tables that declare how each RDS request parameter is handled, for DB clusters and for the DB instances of Aurora clusters.

use quorate_rds::clusters::model::SERVERLESS_CLASS;
use quorate_wire::parameter_tables::{
    RequestParameterSpec, RequestParameterTable, accepted_and_ignored, acted, checked, flag,
    number, only, recorded, refused, text, words,
};

use super::instances;
use super::shared::{
    self, INSIGHTS_MODES, MONITORING_INTERVALS, SECURITY_GROUPS, SETS, class, known_class,
};

#[rustfmt::skip]
const ACTIONS: &[(char, &str)] = &[
    ('C', "CreateDBCluster"), ('M', "ModifyDBCluster"), ('D', "DeleteDBCluster"), ('L', "DescribeDBClusters"),
    ('S', "RestoreDBClusterFromSnapshot"), ('P', "RestoreDBClusterToPointInTime"), ('F', "FailoverDBCluster"),
    ('B', "RebootDBCluster"), ('B', "StartDBCluster"), ('B', "StopDBCluster"), ('B', "PromoteReadReplicaDBCluster"),
];
#[rustfmt::skip]
const INSTANCE_ACTIONS: &[(char, &str)] = &[
    ('C', "CreateDBInstance"), ('M', "ModifyDBInstance"), ('D', "DeleteDBInstance"), ('B', "RebootDBInstance"),
];

/// The table that declares how each request parameter of Aurora clusters is handled.
pub static AURORA_CLUSTERS: RequestParameterTable = RequestParameterTable::new(
    "Aurora DB clusters",
    ACTIONS,
    &[AURORA, CLUSTERS, shared::ROWS],
);
/// The table that declares how each request parameter of Multi-AZ DB clusters is handled.
pub static MULTI_AZ_CLUSTERS: RequestParameterTable = RequestParameterTable::new(
    "Multi-AZ DB clusters",
    ACTIONS,
    &[MULTI_AZ, instances::OF_ENGINE, CLUSTERS, shared::ROWS],
);
/// The table that declares how each request parameter of an Aurora cluster's DB instances is handled.
pub static AURORA_INSTANCES: RequestParameterTable = RequestParameterTable::new(
    "DB instances of an Aurora DB cluster",
    INSTANCE_ACTIONS,
    &[
        OF_THE_CLUSTER,
        AURORA_INSTANCE,
        instances::ROWS,
        instances::OF_ENGINE,
        shared::ROWS,
    ],
);

const GROWS: &str = "the storage of a DB cluster grows automatically, so leave it out";
const AURORA_STORAGE: &[&str] = &["aurora", "aurora-iopt1"];

#[rustfmt::skip]
const CLUSTERS: &[RequestParameterSpec] = &[
    refused(&["AllowEngineModeChange", "ScalingConfiguration"], SETS, "Serverless v1 is not offered, so set ServerlessV2ScalingConfiguration"),
    refused(&["AssociatedRoles"], "CSP", "engines do not call other services; AddRoleToDBCluster records a role"),
    recorded(&["AvailabilityZones"], "CS"),
    refused(&["BacktrackWindow"], SETS, "use RestoreDBClusterToPointInTime"),
    number("BackupRetentionPeriod", SETS, 1, 35).or("1").inherited().called("backup retention period"),
    only("ClusterScalabilityType", "C", &["standard"], "Limitless Database is not offered"),
    number("DBClusterGroupUpgradeWave", "M", 0, 1_000).recorded(),
    acted(&["DBClusterIdentifier"], "*"),
    acted(&["DBClusterParameterGroupName"], SETS).in_response_as("DBClusterParameterGroup"),
    acted(&["DBSubnetGroupName"], SETS).in_response_as("DBSubnetGroup"),
    refused(&["DataGroupRestoreConfigurations"], "SP", "a restore has all data, so leave it out"),
    acted(&["DatabaseName"], "C").in_response(),
    // `DatabaseName` has no effect when a cluster is restored from a snapshot: its databases come from the snapshot.
    accepted_and_ignored(&["DatabaseName"], "S"),
    refused(&["EnableGlobalWriteForwarding"], "CM", "send writes to the global writer endpoint"),
    refused(&["EnableInternetAccessGateway", "WithExpressConfiguration"], SETS, "clients connect through the region's gateways, so leave it out"),
    refused(&["EnableLimitlessDatabase"], "CM", "a cluster has one writer, so leave it out"),
    refused(&["EnableLocalWriteForwarding"], "CM", "send writes to the cluster's endpoint"),
    // These have no effect: there is only one kind of networking, and no cluster is shared from another account.
    accepted_and_ignored(&["EnableVPCNetworking", "IncludeShared"], "CMSPL"),
    only("EngineMode", SETS, &["provisioned"], "Serverless v2 runs in that mode too").in_response(),
    acted(&["NewDBClusterIdentifier"], "M"),
    refused(&["OptionGroupName"], SETS, "DB clusters have no option groups, so leave it out"),
    acted(&["Port"], SETS),
    refused(&["RdsCustomClusterConfiguration"], "CSP", "RDS Custom is not offered, so leave it out"),
    acted(&["RestoreToTime", "RestoreType", "SourceDBClusterIdentifier", "SourceDbClusterResourceId"], "P"),
    acted(&["SnapshotIdentifier"], "S"),
    acted(&["TargetDBInstanceIdentifier"], "F"),
];

#[rustfmt::skip]
const AURORA: &[RequestParameterSpec] = &[
    refused(&["AllocatedStorage", "Iops"], SETS, GROWS),
    flag("AutoMinorVersionUpgrade", "CM").or("true").inherited().recorded(),
    flag("CopyTagsToSnapshot", SETS).inherited(),
    refused(&["DBClusterInstanceClass", "PubliclyAccessible"], SETS, "set it for each DB instance"),
    acted(&["DBInstanceParameterGroupName"], "M"),
    refused(&["DBSubnetGroupName"], "M", "restore the cluster into the other group"),
    words("DatabaseInsightsMode", "CM", INSIGHTS_MODES).or("standard").inherited().recorded().called("database insights mode"),
    acted(&["DeleteDBInstances"], "D"),
    flag("EnableHttpEndpoint", "CM").in_response_as("HttpEndpointEnabled"),
    words("MonitoringInterval", SETS, MONITORING_INTERVALS).or("0").inherited().recorded().called("monitoring interval"),
    text("MonitoringRoleArn", SETS).inherited().recorded(),
    acted(&["GlobalClusterIdentifier", "ReplicationSourceIdentifier"], "C"),
    acted(&["ServerlessV2ScalingConfiguration"], SETS),
    // AWS does not show the type `aurora`.
    text("StorageType", SETS).or("aurora").refusing(AURORA_STORAGE, "a cluster is stored in its volume").inherited().recorded().hidden(),
    refused(&["TagSpecifications"], "CSP", "tag the cluster and set CopyTagsToSnapshot"),
    SECURITY_GROUPS,
];

#[rustfmt::skip]
const MULTI_AZ: &[RequestParameterSpec] = &[
    class("DBClusterInstanceClass"),
    refused(&["DBInstanceParameterGroupName"], "M", "use DBClusterParameterGroupName"),
    // `DeleteDBInstances` has no effect: a Multi-AZ DB cluster's instances are always deleted with it.
    accepted_and_ignored(&["DeleteDBInstances"], "D"),
    refused(&["EnableHttpEndpoint"], "CM", "only Aurora has the Data API, so connect with a driver").in_response_as("HttpEndpointEnabled"),
    refused(&["GlobalClusterIdentifier"], "C", "only Aurora has global databases"),
    refused(&["MaxAllocatedStorage"], SETS, "raise AllocatedStorage yourself"),
    refused(&["Port"], "M", "The port of a Multi-AZ DB cluster cannot be modified."),
    refused(&["ReplicationSourceIdentifier"], "C", "use CreateDBInstanceReadReplica"),
    only("RestoreType", "P", &["full-copy"], "only Aurora has clones"),
    refused(&["ServerlessV2ScalingConfiguration"], SETS, "only Aurora has Serverless, so choose an instance class"),
];

/// Declares cluster-level request parameters that are refused on a cluster's instance, with AWS's messages.
macro_rules! of_the_cluster {
    ($($names:expr => $what:literal,)*) => {&[$(
        refused($names, "C", concat!("The requested DB Instance will be a member of a DB Cluster. Set ", $what, " for the DB Cluster.")),
        refused($names, "M", concat!(
            "The specified DB Instance is a member of a cluster. Modify ", $what, " for the DB Cluster using the ModifyDbCluster API."
        )),
    )*]};
}

const OF_THE_CLUSTER: &[RequestParameterSpec] = of_the_cluster! {
    &["BackupRetentionPeriod"] => "backup retention period",
    &["DBName"] => "database name",
    &["DBPortNumber", "Port"] => "port",
    &["DeletionProtection"] => "deletion protection",
    &["EnableIAMDatabaseAuthentication"] => "IAM authentication",
    &["ManageMasterUserPassword", "MasterUserPassword", "RotateMasterUserPassword"] => "master user password",
    &["MasterUsername"] => "master user name",
    &["PreferredBackupWindow"] => "backup window",
    &["VpcSecurityGroupIds"] => "vpc security group",
};

#[rustfmt::skip]
const AURORA_INSTANCE: &[RequestParameterSpec] = &[
    refused(&["AllocatedStorage", "Iops", "MaxAllocatedStorage", "StorageThroughput"], "CM", GROWS),
    flag("AutoMinorVersionUpgrade", "CM").or("true").recorded(),
    flag("CopyTagsToSnapshot", "CM").inherited().recorded(),
    // These have no effect on a cluster's instance: version, secret, snapshots and backups belong to the cluster.
    accepted_and_ignored(&[
        "AllowMajorVersionUpgrade", "DeleteAutomatedBackups", "EngineLifecycleSupport", "MasterUserSecretKmsKeyId",
        "SkipFinalSnapshot", "TagSpecifications",
    ], "CMD"),
    checked("DBInstanceClass", "CM", |name| if name == SERVERLESS_CLASS { Ok(()) } else { known_class(name) }).inherited().pending(),
    refused(&["MultiAZ"], "CM", "add a DB instance in another zone"),
    number("PromotionTier", "CM", 0, 15).or("1").called("promotion tier"),
    acted(&["StorageEncrypted"], "C"),
    only("StorageType", "CM", AURORA_STORAGE, "set the storage type for the DB cluster"),
];
