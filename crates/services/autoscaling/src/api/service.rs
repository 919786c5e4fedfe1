//! Dispatches Application Auto Scaling's API calls to their operations.

use std::sync::Arc;

use http::StatusCode;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use serde_json::{Value, json};

use quorate_control::retry;
use quorate_wire::service::LocalOrUpstreamHandling;

use crate::api::model::{Input, Op};
use crate::api::request_context::AutoScalingApiRequest;
use crate::dimension::NAMESPACES;
use crate::model::ID_PREFIX;
use crate::region::AutoScalingRegionContext;
use crate::scaler::scale;

/// Application Auto Scaling, in all regions that this gateway serves.
pub struct AutoScalingService {
    pub(super) regions: Arc<[AutoScalingRegionContext]>,
}

impl AutoScalingService {
    /// Creates the Application Auto Scaling service, and starts a task for each region that scales the region's targets.
    #[must_use]
    pub fn start(regions: Arc<[AutoScalingRegionContext]>) -> AutoScalingService {
        for own in 0..regions.len() {
            tokio::spawn(scale(regions.clone(), own));
        }
        AutoScalingService { regions }
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<AutoScalingApiRequest<'a>, ApiHandlerError> {
        Ok(AutoScalingApiRequest {
            region: AutoScalingRegionContext::among(&self.regions, parsed.call.region.as_str())?,
            input: &parsed.input,
        })
    }
}

async fn dispatch(
    operation: Op,
    request: AutoScalingApiRequest<'_>,
) -> Result<Value, ApiHandlerError> {
    match operation {
        Op::RegisterScalableTarget => request.register().await,
        Op::DeregisterScalableTarget => request.deregister().await,
        Op::DescribeScalableTargets => request.describe_targets().await,
        Op::PutScalingPolicy => request.put_policy().await,
        Op::DeleteScalingPolicy => request.delete_policy().await,
        Op::DescribeScalingPolicies => request.describe_policies().await,
        Op::PutScheduledAction => request.put_schedule().await,
        Op::DeleteScheduledAction => request.delete_schedule().await,
        Op::DescribeScheduledActions => request.describe_schedules().await,
        Op::DescribeScalingActivities => request.describe_activities().await,
        Op::ListTagsForResource => Ok(json!({ "Tags": request.tagged().await?.record.tags })),
        Op::TagResource | Op::UntagResource => request.change_tags().await,
    }
}

quorate_wire::into_service!(AutoScalingService);

impl FrameworkServiceSpec for AutoScalingService {
    const SIGNING_NAME: &'static str = "application-autoscaling";
    const FORMAT: ServiceProtocol = ServiceProtocol::Json;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        unavailable: (
            StatusCode::INTERNAL_SERVER_ERROR,
            "InternalServiceException",
        ),
        ..ErrorCodeTable::with_invalid("ValidationException")
    };
    type Op = Op;
    type Input = Input;

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        let is_ours = self
            .read(parsed)
            .is_ok_and(|AutoScalingApiRequest { input, .. }| {
                input
                    .service_namespace
                    .text()
                    .is_some_and(|name| NAMESPACES.contains(&name))
                    || input
                        .resource_arn
                        .text()
                        .is_some_and(|arn| arn.contains(&format!("/{ID_PREFIX}")))
            });
        if is_ours {
            LocalOrUpstreamHandling::Here
        } else {
            LocalOrUpstreamHandling::There
        }
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.read(parsed)?.needs(parsed.operation)
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        retry(|| async { dispatch(parsed.operation, self.read(parsed)?).await })
            .await
            .map(OperationOutput::Json)
    }
}
