//! The errors of the Data API.

use http::StatusCode;

use quorate_wire::error::ApiRequestRejection;

/// The error of a Data API call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataApiError {
    /// The Data API request is malformed.
    BadRequest(String),
    /// The request asks for something that the Data API does not support.
    Invalid(String),
    /// The cluster with this ARN does not exist, or has the Data API disabled.
    NotEnabled(String),
    /// The cluster has no DB instance.
    NoInstance,
    /// The statement did not reach the writer, so SDKs may retry it.
    Unavailable(String),
    /// The Secrets Manager secret with the database login cannot be read.
    NoSecret(String),
    /// The secret does not contain a database login.
    InvalidSecret,
    /// No transaction has this id.
    NoTransaction(String),
    /// The database returned an error for the SQL statement.
    Database(String),
    /// The SQL statement has failed, and its transaction has ended.
    Ended(String),
    /// The statement took too long.
    Timeout,
    /// The statement's result is too large, or has a type that the Data API does not support.
    Unsupported(String),
}

impl DataApiError {
    pub(crate) fn lost(cause: &dyn std::fmt::Display) -> DataApiError {
        DataApiError::Ended(format!(
            "The connection to the writer was lost ({cause}). A commit that was under way may or may not have happened."
        ))
    }

    pub(crate) fn unreachable(error: &(dyn std::error::Error + 'static)) -> DataApiError {
        let cause = error.source().unwrap_or(error);
        DataApiError::Unavailable(format!("The cluster's writer cannot be reached: {cause}."))
    }

    pub(crate) fn positional() -> DataApiError {
        DataApiError::BadRequest(String::from("Parameters need names, as in :id."))
    }

    pub(crate) fn several_statements() -> DataApiError {
        DataApiError::Invalid(String::from("Multistatements aren't supported."))
    }

    pub(crate) fn unsupported_type(name: &str) -> DataApiError {
        DataApiError::Unsupported(format!(
            "The result contains the unsupported data type {}.",
            name.to_uppercase()
        ))
    }

    /// The error for an oversized result, with AWS's message.
    pub(crate) fn too_large() -> DataApiError {
        DataApiError::Unsupported(String::from(
            "Database returned more than the allowed response size limit",
        ))
    }
}

impl From<DataApiError> for ApiRequestRejection {
    fn from(refusal: DataApiError) -> ApiRequestRejection {
        let status = match refusal {
            DataApiError::NoInstance | DataApiError::NoTransaction(_) => StatusCode::NOT_FOUND,
            DataApiError::Unavailable(_) => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::BAD_REQUEST,
        };
        let (code, message) = match refusal {
            DataApiError::BadRequest(why) => ("BadRequestException", why),
            DataApiError::Invalid(why) => ("ValidationException", why),
            DataApiError::NotEnabled(arn) => (
                "HttpEndpointNotEnabledException",
                format!(
                    "HttpEndpoint is not enabled for resource {arn:.200}, or it is no Aurora cluster of this region."
                ),
            ),
            DataApiError::NoInstance => (
                "DatabaseNotFoundException",
                "The DB cluster has no DB instance.".into(),
            ),
            DataApiError::Unavailable(why) => ("DatabaseUnavailableException", why),
            DataApiError::NoSecret(why) => ("SecretsErrorException", why),
            DataApiError::InvalidSecret => (
                "InvalidSecretException",
                "The secret must be a JSON object with a username and a password.".into(),
            ),
            DataApiError::NoTransaction(id) => (
                "TransactionNotFoundException",
                format!("Transaction {id:.192} is not found"),
            ),
            DataApiError::Database(why) | DataApiError::Ended(why) => {
                ("DatabaseErrorException", why)
            }
            DataApiError::Timeout => ("StatementTimeoutException", "Request timed out".into()),
            DataApiError::Unsupported(why) => ("UnsupportedResultException", why),
        };
        ApiRequestRejection {
            status,
            code,
            message,
        }
    }
}
