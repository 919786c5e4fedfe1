//! A client for AWS APIs. It takes and returns JSON, whatever protocol the API uses on the wire.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode, header::HOST};
use quorate_base::{AccountId, BoxedFuture, RegionName};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::in_process_client::{from_xml, text};
use quorate_wire::service::AuthenticatedApiCall;
use quorate_wire::sigv4::session_token;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::protocol::encode;

/// The identity under which background work calls AWS APIs after the original call has returned. It holds no secret key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegatedIdentity {
    /// The id of the access key under which the background work calls APIs.
    pub access_key: String,
    /// The session token, if the access key is a temporary one.
    pub token: Option<String>,
    /// An IAM role whose permissions apply instead of the access key's, if Quorate has that role.
    pub role: Option<String>,
    /// Whether the actor has only a role, and no access key. If Quorate lacks that role, the work counts as already authorized.
    #[serde(skip)]
    pub is_role_only: bool,
    /// The ARN of the resource that the work is for, which the role's trust policy may test.
    #[serde(skip)]
    pub source: String,
    /// The service that makes the calls, for `aws:CalledVia`. None if the work was already authorized, and is not checked again.
    pub via: Option<String>,
    /// The `Host` header of the original call. It is passed on, because emulators build URLs from it.
    pub host: Option<String>,
    /// Whether the calls may set tags that begin with `aws:`.
    #[serde(skip)]
    pub sets_system_tags: bool,
}

impl DelegatedIdentity {
    /// The actor for work that `service` does on behalf of this call's caller.
    #[must_use]
    pub fn of(call: &AuthenticatedApiCall, service: &str) -> DelegatedIdentity {
        DelegatedIdentity {
            access_key: call.access_key.clone(),
            token: session_token(&call.target, &call.headers),
            role: None,
            is_role_only: false,
            sets_system_tags: false,
            source: String::new(),
            via: Some(service.to_owned()),
            host: call
                .headers
                .get(HOST)
                .and_then(|host| host.to_str().ok())
                .map(str::to_owned),
        }
    }

    /// The actor for a service that assumes `role`, for work that its caller was already authorized for.
    pub fn of_role(role: &str, service: &str, source: String) -> DelegatedIdentity {
        DelegatedIdentity {
            access_key: service.to_owned(),
            role: Some(role.to_owned()),
            is_role_only: true,
            source,
            via: Some(service.to_owned()),
            ..DelegatedIdentity::default()
        }
    }

    /// The actor for a service that sets its own tags, which takes no permission.
    #[must_use]
    pub fn setting_system_tags(access_key: &str) -> DelegatedIdentity {
        DelegatedIdentity {
            sets_system_tags: true,
            ..DelegatedIdentity::authorized(access_key)
        }
    }

    /// The actor for work that was authorized beforehand. The key only selects its own tables in test mode.
    #[must_use]
    pub fn authorized(access_key: &str) -> DelegatedIdentity {
        DelegatedIdentity {
            access_key: access_key.to_owned(),
            ..DelegatedIdentity::default()
        }
    }
}

/// Whether a call goes to Quorate or to the forwarded endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallRouting {
    /// The call goes wherever a client's call would go: to Quorate or to the external endpoint.
    Public,
    /// The call goes to Quorate's own service.
    Own,
    /// The call goes to the external endpoint to which the service is forwarded.
    Forwarded,
}

/// Sends calls to a gateway's own services, or to the external endpoints that it forwards to.
pub trait ApiTransport: Send + Sync {
    /// Whether another endpoint is set for this signing name.
    fn forwards(&self, service: &str) -> bool;

    /// Authorizes and makes one call.
    fn send<'a>(
        &'a self,
        actor: &'a DelegatedIdentity,
        route: CallRouting,
        service: &'a str,
        call: AuthenticatedApiCall,
    ) -> BoxedFuture<'a, Result<Response<Bytes>, ApiRequestRejection>>;
}

/// An error response from an AWS API call.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message:.1000} ({code:.100})")]
pub struct ApiError {
    /// HTTP's status.
    pub status: StatusCode,
    /// AWS's error code, as in `ResourceNotFoundException`.
    pub code: String,
    /// The error message in the API's response.
    pub message: String,
}

