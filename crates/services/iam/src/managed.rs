//! Policies under the names of AWS's managed ones. Each holds the part that concerns Quorate's services, not AWS's whole text.

use std::sync::LazyLock;

use serde_json::json;
use sha2::{Digest, Sha256};

use quorate_base::UnixMillis;

use crate::model::{Entity, Kind};

const TABLE_READS: &str = "dynamodb:BatchGetItem dynamodb:Describe* dynamodb:Get* dynamodb:List* dynamodb:PartiQLSelect dynamodb:Query dynamodb:Scan";
const RDS_READS: &str = "rds:Describe* rds:List*";
const CACHE_READS: &str = "elasticache:Describe* elasticache:List*";
const METRIC_READS: &str = "cloudwatch:Describe* cloudwatch:Get* cloudwatch:List*";
const IAM_READS: &str = "iam:Get* iam:List* iam:Simulate*";
const OTHER_READS: &str = "application-autoscaling:Describe* application-autoscaling:List* cloudtrail:LookupEvents fis:Get* fis:List* \
    kms:Describe* kms:Get* kms:List* quorate:ViewConsole secretsmanager:Describe* secretsmanager:GetResourcePolicy secretsmanager:List*";
const SCALING: &str = "application-autoscaling:* cloudwatch:DeleteAlarms cloudwatch:PutMetricAlarm";
const LOGS: &str = "logs:CreateLogGroup logs:CreateLogStream logs:PutLogEvents";

/// Reads of everything but secrets' values and engines' logs.
pub(crate) const READS: &[&str] = &[
    TABLE_READS,
    RDS_READS,
    CACHE_READS,
    METRIC_READS,
    IAM_READS,
    OTHER_READS,
];

/// Path with name, and the actions that are allowed on all resources.
#[rustfmt::skip]
const POLICIES: &[(&str, &[&str])] = &[
    ("/AdministratorAccess", &["*"]),
    ("/ReadOnlyAccess", READS),
    ("/AmazonDynamoDBFullAccess", &["dynamodb:*", METRIC_READS, SCALING]),
    ("/AmazonDynamoDBFullAccess_v2", &["dynamodb:*", METRIC_READS, SCALING]),
    ("/AmazonDynamoDBReadOnlyAccess", &[TABLE_READS, METRIC_READS, "application-autoscaling:Describe*"]),
    ("/AmazonElastiCacheFullAccess", &["elasticache:*"]),
    ("/AmazonElastiCacheReadOnlyAccess", &["elasticache:Describe*"]),
    ("/AmazonRDSFullAccess", &["rds:*", METRIC_READS, SCALING]),
    ("/AmazonRDSReadOnlyAccess", &[RDS_READS, "cloudwatch:GetMetric* cloudwatch:ListMetrics"]),
    ("/AmazonS3FullAccess", &["s3:*"]),
    ("/AWSCloudTrail_ReadOnlyAccess", &["cloudtrail:LookupEvents"]),
    ("/CloudWatchFullAccess", &["cloudwatch:*"]),
    ("/CloudWatchReadOnlyAccess", &[METRIC_READS]),
    ("/IAMFullAccess", &["iam:*"]),
    ("/IAMReadOnlyAccess", &[IAM_READS]),
    ("/SecretsManagerReadWrite", &["secretsmanager:* rds:DescribeDBClusters rds:DescribeDBInstances"]),
    ("/service-role/AmazonRDSEnhancedMonitoringRole", &[LOGS]),
    ("/service-role/AWSFaultInjectionSimulatorRDSAccess", &["rds:FailoverDBCluster rds:RebootDBInstance rds:DescribeDBClusters rds:DescribeDBInstances"]),
    ("/service-role/AWSLambdaBasicExecutionRole", &[LOGS]),
    ("/service-role/AWSLambdaDynamoDBExecutionRole", &[LOGS, "dynamodb:DescribeStream dynamodb:GetRecords dynamodb:GetShardIterator dynamodb:ListStreams"]),
    ("/service-role/AWSLambdaVPCAccessExecutionRole", &[LOGS]),
];

pub(crate) static MANAGED: LazyLock<Vec<Entity>> = LazyLock::new(|| {
    let entity = |(whole, actions): &(&str, &[&str])| {
        let (path, name) = whole.rsplit_once('/').expect("each row has a path");
        let actions = Vec::from_iter(actions.iter().flat_map(|list| list.split_whitespace()));
        let document = json!({ "Version": "2012-10-17", "Statement": [{ "Effect": "Allow", "Action": actions, "Resource": "*" }] });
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
