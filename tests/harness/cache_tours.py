"""A tour that calls every action of ElastiCache with all the members that it takes."""

import datetime

from .caches import Caches
from .clocks import far_window
from .models import Tour
from .serverless_caches import ServerlessCaches
from .tours import NOW, TAGS, TOPIC, tour_tags

LOGS = {"LogType": "slow-log", "LogFormat": "json", "DestinationType": "cloudwatch-logs", "Enabled": True}
CACHE_VALUES = {
    "ApplyImmediately": True,
    "AtRestEncryptionEnabled": True,
    "AutoMinorVersionUpgrade": False,
    "CacheNodeType": "cache.t3.micro",
    "CacheSecurityGroupNames": ["classic"],
    "CacheSubnetGroupDescription": "some",
    "CacheSubnetGroupName": "default",
    "DataTieringEnabled": False,
    "DefaultOnly": True,
    "Description": "some",
    "Durability": "default",
    "Engine": "redis",
    "KmsKeyId": "alias/shop",
    "LogDeliveryConfigurations": [{**LOGS, "DestinationDetails": {"CloudWatchLogsDetails": {"LogGroup": "slow"}}}],
    "MaxRecords": 20,
    "NotificationTopicArn": TOPIC,
    "NotificationTopicStatus": "inactive",
    "Port": 6379,
    "PreferredMaintenanceWindow": far_window(6, weekly=True),
    "ReplicationGroupDescription": "some",
    "ScaleConfig": {"ScalePercentage": 50, "ScaleIntervalMinutes": 5},
    "SecurityGroupIds": ["sg-1"],
    "ShowCacheClustersNotInReplicationGroups": False,
    "ShowCacheNodeInfo": True,
    "ShowNodeGroupConfig": True,
    "SnapshotRetentionLimit": 2,
    "SnapshotWindow": far_window(2),
    "SubnetIds": ["subnet-a", "subnet-b"],
    "Tags": TAGS,
}
ZONES = ["us-east-1a", "us-east-1b"]
TOKEN = "a-token-of-sixteen-or-more"


def tour_cache_settings(call, family):
    group, of_family = {"CacheParameterGroupName": "own"}, {"CacheParameterGroupFamily": family}
    call("CreateCacheParameterGroup", **group, **of_family)
    call(
        "ModifyCacheParameterGroup", **group, ParameterNameValues=[{"ParameterName": "timeout", "ParameterValue": "30"}]
    )
    call("DescribeCacheParameters", **group, Source="user")
    unset = [{"ParameterName": "timeout"}]
    call("ResetCacheParameterGroup", **group, ParameterNameValues=unset, ResetAllParameters=False)
    call("DescribeCacheParameterGroups", **group)
    call("DeleteCacheParameterGroup", **group)
    call("DescribeEngineDefaultParameters", **of_family)
    for action in ("Create{}", "Modify{}", "Describe{}s", "Delete{}"):
        call(action.format("CacheSubnetGroup"), CacheSubnetGroupName="own")
    jane, team = {"UserId": "jane"}, {"UserGroupId": "team"}
    mode = {"AuthenticationMode": {"Type": "password", "Passwords": [TOKEN]}, "AccessString": "on ~* +get"}
    call("CreateUser", **jane, **mode, UserName="jane")
    call("CreateUser", UserId="joe", UserName="joe", AccessString="on", Passwords=[TOKEN], NoPasswordRequired=False)
    call("ModifyUser", **jane, **mode)
    call("ModifyUser", **jane, AppendAccessString="+set", Passwords=[TOKEN], NoPasswordRequired=False)
    call("CreateUserGroup", **team, UserIds=["default", "joe"])
    call("ModifyUserGroup", **team, UserIdsToAdd=["jane"], UserIdsToRemove=["joe"])
    call("DescribeUsers", **jane)
    call("DescribeUserGroups", **team)
    call("DeleteUser", UserId="joe")
    call("CreateUserGroup", UserGroupId="spare", UserIds=["default"])
    call("DeleteUserGroup", UserGroupId="spare")


