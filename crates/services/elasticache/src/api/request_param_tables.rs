//! ElastiCache's request parameters: a table for each kind of resource. `quorate_wire::parameter_tables` explains the rows.

use quorate_wire::holder;
use quorate_wire::parameter_tables::{
    RequestParameterSpec, RequestParameterTable, accepted_and_ignored, acted, any, checked, flag,
    list, number, only, recorded, refused, text, words,
};

use crate::model::{CacheApiResourceKind, CacheSettings, PendingChanges};
use crate::offerings::find_node_type;

const PAGE: &[&str] = &["Marker", "MaxRecords"];

/// The table of request parameters for this kind of cache.
#[must_use]
pub fn table_of(kind: CacheApiResourceKind) -> &'static RequestParameterTable {
    match kind {
        CacheApiResourceKind::ReplicationGroup => &TABLES[0],
        CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => &TABLES[1],
    }
}

fn is_node_type(name: &str) -> Result<(), String> {
    match find_node_type(name) {
        Some(_) => Ok(()),
        None => Err(format!("Invalid Cache Node Type: {name}.")),
    }
}

/// The request parameters that replication groups and cache clusters have in common.
#[rustfmt::skip]
const CACHES: &[RequestParameterSpec] = &[
    acted(&["ApplyImmediately"], "M"),
    flag("AutoMinorVersionUpgrade", "CM").or("true").recorded(),
    checked("CacheNodeType", "CM", is_node_type).inherited().pending(),
    acted(&["CacheParameterGroupName", "Engine", "EngineVersion", "PreferredMaintenanceWindow", "SnapshotWindow"], "CM"),
    list("CacheSecurityGroupNames", "CM", "CacheSecurityGroupName").recorded(),
    recorded(&["CacheSubnetGroupName"], "C").or("default"),
    acted(&["FinalSnapshotIdentifier"], "D"),
    only("IpDiscovery", "CM", &["ipv4"], "endpoints have IPv4 addresses").in_response(),
    acted(&["LogDeliveryConfigurations"], "CM"),
    acted(PAGE, "L"),
    only("NetworkType", "C", &["ipv4"], "endpoints have IPv4 addresses").in_response(),
    text("NotificationTopicArn", "CM").hidden(),
    words("NotificationTopicStatus", "M", &["active", "inactive"]).or("active").hidden(),
    acted(&["Port", "SnapshotName", "Tags", "TransitEncryptionEnabled"], "C"),
    list("SecurityGroupIds", "CM", "SecurityGroupId"),
    refused(&["SnapshotArns"], "C", "name a snapshot of this region in SnapshotName"),
    number("SnapshotRetentionLimit", "CM", 0, 35).or("0").hidden(),
];

#[rustfmt::skip]
const GROUPS: &[RequestParameterSpec] = &[
    acted(&["ApplyImmediately"], "IH"),
    flag("AtRestEncryptionEnabled", "C"),
    acted(&[
        "AuthToken", "AutomaticFailoverEnabled", "ClusterMode", "Durability", "MultiAZEnabled", "TransitEncryptionEnabled",
        "TransitEncryptionMode",
    ], "CM"),
    acted(&["AuthTokenUpdateStrategy", "PrimaryClusterId", "RemoveUserGroups", "UserGroupIdsToAdd", "UserGroupIdsToRemove"], "M"),
    recorded(&["DataTieringEnabled"], "C"),
    refused(&["GlobalReplicationGroupId"], "C", "global datastores are not offered, so leave it out"),
    text("KmsKeyId", "C"),
    acted(&["NewReplicaCount", "ReplicaConfiguration", "ReplicasToRemove"], "I"),
    acted(&[
        "NodeGroupConfiguration", "NumCacheClusters", "NumNodeGroups", "PreferredCacheClusterAZs", "ReplicasPerNodeGroup",
        "UserGroupIds",
    ], "C"),
    acted(&["NodeGroupCount", "NodeGroupsToRemove", "NodeGroupsToRetain", "ReshardingConfiguration"], "H"),
    acted(&["NodeGroupId"], "F"),
    // AWS documents `NodeGroupId` as unused in `ModifyReplicationGroup`.
    accepted_and_ignored(&["NodeGroupId"], "M"),
    refused(&["PrimaryClusterId"], "C", "take a snapshot of that cluster and name it in SnapshotName"),
    text("ReplicationGroupDescription", "CM").in_response_as("Description"),
    acted(&["ReplicationGroupId"], "*"),
    refused(&["RetainPrimaryCluster"], "D", "take a snapshot with FinalSnapshotIdentifier instead"),
    acted(&["ServerlessCacheSnapshotName"], "C"),
    text("SnapshottingClusterId", "M").hidden(),
];

