//! Requests in the Query and JSON protocols, and their answers.

use std::sync::Arc;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde_json::Value;

use quorate_base::{AccountId, RegionName};

use crate::in_process_client::response_tree::{from_xml, text};
use crate::service::{AuthenticatedApiCall, AwsService};

/// A service that speaks AWS's Query protocol: its SigV4 signing name and its API version.
pub type QueryServiceVersion = (&'static str, &'static str);
/// RDS.
pub const RDS: QueryServiceVersion = ("rds", "2014-10-31");
/// ElastiCache.
pub const CACHES: QueryServiceVersion = ("elasticache", "2015-02-02");

/// The APIs of one region, as one account calls them.
pub struct InProcessClient<'a> {
    /// The AWS service implementations in this process that the client can call.
    pub services: &'a [Arc<dyn AwsService>],
    /// The region whose APIs are called.
    pub region: &'a RegionName,
    /// The AWS account that makes the calls.
    pub account: &'a AccountId,
    /// Names the caller in logs.
    pub request_id: &'a str,
}

/// An error that a service answered with.
#[derive(Debug, thiserror::Error)]
#[error("{action} was refused with {code}: {}.", message.trim_end_matches('.'))]
pub struct ServiceErrorResponse {
    /// HTTP's status.
    pub status: StatusCode,
    /// The error code in the service's response.
    pub code: String,
    action: String,
    message: String,
}

impl InProcessClient<'_> {
    /// Calls an action of a Query API, and returns its result.
    pub async fn query(
        &self,
        (service, version): QueryServiceVersion,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Value, ServiceErrorResponse> {
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        let headers = HeaderMap::from_iter([(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        )]);
        let (status, answer) = self.call(service, headers, body).await;
        let mut answer = from_xml(&answer).map_err(|why| unreadable(action, why))?;
        if status.is_success() {
            return Ok(answer[format!("{action}Response")][0][format!("{action}Result")].take());
        }
        Err(ServiceErrorResponse {
            status,
            action: action.to_owned(),
            code: text(&answer, "Error.Code"),
            message: text(&answer, "Error.Message"),
        })
    }

    /// Calls a DynamoDB operation, and returns its result.
    pub async fn dynamodb(
        &self,
        operation: &str,
        body: Value,
    ) -> Result<Value, ServiceErrorResponse> {
        self.json("dynamodb", "DynamoDB_20120810", operation, body)
            .await
    }

    /// Calls a CloudWatch operation, and returns its result.
    pub async fn cloudwatch(
        &self,
        operation: &str,
        body: Value,
    ) -> Result<Value, ServiceErrorResponse> {
        self.json(
            "monitoring",
            "GraniteServiceVersion20100801",
            operation,
            body,
        )
        .await
    }

    async fn json(
        &self,
        service: &str,
        prefix: &str,
        operation: &str,
        body: Value,
    ) -> Result<Value, ServiceErrorResponse> {
        let mut headers = HeaderMap::from_iter([(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-amz-json-1.0"),
        )]);
        let target = HeaderValue::from_str(&format!("{prefix}.{operation}"));
        headers.insert("x-amz-target", target.expect("operations are letters"));
        let (status, answer) = self.call(service, headers, body.to_string()).await;
        let answer = serde_json::from_str(&answer).map_err(|why| unreadable(operation, why))?;
        if status.is_success() {
            return Ok(answer);
        }
        let code = text(&answer, "__type")
            .rsplit('#')
            .next()
            .unwrap_or_default()
            .to_owned();
        Err(ServiceErrorResponse {
            status,
            action: operation.to_owned(),
            code,
            message: text(&answer, "message"),
        })
    }

    async fn call(&self, name: &str, headers: HeaderMap, body: String) -> (StatusCode, String) {
        let service = self
            .services
            .iter()
            .find(|service| service.signing_name() == name);
        let call = AuthenticatedApiCall {
            region: self.region.clone(),
            account: self.account.clone(),
            access_key: String::new(),
            request_id: self.request_id.to_owned(),
            method: Method::POST,
            target: String::from("/"),
            headers,
            body: body.into(),
            decoded: Default::default(),
        };
        let answer = service
            .expect("a gateway has the APIs that its services call")
            .call(call)
            .await;
        (
            answer.status(),
            String::from_utf8_lossy(answer.body()).into_owned(),
        )
    }
}

fn unreadable(action: &str, why: impl std::fmt::Display) -> ServiceErrorResponse {
    ServiceErrorResponse {
        status: StatusCode::BAD_GATEWAY,
        action: action.to_owned(),
        code: String::from("an unreadable answer"),
        message: why.to_string(),
    }
}