impl ApiError {
    /// Whether the call may succeed later. It may also have taken effect.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        (self.status.is_server_error() && self.status != StatusCode::NOT_IMPLEMENTED)
            || self.status == StatusCode::TOO_MANY_REQUESTS
            || self.code.starts_with("Throttling")
    }

    /// Whether the error says that a resource named in the API call does not exist.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        self.code.contains("NotFound")
            || self.code == "NoSuchEntity"
            || (self.code == "ValidationError" && self.message.contains("does not exist"))
    }

    fn of(response: &Response<Bytes>) -> ApiError {
        let body = tree(response.body());
        let first = |paths: [&str; 2]| {
            paths
                .iter()
                .map(|path| text(&body, path))
                .find(|text| !text.is_empty())
        };
        let header = response
            .headers()
            .get("x-amzn-errortype")
            .and_then(|code| code.to_str().ok()?.split(':').next())
            .map(str::to_owned);
        let code = first(["__type", "Error.Code"])
            .or(header)
            .unwrap_or_else(|| response.status().to_string());
        ApiError {
            status: response.status(),
            code: code.rsplit('#').next().unwrap_or_default().to_owned(),
            message: first(["message", "Error.Message"]).unwrap_or_default(),
        }
    }
}

impl From<ApiRequestRejection> for ApiError {
    fn from(error: ApiRequestRejection) -> ApiError {
        ApiError {
            status: error.status,
            code: error.code.to_owned(),
            message: error.message,
        }
    }
}

/// Parses a JSON or XML response body. Any other body, such as an empty one, gives null.
fn tree(body: &[u8]) -> Value {
    serde_json::from_slice(body)
        .or_else(|_| from_xml(&String::from_utf8_lossy(body)))
        .unwrap_or_default()
}

/// A client for one region's AWS APIs, which calls them under one identity.
#[derive(Clone)]
#[allow(missing_docs, reason = "the fields have their types' names")]
pub struct RegionApiClient {
    pub endpoints: Arc<dyn ApiTransport>,
    pub region: RegionName,
    pub account: AccountId,
    pub actor: DelegatedIdentity,
    pub route: CallRouting,
}

impl RegionApiClient {
    /// A client for the same APIs that calls them under another identity.
    #[must_use]
    pub fn acting_as(&self, actor: DelegatedIdentity) -> RegionApiClient {
        RegionApiClient {
            actor,
            ..self.clone()
        }
    }

    /// A client with the same identity, whose calls go to Quorate or to the external endpoint as `route` says.
    #[must_use]
    pub fn routed(&self, route: CallRouting) -> RegionApiClient {
        RegionApiClient {
            route,
            ..self.clone()
        }
    }

    /// The ARN of a resource in this region and account.
    #[must_use]
    pub fn arn(&self, service: &str, resource: impl std::fmt::Display) -> String {
        format!(
            "arn:aws:{service}:{}:{}:{resource}",
            self.region, self.account
        )
    }

    /// Calls an operation of the API that botocore has by this name. `wire::in_process_client::at` reads the result.
    pub async fn call(&self, api: &str, operation: &str, input: &Value) -> Result<Value, ApiError> {
        let (service, request) = encode(api, operation, input);
        let mut answer = tree(self.send(service, request).await?.body());
        Ok(answer
            .pointer_mut(&format!("/{operation}Response/0/{operation}Result/0"))
            .map(Value::take)
            .unwrap_or(answer))
    }

    /// Sends a plain HTTP request to the service with this signing name.
    pub async fn send(
        &self,
        service: &str,
        request: http::Result<Request<String>>,
    ) -> Result<Response<Bytes>, ApiError> {
        let (mut parts, body) = request
            .map_err(|error| quorate_wire::call_permissions::unreadable("ValidationError", error))?
            .into_parts();
        parts.headers.extend(
            self.actor
                .host
                .as_ref()
                .and_then(|host| Some((HOST, host.parse().ok()?))),
        );
        let call = AuthenticatedApiCall {
            region: self.region.clone(),
            account: self.account.clone(),
            access_key: self.actor.access_key.clone(),
            request_id: crate::new_uuid(),
            method: parts.method,
            target: parts.uri.to_string(),
            headers: parts.headers,
            body: body.into(),
            decoded: Default::default(),
        };
        let response = self
            .endpoints
            .send(&self.actor, self.route, service, call)
            .await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(ApiError::of(&response))
        }
    }
}
