//! CloudTrail's `LookupEvents`.

use std::sync::Arc;

use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use quorate_wire::model::OperationEnum;
use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::in_process_client::{text, texts};
use quorate_wire::service::AuthenticatedApiCall;

use crate::catalog_event_writer::AllRegionsAuditTrail;
use crate::lookup::{AuditLookupFilter, attribute, resource_type, user_name};
use crate::model::{Input, Op};

const RESULTS_MAX: usize = 50;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LookupAttribute {
    attribute_key: String,
    attribute_value: String,
}

impl Input {
    fn lookup(&self) -> Result<AuditLookupFilter, ApiHandlerError> {
        let check = |holds: bool, code, why: &str| {
            holds
                .then_some(())
                .ok_or_else(|| ApiHandlerError::coded(code, why))
        };
        let limit = self
            .max_results
            .get()
            .map_or(RESULTS_MAX, |max| *max as usize);
        let start_s = self.start_time.cloned().unwrap_or(0.0);
        check(
            (1..=RESULTS_MAX).contains(&limit),
            "InvalidMaxResultsException",
            "MaxResults must be from 1 to 50.",
        )?;
        check(
            self.end_time.cloned().is_none_or(|end| start_s <= end),
            "InvalidTimeRangeException",
            "StartTime is after EndTime.",
        )?;
        check(
            self.event_category.get().is_none(),
            "InvalidEventCategoryException",
            "Insights events are not offered.",
        )?;
        let is_id = |token: &String| {
            token.len() == 31 && token.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        check(
            self.next_token.get().is_none_or(is_id),
            "InvalidNextTokenException",
            "The NextToken is not valid.",
        )?;
        let attributes = Vec::from_iter(
            self.lookup_attributes
                .parse::<Vec<LookupAttribute>>()?
                .into_iter()
                .flatten()
                .map(|it| (it.attribute_key, it.attribute_value)),
        );
        let are_known = attributes.len() <= 8
            && attributes
                .iter()
                .all(|(name, _)| attribute(&Value::Null, name).is_some());
        check(
            are_known,
            "InvalidLookupAttributesException",
            "A lookup attribute is not known, or there are too many.",
        )?;
        // An audit record's id begins with its time in milliseconds, so the end time becomes an upper bound on ids.
        let end = self
            .end_time
            .cloned()
            .map(|end| format!("{:010}", (end as u64).min(9_999_999_998) + 1));
        Ok(AuditLookupFilter {
            attributes,
            only_refused: false,
            since: UnixMillis((start_s.floor() * 1e3) as u64),
            before: self.next_token.cloned().or(end),
            limit: limit + 1,
        })
    }
}

impl AllRegionsAuditTrail {
    async fn look_up(
        &self,
        call: &AuthenticatedApiCall,
        input: &Input,
    ) -> Result<Value, ApiHandlerError> {
        let region = self
            .regions
            .iter()
            .find(|region| region.name == call.region);
        let region = region.ok_or_else(|| {
            ApiHandlerError::coded(
                "UnsupportedOperationException",
                format!("This gateway does not serve {}.", call.region),
            )
        })?;
        let lookup = input.lookup()?;
        region.flush().await?;
        let mut found = lookup.find(&region.catalog).await?;
        let mut answer = json!({});
        if found.len() == lookup.limit {
            found.pop();
            answer["NextToken"] = json!(found.last().map(|(id, _)| id));
        }
        answer["Events"] = found.iter().map(|(_, event)| summary(event)).collect();
        Ok(answer)
    }
}

fn summary(event: &Value) -> Value {
    let resource =
        |arn: String| json!({ "ResourceType": resource_type(&arn), "ResourceName": arn });
    json!({
        "EventId": event["eventID"],
        "EventName": event["eventName"],
        "EventSource": event["eventSource"],
        "EventTime": UnixMillis::from_iso8601(&text(event, "eventTime")).map(UnixMillis::seconds),
        "ReadOnly": event["readOnly"].to_string(),
        "AccessKeyId": event["userIdentity"]["accessKeyId"],
        "Username": user_name(event),
        "Resources": Value::from_iter(texts(event, "resources.ARN").into_iter().map(resource)),
        "CloudTrailEvent": event.to_string(),
    })
}

impl AllRegionsAuditTrail {
    /// The finished service, for a gateway (see `quorate_wire::into_service`).
    #[must_use]
    #[inline(never)]
    pub fn into_service(self: Arc<Self>) -> Arc<dyn quorate_wire::service::AwsService> {
        self
    }
}

impl FrameworkServiceSpec for AllRegionsAuditTrail {
    const SIGNING_NAME: &'static str = "cloudtrail";
    const FORMAT: ServiceProtocol = ServiceProtocol::Json;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_offered: bad("ServiceNotOffered"),
        ..ErrorCodeTable::with_invalid("SerializationException")
    };
    type Op = Op;
    type Input = Input;

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        Ok(vec![RequiredPermission::new(
            format!("cloudtrail:{}", parsed.operation.name()),
            "*",
        )])
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        match parsed.operation {
            Op::LookupEvents => self
                .look_up(parsed.call, &parsed.input)
                .await
                .map(OperationOutput::Json),
        }
    }
}
