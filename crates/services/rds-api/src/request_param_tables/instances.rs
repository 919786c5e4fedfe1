//! The parameters of requests about DB instances.

use quorate_wire::parameter_tables::{
    RequestParameterSpec, RequestParameterTable, accepted_and_ignored, acted, flag, number, only,
    recorded, refused, text, words,
};

use super::shared::{self, INSIGHTS_MODES, MONITORING_INTERVALS, SECURITY_GROUPS, SETS, class};

#[rustfmt::skip]
const ACTIONS: &[(char, &str)] = &[
    ('C', "CreateDBInstance"), ('M', "ModifyDBInstance"), ('R', "CreateDBInstanceReadReplica"), ('D', "DeleteDBInstance"),
    ('S', "RestoreDBInstanceFromDBSnapshot"), ('P', "RestoreDBInstanceToPointInTime"), ('L', "DescribeDBInstances"),
    ('O', "PromoteReadReplica"), ('B', "RebootDBInstance"), ('A', "StartDBInstance"), ('Z', "StopDBInstance"),
];

/// The request parameters of standalone DB instances.
pub static INSTANCES: RequestParameterTable =
    RequestParameterTable::new("DB instances", ACTIONS, &[ROWS, OF_ENGINE, shared::ROWS]);

#[rustfmt::skip]
pub(super) const ROWS: &[RequestParameterSpec] = &[
    refused(&["AdditionalStorageVolumes"], SETS, "raise AllocatedStorage instead"),
    only("AutomationMode", "M", &["full"], "RDS Custom is not offered"),
    acted(&["AvailabilityZone"], "CRSP"),
    number("BackupRetentionPeriod", "CMSPO", 0, 35).or("1").inherited().called("backup retention period"),
    only("BackupTarget", "CRSP", &["region"], "backups go to the region's archive").in_response(),
    // This flag has no effect: no certificate is replaced, so no restart is needed.
    accepted_and_ignored(&["CertificateRotationRestart"], "M"),
    refused(&["CustomIamInstanceProfile"], "CRSP", "RDS Custom is not offered, so leave it out"),
    text("DBCapacityReservationIdentifier", "CMRSPA").recorded(),
    acted(&["DBClusterIdentifier"], "C"),
    acted(&["DBClusterSnapshotIdentifier"], "S"),
    class("DBInstanceClass"),
    acted(&["DBInstanceIdentifier"], "CMRSDLOBAZ"),
    acted(&["DBName"], "C").in_response(),
    // AWS uses this parameter in a restore for Oracle and SQL Server alone.
    accepted_and_ignored(&["DBName"], "SP"),
    acted(&["DBParameterGroupName", "DBSubnetGroupName", "LicenseModel", "OptionGroupName"], SETS),
    acted(&["DBPortNumber", "NewDBInstanceIdentifier"], "M"),
    refused(&["DBSecurityGroups"], "CM", "use VpcSecurityGroupIds"),
    acted(&["DBSnapshotIdentifier"], "SZ"),
    refused(&["DedicatedLogVolume"], SETS, "the log is on the node's disk, so leave it out").in_response(),
    recorded(&["DetachFromDBCapacityReservation"], "Z"),
    refused(&["DisableDomain", "DomainDnsIps", "DomainFqdn"], SETS, "directories are not offered, so use passwords or IAM authentication"),
    // These parameters have no effect: they only qualify unsupported parameters, or request the only supported state.
    accepted_and_ignored(&["DomainAuthSecretArn", "DomainOu", "ResumeFullAutomationModeMinutes", "UseDefaultProcessorFeatures"], SETS),
    refused(&["EnableCustomerOwnedIp"], SETS, "Outposts are not offered, so leave it out").in_response_as("CustomerOwnedIpEnabled"),
    acted(&["ForceFailover"], "B"),
    acted(&["MaxAllocatedStorage"], SETS).in_response(),
    flag("MultiAZ", SETS).pending(),
    refused(&["MultiTenant"], "CM", "it is for Oracle, so leave it out").in_response(),
    refused(&["NcharCharacterSetName", "TdeCredentialArn", "TdeCredentialPassword"], SETS, "it is for Oracle, so leave it out"),
    acted(&["Port"], "CRSP"),
    refused(&["ProcessorFeatures"], SETS, "choose another DBInstanceClass"),
    // `PromotionTier` has no effect on a standalone DB instance. AWS uses it only for the instances of Aurora clusters.
    accepted_and_ignored(&["PromotionTier"], "CM"),
    only("ReplicaMode", "MR", &["open-read-only"], "every replica serves reads"),
    acted(&["RestoreTime", "SourceDBInstanceAutomatedBackupsArn", "SourceDbiResourceId", "TargetDBInstanceIdentifier"], "P"),
    acted(&["SourceDBClusterIdentifier"], "R"),
    acted(&["SourceDBInstanceIdentifier"], "RP"),
    number("StorageThroughput", SETS, 0, 4_000).or("125").inherited().recorded().hidden(),
    refused(&["Timezone"], "C", "set the time zone in the parameter group"),
    refused(&["UpgradeStorageConfig"], "R", "there is one configuration of storage, so leave it out"),
];

/// The request parameters that DB instances share with Multi-AZ DB clusters, which the catalog stores as instances.
#[rustfmt::skip]
pub(super) const OF_ENGINE: &[RequestParameterSpec] = &[
    acted(&["AllocatedStorage"], SETS).in_response(),
    flag("AutoMinorVersionUpgrade", SETS).or("true").inherited(),
    flag("CopyTagsToSnapshot", SETS),
    words("DatabaseInsightsMode", "CMR", INSIGHTS_MODES).or("standard").recorded().called("database insights mode"),
    recorded(&["Iops"], SETS).in_response(),
    words("MonitoringInterval", SETS, MONITORING_INTERVALS).or("0").recorded().called("monitoring interval"),
    text("MonitoringRoleArn", SETS).recorded(),
    flag("PubliclyAccessible", SETS).inherited().recorded(),
    recorded(&["StorageType"], SETS).or("gp2").in_response(),
    recorded(&["TagSpecifications"], "CMRSPO"),
    SECURITY_GROUPS.inherited(),
];