def tour_groups_of_caches(call, caches, engine):
    one, tls = {"ReplicationGroupId": "one"}, {"TransitEncryptionEnabled": True, "TransitEncryptionMode": "required"}
    form = {**engine, **tls, "AutomaticFailoverEnabled": True, "MultiAZEnabled": True, "ClusterMode": "disabled"}
    call("CreateReplicationGroup", **one, **form, NumCacheClusters=2, PreferredCacheClusterAZs=ZONES, AuthToken=TOKEN)

    def then(action, **asked):
        caches.wait_group(asked.get("ReplicationGroupId", "one"))
        return call(action, **asked)

    token = {"AuthToken": TOKEN, "AuthTokenUpdateStrategy": "SET", "PrimaryClusterId": "one-001"}
    then("ModifyReplicationGroup", **one, **form, **token, SnapshottingClusterId="one-002", NodeGroupId="0001")
    (shown,) = then("DescribeReplicationGroups", **one)["ReplicationGroups"]
    assert (shown["EffectiveDurability"], shown["SnapshottingClusterId"]) == ("disabled", "one-002")
    then("ModifyReplicationGroup", **one, UserGroupIdsToAdd=["team"], RemoveUserGroups=False)
    then("ModifyReplicationGroup", **one, UserGroupIdsToRemove=["team"])
    shard = {"NodeGroupId": "0001", "NewReplicaCount": 2, "PreferredAvailabilityZones": ZONES[:1]}
    then("IncreaseReplicaCount", **one, ReplicaConfiguration=[shard])
    then("IncreaseReplicaCount", **one, NewReplicaCount=4)
    then("DecreaseReplicaCount", **one, ReplicasToRemove=["one-005"])
    then("DecreaseReplicaCount", **one, ReplicaConfiguration=[shard])
    then("DecreaseReplicaCount", **one, NewReplicaCount=1)
    taken = then("CreateSnapshot", **one, SnapshotName="first", KmsKeyId="alias/other")["Snapshot"]
    assert taken["KmsKeyId"] == "alias/other"
    then("TestFailover", **one, NodeGroupId="0001")
    call("DescribeSnapshots", **one, SnapshotName="first", SnapshotSource="user")
    call("CopySnapshot", SourceSnapshotName="first", TargetSnapshotName="second")
    call("ListAllowedNodeTypeModifications", **one)
    call("DescribeEvents", SourceType="replication-group", SourceIdentifier="one", Duration=60)
    call("DescribeEvents", StartTime=NOW, EndTime=NOW + datetime.timedelta(hours=1))
    tour_tags(call, shown["ARN"])
    two = {"ReplicationGroupId": "two"}
    shards = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 0, "ClusterMode": "enabled", "UserGroupIds": ["team"]}
    call(
        "CreateReplicationGroup", **two, **tls, **shards, NodeGroupConfiguration=[{"PrimaryAvailabilityZone": ZONES[0]}]
    )
    reshard = "ModifyReplicationGroupShardConfiguration"
    then(reshard, **two, NodeGroupCount=2, ReshardingConfiguration=[{"PreferredAvailabilityZones": ZONES[1:]}])
    then("DescribeReplicationGroups", **two)
    then(reshard, **two, NodeGroupCount=1, NodeGroupsToRemove=["0002"])
    call("CreateReplicationGroup", ReplicationGroupId="three", SnapshotName="first")
    then("DeleteReplicationGroup", ReplicationGroupId="three")
    then("DeleteReplicationGroup", **two)
    then("DeleteReplicationGroup", **one, FinalSnapshotIdentifier="last")


