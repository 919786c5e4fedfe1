//! DynamoDB's `DescribeTableReplicaAutoScaling` and `UpdateTableReplicaAutoScaling`: a second API for a global table's scalable
//! targets.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Response};
use quorate_wire::call_permissions::{AllowedResources, target_operation};
use quorate_wire::framework::FrameworkServiceSpec;
use quorate_wire::framework::{
    ApiHandlerError, OperationOutput, ParsedOperationCall, ServiceProtocol, require,
};
use serde_json::{Value, json};

use quorate_control::{Txn, retry};
use quorate_wire::call_permissions::{
    AuditedOperation, RequiredContextLevel, RequiredPermissionsFuture,
};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::in_process_client::{at, text, texts};
use quorate_wire::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};

use crate::api::model::Op;
use crate::api::request_context::AutoScalingApiRequest;
use crate::api::service::AutoScalingService;
use crate::dimension::ScalableResourceDimension;
use crate::model::{PolicyConfiguration, ScalableTarget};
use crate::region::AutoScalingRegionContext;

const TRACKING: &str = "TargetTrackingScalingPolicyConfiguration";

/// The DynamoDB service, extended with `DescribeTableReplicaAutoScaling` and `UpdateTableReplicaAutoScaling`.
pub struct DynamoDbWithReplicaScaling {
    dynamodb: Arc<dyn AwsService>,
    regions: Arc<[AutoScalingRegionContext]>,
}

impl DynamoDbWithReplicaScaling {
    /// Wraps `dynamodb`, which handles all but the two replica auto scaling operations.
    #[must_use]
    pub fn new(
        dynamodb: Arc<dyn AwsService>,
        scaling: &AutoScalingService,
    ) -> DynamoDbWithReplicaScaling {
        DynamoDbWithReplicaScaling {
            dynamodb,
            regions: scaling.regions.clone(),
        }
    }

    async fn answer(
        &self,
        call: &AuthenticatedApiCall,
        updates: bool,
    ) -> Result<Value, ApiHandlerError> {
        let own = AutoScalingRegionContext::among(&self.regions, call.region.as_str())?;
        let body = Value::from(ServiceProtocol::Json.decode(call)?.1);
        let table = own
            .client()
            .dynamodb("DescribeTable", json!({ "TableName": body["TableName"] }))
            .await?["Table"]
            .take();
        let name = text(&table, "TableName");
        let mut replicas = vec![(own, &table["TableStatus"])];
        for replica in at(&table, "Replicas") {
            replicas.push((
                AutoScalingRegionContext::among(&self.regions, &text(replica, "RegionName"))?,
                &replica["ReplicaStatus"],
            ));
        }
        if replicas.len() == 1 {
            return Err(ApiHandlerError::NotFound(format!(
                "Global table with name: '{name}' does not exist."
            )));
        }
        let is_replica = |requested: &String| {
            replicas
                .iter()
                .any(|(region, _)| region.name.as_str() == requested)
        };
        require(
            texts(&body, "ReplicaUpdates.RegionName")
                .iter()
                .all(is_replica),
            || "ReplicaUpdates names a region without a replica.".into(),
        )?;
        let mut described = Vec::new();
        for (region, status) in replicas {
            if updates {
                update_replica(call, region, &name, &body).await?;
            }
            let mut indexes = Vec::new();
            for index in at(&table, "GlobalSecondaryIndexes") {
                let own = index["IndexName"].as_str();
                indexes.push(json!({
                    "IndexName": own, "IndexStatus": index["IndexStatus"],
                    "ProvisionedReadCapacityAutoScalingSettings": settings(region, &name, own, "Read").await?,
                    "ProvisionedWriteCapacityAutoScalingSettings": settings(region, &name, own, "Write").await?,
                }));
            }
            described.push(json!({
                "RegionName": region.name, "ReplicaStatus": status, "GlobalSecondaryIndexes": indexes,
                "ReplicaProvisionedReadCapacityAutoScalingSettings": settings(region, &name, None, "Read").await?,
                "ReplicaProvisionedWriteCapacityAutoScalingSettings": settings(region, &name, None, "Write").await?,
            }));
        }
        Ok(
            json!({ "TableAutoScalingDescription": { "TableName": name, "TableStatus": table["TableStatus"], "Replicas": described } }),
        )
    }
}

async fn settings(
    region: &AutoScalingRegionContext,
    table: &str,
    index: Option<&str>,
    side: &str,
) -> Result<Value, ApiHandlerError> {
    let Some(stored) = region
        .catalog
        .read::<ScalableTarget>(&ScalableResourceDimension::of_table(table, index, side)?.id())
        .await?
    else {
        return Ok(json!({ "AutoScalingDisabled": true, "ScalingPolicies": [] }));
    };
    let target = stored.record;
    let policies = target
        .policies
        .iter()
        .filter_map(|(name, policy)| match &policy.rule {
            PolicyConfiguration::Tracking(policy) => {
                Some(json!({ "PolicyName": name, TRACKING: policy }))
            }
            PolicyConfiguration::Steps(_) => None,
        });
    Ok(json!({
        "MinimumUnits": target.min, "MaximumUnits": target.max,
        "AutoScalingRoleArn": region.role_arn(&target), "ScalingPolicies": Vec::from_iter(policies),
    }))
}

