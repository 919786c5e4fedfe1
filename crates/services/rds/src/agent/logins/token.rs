//! The token of `aws rds generate-db-auth-token`: a request to log in, presigned, without its scheme.
//!
//! `HOST:PORT/?Action=connect&DBUser=USER&X-Amz-…&X-Amz-Signature=…`, for the service `rds-db`. Some SDKs leave the slash out.
//! Source: "Connecting to your DB instance using IAM authentication" in the RDS user guide, and the SDKs.

use http::{HeaderMap, HeaderValue, Method};

use quorate_base::{RegionName, UnixMillis};
use quorate_wire::query::Form;
use quorate_wire::sigv4::{RequestTime, Secret, SignedRequest, Verifier};

/// How long a token holds, whatever it says itself.
const SECONDS_MAX: i64 = 15 * 60;
const SERVICE: &str = "rds-db";
const ACTION: &str = "connect";

/// What a token must be for.
pub(super) struct Expected<'a> {
    pub(super) user: &'a str,
    pub(super) region: &'a RegionName,
    /// How clients are told to reach the engine.
    pub(super) hosts_and_ports: &'a [(String, u16)],
}

/// Why a token lets nobody in. Says nothing of what is in it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("The password is not an authentication token.")]
    NoToken,
    #[error("The token is for another user.")]
    User,
    #[error("The token is for another host or port than the endpoint's.")]
    Endpoint,
    #[error("The token is for another region or service.")]
    Scope,
    #[error("The token has expired.")]
    Expired,
    /// With AWS's code.
    #[error("The token's signature is invalid: {0}.")]
    Signature(&'static str),
}

/// Checks a token. `secret_of` gives the secret of an access key id, none when there is no such key.
pub(super) fn check(
    verifier: &Verifier,
    token: &str,
    expected: &Expected<'_>,
    now: UnixMillis,
    secret_of: impl FnOnce(&str) -> Option<Secret>,
) -> Result<(), Refusal> {
    let (authority, query) = token.split_once('?').ok_or(Refusal::NoToken)?;
    // Clients sign the host in small letters, whatever they were given.
    let authority = authority.trim_end_matches('/').to_ascii_lowercase();
    let form = Form::parse(query.as_bytes()).map_err(|_| Refusal::NoToken)?;
    let root = form.root();
    if root.text("Action") != Some(ACTION) {
        return Err(Refusal::NoToken);
    }
    if root.text("DBUser") != Some(expected.user) {
        return Err(Refusal::User);
    }
    let mut known = expected.hosts_and_ports.iter();
    if !known.any(|(host, port)| authority == format!("{host}:{port}").to_ascii_lowercase()) {
        return Err(Refusal::Endpoint);
    }
    let host = HeaderValue::from_str(&authority).map_err(|_| Refusal::Endpoint)?;
    let request = SignedRequest {
        method: &Method::GET,
        target: &format!("/?{query}"),
        headers: &HeaderMap::from_iter([(http::header::HOST, host)]),
        body: b"",
    };
    let verified = verifier
        .verify(&request, now, secret_of)
        .map_err(|error| match error.code {
            "RequestExpired" => Refusal::Expired,
            code => Refusal::Signature(code),
        })?;
    if verified.scope.service != SERVICE || verified.scope.region != expected.region.as_str() {
        return Err(Refusal::Scope);
    }
    let seconds = i64::try_from(now.0 / 1_000).unwrap_or(i64::MAX);
    if verified.signed_at < RequestTime::from_unix_seconds(seconds - SECONDS_MAX) {
        return Err(Refusal::Expired);
    }
    Ok(())
}

#[cfg(test)]
#[path = "token_tests.rs"]
mod tests;