#[rustfmt::skip]
const CLUSTERS: &[RequestParameterSpec] = &[
    acted(&["AuthToken", "NumCacheNodes", "PreferredAvailabilityZone", "PreferredAvailabilityZones", "ReplicationGroupId"], "C"),
    refused(&["AuthToken", "AuthTokenUpdateStrategy"], "M", "only a replication group has a token, so create one from a snapshot"),
    words("AZMode", "CM", &["single-az", "cross-az"]).or("cross-az").recorded().hidden(),
    acted(&["CacheClusterId"], "*"),
    acted(&["CacheNodeIdsToReboot"], "B"),
    acted(&["CacheNodeIdsToRemove", "NewAvailabilityZones", "NumCacheNodes"], "M"),
    refused(&["OutpostMode", "PreferredOutpostArn", "PreferredOutpostArns"], "C", "Outposts are not offered, so leave it out"),
    any("ScaleConfig", "M"),
    acted(&["ShowCacheClustersNotInReplicationGroups", "ShowCacheNodeInfo"], "L"),
];

/// The tables of request parameters, one for each kind of resource.
#[rustfmt::skip]
pub static TABLES: [RequestParameterTable; 9] = [
    RequestParameterTable::new("replication groups", &[
        ('C', "CreateReplicationGroup"), ('M', "ModifyReplicationGroup"), ('D', "DeleteReplicationGroup"), ('L', "DescribeReplicationGroups"),
        ('I', "IncreaseReplicaCount"), ('I', "DecreaseReplicaCount"), ('H', "ModifyReplicationGroupShardConfiguration"), ('F', "TestFailover"),
    ], &[GROUPS, CACHES]),
    RequestParameterTable::new("cache clusters", &[
        ('C', "CreateCacheCluster"), ('M', "ModifyCacheCluster"), ('D', "DeleteCacheCluster"), ('L', "DescribeCacheClusters"), ('B', "RebootCacheCluster"),
    ], &[CLUSTERS, CACHES]),
    RequestParameterTable::new("snapshots of caches", &[('C', "CreateSnapshot"), ('L', "DescribeSnapshots"), ('Y', "CopySnapshot"), ('D', "DeleteSnapshot")], &[&[
        acted(&["SnapshotName"], "CLD"), acted(&["CacheClusterId", "ReplicationGroupId"], "CL"), acted(&["Tags"], "CY"),
        acted(&["SourceSnapshotName", "TargetSnapshotName"], "Y"), acted(&["ShowNodeGroupConfig", "SnapshotSource"], "L"), acted(PAGE, "L"),
        text("KmsKeyId", "CY"),
        refused(&["TargetBucket"], "Y", "snapshots are in the region's archive, so leave it out"),
    ]]),
    RequestParameterTable::new("serverless caches", &[
        ('C', "CreateServerlessCache"), ('M', "ModifyServerlessCache"), ('D', "DeleteServerlessCache"), ('L', "DescribeServerlessCaches"),
    ], &[&[
        acted(&["ServerlessCacheName"], "*"), acted(&["MaxResults", "NextToken"], "L"), acted(&["FinalSnapshotName"], "D"), acted(&[
            "RemoveUserGroup",
        ], "M"),
        acted(&["CacheUsageLimits", "DailySnapshotTime", "Description", "Engine", "MajorEngineVersion", "UserGroupId"], "CM"),
        acted(&["SnapshotArnsToRestore", "Tags"], "C"),
        only("ConnectionType", "C", &["vpc"], "the gateway's address decides who reaches an endpoint").in_response(),
        refused(&["Integrations"], "C", "integrations are not offered, so leave it out"),
        text("KmsKeyId", "C"),
        only("NetworkType", "C", &["ipv4"], "endpoints have IPv4 addresses").in_response(),
        list("SecurityGroupIds", "CM", "SecurityGroupId"),
        number("SnapshotRetentionLimit", "CM", 0, 35).or("0"),
        list("SubnetIds", "C", "SubnetId").recorded(),
    ]]),
    RequestParameterTable::new("snapshots of serverless caches", &[
        ('C', "CreateServerlessCacheSnapshot"), ('L', "DescribeServerlessCacheSnapshots"), ('Y', "CopyServerlessCacheSnapshot"),
        ('X', "ExportServerlessCacheSnapshot"), ('D', "DeleteServerlessCacheSnapshot"),
    ], &[&[
        acted(&["ServerlessCacheSnapshotName"], "CLXD"), acted(&["ServerlessCacheName"], "CL"), acted(&["Tags"], "CY"), acted(&[
            "S3BucketName",
        ], "X"),
        acted(&["SourceServerlessCacheSnapshotName", "TargetServerlessCacheSnapshotName"], "Y"), acted(&[
            "MaxResults", "NextToken", "SnapshotType",
        ], "L"),
        text("KmsKeyId", "CY"),
    ]]),
    RequestParameterTable::new("cache parameter groups", &[
        ('C', "CreateCacheParameterGroup"), ('L', "DescribeCacheParameterGroups"), ('P', "DescribeCacheParameters"), ('M', "ModifyCacheParameterGroup"),
        ('R', "ResetCacheParameterGroup"), ('D', "DeleteCacheParameterGroup"), ('E', "DescribeEngineDefaultParameters"),
    ], &[&[
        acted(&["CacheParameterGroupName"], "CLPMRD"), acted(&["CacheParameterGroupFamily"], "CE"), acted(&["Description", "Tags"], "C"),
        acted(&["ParameterNameValues"], "MR"), acted(&["ResetAllParameters"], "R"), acted(&["Source"], "P"), acted(PAGE, "LPE"),
    ]]),
    RequestParameterTable::new("cache subnet groups", &[
        ('C', "CreateCacheSubnetGroup"), ('L', "DescribeCacheSubnetGroups"), ('M', "ModifyCacheSubnetGroup"), ('D', "DeleteCacheSubnetGroup"),
    ], &[&[
        acted(&["CacheSubnetGroupName"], "*"), acted(&["CacheSubnetGroupDescription"], "CM"), acted(&["Tags"], "C"), acted(PAGE, "L"),
        recorded(&["SubnetIds"], "CM"),
    ]]),
    RequestParameterTable::new("users and user groups", &[
        ('C', "CreateUser"), ('L', "DescribeUsers"), ('M', "ModifyUser"), ('D', "DeleteUser"),
        ('c', "CreateUserGroup"), ('l', "DescribeUserGroups"), ('m', "ModifyUserGroup"), ('d', "DeleteUserGroup"),
    ], &[&[
        acted(&["UserId"], "CLMD"), acted(&["UserGroupId"], "clmd"), acted(&["Engine"], "CLMcm"), acted(&["Tags"], "Cc"), acted(PAGE, "Ll"),
        acted(&["AccessString", "AuthenticationMode", "NoPasswordRequired", "Passwords"], "CM"), acted(&["UserName"], "C"), acted(&[
            "AppendAccessString",
        ], "M"),
        acted(&["Filters"], "L"), acted(&["UserIds"], "c"), acted(&["UserIdsToAdd", "UserIdsToRemove"], "m"),
    ]]),
    RequestParameterTable::new("tags, events and the offer", &[
        ('T', "AddTagsToResource"), ('U', "RemoveTagsFromResource"), ('t', "ListTagsForResource"), ('E', "DescribeEvents"),
        ('V', "DescribeCacheEngineVersions"), ('N', "ListAllowedNodeTypeModifications"),
    ], &[&[
        acted(&["ResourceName"], "TUt"), acted(&["Tags"], "T"), acted(&["TagKeys"], "U"), acted(PAGE, "EV"),
        acted(&["Duration", "EndTime", "SourceIdentifier", "SourceType", "StartTime"], "E"),
        acted(&["CacheParameterGroupFamily", "DefaultOnly", "Engine", "EngineVersion"], "V"), acted(&["CacheClusterId", "ReplicationGroupId"], "N"),
    ]]),
];

