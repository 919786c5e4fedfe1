"""The members of requests that name resources, with the kinds and spellings that they take."""

import functools
import re
from dataclasses import dataclass

from .operations import by_word, lookup, members, words


@dataclass(frozen=True)
class Slot:
    """The first kind and the first spelling are the usual ones."""

    kinds: tuple
    spellings: tuple
    # The call creates the resource.
    is_new: bool = False


def named(*kinds):
    return Slot(kinds, ("name", "arn", "capitals"))


def by(spelling, *kinds):
    return Slot(kinds, (spelling,))


def new(kind):
    return Slot((kind,), ("name",), is_new=True)


KEY = Slot(("key",), ("arn", "id", "alias", "alias-arn"))
TABLE = Slot(("table", "replica"), ("name", "arn"))
_OF_RDS = "db writer cluster snapshot cluster-snapshot cluster-endpoint pg cluster-pg og subgrp es"
_OF_CACHES = "group cache serverless cache-snapshot serverless-snapshot cache-pg cache-subgrp cache-user cache-users"

_SLOTS = {
    "application-autoscaling": {
        "ResourceId ResourceIds": by("scalable", "target"),
        "ResourceARN": by("arn", "target"),
    },
    "cloudformation": {
        "StackName": Slot(("stack",), ("name", "arn")),
        "CreateStack.StackName": new("stack"),
        "ChangeSetName": by("change-set", "stack"),
        "CreateChangeSet.ChangeSetName": None,
        "PhysicalResourceId": by("part", "stack"),
    },
    "lambda": {"UUID": by("name", "mapping"), "Resource": by("arn", "mapping"), "EventSourceArn": by("arn", "stream")},
    "pi": {"Identifier": by("id", "db")},
    "resourcegroupstaggingapi": {
        "ResourceARNList": by("arn", "table", "pg", "proxy", "cache-pg", "secret", "alarm", "key")
    },
    "cloudwatch": {"AlarmName AlarmNames": by("name", "alarm"), "ResourceARN": by("arn", "alarm")},
    "dynamodb": {
        "TableName SourceTableName GlobalTableName": TABLE,
        "TableArn SourceTableArn ResourceArn": Slot(TABLE.kinds, ("arn", "name")),
        "CreateTable.TableName TargetTableName": new("table"),
        "BackupArn": by("arn", "backup"),
        "ExportArn": by("arn", "export"),
        "ImportArn": by("arn", "import"),
    },
    "dynamodbstreams": {
        "TableName": TABLE,
        "StreamArn": by("arn", "stream"),
        "ShardIterator": by("iterator", "stream"),
    },
    "elasticache": {
        "ResourceName": by("arn", *_OF_CACHES.split()),
        "ReplicationGroupId SourceIdentifier": named("group"),
        "CacheClusterId": named("cache", "node"),
        "DeleteCacheCluster.CacheClusterId CreateReplicationGroup.PrimaryClusterId": named("cache"),
        "ServerlessCacheName": named("serverless"),
        "SnapshotName SourceSnapshotName": named("cache-snapshot"),
        "ServerlessCacheSnapshotName SourceServerlessCacheSnapshotName": named("serverless-snapshot"),
        "SnapshotArnsToRestore": by("arn", "serverless-snapshot", "cache-snapshot"),
        "CacheParameterGroupName": named("cache-pg"),
        "CacheSubnetGroupName": named("cache-subgrp"),
        "UserId UserIds UserIdsToAdd UserIdsToRemove": named("cache-user"),
        "UserGroupId UserGroupIds UserGroupIdsToAdd": named("cache-users"),
        "KmsKeyId": KEY,
        "CreateReplicationGroup.ReplicationGroupId": new("group"),
        "CreateCacheCluster.CacheClusterId": new("cache"),
        "CreateServerlessCache.ServerlessCacheName": new("serverless"),
        "CreateSnapshot.SnapshotName TargetSnapshotName": new("cache-snapshot"),
        "CreateServerlessCacheSnapshot.ServerlessCacheSnapshotName": new("serverless-snapshot"),
        "TargetServerlessCacheSnapshotName": new("serverless-snapshot"),
        "CreateCacheParameterGroup.CacheParameterGroupName": new("cache-pg"),
        "CreateCacheSubnetGroup.CacheSubnetGroupName": new("cache-subgrp"),
        "CreateUser.UserId": new("cache-user"),
        "CreateUserGroup.UserGroupId": new("cache-users"),
    },
    "fis": {
        "experimentTemplateId GetExperimentTemplate.id": by("name", "template"),
        "UpdateExperimentTemplate.id DeleteExperimentTemplate.id": by("name", "template"),
        "experimentId GetExperiment.id StopExperiment.id": by("name", "experiment"),
        "resourceArn": by("arn", "template", "experiment"),
    },
    "iam": {
        "UserName": Slot(("user",), ("name", "capitals")),
        "GroupName": Slot(("team",), ("name", "capitals")),
        "RoleName": Slot(("role",), ("name", "capitals")),
        "PolicyArn": by("arn", "policy"),
        "PolicySourceArn": by("arn", "user", "role", "team"),
        "CreateUser.UserName": new("user"),
        "CreateGroup.GroupName": new("team"),
        "CreateRole.RoleName": new("role"),
        "CreatePolicy.PolicyName": new("policy"),
    },
    "kms": {
        "KeyId TargetKeyId DestinationKeyId SourceKeyId": KEY,
        "CiphertextBlob": by("ciphertext", "key"),
        "AliasName": by("alias", "key"),
        "CreateAlias.AliasName": Slot(("alias",), (), is_new=True),
    },
    "rds": {
        "ResourceName": by("arn", *_OF_RDS.split(), "proxy", "proxy-endpoint", "target-group", "deployment", "global"),
        "ResourceIdentifier ReplicationSourceIdentifier": by("arn", "cluster", "db"),
        "ResourceArn": by("arn", "cluster"),
        "DBInstanceIdentifier": named("db", "writer"),
        "SourceDBInstanceIdentifier DescribeEvents.SourceIdentifier": named("db"),
        "SourceDBInstanceArn": by("arn", "db"),
        "DbiResourceId SourceDbiResourceId": by("id", "db"),
        "DBInstanceAutomatedBackupsArn SourceDBInstanceAutomatedBackupsArn": by("backups", "db"),
        "DBClusterIdentifier SourceDBClusterIdentifier": named("cluster"),
        "DbClusterResourceId SourceDbClusterResourceId": by("id", "cluster"),
        "FailoverDBCluster.TargetDBInstanceIdentifier": named("writer"),
        "DBSnapshotIdentifier SourceDBSnapshotIdentifier": named("snapshot"),
        "DBClusterSnapshotIdentifier SourceDBClusterSnapshotIdentifier": named("cluster-snapshot"),
        "SnapshotIdentifier": named("cluster-snapshot", "snapshot"),
        "DBClusterEndpointIdentifier": named("cluster-endpoint"),
        "DBParameterGroupName SourceDBParameterGroupIdentifier DBInstanceParameterGroupName": named("pg"),
        "DBClusterParameterGroupName SourceDBClusterParameterGroupIdentifier": named("cluster-pg"),
        "OptionGroupName": named("og"),
        "DBSubnetGroupName": named("subgrp"),
        "SubscriptionName": named("es"),
        "DBProxyName": Slot(("proxy",), ("name", "capitals")),
        "DBProxyEndpointName": Slot(("proxy-endpoint",), ("name", "capitals")),
        "BlueGreenDeploymentIdentifier": Slot(("deployment",), ("name", "capitals")),
        "BlueGreenDeploymentName": Slot(("deployment",), (), is_new=True),
        "CreateBlueGreenDeployment.Source": by("arn", "db", "cluster"),
        "TargetDBParameterGroupName": named("pg"),
        "TargetDBClusterParameterGroupName": named("cluster-pg"),
        "GlobalClusterIdentifier": named("global"),
        "CreateGlobalCluster.GlobalClusterIdentifier": new("global"),
        "CreateGlobalCluster.SourceDBClusterIdentifier": named("standalone"),
        "DbClusterIdentifier TargetDbClusterIdentifier": named("standalone"),
        "DBInstanceIdentifiers": named("db"),
        "DBClusterIdentifiers": named("cluster"),
        "KmsKeyId MasterUserSecretKmsKeyId": KEY,
        "CreateDBInstance.DBInstanceIdentifier CreateDBInstanceReadReplica.DBInstanceIdentifier": new("db"),
        "RestoreDBInstanceFromDBSnapshot.DBInstanceIdentifier TargetDBInstanceIdentifier": new("db"),
        "CreateDBCluster.DBClusterIdentifier RestoreDBClusterFromSnapshot.DBClusterIdentifier": new("cluster"),
        "RestoreDBClusterToPointInTime.DBClusterIdentifier": new("cluster"),
        "CreateDBSnapshot.DBSnapshotIdentifier StopDBInstance.DBSnapshotIdentifier": new("snapshot"),
        "TargetDBSnapshotIdentifier": new("snapshot"),
        "CreateDBClusterSnapshot.DBClusterSnapshotIdentifier": new("cluster-snapshot"),
        "TargetDBClusterSnapshotIdentifier": new("cluster-snapshot"),
        "CreateDBClusterEndpoint.DBClusterEndpointIdentifier": new("cluster-endpoint"),
        "CreateDBParameterGroup.DBParameterGroupName TargetDBParameterGroupIdentifier": new("pg"),
        "CreateDBClusterParameterGroup.DBClusterParameterGroupName": new("cluster-pg"),
        "TargetDBClusterParameterGroupIdentifier": new("cluster-pg"),
        "CreateOptionGroup.OptionGroupName": new("og"),
        "CreateDBSubnetGroup.DBSubnetGroupName": new("subgrp"),
        "CreateEventSubscription.SubscriptionName": new("es"),
        "CreateDBProxy.DBProxyName": new("proxy"),
        "CreateDBProxyEndpoint.DBProxyEndpointName": new("proxy-endpoint"),
    },
    "rds-data": {"resourceArn": by("arn", "cluster"), "secretArn": by("arn", "secret", "master-secret")},
    "secretsmanager": {
        "SecretId": Slot(("secret", "master-secret"), ("name", "arn", "partial-arn")),
        "KmsKeyId": KEY,
        "Name": new("secret"),
    },
    "sts": {"RoleArn": by("arn", "role")},
}
SLOTS = {service: by_word(table) for service, table in _SLOTS.items()}

