//! The service: from a call in one of three protocols to its operation.

use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use serde_json::Map;
use serde_json::Value;

use quorate_control::retry;
use quorate_wire::cbor;
use quorate_wire::protocol::AwsWireProtocol;
use quorate_wire::service::{AuthenticatedApiCall, LocalOrUpstreamHandling};

use crate::alarms::{deliver, evaluate};
use crate::api::local_or_upstream::side_of;
use crate::api::model::{Input, Op};
use crate::api::query_protocol::{from_form, to_elements};
use crate::api::request::CloudWatchRequest;
use crate::region::CloudWatchRegion;

const NAMESPACE: &str = "http://monitoring.amazonaws.com/doc/2010-08-01/";
/// The limit on a compressed request's decompressed size.
const UNPACKED_BYTES_MAX: u64 = 8 << 20;

/// CloudWatch for some regions.
pub struct CloudWatchService {
    regions: Vec<Arc<CloudWatchRegion>>,
}

impl CloudWatchService {
    /// Creates the service, and starts the tasks that evaluate each region's alarms, and carry out their actions.
    #[must_use]
    pub fn start(regions: Vec<Arc<CloudWatchRegion>>) -> CloudWatchService {
        for region in &regions {
            tokio::spawn(evaluate(region.clone()));
            tokio::spawn(deliver(region.clone()));
        }
        CloudWatchService { regions }
    }

    fn region_of(
        &self,
        call: &AuthenticatedApiCall,
    ) -> Result<&Arc<CloudWatchRegion>, ApiHandlerError> {
        let found = self
            .regions
            .iter()
            .find(|region| region.name == call.region);
        found.ok_or_else(|| {
            ApiHandlerError::Invalid(format!(
                "This gateway does not serve the region {}.",
                call.region
            ))
        })
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<CloudWatchRequest<'a>, ApiHandlerError> {
        Ok(CloudWatchRequest {
            region: self.region_of(parsed.call)?,
            input: &parsed.input,
        })
    }
}

fn protocol_of(call: &AuthenticatedApiCall) -> AwsWireProtocol {
    AwsWireProtocol::of("monitoring", &call.target, &call.headers)
}

/// The decompressed request body. SDKs compress a large `PutMetricData`.
fn unpacked(call: &AuthenticatedApiCall) -> Result<Bytes, ApiHandlerError> {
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
        _ => Err(ApiHandlerError::Invalid(format!(
            "The request is not gzip of less than {UNPACKED_BYTES_MAX} bytes."
        ))),
    }
}

async fn dispatch(
    operation: Op,
    request: &CloudWatchRequest<'_>,
) -> Result<Value, ApiHandlerError> {
    match operation {
        Op::PutMetricAlarm => request.put().await,
        Op::DescribeAlarms => request.describe().await,
        Op::DescribeAlarmsForMetric => request.describe_for_metric().await,
        Op::DescribeAlarmHistory => request.describe_history().await,
        Op::EnableAlarmActions => request.switch_actions(true).await,
        Op::DisableAlarmActions => request.switch_actions(false).await,
        Op::PutMetricData => request.put_data().await,
        Op::ListMetrics => request.list_metrics().await,
        Op::GetMetricStatistics => request.get_statistics().await,
        Op::GetMetricData => request.get_data().await,
        Op::GetInsightRuleReport => request.rule_report().await,
        Op::SetAlarmState => request.set_state().await,
        Op::DeleteAlarms => request.delete().await,
        Op::ListTagsForResource => request.list_tags().await,
        Op::TagResource | Op::UntagResource => request.change_tags().await,
    }
}

quorate_wire::into_service!(CloudWatchService);

impl FrameworkServiceSpec for CloudWatchService {
    const SIGNING_NAME: &'static str = "monitoring";
    const FORMAT: ServiceProtocol = ServiceProtocol::Any(NAMESPACE);
    const CODES: ErrorCodeTable = ErrorCodeTable {
        bad_token: bad("InvalidParameterValue"),
        not_found: (StatusCode::NOT_FOUND, "ResourceNotFound"),
        quota: bad("LimitExceeded"),
        not_offered: bad("InvalidAction"),
        ..ErrorCodeTable::with_invalid("ValidationError")
    };
    type Op = Op;
    type Input = Input;

    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        let body = unpacked(call)?;
        if protocol_of(call) == AwsWireProtocol::Cbor {
            let name = call.target.rsplit('/').next().unwrap_or_default();
            return Ok((
                name.to_owned(),
                cbor::decode(&body).map_err(ApiHandlerError::Unreadable)?,
            ));
        }
        if call.headers.contains_key("x-amz-target") {
            return ServiceProtocol::Json.decode(&AuthenticatedApiCall {
                body,
                ..call.clone()
            });
        }
        let (_, query) = call.target.split_once('?').unwrap_or_default();
        let members = from_form(&[query.as_bytes(), b"&", &body].concat())?;
        let action = members
            .get("Action")
            .and_then(Value::as_str)
            .unwrap_or_default();
        Ok((action.to_owned(), members))
    }

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        self.region_of(parsed.call)
            .map_or(LocalOrUpstreamHandling::There, |region| {
                side_of(region.catalog.view(), parsed.operation, &parsed.input)
            })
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
        let request = self.read(parsed)?;
        let result = retry(|| dispatch(parsed.operation, &request)).await?;
        if protocol_of(parsed.call) != AwsWireProtocol::Query {
            return Ok(OperationOutput::Json(result));
        }
        let mut elements = to_elements(&result);
        // Add a dummy element: clients expect a result element from the tagging operations, and an empty result would be omitted.
        if matches!(parsed.operation, Op::TagResource | Op::UntagResource) {
            elements.push(quorate_wire::xml::XmlElement::new("Tagged"));
        }
        Ok(OperationOutput::Xml(elements))
    }
}
