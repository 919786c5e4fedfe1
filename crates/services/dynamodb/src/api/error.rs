//! The errors of the API, with AWS's codes: the one place where a failure becomes an answer.

use http::StatusCode;
use serde_json::{Map, Value, json};

use quorate_control::{CatalogError, Record};
use quorate_dynamo_lang::{ItemDecodeError, ValidationError};

use crate::model::TableNumberCounters;

/// The namespace of DynamoDB's own errors.
const DYNAMODB: &str = "com.amazonaws.dynamodb.v20120810#";
/// The namespace of errors that every service has.
const CORAL: &str = "com.amazon.coral.service#";
/// The namespace of `ValidationException`.
const VALIDATE: &str = "com.amazon.coral.validate#";

/// A DynamoDB API error, with the HTTP status, code and message that the client receives.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct ApiError {
    /// HTTP status.
    pub status: StatusCode,
    namespace: &'static str,
    /// AWS's code, as in `ResourceNotFoundException`.
    pub code: &'static str,
    /// AWS's error message.
    pub message: String,
    /// Further fields of the response, such as `CancellationReasons` and `Item`.
    pub members: Map<String, Value>,
}

impl ApiError {
    fn of(namespace: &'static str, code: &'static str, message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::BAD_REQUEST,
            namespace,
            code,
            message: message.into(),
            members: Map::new(),
        }
    }

    /// One of DynamoDB's own errors, status 400.
    pub(crate) fn dynamodb(code: &'static str, message: impl Into<String>) -> ApiError {
        ApiError::of(DYNAMODB, code, message)
    }

    /// `ValidationException`.
    pub(crate) fn validation(message: impl Into<String>) -> ApiError {
        ApiError::of(VALIDATE, "ValidationException", message)
    }

    /// `SerializationException`: the body does not have the operation's shape.
    pub(crate) fn serialization(message: impl Into<String>) -> ApiError {
        ApiError::of(CORAL, "SerializationException", message)
    }

    /// A body that is larger than 16 MB once it is unpacked.
    pub(crate) fn too_large() -> ApiError {
        ApiError {
            status: StatusCode::PAYLOAD_TOO_LARGE,
            ..ApiError::of(
                CORAL,
                "RequestEntityTooLarge",
                "The request's body is too large",
            )
        }
    }

    /// `UnknownOperationException`.
    pub(crate) fn unknown_operation() -> ApiError {
        ApiError::of(CORAL, "UnknownOperationException", "")
    }

    /// Rewrites the error's message, and keeps its code.
    pub(crate) fn reworded(self, words: impl FnOnce(&str) -> String) -> ApiError {
        ApiError {
            message: words(&self.message),
            ..self
        }
    }

    /// `AccessDeniedException`.
    pub(crate) fn access_denied(message: impl Into<String>) -> ApiError {
        ApiError::of(CORAL, "AccessDeniedException", message)
    }

    /// `ThrottlingException`: an on-demand table has exceeded its configured maximum throughput.
    pub(crate) fn throttling(message: impl Into<String>) -> ApiError {
        ApiError::of(CORAL, "ThrottlingException", message)
    }

    /// `ResourceNotFoundException` for a missing table, with the message that item operations use.
    pub(crate) fn no_table() -> ApiError {
        ApiError::dynamodb("ResourceNotFoundException", "Requested resource not found")
    }

    /// `ResourceNotFoundException` for a missing table, with the message that table operations use.
    pub(crate) fn table_not_found(name: &str) -> ApiError {
        ApiError::dynamodb(
            "ResourceNotFoundException",
            format!("Requested resource not found: Table: {name} not found"),
        )
    }

    /// `ResourceInUseException`: the table or its index is busy with `what`.
    pub(crate) fn in_use(what: impl std::fmt::Display) -> ApiError {
        ApiError::dynamodb(
            "ResourceInUseException",
            format!("Attempt to change a resource which is still in use: {what}"),
        )
    }

    /// `ValidationException` for an invalid combination of parameters.
    pub(crate) fn invalid(what: impl std::fmt::Display) -> ApiError {
        ApiError::validation(format!("One or more parameter values were invalid: {what}"))
    }

    /// The error for a request parameter that AWS may support and Quorate does not.
    pub(crate) fn not_offered(member: &str) -> ApiError {
        ApiError::invalid(format_args!(
            "This region does not offer {member}: it must not be specified"
        ))
    }

    /// The error for a feature that a strongly consistent global table does not support.
    pub(crate) fn not_in_strong_mode(things: &str) -> ApiError {
        ApiError::validation(format!(
            "{things} are not supported for global tables with MultiRegionConsistency set to STRONG"
        ))
    }

    /// `InternalServerError`, which SDKs retry. The partition has no quorum, or the request's outcome is unknown.
    pub(crate) fn internal(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            ..ApiError::dynamodb("InternalServerError", message)
        }
    }

    /// Adds a field to the error response.
    pub(crate) fn with(mut self, name: &str, value: Value) -> ApiError {
        self.members.insert(name.to_owned(), value);
        self
    }

    /// The JSON body of the error response.
    pub(crate) fn body(&self) -> Value {
        let mut body = self.members.clone();
        body.insert(
            String::from("__type"),
            json!(format!("{}{}", self.namespace, self.code)),
        );
        if !self.message.is_empty() {
            // AWS spells the JSON field `Message`, with a capital, in these errors only.
            let capital = [
                "TransactionCanceledException",
                "SerializationException",
                "AccessDeniedException",
            ];
            let name = if capital.contains(&self.code) {
                "Message"
            } else {
                "message"
            };
            body.insert(name.to_owned(), json!(self.message));
        }
        Value::Object(body)
    }
}

impl From<ValidationError> for ApiError {
    fn from(e: ValidationError) -> ApiError {
        ApiError::validation(e.message)
    }
}

impl From<ItemDecodeError> for ApiError {
    fn from(e: ItemDecodeError) -> ApiError {
        ApiError::internal(e.to_string())
    }
}

impl From<CatalogError> for ApiError {
    fn from(e: CatalogError) -> ApiError {
        match e {
            // Concurrent table creations conflicted on the id counter. `ResourceInUseException` would tell callers that their table
            // exists, so return an error that SDKs retry.
            CatalogError::Conflict { key } if key.starts_with(TableNumberCounters::TABLE) => {
                ApiError::dynamodb(
                    "LimitExceededException",
                    "Too many tables are being created at once; try again.",
                )
            }
            CatalogError::Conflict { key } => ApiError::dynamodb(
                "ResourceInUseException",
                format!("Another request is changing {key}; try again."),
            ),
            CatalogError::Unavailable(why) => {
                ApiError::internal(format!("The region's catalog has no quorum: {why}"))
            }
            CatalogError::Unreadable { .. } => ApiError::internal(e.to_string()),
        }
    }
}