def tour_cache_clusters(call, caches, engine):
    lone, many = {"CacheClusterId": "lone"}, {"CacheClusterId": "many"}
    form = {"PreferredAvailabilityZone": ZONES[0], "TransitEncryptionEnabled": False, "SnapshotName": "first"}
    call("CreateCacheCluster", **lone, **engine, **form)
    nodes = {"Engine": "memcached", "NumCacheNodes": 2, "AZMode": "cross-az"}
    of_redis = "LogDeliveryConfigurations SnapshotRetentionLimit"
    call("CreateCacheCluster", None, of_redis, **many, **nodes, PreferredAvailabilityZones=ZONES)

    def then(action, but="", **asked):
        caches.wait_cluster(asked["CacheClusterId"])
        return call(action, None, but, **asked)

    changed = then("ModifyCacheCluster", **lone, **engine)["CacheCluster"]
    assert changed["NotificationConfiguration"]["TopicStatus"] == "inactive"
    then("CreateSnapshot", **lone, SnapshotName="third")
    then("DescribeSnapshots", **lone)
    then("ListAllowedNodeTypeModifications", **lone)
    then("RebootCacheCluster", **lone, CacheNodeIdsToReboot=["0001"])
    then("ModifyCacheCluster", of_redis, **many, **nodes | {"NumCacheNodes": 3}, NewAvailabilityZones=ZONES[:1])
    then("ModifyCacheCluster", of_redis, **many, **nodes, CacheNodeIdsToRemove=["0003"])
    then("DescribeCacheClusters", **many)
    then("DeleteCacheCluster", **many)
    then("DeleteCacheCluster", **lone, FinalSnapshotIdentifier="fourth")
    call("DeleteSnapshot", SnapshotName="second")


def tour_serverless_caches(call, caches, version):
    cache, snapshot = {"ServerlessCacheName": "less"}, {"ServerlessCacheSnapshotName": "fifth"}
    storage, ecpus = {"Minimum": 1, "Maximum": 2, "Unit": "GB"}, {"Minimum": 1000, "Maximum": 2000}
    form = {
        "CacheUsageLimits": {"DataStorage": storage, "ECPUPerSecond": ecpus},
        "DailySnapshotTime": far_window(2)[:5],
        "MajorEngineVersion": version.split(".")[0],
        "UserGroupId": "team",
    }
    call("CreateServerlessCache", **cache, **form)
    caches.wait("less")
    call("CreateServerlessCacheSnapshot", **cache, **snapshot)
    taken = {"ResourceName": caches.wait_snapshot("fifth")["ARN"]}
    assert call("ListTagsForResource", **taken)["TagList"] == TAGS
    call("ModifyServerlessCache", **cache, **form, RemoveUserGroup=False)
    call("DescribeServerlessCaches", **cache, MaxResults=1)
    call("DescribeServerlessCacheSnapshots", **cache, **snapshot, SnapshotType="manual", MaxResults=1)
    call(
        "CopyServerlessCacheSnapshot",
        SourceServerlessCacheSnapshotName="fifth",
        TargetServerlessCacheSnapshotName="sixth",
    )
    caches.wait_snapshot("sixth")
    call("ExportServerlessCacheSnapshot", ServerlessCacheSnapshotName="sixth", S3BucketName="exports")
    call("DeleteServerlessCacheSnapshot", **snapshot)
    call("DeleteServerlessCache", **cache, FinalSnapshotName="seventh")


def tour_elasticache(region):
    """A client that has called ElastiCache's actions with all their members."""
    call, caches = Tour(region, "elasticache", CACHE_VALUES), Caches(region)
    (found,) = call("DescribeCacheEngineVersions")["CacheEngineVersions"]
    family, version = found["CacheParameterGroupFamily"], found["EngineVersion"]
    call("DescribeCacheEngineVersions", CacheParameterGroupFamily=family, EngineVersion=version)
    engine = {"EngineVersion": version, "CacheParameterGroupName": f"default.{family}"}
    tour_cache_settings(call, family)
    tour_groups_of_caches(call, caches, engine)
    tour_cache_clusters(call, caches, engine)
    tour_serverless_caches(call, ServerlessCaches(region), version)
    return call