# Optional members of which a request needs one. The first is the usual one.
ONE_OF = by_word(
    {
        "RestoreTableToPointInTime": ("SourceTableName", "SourceTableArn"),
        "CreateSnapshot ListAllowedNodeTypeModifications": ("ReplicationGroupId", "CacheClusterId"),
        "CreateDBInstanceReadReplica": ("SourceDBInstanceIdentifier", "SourceDBClusterIdentifier"),
        "RestoreDBClusterToPointInTime": ("SourceDBClusterIdentifier", "SourceDbClusterResourceId"),
        "RestoreDBInstanceFromDBSnapshot": ("DBSnapshotIdentifier", "DBClusterSnapshotIdentifier"),
        "RestoreDBInstanceToPointInTime": (
            "SourceDBInstanceIdentifier",
            "SourceDbiResourceId",
            "SourceDBInstanceAutomatedBackupsArn",
        ),
        "RegisterDBProxyTargets DeregisterDBProxyTargets": ("DBInstanceIdentifiers", "DBClusterIdentifiers"),
        "Decrypt ReEncrypt": ("CiphertextBlob",),
    }
)

# Members that take a resource of another region.
CROSSING = words("""
    RestoreTableFromBackup.BackupArn SourceTableArn SourceDBSnapshotIdentifier SourceDBClusterSnapshotIdentifier
    CreateDBInstanceReadReplica.SourceDBInstanceIdentifier ReplicationSourceIdentifier SourceDBInstanceArn
""")

