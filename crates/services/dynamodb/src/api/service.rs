//! The DynamoDB service that the gateway calls. It dispatches each API call, and builds its HTTP response.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Response, StatusCode};
use quorate_base::RegionName;
use quorate_wire::call_permissions::AllowedResources;
use quorate_wire::call_permissions::{
    AuditedOperation, RequiredContextLevel, RequiredPermission, RequiredPermissionsFuture,
    target_operation,
};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::model::OperationEnum;
use quorate_wire::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};
use serde_json::json;

use crate::api::body_encoding::{pack, unpack};
use crate::api::call_counters::ApiCallCounters;
use crate::api::context::RequestContext;
use crate::api::dispatch::dispatch;
use crate::api::error::ApiError;
use crate::api::model::Op;
use crate::api::region::DynamoDbRegion;
use crate::api::test_namespace::{AccessKeyTablePrefix, table_prefix};
use crate::api::{permissions, streams};
use crate::model::TableNumber;

/// The target prefix of DynamoDB Streams operations.
const STREAMS: &str = "DynamoDBStreams_20120810.";

static TARGET: http::HeaderName = http::HeaderName::from_static("x-amz-target");

/// DynamoDB, in all regions that this gateway serves.
pub struct DynamoDbService {
    regions: BTreeMap<RegionName, DynamoDbRegion>,
    counters: Arc<ApiCallCounters>,
}

impl DynamoDbService {
    /// Creates the DynamoDB service for these regions.
    #[must_use]
    pub fn new(regions: impl IntoIterator<Item = DynamoDbRegion>) -> DynamoDbService {
        let regions = regions
            .into_iter()
            .map(|region| (region.name.clone(), region))
            .collect();
        DynamoDbService {
            regions,
            counters: Arc::default(),
        }
    }

    /// Counters of calls by operation and status.
    #[must_use]
    pub fn counters(&self) -> Arc<ApiCallCounters> {
        self.counters.clone()
    }

    fn context<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        first_table: &'a OnceLock<TableNumber>,
    ) -> Result<RequestContext<'a>, ApiError> {
        let region = self.regions.get(&call.region).ok_or_else(|| {
            let served: Vec<&str> = self.regions.keys().map(RegionName::as_str).collect();
            ApiError::validation(format!(
                "This gateway does not serve {}. Use one of these regions: {}.",
                call.region,
                served.join(", ")
            ))
        })?;

        let operation = operation(call).ok_or_else(ApiError::unknown_operation)?;
        Ok(RequestContext {
            region,
            account: &call.account,
            operation,
            call,
            first_table,
            scope: None,
        })
    }

    fn needs_of(
        &self,
        call: &AuthenticatedApiCall,
        depth: RequiredContextLevel,
    ) -> Result<Vec<RequiredPermission>, ApiError> {
        let first_table = OnceLock::new();
        let context = self.context(call, &first_table)?;
        let body = unpack(&call.headers, &call.body)?;
        permissions::needs(&context, &body, depth)
    }

    fn serve(
        &self,
        call: AuthenticatedApiCall,
        scope: Option<AllowedResources>,
    ) -> ApiResponseFuture<'_> {
        Box::pin(async move {
            let began = Instant::now();
            let response = match self.answer(&call, scope.as_ref()).await {
                Ok(body) => respond(StatusCode::OK, &call.request_id, &call.headers, body),
                Err(error) => {
                    if error.status.is_server_error() {
                        tracing::warn!(request = call.request_id, %error, "a DynamoDB call failed");
                    }
                    let body = error.body().to_string().into_bytes();
                    respond(error.status, &call.request_id, &call.headers, body)
                }
            };
            self.counters
                .note(operation(&call), response.status(), began.elapsed());
            response
        })
    }

    async fn answer(
        &self,
        call: &AuthenticatedApiCall,
        scope: Option<&AllowedResources>,
    ) -> Result<Vec<u8>, ApiError> {
        let first_table = OnceLock::new();
        let context = RequestContext {
            scope,
            ..self.context(call, &first_table)?
        };
        let body = unpack(&call.headers, &call.body)?;
        if context.region.tables_per_key
            && let Some(namespace) = table_prefix(&call.access_key).map(AccessKeyTablePrefix)
        {
            let body = namespace.request(context.operation, body);
            return namespace.answer(context.operation, Box::pin(perform(&context, &body)).await);
        }
        perform(&context, &body).await
    }
}

