//! The scalable dimensions, and AWS's names, limits and defaults for each.

use std::ops::RangeInclusive;

use quorate_wire::framework::ApiHandlerError;
use serde::{Deserialize, Serialize};

/// The service namespaces that Quorate scales itself.
pub(crate) const NAMESPACES: [&str; 3] = ["dynamodb", "elasticache", "rds"];

/// A capacity that Application Auto Scaling can change: one scalable dimension of one resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScalableResourceDimension {
    /// `ResourceId`, as in `table/orders/index/by-date`.
    pub(crate) resource: String,
    /// The API's `ScalableDimension`, as in `dynamodb:table:ReadCapacityUnits`.
    pub(crate) dimension: String,
    pub(crate) kind: DimensionKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DimensionKind {
    Reads,
    Writes,
    Readers,
    Replicas,
    Shards,
}

/// A predefined scaling metric: its type, its name in CloudWatch, and the value of its `Role` dimension.
type PredefinedMetric = (&'static str, &'static str, Option<&'static str>);

impl ScalableResourceDimension {
    pub(crate) fn new(
        namespace: &str,
        resource: &str,
        dimension: &str,
    ) -> Result<ScalableResourceDimension, ApiHandlerError> {
        let parts: Vec<&str> = resource.split(['/', ':']).collect();
        let kind = match (dimension, &parts[..]) {
            ("dynamodb:table:ReadCapacityUnits", ["table", _])
            | ("dynamodb:index:ReadCapacityUnits", ["table", _, "index", _]) => {
                Some(DimensionKind::Reads)
            }
            ("dynamodb:table:WriteCapacityUnits", ["table", _])
            | ("dynamodb:index:WriteCapacityUnits", ["table", _, "index", _]) => {
                Some(DimensionKind::Writes)
            }
            ("rds:cluster:ReadReplicaCount", ["cluster", _]) => Some(DimensionKind::Readers),
            ("elasticache:replication-group:Replicas", ["replication-group", _]) => {
                Some(DimensionKind::Replicas)
            }
            ("elasticache:replication-group:NodeGroups", ["replication-group", _]) => {
                Some(DimensionKind::Shards)
            }
            _ => None,
        };
        let is_well_formed = !parts.contains(&"") && resource.contains(':') == (namespace == "rds");
        let scalable = kind.map(|kind| ScalableResourceDimension {
            resource: resource.to_owned(),
            dimension: dimension.to_owned(),
            kind,
        });
        scalable.filter(|it| is_well_formed && it.namespace() == namespace).ok_or_else(|| {
            ApiHandlerError::Invalid(
                "Unsupported service namespace, resource type or scalable dimension. Quorate scales tables, indexes, DB clusters and \
                 replication groups. The setting `forward` names an endpoint for the rest."
                    .into(),
            )
        })
    }

    /// The scalable throughput of a DynamoDB table or index. `side` is `Read` or `Write`.
    pub(crate) fn of_table(
        table: &str,
        index: Option<&str>,
        side: &str,
    ) -> Result<ScalableResourceDimension, ApiHandlerError> {
        match index {
            None => ScalableResourceDimension::new(
                "dynamodb",
                &format!("table/{table}"),
                &format!("dynamodb:table:{side}CapacityUnits"),
            ),
            Some(index) => ScalableResourceDimension::new(
                "dynamodb",
                &format!("table/{table}/index/{index}"),
                &format!("dynamodb:index:{side}CapacityUnits"),
            ),
        }
    }

    /// The catalog id of this dimension's scalable target. Only table names are case-sensitive.
    pub(crate) fn id(&self) -> String {
        let resource = if self.kind.is_throughput() {
            self.resource.clone()
        } else {
            self.resource.to_ascii_lowercase()
        };
        format!("{}/{resource}", self.dimension)
    }

    pub(crate) fn namespace(&self) -> &str {
        self.dimension.split(':').next().unwrap_or_default()
    }

    /// The name of the scaled DynamoDB table, Aurora cluster or ElastiCache replication group.
    pub(crate) fn name(&self) -> &str {
        self.resource.split(['/', ':']).nth(1).unwrap_or_default()
    }

    pub(crate) fn index(&self) -> Option<&str> {
        self.resource.split('/').nth(3)
    }
}

impl DimensionKind {
    pub(crate) fn is_throughput(self) -> bool {
        matches!(self, DimensionKind::Reads | DimensionKind::Writes)
    }

    pub(crate) fn bounds(self) -> RangeInclusive<u32> {
        match self {
            DimensionKind::Reads | DimensionKind::Writes => 1..=i32::MAX as u32,
            DimensionKind::Readers => 0..=15,
            DimensionKind::Replicas => 0..=5,
            DimensionKind::Shards => 1..=500,
        }
    }

    pub(crate) fn default_cooldown_s(self) -> u32 {
        match self {
            DimensionKind::Reads | DimensionKind::Writes => 0,
            DimensionKind::Readers => 300,
            DimensionKind::Replicas | DimensionKind::Shards => 600,
        }
    }

    /// The dimension's name in activity descriptions.
    pub(crate) fn words(self) -> &'static str {
        match self {
            DimensionKind::Reads => "read capacity units",
            DimensionKind::Writes => "write capacity units",
            DimensionKind::Readers => "read replica count",
            DimensionKind::Replicas => "replicas",
            DimensionKind::Shards => "node groups",
        }
    }

    pub(crate) fn predefined(self) -> &'static [PredefinedMetric] {
        match self {
            DimensionKind::Reads => &[(
                "DynamoDBReadCapacityUtilization",
                "ConsumedReadCapacityUnits",
                None,
            )],
            DimensionKind::Writes => &[(
                "DynamoDBWriteCapacityUtilization",
                "ConsumedWriteCapacityUnits",
                None,
            )],
            DimensionKind::Readers => &[
                (
                    "RDSReaderAverageCPUUtilization",
                    "CPUUtilization",
                    Some("READER"),
                ),
                (
                    "RDSReaderAverageDatabaseConnections",
                    "DatabaseConnections",
                    Some("READER"),
                ),
            ],
            DimensionKind::Replicas => &[(
                "ElastiCacheReplicaEngineCPUUtilization",
                "EngineCPUUtilization",
                Some("Replica"),
            )],
            DimensionKind::Shards => &[
                (
                    "ElastiCachePrimaryEngineCPUUtilization",
                    "EngineCPUUtilization",
                    Some("Primary"),
                ),
                (
                    "ElastiCacheDatabaseCapacityUsageCountedForEvictPercentage",
                    "DatabaseCapacityUsageCountedForEvictPercentage",
                    Some("Primary"),
                ),
                (
                    "ElastiCacheDatabaseMemoryUsageCountedForEvictPercentage",
                    "DatabaseMemoryUsageCountedForEvictPercentage",
                    Some("Primary"),
                ),
            ],
        }
    }
}
