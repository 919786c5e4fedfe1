//! Why a call was refused, and each service's codes for the reasons.

use http::StatusCode;
use serde_json::Value;

use crate::error::{ApiRequestRejection, UNAVAILABLE, bad};
use crate::in_process_client::ServiceErrorResponse;
use crate::query::QueryParseError;

/// The result of an operation.
pub type OperationResult = Result<Value, ApiHandlerError>;

/// Why an API call is refused. Its message is returned to the caller.
#[derive(Debug, thiserror::Error)]
pub enum ApiHandlerError {
    /// The request body cannot be parsed in the service's protocol.
    #[error("The request cannot be read: {0}.")]
    Unreadable(String),
    /// A required parameter is absent.
    #[error("The request must contain the parameter {0}")]
    Missing(&'static str),
    /// A parameter has the wrong type. The message does not quote its value, which may be a secret.
    #[error("{0} is not of its type.")]
    WrongType(&'static str),
    /// The pagination token is invalid.
    #[error("The {0} is not valid.")]
    BadToken(&'static str),
    /// A value breaks a rule.
    #[error("{0}")]
    Invalid(String),
    /// A resource does not exist.
    #[error("{0}")]
    NotFound(String),
    /// A name or a client token is taken.
    #[error("{0}")]
    Conflict(String),
    /// A quota is used up.
    #[error("{0}")]
    Quota(String),
    /// An operation or option that AWS has and Quorate does not offer.
    #[error(
        "Quorate does not offer {0:.128}. The setting `forward` names an endpoint for the rest of this service."
    )]
    NotOffered(String),
    /// The catalog or a node does not answer.
    #[error("{0}")]
    Unavailable(String),
    /// A conditional write lost a race with another writer, so the call is retried.
    #[error("{0}")]
    Contested(String),
    /// Another service returned an error to a call that was made for this request.
    #[error(transparent)]
    Service(#[from] ServiceErrorResponse),
    /// A service-specific error, with its own status and code.
    #[error("{}", .0.message)]
    Coded(#[from] ApiRequestRejection),
}

type StatusAndCode = (StatusCode, &'static str);

/// A service's status and code for each variant of [`ApiHandlerError`].
#[allow(missing_docs, reason = "the fields have the variants' names")]
pub struct ErrorCodeTable {
    pub unreadable: StatusAndCode,
    pub missing: StatusAndCode,
    pub wrong_type: StatusAndCode,
    pub bad_token: StatusAndCode,
    pub invalid: StatusAndCode,
    pub not_found: StatusAndCode,
    pub conflict: StatusAndCode,
    pub quota: StatusAndCode,
    pub not_offered: StatusAndCode,
    pub unavailable: StatusAndCode,
}

impl ErrorCodeTable {
    /// The error codes that most AWS services use, with `code` for every kind of invalid request.
    #[must_use]
    pub const fn with_invalid(code: &'static str) -> ErrorCodeTable {
        ErrorCodeTable {
            unreadable: bad(code),
            missing: bad(code),
            wrong_type: bad(code),
            bad_token: bad(code),
            invalid: bad(code),
            not_found: bad("ResourceNotFoundException"),
            conflict: (StatusCode::CONFLICT, "ConflictException"),
            quota: bad("LimitExceededException"),
            not_offered: bad("UnknownOperationException"),
            unavailable: UNAVAILABLE,
        }
    }

    /// The error that the client gets.
    #[must_use]
    pub fn error(&self, refusal: &ApiHandlerError) -> ApiRequestRejection {
        let (status, code) = match refusal {
            ApiHandlerError::Unreadable(_) => self.unreadable,
            ApiHandlerError::Missing(_) => self.missing,
            ApiHandlerError::WrongType(_) => self.wrong_type,
            ApiHandlerError::BadToken(_) => self.bad_token,
            ApiHandlerError::Invalid(_) => self.invalid,
            ApiHandlerError::NotFound(_) => self.not_found,
            ApiHandlerError::Conflict(_) => self.conflict,
            ApiHandlerError::Quota(_) => self.quota,
            ApiHandlerError::NotOffered(_) => self.not_offered,
            ApiHandlerError::Service(refused) if refused.code == self.not_found.1 => self.not_found,
            ApiHandlerError::Service(refused) if refused.status.is_client_error() => self.invalid,
            ApiHandlerError::Service(_)
            | ApiHandlerError::Unavailable(_)
            | ApiHandlerError::Contested(_) => self.unavailable,
            ApiHandlerError::Coded(error) => (error.status, error.code),
        };
        ApiRequestRejection {
            status,
            code,
            message: refusal.to_string(),
        }
    }
}

impl ApiHandlerError {
    /// An error with HTTP status 400 and a service-specific code, for cases that [`ErrorCodeTable`] does not cover.
    pub fn coded(code: &'static str, why: impl ToString) -> ApiHandlerError {
        ApiHandlerError::Coded(ApiRequestRejection {
            status: StatusCode::BAD_REQUEST,
            code,
            message: why.to_string(),
        })
    }
}

impl From<QueryParseError> for ApiHandlerError {
    fn from(error: QueryParseError) -> ApiHandlerError {
        ApiHandlerError::coded(error.code(), error)
    }
}

/// Returns a validation error unless the condition holds.
pub fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), ApiHandlerError> {
    holds
        .then_some(())
        .ok_or_else(|| ApiHandlerError::Invalid(why()))
}
