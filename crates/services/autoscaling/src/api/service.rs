//! Dispatches Application Auto Scaling's API calls to their operations.

use std::sync::Arc;

use http::StatusCode;
use quorate_wire::access::Need;
use quorate_wire::frame::{Api, Codes, Format, Output, Parsed, Refusal};
use serde_json::{Value, json};

use quorate_control::retry;
use quorate_wire::service::Side;

use crate::api::model::{Input, Op};
use crate::api::request::Request;
use crate::dimension::NAMESPACES;
use crate::model::ID_PREFIX;
use crate::region::ScalingRegion;
use crate::scaler::scale;

/// Application Auto Scaling, in all regions that this gateway serves.
pub struct AutoScalingService {
    pub(super) regions: Arc<[ScalingRegion]>,
}

impl AutoScalingService {
    /// Creates the Application Auto Scaling service, and starts a task for each region that scales the region's targets.
    #[must_use]
    pub fn start(regions: Arc<[ScalingRegion]>) -> AutoScalingService {
        for own in 0..regions.len() {
            tokio::spawn(scale(regions.clone(), own));
        }
        AutoScalingService { regions }
    }

    fn read<'a>(&'a self, parsed: &'a Parsed<'a, Self>) -> Result<Request<'a>, Refusal> {
        Ok(Request {
            region: ScalingRegion::among(&self.regions, parsed.call.region.as_str())?,
            input: &parsed.input,
        })
    }
}

async fn dispatch(operation: Op, request: Request<'_>) -> Result<Value, Refusal> {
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

impl Api for AutoScalingService {
    const SIGNING_NAME: &'static str = "application-autoscaling";
    const FORMAT: Format = Format::Json;
    const CODES: Codes = Codes {
        unavailable: (
            StatusCode::INTERNAL_SERVER_ERROR,
            "InternalServiceException",
        ),
        ..Codes::with_invalid("ValidationException")
    };
    type Op = Op;
    type Input = Input;

    fn route(&self, parsed: &Parsed<'_, Self>) -> Side {
        let is_ours = self.read(parsed).is_ok_and(|Request { input, .. }| {
            input
                .service_namespace
                .text()
                .is_some_and(|name| NAMESPACES.contains(&name))
                || input
                    .resource_arn
                    .text()
                    .is_some_and(|arn| arn.contains(&format!("/{ID_PREFIX}")))
        });
        if is_ours { Side::Here } else { Side::There }
    }

    async fn permissions(&self, parsed: &Parsed<'_, Self>) -> Result<Vec<Need>, Refusal> {
        self.read(parsed)?.needs(parsed.operation)
    }

    async fn perform(&self, parsed: &Parsed<'_, Self>) -> Result<Output, Refusal> {
        retry(|| async { dispatch(parsed.operation, self.read(parsed)?).await })
            .await
            .map(Output::Json)
    }
}
