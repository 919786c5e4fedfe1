//! IAM login tokens, which replace a database password. Each is a presigned URL without its scheme.
//!
//! `AUTHORITY/?Action=connect&DBUser=USER&X-Amz-…&X-Amz-Signature=…`. Some SDKs leave the slash out. Sources: the chapters on IAM
//! authentication in the user guides of RDS and ElastiCache, and the SDKs.

use http::{HeaderMap, HeaderValue, Method};

use quorate_base::{RegionName, UnixMillis};

use super::{SecretAccessKey, SignatureTimestamp, SignatureVerifier, SignedRequest};
use crate::call_permissions::RequiredPermission;
use crate::query::QueryForm;

/// Maximum validity of a login token, whatever expiry it claims.
const SECONDS_MAX: i64 = 15 * 60;
const ACTION: &str = "connect";

/// A service that accepts IAM login tokens.
#[derive(Debug, Clone, Copy)]
pub struct LoginTokenService {
    /// The service's name in a SigV4 credential scope.
    pub service: &'static str,
    /// The parameter that names the user.
    user_parameter: &'static str,
}

/// IAM login tokens for RDS instances and Aurora clusters. A token's URL authority is an endpoint's host and port.
pub const RDS: LoginTokenService = LoginTokenService {
    service: "rds-db",
    user_parameter: "DBUser",
};
/// IAM login tokens for ElastiCache. A token's URL authority is the replication group's identifier.
pub const ELASTICACHE: LoginTokenService = LoginTokenService {
    service: "elasticache",
    user_parameter: "User",
};

/// The service, user and resource that a login token must match.
pub struct ExpectedLogin<'a> {
    /// The AWS service for which the login token must be issued.
    pub audience: LoginTokenService,
    /// The database user that logs in.
    pub user: &'a str,
    /// The resource's region.
    pub region: &'a RegionName,
    /// The resource's valid names. The token must be issued for one of them.
    pub authorities: &'a [String],
}

/// Why a login token is rejected. Reveals none of its content.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoginTokenError {
    /// The text is not a token.
    #[error("The password is not an authentication token.")]
    NoToken,
    /// The token is for another user.
    #[error("The token is for another user.")]
    User,
    /// The token is for another resource.
    #[error("The token is for another host or port than the endpoint's.")]
    Endpoint,
    /// The token is signed for another region or service.
    #[error("The token is for another region or service.")]
    Scope,
    /// The token has expired.
    #[error("The token has expired.")]
    Expired,
    /// The token's signature is invalid. Holds AWS's error code.
    #[error("The token's signature is invalid: {0}.")]
    Signature(&'static str),
}

/// The permissions that a login needs, given the account of the token's key.
pub type RequiredLoginPermissionsFn<'a> = &'a dyn Fn(&str) -> Vec<RequiredPermission>;

/// Checks a token and the permissions of its key. The error is a sentence for the log.
pub type LoginTokenChecker = std::sync::Arc<
    dyn Fn(&str, &ExpectedLogin<'_>, RequiredLoginPermissionsFn<'_>) -> Result<(), String>
        + Send
        + Sync,
>;

/// Checks a token. `secret_of` gives the secret of an access key id, none when there is no such key.
///
/// # Errors
/// Why the token is rejected.
pub fn check(
    verifier: &SignatureVerifier,
    token: &str,
    expected: &ExpectedLogin<'_>,
    now: UnixMillis,
    secret_of: impl FnOnce(&str) -> Option<SecretAccessKey>,
) -> Result<(), LoginTokenError> {
    let (authority, query) = token.split_once('?').ok_or(LoginTokenError::NoToken)?;
    // Lower-case the host: clients sign it that way, however it was spelled.
    let authority = authority.trim_end_matches('/').to_ascii_lowercase();
    let form = QueryForm::parse(query.as_bytes()).map_err(|_| LoginTokenError::NoToken)?;
    let root = form.root();
    if root.text("Action") != Some(ACTION) {
        return Err(LoginTokenError::NoToken);
    }
    if root.text(expected.audience.user_parameter) != Some(expected.user) {
        return Err(LoginTokenError::User);
    }
    let mut known = expected.authorities.iter();
    if !known.any(|known| authority.eq_ignore_ascii_case(known)) {
        return Err(LoginTokenError::Endpoint);
    }
    let host = HeaderValue::from_str(&authority).map_err(|_| LoginTokenError::Endpoint)?;
    let request = SignedRequest {
        method: &Method::GET,
        target: &format!("/?{query}"),
        headers: &HeaderMap::from_iter([(http::header::HOST, host)]),
        body: b"",
    };
    let verified = verifier
        .verify(&request, now, secret_of)
        .map_err(|error| match error.code {
            "RequestExpired" => LoginTokenError::Expired,
            code => LoginTokenError::Signature(code),
        })?;
    if verified.scope.service != expected.audience.service
        || verified.scope.region != expected.region.as_str()
    {
        return Err(LoginTokenError::Scope);
    }
    let seconds = i64::try_from(now.0 / 1_000).unwrap_or(i64::MAX);
    if verified.signed_at < SignatureTimestamp::from_unix_seconds(seconds - SECONDS_MAX) {
        return Err(LoginTokenError::Expired);
    }
    Ok(())
}

#[cfg(test)]
#[path = "token_tests.rs"]
mod tests;
