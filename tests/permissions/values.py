"""Values for the members of requests that name no resource."""

from dataclasses import dataclass

from harness.access import ACCOUNT, allow, policy
from harness.aws import MASTER, PASSWORD
from harness.dynamodb import definitions, keys
from harness.fis import ROLE, wait
from harness.stacks import body, resource

from .calls import BUCKET, EAST, MINE, WEST, Ref
from .operations import by_word


@dataclass(frozen=True)
class Part:
    """A spelling of the resource of this kind that the call names, or else of the user's own."""

    kind: str
    spelling: str


ROOT = {"AWS": f"arn:aws:iam::{ACCOUNT}:root"}
HARMLESS = policy(allow("dynamodb:DescribeLimits"))
TRUST = policy(allow("sts:AssumeRole sts:TagSession", None, Principal=ROOT))
SUBNETS = ["subnet-a", "subnet-b"]
TOPIC = f"arn:aws:sns:{EAST}:{ACCOUNT}:pager"
INERT = {"some": resource("CloudFormation::WaitConditionHandle")}
MAPPING = {"StartingPosition": "LATEST", "Enabled": False}
CLASS = {"DBInstanceClass": "db.t3.micro"}
INSTANCE = {**CLASS, "Engine": "postgres", "AllocatedStorage": 20, "MasterUsername": MASTER}
AURORA = {"Engine": "aurora-postgresql"}
PRIMARY = {**AURORA, "MasterUsername": MASTER, "MasterUserPassword": PASSWORD}
CACHE = {"Engine": "redis", "CacheNodeType": "cache.t3.micro"}
CACHE_USER = {"Engine": "redis", "UserName": "jane", "AccessString": "on ~* +get", "NoPasswordRequired": True}
SCHEMA = {
    "KeySchema": keys("pk", "sk"),
    "AttributeDefinitions": definitions(pk="S", sk="S"),
    "BillingMode": "PAY_PER_REQUEST",
}
ALARM = {
    "Namespace": "Shop",
    "MetricName": "Errors",
    "Statistic": "Maximum",
    "Period": 60,
    "EvaluationPeriods": 1,
    "Threshold": 1,
    "ComparisonOperator": "GreaterThanThreshold",
}
TEMPLATE = {
    "description": "some",
    "roleArn": ROLE,
    "stopConditions": [{"source": "none"}],
    "actions": {"pause": wait("PT1S")},
}
READ_UNITS = {"ServiceNamespace": "dynamodb", "ScalableDimension": "dynamodb:table:ReadCapacityUnits"}
WRITE_UNITS = {"ServiceNamespace": "dynamodb", "ScalableDimension": "dynamodb:table:WriteCapacityUnits"}
UNITS = {"MinCapacity": 5, "MaxCapacity": 5}
SCHEDULE = {"Schedule": "at(2099-01-01T00:00:00)", "ScalableTargetAction": UNITS}
TRACKING = {
    "PolicyType": "TargetTrackingScaling",
    "TargetTrackingScalingPolicyConfiguration": {
        "TargetValue": 70,
        "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBReadCapacityUtilization"},
    },
}
SELECT = "select note from notes"
_METRIC = {"Metric": {"Namespace": "Shop", "MetricName": "Errors"}, "Period": 60, "Stat": "Sum"}


def proxy_with(secret):
    return {"EngineFamily": "POSTGRESQL", "Auth": [{"SecretArn": secret}], "RoleArn": ROLE, "VpcSubnetIds": SUBNETS}


