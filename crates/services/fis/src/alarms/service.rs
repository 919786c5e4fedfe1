//! The service: from a call in either protocol to its operation, and from a refusal to AWS's code.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use serde_json::{Value, json};

use quorate_control::retry;
use quorate_wire::error::FrontDoorError;
use quorate_wire::query_response;
use quorate_wire::service::{Answer, Call, Service};

use crate::alarms::evaluation::evaluate;
use crate::alarms::operations::Asked;
use crate::alarms::protocol::{from_form, to_elements};
use crate::refusal::{Refusal, require};
use crate::region::FisRegion;

const NAMESPACE: &str = "http://monitoring.amazonaws.com/doc/2010-08-01/";

/// CloudWatch's alarms for some regions.
pub struct AlarmService {
    regions: Vec<Arc<FisRegion>>,
}

impl AlarmService {
    /// Also starts a task for each region, which evaluates the alarms on metrics that Quorate measures.
    #[must_use]
    pub fn start(regions: Vec<Arc<FisRegion>>) -> AlarmService {
        for region in &regions {
            tokio::spawn(evaluate(region.clone()));
        }
        AlarmService { regions }
    }

    /// The operation's name, and its result.
    async fn answer(&self, call: &Call) -> Result<(String, Value), Refusal> {
        let (operation, body) = read(call)?;
        let asked = Asked {
            region: FisRegion::among(&self.regions, &call.region)?,
            account: &call.account,
            body,
        };
        let result = retry(|| dispatch(&operation, &asked)).await?;
        Ok((operation, result))
    }
}

fn read(call: &Call) -> Result<(String, Value), Refusal> {
    require(!call.headers.contains_key("smithy-protocol"), || {
        String::from("Quorate's CloudWatch speaks JSON and Query, but not CBOR.")
    })?;
    let Some(target) = call.headers.get("x-amz-target") else {
        let body = from_form(&call.body)?;
        let action = body["Action"].as_str().unwrap_or_default();
        return Ok((action.to_owned(), body));
    };
    let target = String::from_utf8_lossy(target.as_bytes());
    let body: serde_json::Map<String, Value> = serde_json::from_slice(&call.body)
        .map_err(|error| Refusal::Invalid(format!("The request cannot be read: {error}.")))?;
    let operation = target.rsplit('.').next().unwrap_or_default();
    Ok((operation.to_owned(), body.into()))
}

async fn dispatch(operation: &str, asked: &Asked<'_>) -> Result<Value, Refusal> {
    match operation {
        "PutMetricAlarm" => asked.put().await,
        "DescribeAlarms" => asked.describe().await,
        "SetAlarmState" => asked.set_state().await,
        "DeleteAlarms" => asked.delete().await,
        "ListTagsForResource" => asked.list_tags().await,
        "TagResource" | "UntagResource" => asked.change_tags().await,
        other => Err(Refusal::Unknown(format!(
            "Quorate's CloudWatch has only metric alarms, and does not offer {other}. Figures are at /metrics."
        ))),
    }
}

impl Service for AlarmService {
    fn signing_name(&self) -> &'static str {
        "monitoring"
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            let (is_json, id) = (call.headers.contains_key("x-amz-target"), &call.request_id);
            match self.answer(&call).await {
                Ok((_, result)) if is_json => respond(StatusCode::OK, &result),
                Ok((action, result)) => success(&action, &result, id),
                Err(refusal) => {
                    let ((status, code), message) = (code_of(&refusal), refusal.to_string());
                    if is_json {
                        respond(status, &json!({ "__type": code, "message": message }))
                    } else {
                        query_response::failure(status, code, &message, NAMESPACE, id)
                    }
                }
            }
        })
    }

    /// The protocol is not known here. JSON is what the aws command line reads.
    fn refuse(&self, _request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        let body = json!({ "__type": error.code, "message": error.message });
        respond(error.status, &body)
    }
}

fn success(action: &str, result: &Value, request_id: &str) -> Response<Bytes> {
    let mut elements = to_elements(result);
    // Clients look for the result of these two although it is empty, and an envelope without elements has none.
    if matches!(action, "TagResource" | "UntagResource") {
        elements.push(quorate_wire::xml::Element::new("Tagged"));
    }
    query_response::success(action, NAMESPACE, elements, request_id)
}

fn code_of(refusal: &Refusal) -> (StatusCode, &'static str) {
    match refusal {
        Refusal::Invalid(_) | Refusal::Conflict(_) => (StatusCode::BAD_REQUEST, "ValidationError"),
        Refusal::NotFound(_) => (StatusCode::NOT_FOUND, "ResourceNotFound"),
        Refusal::Quota(_) => (StatusCode::BAD_REQUEST, "LimitExceeded"),
        Refusal::Unknown(_) => (StatusCode::BAD_REQUEST, "InvalidAction"),
        Refusal::Catalog(_) => (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable"),
    }
}

fn respond(status: StatusCode, body: &Value) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body.to_string()));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("application/x-amz-json-1.0");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
