//! Policies under the names of AWS's managed ones. Each holds the part that concerns Quorate's services, not AWS's whole text.

use std::sync::LazyLock;

use serde_json::json;
use sha2::{Digest, Sha256};

use quorate_base::UnixMillis;

use crate::model::{Entity, Kind};

const TABLE_READS: &[&str] = &[
    "dynamodb:BatchGetItem",
    "dynamodb:Describe*",
    "dynamodb:Get*",
    "dynamodb:List*",
    "dynamodb:PartiQLSelect",
    "dynamodb:Query",
    "dynamodb:Scan",
];
const RDS_READS: &[&str] = &["rds:Describe*", "rds:List*"];
const CACHE_READS: &[&str] = &["elasticache:Describe*", "elasticache:List*"];
const METRIC_READS: &[&str] = &[
    "cloudwatch:Describe*",
    "cloudwatch:Get*",
    "cloudwatch:List*",
];
const IAM_READS: &[&str] = &["iam:Get*", "iam:List*", "iam:Simulate*"];
#[rustfmt::skip]
const OTHER_READS: &[&str] = &[
    "application-autoscaling:Describe*", "application-autoscaling:List*", "cloudtrail:LookupEvents", "fis:Get*", "fis:List*",
    "pi:Describe*", "pi:Get*", "pi:List*", "kms:Describe*", "kms:Get*", "kms:List*", "quorate:ViewConsole",
    "secretsmanager:Describe*", "secretsmanager:GetResourcePolicy", "secretsmanager:List*",
];
const STACK_READS: &[&str] = &[
    "cloudformation:Describe*",
    "cloudformation:Get*",
    "cloudformation:List*",
    "cloudformation:ValidateTemplate",
];
const KEY_NAMES: &[&str] = &["kms:DescribeKey", "kms:ListAliases"];
const KEY_READS: &[&str] = &["kms:Describe*", "kms:Get*", "kms:List*"];
const STREAM_READS: &[&str] = &[
    "dynamodb:DescribeStream",
    "dynamodb:GetRecords",
    "dynamodb:GetShardIterator",
    "dynamodb:ListStreams",
];
const SCALING: &[&str] = &[
    "application-autoscaling:*",
    "cloudwatch:DeleteAlarms",
    "cloudwatch:PutMetricAlarm",
];
const LOGS: &[&str] = &[
    "logs:CreateLogGroup",
    "logs:CreateLogStream",
    "logs:PutLogEvents",
];

/// The IAM actions that read anything except secrets' values and engines' logs.
pub(crate) const READS: &[&[&str]] = &[
    TABLE_READS,
    RDS_READS,
    CACHE_READS,
    METRIC_READS,
    IAM_READS,
    OTHER_READS,
    STACK_READS,
    &[
        "lambda:GetEventSourceMapping",
        "lambda:ListEventSourceMappings",
        "tag:Get*",
    ],
];

