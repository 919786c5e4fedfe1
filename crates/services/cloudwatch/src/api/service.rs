//! The service: from a call in one of three protocols to its operation, and from a refusal to AWS's code.

use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use http::{Response, StatusCode};
use serde_json::Value;

use quorate_control::retry;
use quorate_wire::access::{Depth, Effect, Needs, Operation};
use quorate_wire::error::FrontDoorError;
use quorate_wire::protocol::Protocol;
use quorate_wire::service::{Answer, Call, Service, Side};
use quorate_wire::{cbor, query_response};

use crate::alarms::{deliver, evaluate};
use crate::api::protocol::{from_form, to_elements};
use crate::api::request::Request;
use crate::api::side::side_of;
use crate::refusal::Refusal;
use crate::region::WatchRegion;

const NAMESPACE: &str = "http://monitoring.amazonaws.com/doc/2010-08-01/";
/// Of a request that came compressed.
const UNPACKED_BYTES_MAX: u64 = 8 << 20;

/// CloudWatch for some regions.
pub struct CloudWatchService {
    regions: Vec<Arc<WatchRegion>>,
}

impl CloudWatchService {
    /// Also starts the tasks that evaluate each region's alarms, and carry out their actions.
    #[must_use]
    pub fn start(regions: Vec<Arc<WatchRegion>>) -> CloudWatchService {
        for region in &regions {
            tokio::spawn(evaluate(region.clone()));
            tokio::spawn(deliver(region.clone()));
        }
        CloudWatchService { regions }
    }

    fn region_of(&self, call: &Call) -> Result<&Arc<WatchRegion>, Refusal> {
        let found = self
            .regions
            .iter()
            .find(|region| region.name == call.region);
        found.ok_or_else(|| {
            Refusal::Invalid(format!(
                "This gateway does not serve the region {}.",
                call.region
            ))
        })
    }

    /// The operation's name, and its result.
    async fn answer(&self, call: &Call) -> Result<(String, Value), Refusal> {
        let (operation, body) = read(call)?;
        let request = Request {
            region: self.region_of(call)?,
            body,
        };
        let result = retry(|| dispatch(&operation, &request)).await?;
        Ok((operation, result))
    }
}

fn protocol_of(call: &Call) -> Protocol {
    Protocol::of("monitoring", &call.target, &call.headers)
}

/// SDKs compress a large `PutMetricData`.
fn unpacked(call: &Call) -> Result<Bytes, Refusal> {
    if call
        .headers
        .get("content-encoding")
        .is_none_or(|encoding| encoding != "gzip")
    {
        return Ok(call.body.clone());
    }
    let mut bytes = Vec::new();
    match flate2::read::GzDecoder::new(&call.body[..])
        .take(UNPACKED_BYTES_MAX)
        .read_to_end(&mut bytes)
    {
        Ok(length) if (length as u64) < UNPACKED_BYTES_MAX => Ok(bytes.into()),
        _ => Err(Refusal::Invalid(format!(
            "The request is not gzip of less than {UNPACKED_BYTES_MAX} bytes."
        ))),
    }
}

fn read(call: &Call) -> Result<(String, Value), Refusal> {
    let bytes = unpacked(call)?;
    if protocol_of(call) == Protocol::Cbor {
        let body = cbor::decode(&bytes)
            .map_err(|why| Refusal::Invalid(format!("The request cannot be read: {why}.")))?;
        return Ok((
            call.target
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .to_owned(),
            body.into(),
        ));
    }
    let Some(target) = call.headers.get("x-amz-target") else {
        let (_, query) = call.target.split_once('?').unwrap_or_default();
        let body = from_form(&[query.as_bytes(), b"&", &bytes].concat())?;
        let action = body["Action"].as_str().unwrap_or_default();
        return Ok((action.to_owned(), body));
    };
    let target = String::from_utf8_lossy(target.as_bytes());
    let body: serde_json::Map<String, Value> = serde_json::from_slice(&bytes)
        .map_err(|error| Refusal::Invalid(format!("The request cannot be read: {error}.")))?;
    let operation = target.rsplit('.').next().unwrap_or_default();
    Ok((operation.to_owned(), body.into()))
}