# Required members. Any other gets a sample of its shape.
_VALUES = {
    "cloudformation": {"LogicalResourceId": "some"},
    "application-autoscaling": READ_UNITS,
    "cloudwatch": {
        "StartTime": "2026-01-01T00:00:00Z",
        "EndTime": "2026-01-01T01:00:00Z",
        "Period": 60,
        "MetricDataQueries": [{"Id": "some", "MetricStat": _METRIC}],
    },
    "dynamodb": {
        "StreamArn": f"arn:aws:kinesis:{EAST}:{ACCOUNT}:stream/some",
        "S3Bucket": BUCKET,
        "ReplicationGroup": [{"RegionName": WEST}],
        "Policy": policy(allow("dynamodb:GetItem", Principal=ROOT)),
    },
    "dynamodbstreams": {"ShardId": Part("stream", "shard"), "ShardIteratorType": "TRIM_HORIZON"},
    "elasticache": {
        "Engine": "redis",
        "CacheParameterGroupFamily": Part("cache-pg", "family"),
        "SubnetIds": SUBNETS,
        "S3BucketName": BUCKET,
        "ParameterNameValues": [{"ParameterName": "timeout", "ParameterValue": "30"}],
        "NodeGroupCount": 2,
        "NodeGroupId": "0001",
        "CacheNodeIdsToReboot": ["0001"],
    },
    "fis": {"GetAction.id": "aws:fis:wait", "resourceType": "aws:rds:db", **TEMPLATE},
    "iam": {
        "PolicyDocument": HARMLESS,
        "AssumeRolePolicyDocument UpdateAssumeRolePolicy.PolicyDocument": TRUST,
        "PolicyInputList": [HARMLESS],
        "ActionNames": ["dynamodb:GetItem"],
        "AccessKeyId": Part("user", "access-key"),
        "PermissionsBoundary": Ref("policy", MINE, EAST, "arn"),
        "VersionId": "v2",
    },
    "kms": {"Policy": policy(allow("kms:*", Principal=ROOT)), "GrantId": Part("key", "grant")},
    "rds": {
        "Engine EngineName": "postgres",
        "MajorEngineVersion": Part("og", "major"),
        "DBParameterGroupFamily": Part("pg", "family"),
        "Parameters": [{"ParameterName": "work_mem", "ParameterValue": "8192", "ApplyMethod": "immediate"}],
        "RoleArn": ROLE,
        "FeatureName": "s3Export",
        "ApplyAction": "db-upgrade",
        "OptInType": "undo-opt-in",
        "EndpointType": "ANY",
        "SubnetIds VpcSubnetIds": SUBNETS,
        "TargetGroupName": "default",
        "SnsTopicArn": TOPIC,
        "SourceIdentifier": Ref("db", MINE, EAST),
        "LogFileName": Part("db", "log"),
        "AttributeName": "restore",
        "Mode": "async",
    },
    "pi": {
        "ServiceType": "RDS",
        "StartTime": "2026-01-01T00:00:00Z",
        "EndTime": "2026-01-01T01:00:00Z",
        "Metric": "db.load.avg",
        "MetricQueries": [{"Metric": "db.load.avg"}],
        "GroupBy": {"Group": "db.sql"},
        "Group": "db.sql",
    },
    "rds-data": {"sql": SELECT, "BatchExecuteStatement.sql": "insert into notes values ('more')"},
}
VALUES = {service: by_word(table) for service, table in _VALUES.items()}

