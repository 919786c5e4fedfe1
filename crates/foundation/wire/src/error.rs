//! Errors that services share, and the table in which each one lists its own.

use http::StatusCode;

use crate::query::QueryParseError;

/// Why the gateway's API listener refused a request. The codes and status are AWS's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct ApiRequestRejection {
    /// HTTP status.
    pub status: StatusCode,
    /// AWS's code, as in `SignatureDoesNotMatch`.
    pub code: &'static str,
    /// The error message: AWS's own, or Quorate's where AWS has none.
    pub message: String,
}

/// Why an API request's parameters are rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParameterError {
    /// A request parameter is missing, or has the wrong type.
    #[error(transparent)]
    Query(#[from] QueryParseError),
    /// A request parameter's value is out of range.
    #[error("{0}")]
    Invalid(String),
    /// Values contradict each other, or ask for something that is not offered.
    #[error("{0}")]
    Refused(String),
    /// The resource would have too many tags.
    #[error("A resource has at most {} tags.", crate::tags::TAGS_MAX)]
    TooManyTags,
}

/// Defines a service's error from a table. A row has the variant, the HTTP status with AWS's code, and the message.
#[macro_export]
macro_rules! error_table {
    ($name:ident { $($variant:ident $(($($field:ident: $type:ty),*))? => $wire:expr, $message:literal $(, $part:expr)?;)* }) => {
        /// Why an API call to this service was refused or failed.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("The message is `", $message, "`.")] $variant $(($($type),*))?,)*
        }

        impl $name {
            /// The HTTP status and AWS's code.
            #[must_use]
            #[allow(unused_variables, clippy::match_same_arms)]
            pub fn wire(&self) -> (::http::StatusCode, &'static str) {
                match self { $($name::$variant $(($($field),*))? => $wire,)* }
            }
        }

        impl ::std::fmt::Display for $name {
            #[allow(unused_variables, clippy::match_same_arms)]
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                match self { $($name::$variant $(($($field),*))? => write!(f, $message $(, $part)?),)* }
            }
        }

        impl ::std::error::Error for $name {}

        impl From<$crate::query::QueryParseError> for $name {
            fn from(error: $crate::query::QueryParseError) -> $name {
                $name::Query(error)
            }
        }
    };
}

/// Pairs HTTP status 400 with an AWS error code.
#[must_use]
pub const fn bad(code: &'static str) -> (StatusCode, &'static str) {
    (StatusCode::BAD_REQUEST, code)
}

/// Pairs HTTP status 404 with an AWS error code.
#[must_use]
pub const fn absent(code: &'static str) -> (StatusCode, &'static str) {
    (StatusCode::NOT_FOUND, code)
}

/// The HTTP status and error code of a transient failure, which clients retry.
pub const UNAVAILABLE: (StatusCode, &str) = (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable");
/// The HTTP status and error code of an internal failure.
pub const INTERNAL: (StatusCode, &str) = (StatusCode::INTERNAL_SERVER_ERROR, "InternalFailure");