/// AWS's managed policies: each one's path and name, with the actions that it allows on all resources.
#[rustfmt::skip]
const POLICIES: &[(&str, &[&[&str]])] = &[
    ("/AdministratorAccess", &[&["*"]]),
    ("/ReadOnlyAccess", READS),
    ("/AmazonDynamoDBFullAccess", &[&["dynamodb:*"], METRIC_READS, SCALING, KEY_NAMES, &["iam:GetRole", "iam:ListRoles"]]),
    ("/AmazonDynamoDBFullAccess_v2", &[&["dynamodb:*"], METRIC_READS, SCALING, KEY_NAMES, &["iam:ListRoles"]]),
    ("/AmazonDynamoDBReadOnlyAccess", &[TABLE_READS, METRIC_READS, &["application-autoscaling:Describe*"],
        KEY_NAMES, &["iam:GetRole", "iam:ListRoles"]]),
    ("/AmazonElastiCacheFullAccess", &[&["elasticache:*"],
        KEY_NAMES, &["kms:ListKeys", "application-autoscaling:Describe*", "cloudwatch:GetMetric*"]]),
    ("/AmazonElastiCacheReadOnlyAccess", &[&["elasticache:Describe*"]]),
    ("/AmazonRDSFullAccess", &[&["rds:*", "pi:*"], METRIC_READS, SCALING]),
    ("/AmazonRDSPerformanceInsightsReadOnly", &[&[
        "pi:Describe*", "pi:Get*", "pi:List*", "rds:DescribeDBClusters", "rds:DescribeDBInstances",
    ]]),
    ("/AmazonRDSReadOnlyAccess", &[RDS_READS, &["cloudwatch:GetMetric*", "cloudwatch:ListMetrics"]]),
    ("/AWSCloudFormationFullAccess", &[&["cloudformation:*"]]),
    ("/AWSCloudFormationReadOnlyAccess", &[STACK_READS]),
    ("/ResourceGroupsandTagEditorFullAccess", &[&["tag:*"]]),
    ("/ResourceGroupsandTagEditorReadOnlyAccess", &[&["tag:Get*"]]),
    ("/AmazonS3FullAccess", &[&["s3:*"]]),
    ("/AWSCloudTrail_ReadOnlyAccess", &[&["cloudtrail:LookupEvents"]]),
    ("/CloudWatchFullAccess", &[&["cloudwatch:*"], &["iam:GetPolicy", "iam:GetPolicyVersion", "iam:GetRole"]]),
    ("/CloudWatchReadOnlyAccess", &[METRIC_READS, &["application-autoscaling:DescribeScalingPolicies"]]),
    ("/IAMFullAccess", &[&["iam:*"]]),
    ("/IAMReadOnlyAccess", &[IAM_READS]),
    ("/SecretsManagerReadWrite", &[&["secretsmanager:*", "rds:DescribeDBClusters", "rds:DescribeDBInstances"], KEY_NAMES, &["kms:ListKeys"]]),
    ("/AmazonDynamoDBFullAccesswithDataPipeline", &[&[
        "dynamodb:*", "cloudwatch:DeleteAlarms", "cloudwatch:Describe*", "cloudwatch:GetMetricStatistics",
        "cloudwatch:ListMetrics", "cloudwatch:PutMetricAlarm", "iam:GetRolePolicy", "iam:ListRoles",
    ]]),
    ("/AmazonRDSDataFullAccess", &[&["rds-data:*", "secretsmanager:CreateSecret", "secretsmanager:ListSecrets"]]),
    ("/AmazonS3ReadOnlyAccess", &[&["s3:Get*", "s3:List*"]]),
    ("/AWSCloudTrail_FullAccess", &[&[
        "cloudtrail:*", "dynamodb:ListGlobalTables", "dynamodb:ListTables", "iam:GetRolePolicy", "iam:GetUser", "iam:ListRoles",
        "kms:CreateAlias", "kms:CreateKey", "kms:ListAliases", "kms:ListKeys",
    ]]),
    ("/AWSKeyManagementServicePowerUser", &[KEY_READS, &[
        "kms:CreateAlias", "kms:CreateKey", "kms:DeleteAlias", "kms:GenerateRandom", "kms:TagResource", "kms:UntagResource",
        "iam:ListGroups", "iam:ListRoles", "iam:ListUsers",
    ]]),
    ("/AWSLambdaInvocation-DynamoDB", &[STREAM_READS, &["lambda:InvokeFunction"]]),
    ("/AWSSecretsManagerClientReadOnlyAccess", &[&[
        "secretsmanager:DescribeSecret", "secretsmanager:GetSecretValue", "secretsmanager:ListSecrets",
    ]]),
    ("/CloudWatchAgentServerPolicy", &[LOGS, &["cloudwatch:PutMetricData"]]),
    ("/CloudWatchFullAccessV2", &[&[
        "cloudwatch:*", "application-autoscaling:DescribeScalingPolicies", "iam:GetPolicy*", "iam:GetRole",
    ]]),
    ("/PowerUserAccess", &[&["iam:ListRoles"]]),
    ("/SecurityAudit", &[RDS_READS, CACHE_READS, IAM_READS, KEY_READS, &[
        "application-autoscaling:Describe*", "cloudtrail:LookupEvents", "cloudwatch:Describe*", "cloudwatch:GetMetricData",
        "cloudwatch:List*", "dynamodb:Describe*", "dynamodb:GetResourcePolicy", "dynamodb:List*",
        "rds:DownloadDBLogFilePortion", "secretsmanager:DescribeSecret", "secretsmanager:GetResourcePolicy",
        "secretsmanager:List*",
    ]]),
    ("/job-function/DatabaseAdministrator", &[METRIC_READS, &[
        "dynamodb:*", "elasticache:*", "rds:*", "cloudwatch:DeleteAlarms", "cloudwatch:*AlarmActions",
        "cloudwatch:PutMetricAlarm", "iam:GetRole", "iam:ListRoles", "kms:ListKeys", "s3:Get*", "s3:List*", "s3:PutObject*",
    ]]),
    ("/job-function/ViewOnlyAccess", &[&[
        "cloudtrail:LookupEvents", "cloudwatch:Get*", "cloudwatch:List*", "dynamodb:Describe*", "dynamodb:List*",
        "elasticache:Describe*", "dynamodb:GetResourcePolicy", "iam:GetLoginProfile", "iam:List*", "kms:ListKeys",
        "kms:ListResourceTags", "rds:Describe*",
    ]]),
    ("/service-role/AmazonRDSEnhancedMonitoringRole", &[LOGS]),
    ("/service-role/AWSFaultInjectionSimulatorRDSAccess", &[&[
        "rds:FailoverDBCluster", "rds:RebootDBInstance", "rds:DescribeDBClusters", "rds:DescribeDBInstances",
    ]]),
    ("/service-role/AWSLambdaBasicExecutionRole", &[LOGS]),
    ("/service-role/AWSLambdaDynamoDBExecutionRole", &[LOGS, STREAM_READS]),
    ("/service-role/AWSLambdaVPCAccessExecutionRole", &[LOGS]),
];