/// The request parameters of snapshots.
pub(crate) static SNAPSHOTS: &RequestParameterTable = &TABLES[2];
/// The request parameters of serverless caches.
pub static SERVERLESS: &RequestParameterTable = &TABLES[3];
/// The request parameters of serverless caches' snapshots.
pub(crate) static SERVERLESS_SNAPSHOTS: &RequestParameterTable = &TABLES[4];

holder!(CacheSettings as it {
    "AtRestEncryptionEnabled" => it.at_rest_encryption,
    "AutoMinorVersionUpgrade" => it.auto_minor_version_upgrade,
    "CacheNodeType" => it.node_type,
    "CacheSubnetGroupName" => it.subnet_group,
    "KmsKeyId" => it.kms_key,
    "NotificationTopicArn" => it.notification_topic_arn,
    "ReplicationGroupDescription" => it.description,
    "SecurityGroupIds" => it.security_groups,
    "SnapshotRetentionLimit" => it.snapshot_retention_days,
    "SnapshottingClusterId" => it.snapshotting_cluster,
    _ => it.others,
} computed {
    "LogDeliveryConfigurations" => it.log_delivery.iter().map(|log| log.log_type.clone()).collect::<Vec<_>>(),
});

holder!(PendingChanges as it {
    "CacheNodeType" => it.node_type,
});