async fn perform(context: &RequestContext<'_>, body: &Bytes) -> Result<Vec<u8>, ApiError> {
    if context
        .call
        .headers
        .get(&TARGET)
        .is_some_and(|target| target.as_bytes().starts_with(STREAMS.as_bytes()))
    {
        return Box::pin(streams::dispatch(context, body)).await;
    }
    let began = Instant::now();
    let answer = dispatch(context.operation, context, body).await;
    context.region.usage.count_call(
        context.first_table.get().copied(),
        context.operation,
        answer.as_ref().err(),
        began.elapsed(),
    );
    answer
}

/// The operation's name.
fn operation(call: &AuthenticatedApiCall) -> Option<&str> {
    let target = str::from_utf8(call.headers.get(&TARGET)?.as_bytes()).ok()?;
    target
        .strip_prefix("DynamoDB_20120810.")
        .or_else(|| target.strip_prefix(STREAMS))
}

/// An answer with its headers. The checksum is that of the bytes on the wire.
fn respond(
    status: StatusCode,
    request_id: &str,
    request: &HeaderMap,
    body: Vec<u8>,
) -> Response<Bytes> {
    let packed = pack(request, &body);
    let compressed = packed.is_some();
    let body = packed.unwrap_or(body);
    let checksum = crc32fast::hash(&body);
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-amz-json-1.0"),
    );
    headers.insert("x-amz-crc32", HeaderValue::from(checksum));
    if compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    if let Ok(id) = HeaderValue::from_str(request_id) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

/// Maps a gateway error to DynamoDB's HTTP status and error code. DynamoDB has its own code names, and returns 400 for every
/// signature error.
fn refusal(error: &ApiRequestRejection) -> (StatusCode, &'static str) {
    let code = match error.code {
        "MissingAuthenticationToken" => "MissingAuthenticationTokenException",
        "IncompleteSignature" => "IncompleteSignatureException",
        "ExpiredToken" => "ExpiredTokenException",
        "InvalidClientTokenId" => "UnrecognizedClientException",
        "SignatureDoesNotMatch"
        | "AccessDenied"
        | "XAmzContentSHA256Mismatch"
        | "RequestExpired" => "InvalidSignatureException",
        other => return (error.status, other),
    };
    (StatusCode::BAD_REQUEST, code)
}

fn refuse(request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
    let (status, code) = refusal(error);
    let body = json!({
        "__type": format!("com.amazon.coral.service#{code}"),
        "message": error.message,
    });
    let body = body.to_string().into_bytes();
    respond(status, request_id, &HeaderMap::new(), body)
}

impl AwsService for DynamoDbService {
    fn signing_name(&self) -> &'static str {
        "dynamodb"
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        let target = headers.get(&TARGET);
        target.is_some_and(|target| target.as_bytes().starts_with(b"DynamoDB"))
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        target_operation(call).map(Op::audited)
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        depth: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        let needs = self
            .needs_of(call, depth)
            .map_err(|error| ApiRequestRejection {
                status: error.status,
                code: error.code,
                message: error.message,
            });
        Box::pin(std::future::ready(needs))
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        self.serve(call, None)
    }

    fn call_within(
        &self,
        call: AuthenticatedApiCall,
        scope: AllowedResources,
    ) -> ApiResponseFuture<'_> {
        self.serve(call, Some(scope))
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        refuse(request_id, error)
    }
}