# Optional members without which an operation fails or does nothing.
_EXTRAS = {
    "cloudformation": {
        "CreateStack UpdateStack CreateChangeSet ValidateTemplate": {"TemplateBody": body(INERT)},
        "SetStackPolicy": {"StackPolicyBody": policy(allow("Update:*", Principal="*"))},
    },
    "lambda": {"CreateEventSourceMapping": MAPPING},
    "application-autoscaling": {
        "RegisterScalableTarget": UNITS,
        "PutScalingPolicy": TRACKING,
        "PutScheduledAction": SCHEDULE,
    },
    "cloudwatch": {
        "PutMetricAlarm": {**ALARM, "Threshold": 2},
        "PutMetricData": {"MetricData": [{"MetricName": "some", "Value": 1}]},
        "GetMetricStatistics": {"Statistics": ["Sum"]},
    },
    "dynamodb": {
        "CreateTable": SCHEMA,
        "UpdateTable": {"OnDemandThroughput": {"MaxReadRequestUnits": 30_000}},
        "RestoreTableToPointInTime": {"UseLatestRestorableTime": True},
        "ExportTableToPointInTime": {"S3Prefix": "more"},
    },
    "elasticache": {
        "CreateCacheCluster": {**CACHE, "NumCacheNodes": 1},
        "CreateReplicationGroup": {**CACHE, "AtRestEncryptionEnabled": True, "TransitEncryptionEnabled": True},
        "CreateUser": CACHE_USER,
        "CreateUserGroup": {"Engine": "valkey"},
        "ModifyUserGroup": {"Engine": "redis"},
        "IncreaseReplicaCount": {"NewReplicaCount": 1},
        "DecreaseReplicaCount": {"NewReplicaCount": 0},
        "DescribeCacheParameters": {"Source": "user"},
        "DescribeEvents": {"SourceType": "replication-group"},
        "ModifyCacheCluster ModifyReplicationGroup": {"AutoMinorVersionUpgrade": False},
        "ModifyCacheSubnetGroup": {"CacheSubnetGroupDescription": "changed"},
        "ModifyServerlessCache": {"Description": "changed"},
        "ModifyUser": {"AccessString": "on ~* +set"},
        "ResetCacheParameterGroup": {"ResetAllParameters": True},
    },
    "fis": {"UntagResource": {"tagKeys": ["some"]}, "UpdateExperimentTemplate": {"description": "changed"}},
    "iam": {"UpdateUser UpdateGroup": {"NewPath": "/moved/"}, "UpdateRole": {"Description": "changed"}},
    "kms": {
        "CreateGrant": {"GranteePrincipal": ROLE},
        "RetireGrant": {"GrantId": Part("key", "grant")},
        "GenerateDataKey GenerateDataKeyWithoutPlaintext GenerateRandom": {"NumberOfBytes": 16},
    },
    "rds": {
        "CreateDBInstance": {**INSTANCE, "ManageMasterUserPassword": True, "StorageEncrypted": True},
        "CreateDBCluster": {
            **AURORA,
            "MasterUsername": MASTER,
            "ManageMasterUserPassword": True,
            "StorageEncrypted": True,
        },
        "CreateDBInstance.DBClusterIdentifier": {**CLASS, **AURORA},
        "CreateDBCluster.ReplicationSourceIdentifier RestoreDBClusterFromSnapshot": AURORA,
        "CreateDBCluster.GlobalClusterIdentifier": PRIMARY,
        "CreateGlobalCluster.GlobalClusterIdentifier": AURORA,
        "CreateDBProxy": proxy_with(Ref("secret", MINE, EAST, "arn")),
        "DeleteBlueGreenDeployment": {"DeleteTarget": True},
        "DeleteDBInstance DeleteDBCluster": {"SkipFinalSnapshot": True},
        "DescribeDBParameters DescribeDBClusterParameters": {"Source": "user"},
        "DescribeEvents": {"SourceType": "db-instance"},
        "ModifyDBInstance ModifyDBCluster": {"CopyTagsToSnapshot": True},
        "ModifyDBInstance.MasterUserSecretKmsKeyId": {"ManageMasterUserPassword": True},
        "ModifyDBCluster.MasterUserSecretKmsKeyId": {"ManageMasterUserPassword": True},
        "ModifyDBClusterEndpoint": {"EndpointType": "READER"},
        "ModifyDBProxy": {"IdleClientTimeout": 60},
        "ModifyDBProxyEndpoint": {"VpcSecurityGroupIds": ["sg-2"]},
        "ModifyDBProxyTargetGroup": {"ConnectionPoolConfig": {"MaxConnectionsPercent": 50}},
        "ModifyDBSnapshotAttribute ModifyDBClusterSnapshotAttribute": {"ValuesToAdd": ["210987654321"]},
        "ModifyEventSubscription": {"Enabled": False},
        "ModifyOptionGroup": {"OptionsToRemove": ["SOME"]},
        "ResetDBParameterGroup ResetDBClusterParameterGroup": {"ResetAllParameters": True},
        "RestoreDBInstanceToPointInTime RestoreDBClusterToPointInTime": {"UseLatestRestorableTime": True},
    },
    "rds-data": {
        "ExecuteStatement BeginTransaction": {"database": "shop"},
        "BatchExecuteStatement": {"database": "shop", "parameterSets": [[]]},
    },
    "secretsmanager": {
        "CreateSecret PutSecretValue UpdateSecret": {"SecretString": PASSWORD},
        "UpdateSecretVersionStage": {"MoveToVersionId": Part("secret", "version")},
    },
}
EXTRAS = {service: by_word(table) for service, table in _EXTRAS.items()}


def sample(shape):
    """A small value that fits a shape."""
    match shape.type_name:
        case "structure":
            return {name: sample(shape.members[name]) for name in shape.required_members or shape.members}
        case "list":
            return [sample(shape.member)]
        case "map":
            return {"some": sample(shape.value)}
        case "string":
            return shape.enum[0] if shape.enum else "some"
        case other:
            return {"boolean": True, "blob": b"some"}.get(other, 1)
