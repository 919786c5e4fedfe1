//! The errors of IAM and STS.

use http::StatusCode;
use quorate_wire::framework::{ApiHandlerError, ErrorCodeTable};

use quorate_control::{CatalogError, ConflictAwareError};
use quorate_policy::MalformedPolicy;
use quorate_wire::error::{ApiRequestRejection, ParameterError, UNAVAILABLE, absent, bad};
use quorate_wire::query::QueryParseError;

pub(crate) type Result<T, E = IamError> = std::result::Result<T, E>;

quorate_wire::error_table!(IamError {
    Frame(error: ApiRequestRejection) => (error.status, error.code), "{}", error.message;
    Query(error: QueryParseError) => (error.status(), error.code()), "{error}";
    Catalog(error: CatalogError) => UNAVAILABLE, "{error}";
    Invalid(why: String) => bad("ValidationError"), "{why}";
    Malformed(why: MalformedPolicy) => bad("MalformedPolicyDocument"), "{why}";
    NotFound(kind: &'static str, name: String) => absent("NoSuchEntity"), "The {kind} with name {name:.256} cannot be found.";
    NoPolicy(arn: String) => absent("NoSuchEntity"), "Policy {arn:.256} does not exist or is not attachable. `aws iam list-policies` shows those that Quorate has.";
    Exists(kind: &'static str, name: String) => (StatusCode::CONFLICT, "EntityAlreadyExists"), "{kind} with name {name} already exists.";
    InUse(step: &'static str) => (StatusCode::CONFLICT, "DeleteConflict"), "Cannot delete entity, must {step} first.";
    Quota(name: &'static str, max: usize) => (StatusCode::CONFLICT, "LimitExceeded"), "Cannot exceed quota for {name}: {max}";
    PackedTooLarge => bad("PackedPolicyTooLarge"), "The session's policies and tags are too large.";
    Denied(why: String) => (StatusCode::FORBIDDEN, "AccessDenied"), "{why}";
    UnknownKey => (StatusCode::FORBIDDEN, "InvalidClientTokenId"), "The security token included in the request is invalid.";
    UnknownToken => (StatusCode::FORBIDDEN, "InvalidClientTokenId"), "The security token included in the request is invalid. A session token must come from Quorate's STS, with its own key (unset AWS_SESSION_TOKEN). `quorate up --test` accepts any.";
    Expired => (StatusCode::FORBIDDEN, "ExpiredToken"), "The security token included in the request is expired";
});

pub(crate) const CODES: ErrorCodeTable = ErrorCodeTable {
    missing: bad("MissingParameter"),
    wrong_type: bad("InvalidParameterValue"),
    not_offered: bad("ServiceNotOffered"),
    ..ErrorCodeTable::with_invalid("ValidationError")
};

pub(crate) fn require(holds: bool, why: &str) -> Result<()> {
    holds
        .then_some(())
        .ok_or_else(|| IamError::Invalid(why.to_owned()))
}

pub(crate) fn within(count: usize, quota: &'static str, max: usize) -> Result<()> {
    (count <= max)
        .then_some(())
        .ok_or(IamError::Quota(quota, max))
}

impl From<CatalogError> for IamError {
    fn from(error: CatalogError) -> IamError {
        IamError::Catalog(error)
    }
}

impl From<ApiHandlerError> for IamError {
    fn from(error: ApiHandlerError) -> IamError {
        IamError::Frame(CODES.error(&error))
    }
}

impl From<IamError> for ApiHandlerError {
    fn from(error: IamError) -> ApiHandlerError {
        ApiHandlerError::Coded(error.into())
    }
}

impl From<MalformedPolicy> for IamError {
    fn from(error: MalformedPolicy) -> IamError {
        IamError::Malformed(error)
    }
}

impl From<ParameterError> for IamError {
    fn from(error: ParameterError) -> IamError {
        IamError::Invalid(error.to_string())
    }
}

impl From<IamError> for ApiRequestRejection {
    fn from(error: IamError) -> ApiRequestRejection {
        let (status, code) = error.wire();
        ApiRequestRejection {
            status,
            code,
            message: error.to_string(),
        }
    }
}

impl ConflictAwareError for IamError {
    fn is_conflict(&self) -> bool {
        matches!(self, IamError::Catalog(error) if error.is_conflict())
    }
}
