//! CloudTrail's `LookupEvents`.

use bytes::Bytes;
use http::{Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_wire::access::{Depth, Need, Needs, target_operation, unavailable, unreadable};
use quorate_wire::client::{text, texts};
use quorate_wire::error::FrontDoorError;
use quorate_wire::protocol::Protocol;
use quorate_wire::service::{Answer, Call, Service, Side};

use crate::lookup::{Lookup, attribute, resource_type, user_name};
use crate::trail::Trail;

const RESULTS_MAX: usize = 50;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Request {
    lookup_attributes: Vec<Attribute>,
    start_time: f64,
    end_time: Option<f64>,
    event_category: Option<String>,
    max_results: Option<usize>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Attribute {
    attribute_key: String,
    attribute_value: String,
}

impl Request {
    fn into_lookup(self) -> Result<Lookup, FrontDoorError> {
        let require =
            |holds: bool, code, why: &str| holds.then_some(()).ok_or_else(|| unreadable(code, why));
        let limit = self.max_results.unwrap_or(RESULTS_MAX);
        require(
            (1..=RESULTS_MAX).contains(&limit),
            "InvalidMaxResultsException",
            "MaxResults must be from 1 to 50.",
        )?;
        require(
            self.end_time.is_none_or(|end| self.start_time <= end),
            "InvalidTimeRangeException",
            "StartTime is after EndTime.",
        )?;
        require(
            self.event_category.is_none(),
            "InvalidEventCategoryException",
            "Insights events are not offered.",
        )?;
        let is_id = |token: &String| {
            token.len() == 31 && token.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        require(
            self.next_token.as_ref().is_none_or(is_id),
            "InvalidNextTokenException",
            "The NextToken is not valid.",
        )?;
        let attributes = Vec::from_iter(
            self.lookup_attributes
                .into_iter()
                .map(|it| (it.attribute_key, it.attribute_value)),
        );
        let are_known = attributes.len() <= 8
            && attributes
                .iter()
                .all(|(name, _)| attribute(&Value::Null, name).is_some());
        require(
            are_known,
            "InvalidLookupAttributesException",
            "A lookup attribute is not known, or there are too many.",
        )?;
        // An id begins with its time in milliseconds.
        let end = self
            .end_time
            .map(|end| format!("{:010}", (end as u64).min(9_999_999_998) + 1));
        Ok(Lookup {
            attributes,
            only_refused: false,
            since: UnixMillis((self.start_time.floor() * 1e3) as u64),
            before: self.next_token.or(end),
            limit: limit + 1,
        })
    }
}

impl Trail {
    async fn look_up(&self, call: &Call) -> Result<Value, FrontDoorError> {
        let region = self
            .regions
            .iter()
            .find(|region| region.name == call.region);
        let region = region.ok_or_else(|| {
            unreadable(
                "UnsupportedOperationException",
                format!("This gateway does not serve {}.", call.region),
            )
        })?;
        let request: Request = serde_json::from_slice(&call.body)
            .map_err(|why| unreadable("SerializationException", why))?;
        let lookup = request.into_lookup()?;
        region.flush().await.map_err(unavailable)?;
        let mut found = lookup.find(&region.catalog).await.map_err(unavailable)?;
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

impl Service for Trail {
    fn signing_name(&self) -> &'static str {
        "cloudtrail"
    }

    fn side(&self, call: &Call) -> Side {
        if target_operation(call) == Some("LookupEvents") {
            Side::Here
        } else {
            Side::There
        }
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        let need =
            (self.side(call) == Side::Here).then(|| Need::new("cloudtrail:LookupEvents", "*"));
        Box::pin(std::future::ready(Ok(Vec::from_iter(need))))
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            let answer = match target_operation(&call).unwrap_or_default() {
                "LookupEvents" => self.look_up(&call).await,
                _ => Err(unreadable(
                    "ServiceNotOffered",
                    "Quorate's CloudTrail has only LookupEvents. The setting `forward` names an endpoint for the rest.",
                )),
            };
            match answer {
                Ok(members) => Protocol::Json.structure(StatusCode::OK, &members),
                Err(error) => self.refuse(&call.request_id, &error),
            }
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        Protocol::Json.error(request_id, error)
    }
}
