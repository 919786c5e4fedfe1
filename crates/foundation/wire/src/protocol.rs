//! Which of AWS's protocols a request speaks, and answers that its client can read.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use serde_json::{Value, json};

use crate::cbor;
use crate::error::ApiRequestRejection;
use crate::xml::XmlElement;

const SMITHY_PROTOCOL: &str = "smithy-protocol";

/// AWS's wire protocols, grouped by the format of their error responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AwsWireProtocol {
    /// AWS's Query protocol, and REST with XML.
    Query,
    /// EC2's variant of Query.
    Ec2,
    /// S3's variant of REST with XML.
    S3,
    /// JSON 1.0 and 1.1, and REST with JSON.
    Json,
    /// Smithy's RPC v2 CBOR.
    Cbor,
}

impl AwsWireProtocol {
    /// The protocol of a request that was signed for this service.
    #[must_use]
    pub fn of(service: &str, target: &str, headers: &HeaderMap) -> AwsWireProtocol {
        let is_form = |kind: &HeaderValue| {
            kind.as_bytes()
                .starts_with(b"application/x-www-form-urlencoded")
        };
        match service {
            "s3" => AwsWireProtocol::S3,
            "ec2" => AwsWireProtocol::Ec2,
            "cloudfront" | "route53" => AwsWireProtocol::Query,
            _ if headers.contains_key(SMITHY_PROTOCOL) => AwsWireProtocol::Cbor,
            _ if headers.contains_key("x-amz-target") => AwsWireProtocol::Json,
            _ if headers.get(CONTENT_TYPE).is_some_and(is_form)
                || target == "/"
                || target.starts_with("/?") =>
            {
                AwsWireProtocol::Query
            }
            _ => AwsWireProtocol::Json,
        }
    }

    /// Builds an error response in this protocol.
    #[must_use]
    pub fn error(self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        let side = if error.status.is_server_error() {
            "Receiver"
        } else {
            "Sender"
        };
        let inner = XmlElement::new("Error")
            .field("Code", error.code)
            .field("Message", &error.message);
        let document = match self {
            AwsWireProtocol::Query => XmlElement::new("ErrorResponse")
                .with(inner.field("Type", side))
                .field("RequestId", request_id),
            AwsWireProtocol::Ec2 => XmlElement::new("Response")
                .with(XmlElement::new("Errors").with(inner))
                .field("RequestID", request_id),
            AwsWireProtocol::S3 => inner.field("RequestId", request_id),
            AwsWireProtocol::Json | AwsWireProtocol::Cbor => {
                let mut response = self.structure(
                    error.status,
                    &json!({ "__type": error.code, "message": error.message }),
                );
                response
                    .headers_mut()
                    .insert("x-amzn-errortype", HeaderValue::from_static(error.code));
                return response;
            }
        };
        respond(error.status, "text/xml", document.to_document())
    }

    /// Builds a structured response: in CBOR if the request used CBOR, and otherwise in JSON.
    #[must_use]
    pub fn structure(self, status: StatusCode, members: &Value) -> Response<Bytes> {
        if self != AwsWireProtocol::Cbor {
            return respond(
                status,
                "application/x-amz-json-1.0",
                members.to_string().into(),
            );
        }
        let mut response = respond(status, "application/cbor", cbor::encode(members));
        response
            .headers_mut()
            .insert(SMITHY_PROTOCOL, HeaderValue::from_static("rpc-v2-cbor"));
        response
    }
}

pub(crate) fn respond(status: StatusCode, kind: &'static str, body: Vec<u8>) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
