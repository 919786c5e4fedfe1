//! Reads and sets the capacity of a resource through its service's API.

use quorate_wire::framework::{ApiHandlerError, require};
use serde_json::{Value, json};

use quorate_wire::in_process_client::{
    CACHES, InProcessClient, RDS, ServiceErrorResponse, at, text, texts,
};

use crate::decide::ObservedCapacityState;
use crate::dimension::{DimensionKind, ScalableResourceDimension};
use crate::model::ScalingActivity;

/// The name prefix of readers that auto scaling adds. As at AWS, only readers with such names are ever removed.
const OWN_READER: &str = "application-autoscaling-";

pub(crate) struct ScaledResource {
    pub(crate) capacity: ObservedCapacityState,
    /// The other regions in which the resource has replicas, if it is a DynamoDB global table.
    pub(crate) replicas: Vec<String>,
    parts: ServiceSpecificScalingData,
}

/// The data, specific to a resource's service, that auto scaling needs to change its capacity.
enum ServiceSpecificScalingData {
    Table {
        units: Value,
    },
    Cluster {
        writer: Value,
        removable: Vec<String>,
    },
    Group {
        shards: Vec<String>,
    },
}

/// Describes a scalable resource. `ApiHandlerError::Invalid` means that the resource does not exist, or cannot scale as it is.
pub(crate) async fn describe(
    client: &InProcessClient<'_>,
    of: &ScalableResourceDimension,
) -> Result<ScaledResource, ApiHandlerError> {
    let described = match of.kind {
        DimensionKind::Reads | DimensionKind::Writes => table(client, of).await,
        DimensionKind::Readers => cluster(client, of).await,
        DimensionKind::Replicas | DimensionKind::Shards => group(client, of).await,
    };
    described.map_err(|error| match error {
        ApiHandlerError::Service(refused) if refused.status.is_client_error() => {
            ApiHandlerError::Invalid(format!(
                "The scalable resource {} does not exist. {refused}",
                of.resource
            ))
        }
        other => other,
    })
}

fn units_name(kind: DimensionKind) -> &'static str {
    if kind == DimensionKind::Reads {
        "ReadCapacityUnits"
    } else {
        "WriteCapacityUnits"
    }
}

async fn table(
    client: &InProcessClient<'_>,
    of: &ScalableResourceDimension,
) -> Result<ScaledResource, ApiHandlerError> {
    let table = client
        .dynamodb("DescribeTable", json!({ "TableName": of.name() }))
        .await?["Table"]
        .take();
    let (owner, status) = match of.index() {
        None => (Some(&table), "TableStatus"),
        Some(name) => (
            at(&table, "GlobalSecondaryIndexes")
                .into_iter()
                .find(|index| index["IndexName"] == name),
            "IndexStatus",
        ),
    };
    let owner = owner.ok_or_else(|| {
        ApiHandlerError::Invalid(format!("DynamoDB index does not exist: {}", of.resource))
    })?;
    let units = Value::from_iter(
        [DimensionKind::Reads, DimensionKind::Writes]
            .map(units_name)
            .map(|name| (name, owner["ProvisionedThroughput"][name].clone())),
    );
    let present = units[units_name(of.kind)].as_u64().unwrap_or(0) as u32;
    require(present > 0, || {
        "Validation failed for scalable target. Reason: PAY_PER_REQUEST table mode is not scalable."
            .into()
    })?;
    let is_active = table["TableStatus"] == "ACTIVE" && owner[status] == "ACTIVE";
    Ok(ScaledResource {
        capacity: ObservedCapacityState {
            present,
            floor: 1,
            takes_changes: is_active,
            is_ready: is_active,
        },
        replicas: texts(&table, "Replicas.RegionName"),
        parts: ServiceSpecificScalingData::Table { units },
    })
}

async fn cluster(
    client: &InProcessClient<'_>,
    of: &ScalableResourceDimension,
) -> Result<ScaledResource, ApiHandlerError> {
    let cluster = client
        .query(
            RDS,
            "DescribeDBClusters",
            &[("DBClusterIdentifier", of.name())],
        )
        .await?;
    require(
        text(&cluster, "DBCluster.Engine").starts_with("aurora"),
        || "Only the readers of an Aurora DB cluster scale.".into(),
    )?;
    let name = |instance: &Value| text(instance, "DBInstanceIdentifier");
    let members = at(&cluster, "DBCluster.DBClusterMembers.DBClusterMember");
    let writer = members
        .into_iter()
        .find(|member| text(member, "IsClusterWriter") == "true")
        .map(name);
    let id = text(&cluster, "DBCluster.DBClusterIdentifier");
    let filter = [
        ("Filters.Filter.1.Name", "db-cluster-id"),
        ("Filters.Filter.1.Values.Value.1", &id),
    ];
    let instances = client.query(RDS, "DescribeDBInstances", &filter).await?;
    let status = |instance: &Value| text(instance, "DBInstanceStatus");
    let (writer, mut readers): (Vec<_>, Vec<_>) = at(&instances, "DBInstances.DBInstance")
        .into_iter()
        .partition(|it| Some(name(it)) == writer);
    let writer = writer.into_iter().next().cloned().unwrap_or_default();
    let is_ready = readers.iter().all(|reader| status(reader) == "available");
    readers.retain(|reader| status(reader) != "deleting");
    let removable = Vec::from_iter(
        readers
            .iter()
            .map(|reader| name(reader))
            .filter(|name| name.starts_with(OWN_READER)),
    );
    let takes_changes =
        text(&cluster, "DBCluster.Status") == "available" && status(&writer) == "available";
    Ok(ScaledResource {
        capacity: ObservedCapacityState {
            present: readers.len() as u32,
            floor: (readers.len() - removable.len()) as u32,
            takes_changes,
            is_ready,
        },
        replicas: Vec::new(),
        parts: ServiceSpecificScalingData::Cluster { writer, removable },
    })
}