/// The extra statement of the AWS managed policy `name`, for permissions that its plain list of actions cannot express.
fn further_statement(name: &str) -> Option<serde_json::Value> {
    Some(match name {
        "PowerUserAccess" => json!({
            "Effect": "Allow", "NotAction": ["iam:*", "organizations:*", "account:*"], "Resource": "*",
        }),
        "AmazonRDSDataFullAccess" => json!({
            "Effect": "Allow",
            "Action": (["GetSecretValue", "PutSecretValue", "DeleteSecret", "DescribeSecret", "TagResource"]
                .map(|action| format!("secretsmanager:{action}"))),
            "Resource": "arn:aws:secretsmanager:*:*:secret:rds-db-credentials/*",
        }),
        "AWSSecretsManagerClientReadOnlyAccess" => json!({
            "Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*",
            "Condition": { "StringLike": { "kms:ViaService": "secretsmanager.*.amazonaws.com" } },
        }),
        _ => return None,
    })
}

pub(crate) static MANAGED: LazyLock<Vec<Entity>> = LazyLock::new(|| {
    let entity = |(whole, actions): &(&str, &[&[&str]])| {
        let (path, name) = whole.rsplit_once('/').expect("each row has a path");
        let actions = actions.concat();
        let statements = [json!({ "Effect": "Allow", "Action": actions, "Resource": "*" })]
            .into_iter()
            .chain(further_statement(name));
        let document = json!({ "Version": "2012-10-17", "Statement": Vec::from_iter(statements) });
        Entity {
            id: format!("ANPA{:.17X}", Sha256::digest(name)),
            created_at: UnixMillis(0),
            versions: [(1, (UnixMillis(0), document.to_string()))].into(),
            default_version: 1,
            ..Entity::new(Kind::Policy, "aws", &format!("{path}/"), name)
        }
    };
    POLICIES.iter().map(entity).collect()
});
