//! Why a call was refused, and each service's codes for the reasons.

use http::StatusCode;
use serde_json::Value;

use crate::client::Refused;
use crate::error::{FrontDoorError, UNAVAILABLE, bad};
use crate::query::QueryError;

/// The result of an operation.
pub type Reply = Result<Value, Refusal>;

/// Why an API call is refused. Its message is returned to the caller.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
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
    Service(#[from] Refused),
    /// A service-specific error, with its own status and code.
    #[error("{}", .0.message)]
    Coded(#[from] FrontDoorError),
}

type Code = (StatusCode, &'static str);

/// A service's status and code for each variant of [`Refusal`].
#[allow(missing_docs, reason = "the fields have the variants' names")]
pub struct Codes {
    pub unreadable: Code,
    pub missing: Code,
    pub wrong_type: Code,
    pub bad_token: Code,
    pub invalid: Code,
    pub not_found: Code,
    pub conflict: Code,
    pub quota: Code,
    pub not_offered: Code,
    pub unavailable: Code,
}

impl Codes {
    /// The error codes that most AWS services use, with `code` for every kind of invalid request.
    #[must_use]
    pub const fn with_invalid(code: &'static str) -> Codes {
        Codes {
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
    pub fn error(&self, refusal: &Refusal) -> FrontDoorError {
        let (status, code) = match refusal {
            Refusal::Unreadable(_) => self.unreadable,
            Refusal::Missing(_) => self.missing,
            Refusal::WrongType(_) => self.wrong_type,
            Refusal::BadToken(_) => self.bad_token,
            Refusal::Invalid(_) => self.invalid,
            Refusal::NotFound(_) => self.not_found,
            Refusal::Conflict(_) => self.conflict,
            Refusal::Quota(_) => self.quota,
            Refusal::NotOffered(_) => self.not_offered,
            Refusal::Service(refused) if refused.code == self.not_found.1 => self.not_found,
            Refusal::Service(refused) if refused.status.is_client_error() => self.invalid,
            Refusal::Service(_) | Refusal::Unavailable(_) | Refusal::Contested(_) => {
                self.unavailable
            }
            Refusal::Coded(error) => (error.status, error.code),
        };
        FrontDoorError {
            status,
            code,
            message: refusal.to_string(),
        }
    }
}

impl Refusal {
    /// An error with HTTP status 400 and a service-specific code, for cases that [`Codes`] does not cover.
    pub fn coded(code: &'static str, why: impl ToString) -> Refusal {
        Refusal::Coded(FrontDoorError {
            status: StatusCode::BAD_REQUEST,
            code,
            message: why.to_string(),
        })
    }
}

impl From<QueryError> for Refusal {
    fn from(error: QueryError) -> Refusal {
        Refusal::coded(error.code(), error)
    }
}

/// Returns a validation error unless the condition holds.
pub fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), Refusal> {
    holds.then_some(()).ok_or_else(|| Refusal::Invalid(why()))
}