async fn group(
    client: &InProcessClient<'_>,
    of: &ScalableResourceDimension,
) -> Result<ScaledResource, ApiHandlerError> {
    let group = client
        .query(
            CACHES,
            "DescribeReplicationGroups",
            &[("ReplicationGroupId", of.name())],
        )
        .await?;
    require(
        text(&group, "ReplicationGroup.ClusterEnabled") == "true",
        || "Only a replication group with cluster mode enabled scales.".into(),
    )?;
    let shards = at(&group, "ReplicationGroup.NodeGroups.NodeGroup");
    let members = shards
        .iter()
        .map(|shard| at(shard, "NodeGroupMembers.NodeGroupMember").len())
        .max();
    let present = if of.kind == DimensionKind::Shards {
        shards.len()
    } else {
        members.unwrap_or(0).saturating_sub(1)
    };
    let is_available = text(&group, "ReplicationGroup.Status") == "available";
    Ok(ScaledResource {
        capacity: ObservedCapacityState {
            present: present as u32,
            floor: 0,
            takes_changes: is_available,
            is_ready: is_available,
        },
        replicas: Vec::new(),
        parts: ServiceSpecificScalingData::Group {
            shards: shards
                .iter()
                .map(|shard| text(shard, "NodeGroupId"))
                .collect(),
        },
    })
}

impl ScaledResource {
    /// Calls the resource's service to set the capacity that a scaling activity wants.
    pub(crate) async fn change(
        self,
        client: &InProcessClient<'_>,
        of: &ScalableResourceDimension,
        activity: &ScalingActivity,
    ) -> Result<(), ServiceErrorResponse> {
        let present = self.capacity.present;
        let to = activity.to;
        match self.parts {
            ServiceSpecificScalingData::Table { mut units } => {
                units[units_name(of.kind)] = json!(to);
                let mut request = match of.index() {
                    None => json!({ "ProvisionedThroughput": units }),
                    Some(index) => {
                        json!({ "GlobalSecondaryIndexUpdates": [{ "Update": { "IndexName": index, "ProvisionedThroughput": units } }] })
                    }
                };
                request["TableName"] = json!(of.name());
                client.dynamodb("UpdateTable", request).await?;
            }
            ServiceSpecificScalingData::Cluster { writer, removable } => {
                for number in present..to {
                    // Derive the new Aurora reader's name from the scaling activity's id. If a second gateway runs the same
                    // activity, RDS then refuses its request as a duplicate.
                    add_reader(
                        client,
                        of,
                        &writer,
                        &format!("{OWN_READER}{}-{number}", activity.id),
                    )
                    .await?;
                }
                for name in removable.iter().take(present.saturating_sub(to) as usize) {
                    client
                        .query(RDS, "DeleteDBInstance", &[("DBInstanceIdentifier", name)])
                        .await?;
                }
            }
            ServiceSpecificScalingData::Group { shards } => {
                let (action, member) = match of.kind {
                    DimensionKind::Shards => {
                        ("ModifyReplicationGroupShardConfiguration", "NodeGroupCount")
                    }
                    _ if to > present => ("IncreaseReplicaCount", "NewReplicaCount"),
                    _ => ("DecreaseReplicaCount", "NewReplicaCount"),
                };
                let count = to.to_string();
                let names = Vec::from_iter(
                    (1..=to).map(|n| format!("NodeGroupsToRetain.NodeGroupToRetain.{n}")),
                );
                let mut parameters = vec![
                    ("ReplicationGroupId", of.name()),
                    ("ApplyImmediately", "true"),
                    (member, &count),
                ];
                if of.kind == DimensionKind::Shards && to < present {
                    parameters.extend(
                        names
                            .iter()
                            .zip(&shards)
                            .map(|(name, shard)| (name.as_str(), shard.as_str())),
                    );
                }
                client.query(CACHES, action, &parameters).await?;
            }
        }
        Ok(())
    }
}

async fn add_reader(
    client: &InProcessClient<'_>,
    of: &ScalableResourceDimension,
    writer: &Value,
    name: &str,
) -> Result<Value, ServiceErrorResponse> {
    let parameters = [
        ("DBInstanceIdentifier", name),
        ("DBClusterIdentifier", of.name()),
        ("Engine", &text(writer, "Engine")),
        ("DBInstanceClass", &text(writer, "DBInstanceClass")),
        ("PromotionTier", "15"),
        ("Tags.Tag.1.Key", "application-autoscaling:resourceId"),
        ("Tags.Tag.1.Value", &of.resource),
    ];
    client.query(RDS, "CreateDBInstance", &parameters).await
}
