//! The parameters of requests about everything but DB instances and DB clusters.

use quorate_wire::parameter_tables::{
    RequestParameterTable, accepted_and_ignored, acted, only, recorded, refused,
};

use super::shared::PAGE;

/// The tables of request parameters for RDS's remaining actions. The action's name alone selects one of them.
#[rustfmt::skip]
pub static OTHERS: [RequestParameterTable; 14] = [
    RequestParameterTable::new("snapshots", &[
        ('C', "CreateDBSnapshot"), ('L', "DescribeDBSnapshots"), ('Y', "CopyDBSnapshot"), ('D', "DeleteDBSnapshot"),
        ('D', "DescribeDBSnapshotAttributes"), ('A', "ModifyDBSnapshotAttribute"), ('M', "ModifyDBSnapshot"),
        ('c', "CreateDBClusterSnapshot"), ('l', "DescribeDBClusterSnapshots"), ('y', "CopyDBClusterSnapshot"), ('d', "DeleteDBClusterSnapshot"),
        ('d', "DescribeDBClusterSnapshotAttributes"), ('a', "ModifyDBClusterSnapshotAttribute"),
    ], &[&[
        acted(&["EngineVersion"], "M"), refused(&["OptionGroupName"], "M", "name the option group in the restore"),
        acted(&["DBSnapshotIdentifier"], "CLDAM"), acted(&["DBClusterSnapshotIdentifier"], "clda"),
        acted(&["DBInstanceIdentifier"], "CL"), acted(&["DBClusterIdentifier"], "cl"),
        acted(&["DbiResourceId"], "L"), acted(&["DbClusterResourceId"], "l"),
        acted(&["OptionGroupName", "SourceDBSnapshotIdentifier", "TargetDBSnapshotIdentifier"], "Y"),
        acted(&["SourceDBClusterSnapshotIdentifier", "TargetDBClusterSnapshotIdentifier"], "y"),
        acted(&["CopyTags"], "Yy"), acted(&["Tags"], "CYcy"), acted(&["SnapshotType"], "Ll"), acted(PAGE, "Ll"),
        recorded(&["AttributeName", "ValuesToAdd", "ValuesToRemove"], "Aa"),
        // These parameters have no effect: there is only one account, which owns all snapshots and their option groups.
        accepted_and_ignored(&["IncludePublic", "IncludeShared"], "Ll"), accepted_and_ignored(&["CopyOptionGroup", "TagSpecifications"], "Y"),
        // `PreSignedUrl` and `SourceRegion` have no effect. The source snapshot's ARN names its region, and the link between the
        // regions authenticates the request.
        acted(&["KmsKeyId"], "Yy"), accepted_and_ignored(&["PreSignedUrl", "SourceRegion"], "Yy"),
        refused(&["SnapshotAvailabilityZone", "TargetCustomAvailabilityZone"], "Y", "snapshots are in the region's archive, so leave it out"),
        only("SnapshotTarget", "Y", &["region"], "snapshots are in the region's archive"),
    ]]),
    RequestParameterTable::new("automated backups", &[('L', "DescribeDBInstanceAutomatedBackups"), ('D', "DeleteDBInstanceAutomatedBackup")], &[&[
        acted(&["DBInstanceAutomatedBackupsArn", "DbiResourceId"], "*"), acted(&["DBInstanceIdentifier"], "L"), acted(PAGE, "L"),
    ]]),
    RequestParameterTable::new("replicated backups", &[
        ('A', "StartDBInstanceAutomatedBackupsReplication"), ('Z', "StopDBInstanceAutomatedBackupsReplication"),
    ], &[&[
        acted(&["SourceDBInstanceArn"], "*"), acted(&["BackupRetentionPeriod", "Tags"], "A"),
        acted(&["KmsKeyId"], "A"), accepted_and_ignored(&["PreSignedUrl", "SourceRegion"], "A"),
    ]]),
    RequestParameterTable::new("custom endpoints", &[
        ('C', "CreateDBClusterEndpoint"), ('L', "DescribeDBClusterEndpoints"), ('M', "ModifyDBClusterEndpoint"), ('D', "DeleteDBClusterEndpoint"),
    ], &[&[
        acted(&["DBClusterEndpointIdentifier"], "*"), acted(&["DBClusterIdentifier"], "CL"), acted(&["Tags"], "C"), acted(PAGE, "L"),
        acted(&["EndpointType", "ExcludedMembers", "StaticMembers"], "CM"),
    ]]),
    RequestParameterTable::new("parameter groups", &[
        ('C', "CreateDBParameterGroup"), ('Y', "CopyDBParameterGroup"), ('L', "DescribeDBParameterGroups"), ('P', "DescribeDBParameters"),
        ('M', "ModifyDBParameterGroup"), ('R', "ResetDBParameterGroup"), ('D', "DeleteDBParameterGroup"), ('E', "DescribeEngineDefaultParameters"),
        ('c', "CreateDBClusterParameterGroup"), ('y', "CopyDBClusterParameterGroup"), ('l', "DescribeDBClusterParameterGroups"),
        ('p', "DescribeDBClusterParameters"), ('m', "ModifyDBClusterParameterGroup"), ('r', "ResetDBClusterParameterGroup"),
        ('d', "DeleteDBClusterParameterGroup"), ('E', "DescribeEngineDefaultClusterParameters"),
    ], &[&[
        acted(&["DBParameterGroupName"], "CLPMRD"), acted(&["DBClusterParameterGroupName"], "clpmrd"),
        acted(&["SourceDBParameterGroupIdentifier", "TargetDBParameterGroupDescription", "TargetDBParameterGroupIdentifier"], "Y"),
        acted(&[
            "SourceDBClusterParameterGroupIdentifier", "TargetDBClusterParameterGroupDescription",
            "TargetDBClusterParameterGroupIdentifier",
        ], "y"),
        acted(&["DBParameterGroupFamily"], "CcE"), acted(&["Description"], "Cc"), acted(&["Tags"], "CcYy"), acted(PAGE, "LlPpE"),
        acted(&["Parameters"], "MmRr"), acted(&["ResetAllParameters"], "Rr"), acted(&["Source"], "Pp"),
    ]]),
    RequestParameterTable::new("option groups", &[
        ('C', "CreateOptionGroup"), ('L', "DescribeOptionGroups"), ('O', "DescribeOptionGroupOptions"), ('M', "ModifyOptionGroup"), ('D', "DeleteOptionGroup"),
    ], &[&[
        acted(&["OptionGroupName"], "CLMD"), acted(&["EngineName", "MajorEngineVersion"], "CLO"), acted(&["OptionGroupDescription", "Tags"], "C"),
        acted(&["OptionsToInclude", "OptionsToRemove"], "M"), acted(PAGE, "LO"),
        // The only option, the audit plugin, needs no restart, so it never waits for the maintenance window.
        accepted_and_ignored(&["ApplyImmediately"], "M"),
    ]]),
    RequestParameterTable::new("subnet groups", &[
        ('C', "CreateDBSubnetGroup"), ('L', "DescribeDBSubnetGroups"), ('M', "ModifyDBSubnetGroup"), ('D', "DeleteDBSubnetGroup"),
    ], &[&[
        acted(&["DBSubnetGroupName"], "*"), acted(&["DBSubnetGroupDescription"], "CM"), acted(&["Tags"], "C"), acted(PAGE, "L"),
        recorded(&["SubnetIds"], "CM"),
    ]]),
    RequestParameterTable::new("roles and activity streams", &[
        ('I', "AddRoleToDBInstance"), ('I', "RemoveRoleFromDBInstance"), ('C', "AddRoleToDBCluster"), ('C', "RemoveRoleFromDBCluster"),
        ('A', "StartActivityStream"), ('Z', "StopActivityStream"),
    ], &[&[
        acted(&["DBInstanceIdentifier"], "I"), acted(&["DBClusterIdentifier"], "C"), acted(&["ResourceArn"], "AZ"),
        recorded(&["FeatureName", "RoleArn"], "IC"), recorded(&["KmsKeyId", "Mode"], "A"),
        // These have no effect: an activity stream restarts nothing, and native audit fields exist only in Oracle and SQL Server.
        accepted_and_ignored(&["ApplyImmediately"], "AZ"), accepted_and_ignored(&["EngineNativeAuditFieldsIncluded"], "A"),
    ]]),
    RequestParameterTable::new("proxies", &[
        ('C', "CreateDBProxy"), ('L', "DescribeDBProxies"), ('M', "ModifyDBProxy"), ('D', "DeleteDBProxy"),
        ('c', "CreateDBProxyEndpoint"), ('l', "DescribeDBProxyEndpoints"), ('m', "ModifyDBProxyEndpoint"), ('d', "DeleteDBProxyEndpoint"),
        ('G', "ModifyDBProxyTargetGroup"), ('g', "DescribeDBProxyTargetGroups"), ('g', "DescribeDBProxyTargets"),
        ('R', "RegisterDBProxyTargets"), ('R', "DeregisterDBProxyTargets"),
    ], &[&[
        // AWS documents `Filters` as not supported for the `Describe` actions of DB proxies.
        accepted_and_ignored(&["Filters"], "Llg"), acted(PAGE, "Llg"),
        acted(&["DBProxyName"], "CLMDclGgR"), acted(&["DBProxyEndpointName"], "clmd"), acted(&["TargetGroupName"], "GgR"), acted(&["Tags"], "Cc"),
        acted(&["EngineFamily"], "C"), acted(&["Auth", "DebugLogging", "IdleClientTimeout", "RequireTLS", "RoleArn"], "CM"), acted(&[
            "NewDBProxyName",
        ], "M"),
        acted(&["TargetRole"], "c"), acted(&["NewDBProxyEndpointName"], "m"), acted(&["ConnectionPoolConfig"], "G"),
        acted(&["DBClusterIdentifiers", "DBInstanceIdentifiers"], "R"),
        recorded(&["VpcSubnetIds"], "Cc"), acted(&["VpcSecurityGroupIds"], "Ccm"), acted(&["SecurityGroups"], "M"),
        only("DefaultAuthScheme", "CM", &["NONE"], "give each user a secret, with IAMAuth REQUIRED"),
        only("EndpointNetworkType", "Cc", &["IPV4"], "a region has one network"),
        only("TargetConnectionNetworkType", "C", &["IPV4"], "a region has one network"),
        only("NewName", "G", &["default"], "the default target group keeps its name"),
    ]]),
    RequestParameterTable::new("blue/green deployments", &[
        ('C', "CreateBlueGreenDeployment"), ('L', "DescribeBlueGreenDeployments"), ('S', "SwitchoverBlueGreenDeployment"), ('D', "DeleteBlueGreenDeployment"),
    ], &[&[
        acted(&["BlueGreenDeploymentIdentifier"], "LSD"), acted(PAGE, "L"), acted(&["SwitchoverTimeout"], "S"), acted(&["DeleteTarget"], "D"),
        acted(&[
            "BlueGreenDeploymentName", "Source", "Tags", "TargetAllocatedStorage", "TargetDBClusterParameterGroupName",
            "TargetDBInstanceClass", "TargetDBParameterGroupName", "TargetEngineVersion",
        ], "C"),
        recorded(&["TargetIops", "TargetStorageType"], "C"),
        // `UpgradeTargetStorageConfig` has no effect: Quorate has only one storage layout.
        accepted_and_ignored(&["UpgradeTargetStorageConfig"], "C"),
        refused(&["TargetResourceConfigurations", "TargetStorageThroughput"], "C", "modify the green side once it is available"),
    ]]),
    RequestParameterTable::new("global clusters", &[
        ('C', "CreateGlobalCluster"), ('L', "DescribeGlobalClusters"), ('M', "ModifyGlobalCluster"), ('D', "DeleteGlobalCluster"),
        ('R', "RemoveFromGlobalCluster"), ('S', "SwitchoverGlobalCluster"), ('F', "FailoverGlobalCluster"),
    ], &[&[
        acted(&["GlobalClusterIdentifier"], "*"), acted(PAGE, "L"), acted(&["DeletionProtection", "EngineVersion"], "CM"), acted(&[
            "NewGlobalClusterIdentifier",
        ], "M"),
        acted(&["DatabaseName", "Engine", "SourceDBClusterIdentifier", "StorageEncrypted", "Tags"], "C"), recorded(&["EngineLifecycleSupport"], "C"),
        acted(&["DbClusterIdentifier"], "R"), acted(&["TargetDbClusterIdentifier"], "SF"), acted(&["AllowDataLoss", "Switchover"], "F"),
        // `AllowMajorVersionUpgrade` has no effect, because only a global cluster without members can change its version.
        accepted_and_ignored(&["AllowMajorVersionUpgrade"], "M"),
    ]]),
    RequestParameterTable::new("the Data API", &[('E', "EnableHttpEndpoint"), ('E', "DisableHttpEndpoint")], &[&[acted(&["ResourceArn"], "E")]]),
    RequestParameterTable::new("event subscriptions", &[
        ('C', "CreateEventSubscription"), ('L', "DescribeEventSubscriptions"), ('M', "ModifyEventSubscription"), ('D', "DeleteEventSubscription"),
        ('I', "AddSourceIdentifierToSubscription"), ('I', "RemoveSourceIdentifierFromSubscription"),
    ], &[&[
        acted(&["SubscriptionName"], "*"), acted(&["Tags"], "C"), acted(PAGE, "L"),
        acted(&["Enabled", "EventCategories", "SnsTopicArn", "SourceType"], "CM"), acted(&["SourceIds"], "C"), acted(&["SourceIdentifier"], "I"),
    ]]),
    RequestParameterTable::new("tags, logs, events, maintenance and the offer", &[
        ('T', "AddTagsToResource"), ('U', "RemoveTagsFromResource"), ('t', "ListTagsForResource"), ('F', "DescribeDBLogFiles"),
        ('f', "DownloadDBLogFilePortion"), ('E', "DescribeEvents"), ('e', "DescribeEventCategories"), ('W', "DescribePendingMaintenanceActions"),
        ('w', "ApplyPendingMaintenanceAction"), ('V', "DescribeDBEngineVersions"), ('O', "DescribeOrderableDBInstanceOptions"),
        ('A', "DescribeCertificates"),
    ], &[&[
        // AWS documents `Filters` as not supported for `ListTagsForResource`, `DescribeEvents` and `DescribeEventCategories`.
        accepted_and_ignored(&["Filters"], "tEe"), acted(PAGE, "FEWVOA"),
        acted(&["ResourceName"], "TUt"), acted(&["Tags"], "T"), acted(&["TagKeys"], "U"),
        acted(&["DBInstanceIdentifier"], "Ff"), acted(&["FileLastWritten", "FileSize", "FilenameContains"], "F"), acted(&[
            "LogFileName", "Marker", "NumberOfLines",
        ], "f"),
        acted(&["SourceType"], "Ee"), acted(&["Duration", "EndTime", "EventCategories", "SourceIdentifier", "StartTime"], "E"),
        acted(&["ResourceIdentifier"], "Ww"), acted(&["ApplyAction", "OptInType"], "w"),
        acted(&["Engine", "EngineVersion"], "VO"), acted(&["DBParameterGroupFamily", "DefaultOnly"], "V"),
        // These flags have no effect: no version is deprecated, and only Oracle and SQL Server list character sets and time zones.
        accepted_and_ignored(&["IncludeAll", "ListSupportedCharacterSets", "ListSupportedTimezones"], "V"),
        acted(&["AvailabilityZoneGroup", "DBInstanceClass", "LicenseModel", "Vpc"], "O"),
        acted(&["CertificateIdentifier"], "A"),
    ]]),
];
