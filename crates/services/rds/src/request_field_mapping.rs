//! Which field of a record holds which request parameter. A parameter that is only stored needs no line here: it is kept in the
//! record's `others` field.

use quorate_wire::holder;

use crate::clusters::model::{
    ClusterMember, ClusterSettings, PendingClusterChanges, PendingMemberChanges,
};
use crate::model::{InstanceSettings, PendingChanges, StoredOptions};

holder!(InstanceSettings as it {
    "AllocatedStorage" => it.allocated_storage_gib,
    "AutoMinorVersionUpgrade" => it.auto_minor_version_upgrade,
    "BackupRetentionPeriod" => it.backup_retention_days,
    "CopyTagsToSnapshot" => it.copy_tags_to_snapshot,
    "DBClusterParameterGroupName" => it.parameter_group,
    "DBInstanceClass" | "DBClusterInstanceClass" => it.class,
    "DBName" | "DatabaseName" => it.db_name,
    "DBSubnetGroupName" => it.subnet_group,
    "DeletionProtection" => it.deletion_protection,
    "EnableIAMDatabaseAuthentication" => it.iam_authentication,
    "Engine" => it.engine,
    "Iops" => it.iops,
    "MasterUsername" => it.master_username,
    "MaxAllocatedStorage" => it.max_allocated_storage_gib,
    "MultiAZ" => it.multi_az,
    "PreferredBackupWindow" => it.backup_window,
    "PreferredMaintenanceWindow" => it.maintenance_window,
    "PubliclyAccessible" => it.publicly_accessible,
    "StorageEncrypted" => it.storage_encrypted,
    "StorageType" => it.storage_type,
    "VpcSecurityGroupIds" => it.security_groups,
    _ => it.recorded,
} computed {
    "EngineVersion" => it.reported_version().to_owned(),
});

holder!(PendingChanges as it {
    "DBInstanceClass" | "DBClusterInstanceClass" => it.class,
    "EnableIAMDatabaseAuthentication" => it.iam_authentication,
    "MultiAZ" => it.multi_az,
});

holder!(ClusterSettings as it {
    "BackupRetentionPeriod" => it.backup_retention_days,
    "CopyTagsToSnapshot" => it.copy_tags_to_snapshot,
    "DBClusterParameterGroupName" => it.parameter_group,
    "DBSubnetGroupName" => it.subnet_group,
    "DatabaseName" => it.database_name,
    "EnableHttpEndpoint" => it.http_endpoint,
    "DeletionProtection" => it.deletion_protection,
    "EnableIAMDatabaseAuthentication" => it.iam_authentication,
    "Engine" => it.engine,
    "MasterUsername" => it.master_username,
    "PreferredBackupWindow" => it.backup_window,
    "PreferredMaintenanceWindow" => it.maintenance_window,
    "StorageEncrypted" => it.storage_encrypted,
    "StorageType" => it.storage_type,
    "VpcSecurityGroupIds" => it.security_groups,
    _ => it.recorded,
} computed {
    "EngineVersion" => it.reported_version().to_owned(),
});

holder!(PendingClusterChanges as it {
    "EnableIAMDatabaseAuthentication" => it.iam_authentication,
});

holder!(ClusterMember as it {
    "AutoMinorVersionUpgrade" => it.auto_minor_version_upgrade,
    "CopyTagsToSnapshot" => it.copy_tags_to_snapshot,
    "DBInstanceClass" => it.class,
    "PromotionTier" => it.promotion_tier,
    "PubliclyAccessible" => it.publicly_accessible,
    _ => it.recorded,
});

holder!(PendingMemberChanges as it {
    "DBInstanceClass" => it.class,
});

holder!(StoredOptions as it {
    "CACertificateIdentifier" => it.certificate,
    "DatabaseInsightsMode" => it.insights_mode,
    "EnableCloudwatchLogsExports" => it.log_exports,
    "KmsKeyId" => it.key,
    "MonitoringInterval" => it.monitoring_interval_s,
    "MonitoringRoleArn" => it.monitoring_role,
    _ => it.others,
} computed {
    "EnablePerformanceInsights" => it.performance_insights.is_some(),
    "PerformanceInsightsKMSKeyId" => it.performance_insights.as_ref().and_then(|insights| insights.key.clone()),
    "PerformanceInsightsRetentionPeriod" => it.performance_insights.as_ref().map(|insights| insights.retention_days),
    "TagSpecifications" => it.backup_tags.iter().map(|tag| tag.key.clone()).collect::<Vec<_>>(),
});
