//! Decodes requests, and encodes results and errors, in AWS's API protocols.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use serde_json::{Map, Value, json};

use quorate_base::UnixMillis;

use super::{ApiHandlerError, nest};
use crate::call_permissions::target_operation;
use crate::error::ApiRequestRejection;
use crate::protocol::{AwsWireProtocol, respond};
use crate::query::{QueryForm, QueryParseError};
use crate::query_response;
use crate::service::AuthenticatedApiCall;
use crate::xml::XmlElement;

/// The protocol of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceProtocol {
    /// AWS's JSON protocol, in which the header `x-amz-target` names the operation.
    Json,
    /// JSON 1.1, with Secrets Manager's spelling of errors.
    Json11,
    /// AWS's REST protocol with JSON bodies.
    Rest,
    /// AWS's Query protocol. Holds the XML namespace of the service's responses.
    Query(&'static str),
    /// AWS's Query, JSON or CBOR protocol, whichever the request uses. Holds the XML namespace of Query responses.
    Any(&'static str),
}

/// The result of an operation.
pub enum OperationOutput {
    /// A result for JSON and CBOR. Null fields are left out.
    Json(Value),
    /// A result for the Query protocol, as XML elements.
    Xml(Vec<XmlElement>),
}

impl ServiceProtocol {
    /// Decodes a request in the Query protocol, or in JSON with `x-amz-target`. Returns the operation's name and its parameters.
    pub fn decode(
        self,
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        if let ServiceProtocol::Query(_) = self {
            let form = QueryForm::of_request(&call.target, &call.body)?;
            let action = form
                .root()
                .text("Action")
                .ok_or(QueryParseError::MissingAction)?;
            return Ok((
                action.to_owned(),
                nest(form.pairs().map(|(name, text)| (name, json!(text))))?,
            ));
        }
        let members = serde_json::from_slice(&call.body)
            .map_err(|_| ApiHandlerError::Unreadable("it is not a JSON object".into()))?;
        Ok((
            target_operation(call).unwrap_or_default().to_owned(),
            members,
        ))
    }

    /// Encodes a successful operation's result as an HTTP response in this protocol.
    #[must_use]
    pub fn success(
        self,
        call: &AuthenticatedApiCall,
        operation: &str,
        output: OperationOutput,
    ) -> Response<Bytes> {
        let mut members = match output {
            OperationOutput::Xml(elements) => {
                return query_response::success(
                    operation,
                    self.namespace().unwrap_or_default(),
                    elements,
                    &call.request_id,
                );
            }
            OperationOutput::Json(members) => members,
        };
        drop_nulls(&mut members);
        match self {
            ServiceProtocol::Any(_) => AwsWireProtocol::of("", &call.target, &call.headers)
                .structure(StatusCode::OK, &members),
            _ => self.json(StatusCode::OK, &members),
        }
    }

    pub(super) fn failure(self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        if let Some(namespace) = self.namespace() {
            return query_response::failure(
                error.status,
                error.code,
                &error.message,
                namespace,
                request_id,
            );
        }
        let message = if self == ServiceProtocol::Json11 {
            "Message"
        } else {
            "message"
        };
        let mut response = self.json(
            error.status,
            &json!({ "__type": error.code, message: error.message }),
        );
        response
            .headers_mut()
            .insert("x-amzn-errortype", HeaderValue::from_static(error.code));
        response
    }

    fn namespace(self) -> Option<&'static str> {
        match self {
            ServiceProtocol::Query(namespace) | ServiceProtocol::Any(namespace) => Some(namespace),
            _ => None,
        }
    }

    fn json(self, status: StatusCode, members: &Value) -> Response<Bytes> {
        let kind = match self {
            ServiceProtocol::Json11 => "application/x-amz-json-1.1",
            ServiceProtocol::Rest => "application/json",
            _ => "application/x-amz-json-1.0",
        };
        respond(status, kind, members.to_string().into())
    }
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// A time as AWS's JSON has it: seconds, with thousandths.
#[must_use]
pub fn date(at: UnixMillis) -> f64 {
    at.0 as f64 / 1_000.0
}