async fn dispatch(operation: &str, request: &Request<'_>) -> Result<Value, Refusal> {
    match operation {
        "PutMetricAlarm" => request.put().await,
        "DescribeAlarms" => request.describe().await,
        "DescribeAlarmsForMetric" => request.describe_for_metric().await,
        "DescribeAlarmHistory" => request.describe_history().await,
        "EnableAlarmActions" => request.switch_actions(true).await,
        "DisableAlarmActions" => request.switch_actions(false).await,
        "PutMetricData" => request.put_data().await,
        "ListMetrics" => request.list_metrics().await,
        "GetMetricStatistics" => request.get_statistics().await,
        "GetMetricData" => request.get_data().await,
        "SetAlarmState" => request.set_state().await,
        "DeleteAlarms" => request.delete().await,
        "ListTagsForResource" => request.list_tags().await,
        "TagResource" | "UntagResource" => request.change_tags().await,
        other => Err(Refusal::Unknown(format!(
            "Quorate's CloudWatch has metrics and their alarms, and does not offer {other}. The setting `forward` names an endpoint for the rest."
        ))),
    }
}

impl Service for CloudWatchService {
    fn signing_name(&self) -> &'static str {
        "monitoring"
    }

    fn has_several_protocols(&self) -> bool {
        true
    }

    fn side(&self, call: &Call) -> Side {
        match (self.region_of(call), read(call)) {
            (Ok(region), Ok((operation, body))) => {
                side_of(region.catalog.view(), &operation, &body)
            }
            _ => Side::There,
        }
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        let (name, _) = read(call).ok()?;
        Some(if name == "PutMetricData" {
            Operation::new(&name, Effect::DataChange)
        } else {
            Operation::named(&name)
        })
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        let needs = read(call).and_then(|(operation, body)| {
            Request {
                region: self.region_of(call)?,
                body,
            }
            .needs(&operation)
        });
        Box::pin(std::future::ready(
            needs.map_err(|refusal| error_of(&refusal)),
        ))
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            let (protocol, id) = (protocol_of(&call), &call.request_id);
            match self.answer(&call).await {
                Ok((action, result)) if protocol == Protocol::Query => {
                    success(&action, &result, id)
                }
                Ok((_, result)) => protocol.structure(StatusCode::OK, &result),
                Err(refusal) => {
                    let error = error_of(&refusal);
                    match protocol {
                        Protocol::Query => self.refuse(id, &error),
                        _ => protocol.error(id, &error),
                    }
                }
            }
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        query_response::failure(
            error.status,
            error.code,
            &error.message,
            NAMESPACE,
            request_id,
        )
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

fn error_of(refusal: &Refusal) -> FrontDoorError {
    let (status, code) = code_of(refusal);
    FrontDoorError {
        status,
        code,
        message: refusal.to_string(),
    }
}

fn code_of(refusal: &Refusal) -> (StatusCode, &'static str) {
    match refusal {
        Refusal::InvalidValue(_) => (StatusCode::BAD_REQUEST, "InvalidParameterValue"),
        Refusal::InvalidCombination(_) => (StatusCode::BAD_REQUEST, "InvalidParameterCombination"),
        Refusal::Invalid(_) => (StatusCode::BAD_REQUEST, "ValidationError"),
        Refusal::NotFound(_) => (StatusCode::NOT_FOUND, "ResourceNotFound"),
        Refusal::Quota(_) => (StatusCode::BAD_REQUEST, "LimitExceeded"),
        Refusal::Unknown(_) => (StatusCode::BAD_REQUEST, "InvalidAction"),
        Refusal::Catalog(_) | Refusal::Unavailable(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable")
        }
    }
}