# Lists whose members only narrow them.
FILTERS = words("""
    DescribeScalableTargets DescribeScalingActivities DescribeScalingPolicies DescribeScheduledActions
    DescribeEvents ListBackups ListStreams ListExperiments ListAliases GetResources ListEventSourceMappings
    DescribeDBSnapshots.DBInstanceIdentifier DescribeDBSnapshots.DbiResourceId
    DescribeDBClusterSnapshots.DBClusterIdentifier DescribeDBClusterSnapshots.DbClusterResourceId
    DescribeSnapshots.ReplicationGroupId DescribeSnapshots.CacheClusterId
    DescribeServerlessCacheSnapshots.ServerlessCacheName
""")

# In IAM, the resource of these calls is the entity that gets the policy, or the group that gets the user.
_NO_AIM = re.compile(r"(At|De)tach\w+\.PolicyArn|(AddUserTo|RemoveUserFrom)Group\.UserName")

# Members that look like slots, and name nothing that a Deny of this check covers.
NO_SLOTS = words(
    # Parts of the resource that another member names.
    """AccessKeyId AlarmContributorId CacheNodeIdsToReboot CacheNodeIdsToRemove DatabaseName DBName ExpectedRevisionId
    GrantId IndexName LogFileName MoveToVersionId NodeGroupId PolicyName PolicyNames PrimaryClusterId
    RemoveFromVersionId ScheduledActionName ScheduledActionNames ShardId SnapshottingClusterId targetName
    ThresholdMetricId transactionId UserGroupIdsToRemove VersionId TargetGroupName GroupIdentifier """
    # Names to give, and places in lists.
    """BackupName CreateGrant.Name CreateUser.UserName ExclusiveStartBackupArn ExclusiveStartGlobalTableName
    ExclusiveStartShardId ExclusiveStartStreamArn ExclusiveStartTableName FinalDBSnapshotIdentifier
    FinalSnapshotIdentifier FinalSnapshotName NewDBClusterIdentifier NewDBInstanceIdentifier NewGroupName NewUserName
    RoleSessionName CreateChangeSet.ChangeSetName ExportName LogicalResourceId NewDBProxyName NewDBProxyEndpointName
    NewName NewGlobalClusterIdentifier LogicalResourceIds StackDriftDetectionId """
    # A rule has no tags. test_insights_keys.py checks its ARN.
    "RuleName "
    # Words.
    """ActionNames AttributeName CallerArn CharacterSetName EngineName ExpressionAttributeNames ExternalId FeatureName
    GetAction.id MetricName NcharCharacterSetName PolicyArns RegionName ResourceArns ServiceName SourceIdentifier
    SourceIds """
    # Roles and keys that are only stored, and resources that Quorate does not have.
    """AwsBackupRecoveryPointArn CACertificateIdentifier CacheSecurityGroupNames CertificateIdentifier
    ChildrenOfAlarmName CrossAccountPrimaryARN CustomKeyStoreId DBCapacityReservationIdentifier DBSystemId
    DomainAuthSecretArn DomainIAMRoleName ExternalSecretRotationRoleArn
    GlobalReplicationGroupId GlobalTableSourceArn MonitoringRoleArn NotificationTopicArn ParentsOfAlarmName
    PerformanceInsightsKMSKeyId PreferredOutpostArn PreferredOutpostArns RoleARN RoleArn roleArn RotationLambdaARN
    S3BucketName S3SseKmsKeyId SecurityGroupIds SnapshotArns SnsTopicArn SubnetIds TdeCredentialArn
    VpcSecurityGroupIds VpcSubnetIds XksKeyId FunctionName KMSKeyArn NotificationARNs StackSetName StreamArn"""
)
_LIKE_A_SLOT = re.compile(r"(Name|Id|^id|Identifier|Arn|ARN)s?(To[A-Z]\w+)?$")


@functools.cache
def slots_of(service, operation):
    found = {member: lookup(SLOTS, service, operation, member) for member in members(service, operation)}
    return {member: slot for member, slot in found.items() if slot}


def aims_of(service, operation):
    """The slots that may name a denied resource."""
    slots = slots_of(service, operation).items()
    return {member: slot for member, slot in slots if slot.spellings and not _NO_AIM.match(f"{operation}.{member}")}


def unclassified(service, operation):
    """The members that seem to name a resource, and are in neither table."""
    others = [member for member in members(service, operation) if member not in slots_of(service, operation)]
    return [name for name in others if _LIKE_A_SLOT.search(name) and not {name, f"{operation}.{name}"} & NO_SLOTS]
