//! The service: from a call to its operation, and from a refusal to AWS's code.

use std::sync::Arc;

use bytes::Bytes;
use http::{Response, StatusCode};
use serde_json::{Map, Value, json};

use quorate_control::retry;
use quorate_wire::access::{Depth, Needs};
use quorate_wire::error::{FrontDoorError, bad};
use quorate_wire::protocol::Protocol;
use quorate_wire::service::{Answer, Call, Service, Side};

use crate::api::request::Request;
use crate::dimension::NAMESPACES;
use crate::model::ID_PREFIX;
use crate::refusal::Refusal;
use crate::region::ScalingRegion;
use crate::scaler::scale;

/// Application Auto Scaling for some regions.
pub struct AutoScalingService {
    pub(super) regions: Arc<[ScalingRegion]>,
}

impl AutoScalingService {
    /// Also starts a task for each region, which scales its targets.
    #[must_use]
    pub fn start(regions: Arc<[ScalingRegion]>) -> AutoScalingService {
        for own in 0..regions.len() {
            tokio::spawn(scale(regions.clone(), own));
        }
        AutoScalingService { regions }
    }
}

pub(super) fn operation(call: &Call) -> &str {
    let target = call
        .headers
        .get("x-amz-target")
        .and_then(|target| target.to_str().ok());
    target
        .and_then(|target| target.rsplit('.').next())
        .unwrap_or_default()
}

pub(super) fn read<'a>(regions: &'a [ScalingRegion], call: &Call) -> Result<Request<'a>, Refusal> {
    let body: Map<String, Value> = serde_json::from_slice(&call.body)
        .map_err(|error| Refusal::Invalid(format!("The request cannot be read: {error}.")))?;
    Ok(Request {
        region: ScalingRegion::among(regions, call.region.as_str())?,
        body: body.into(),
    })
}

async fn dispatch(operation: &str, request: Request<'_>) -> Result<Value, Refusal> {
    match operation {
        "RegisterScalableTarget" => request.register().await,
        "DeregisterScalableTarget" => request.deregister().await,
        "DescribeScalableTargets" => request.describe_targets().await,
        "PutScalingPolicy" => request.put_policy().await,
        "DeleteScalingPolicy" => request.delete_policy().await,
        "DescribeScalingPolicies" => request.describe_policies().await,
        "PutScheduledAction" => request.put_schedule().await,
        "DeleteScheduledAction" => request.delete_schedule().await,
        "DescribeScheduledActions" => request.describe_schedules().await,
        "DescribeScalingActivities" => request.describe_activities().await,
        "ListTagsForResource" => Ok(json!({ "Tags": request.tagged().await?.record.tags })),
        "TagResource" | "UntagResource" => request.change_tags().await,
        other => Err(Refusal::Unknown(other.to_owned())),
    }
}

impl Service for AutoScalingService {
    fn signing_name(&self) -> &'static str {
        "application-autoscaling"
    }

    fn side(&self, call: &Call) -> Side {
        let is_ours = read(&self.regions, call).is_ok_and(|Request { body, .. }| {
            NAMESPACES
                .iter()
                .any(|namespace| body["ServiceNamespace"] == *namespace)
                || body["ResourceARN"]
                    .as_str()
                    .is_some_and(|arn| arn.contains(&format!("/{ID_PREFIX}")))
        });
        if is_ours { Side::Here } else { Side::There }
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        let needs = read(&self.regions, call).and_then(|request| request.needs(operation(call)));
        Box::pin(std::future::ready(
            needs.map_err(|refusal| error_of(&refusal)),
        ))
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            respond(
                &call,
                retry(|| async { dispatch(operation(&call), read(&self.regions, &call)?).await })
                    .await,
            )
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        Protocol::Json.error(request_id, error)
    }
}

pub(super) fn respond(call: &Call, answer: Result<Value, Refusal>) -> Response<Bytes> {
    match answer {
        Ok(result) => Protocol::Json.structure(StatusCode::OK, &without_nulls(result)),
        Err(refusal) => Protocol::Json.error(&call.request_id, &error_of(&refusal)),
    }
}

fn error_of(refusal: &Refusal) -> FrontDoorError {
    let (status, code) = match refusal {
        Refusal::Invalid(_) => bad("ValidationException"),
        Refusal::Service(refused) if refused.code == "ResourceNotFoundException" => {
            bad("ResourceNotFoundException")
        }
        Refusal::Service(refused) if refused.status.is_client_error() => bad("ValidationException"),
        Refusal::NoObject(_) => bad("ObjectNotFoundException"),
        Refusal::NoResource(_) => bad("ResourceNotFoundException"),
        Refusal::Quota(_) => bad("LimitExceededException"),
        Refusal::Unknown(_) => bad("UnknownOperationException"),
        Refusal::Service(_) | Refusal::Catalog(_) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "InternalServiceException",
        ),
    };
    FrontDoorError {
        status,
        code,
        message: refusal.to_string(),
    }
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| (name, without_nulls(value)))
            .collect(),
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        scalar => scalar,
    }
}