/// Updates one replica's auto scaling. Write settings apply to every replica, and read settings to the one that they name.
async fn update_replica(
    call: &AuthenticatedApiCall,
    region: &AutoScalingRegionContext,
    table: &str,
    body: &Value,
) -> Result<(), ApiHandlerError> {
    let mut requested = vec![(
        None,
        "Write",
        &body["ProvisionedWriteCapacityAutoScalingUpdate"],
    )];
    for index in at(body, "GlobalSecondaryIndexUpdates") {
        requested.push((
            Some(text(index, "IndexName")),
            "Write",
            &index["ProvisionedWriteCapacityAutoScalingUpdate"],
        ));
    }
    for replica in at(body, "ReplicaUpdates")
        .into_iter()
        .filter(|replica| replica["RegionName"] == region.name.as_str())
    {
        requested.push((
            None,
            "Read",
            &replica["ReplicaProvisionedReadCapacityAutoScalingUpdate"],
        ));
        for index in at(replica, "ReplicaGlobalSecondaryIndexUpdates") {
            requested.push((
                Some(text(index, "IndexName")),
                "Read",
                &index["ProvisionedReadCapacityAutoScalingUpdate"],
            ));
        }
    }
    requested.retain(|(.., wanted)| !wanted.is_null());
    for (index, side, wanted) in requested {
        update(
            call,
            region,
            &ScalableResourceDimension::of_table(table, index.as_deref(), side)?,
            wanted,
        )
        .await?;
    }
    Ok(())
}

async fn update(
    call: &AuthenticatedApiCall,
    region: &AutoScalingRegionContext,
    of: &ScalableResourceDimension,
    wanted: &Value,
) -> Result<(), ApiHandlerError> {
    if wanted["AutoScalingDisabled"] == true {
        region
            .catalog
            .commit(Txn::new().discard::<ScalableTarget>(&of.id()))
            .await?;
        return Ok(());
    }
    let policy = &wanted["ScalingPolicyUpdate"];
    let metric = of.kind.predefined()[0].0;
    let mut tracking = policy[TRACKING].as_object().cloned().unwrap_or_default();
    tracking.insert(
        "PredefinedMetricSpecification".into(),
        json!({ "PredefinedMetricType": metric }),
    );
    let name = policy["PolicyName"]
        .as_str()
        .map_or_else(|| format!("{metric}:{:.200}", of.resource), str::to_owned);
    let body = json!({
        "ServiceNamespace": of.namespace(), "ResourceId": of.resource, "ScalableDimension": of.dimension,
        "MinCapacity": wanted["MinimumUnits"], "MaxCapacity": wanted["MaximumUnits"], "PolicyName": name, TRACKING: tracking,
    });
    let parse = |operation| {
        ParsedOperationCall::<AutoScalingService>::new(
            call,
            operation,
            body.as_object().cloned().unwrap_or_default(),
        )
    };
    let input = &parse(Op::RegisterScalableTarget)?.input;
    retry(|| async { AutoScalingApiRequest { region, input }.register().await }).await?;
    if !policy.is_null() {
        let input = &parse(Op::PutScalingPolicy)?.input;
        retry(|| async { AutoScalingApiRequest { region, input }.put_policy().await }).await?;
    }
    Ok(())
}

impl AwsService for DynamoDbWithReplicaScaling {
    fn signing_name(&self) -> &'static str {
        self.dynamodb.signing_name()
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        self.dynamodb.recognises(headers)
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        self.dynamodb.operation(call)
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        depth: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        self.dynamodb.needs(call, depth)
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        let updates = match target_operation(&call).unwrap_or_default() {
            "DescribeTableReplicaAutoScaling" => false,
            "UpdateTableReplicaAutoScaling" => true,
            _ => return self.dynamodb.call(call),
        };
        Box::pin(async move {
            match self.answer(&call, updates).await {
                Ok(result) => {
                    ServiceProtocol::Json.success(&call, "", OperationOutput::Json(result))
                }
                Err(refusal) => {
                    self.refuse(&call.request_id, &AutoScalingService::CODES.error(&refusal))
                }
            }
        })
    }

    fn call_within(
        &self,
        call: AuthenticatedApiCall,
        scope: AllowedResources,
    ) -> ApiResponseFuture<'_> {
        self.dynamodb.call_within(call, scope)
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        self.dynamodb.refuse(request_id, error)
    }
}
