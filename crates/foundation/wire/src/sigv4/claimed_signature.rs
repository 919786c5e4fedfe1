//! A request's claimed signature and scope, before verification.

use http::HeaderMap;

use crate::error::ApiRequestRejection;
use crate::sigv4::canonical::{decode_query, split_target};
use crate::sigv4::errors::{self, SignatureTimestamp};

pub(crate) const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const TERMINATOR: &str = "aws4_request";
/// A week, AWS's bound on presigned requests.
const PRESIGNED_SECONDS_MAX: i64 = 7 * 24 * 3600;

/// The credential scope with the key that it scopes: `KEY/DATE/REGION/SERVICE/aws4_request`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct CredentialScope {
    /// The access key id.
    pub access_key: String,
    /// The day, `YYYYMMDD`.
    pub day: String,
    /// The region, as the client spelt it.
    pub region: String,
    /// The service's signing name, as in `rds`.
    pub service: String,
}

impl CredentialScope {
    /// The credential scope that a request claims, unverified. It serves only to choose the protocol of error responses.
    #[must_use]
    pub fn peek(target: &str, headers: &HeaderMap) -> Option<CredentialScope> {
        let in_header = headers
            .get(http::header::AUTHORIZATION)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| text.split_once("Credential="))
            .and_then(|(_, rest)| rest.split([',', ' ']).next())
            .and_then(|text| CredentialScope::read(text).ok());
        in_header.or_else(|| {
            let query = decode_query(split_target(target).1).ok()?;
            let (_, text) = query.iter().find(|(name, _)| name == b"X-Amz-Credential")?;
            CredentialScope::read(std::str::from_utf8(text).ok()?).ok()
        })
    }

    /// Whether this scope is for S3, whose signatures cover the unnormalized path, and a claimed hash instead of the body.
    #[must_use]
    pub fn is_object_storage(&self) -> bool {
        self.service == "s3"
    }

    /// The scope as the string to sign has it, without the key.
    pub(crate) fn to_text(&self) -> String {
        let CredentialScope {
            day,
            region,
            service,
            ..
        } = self;
        [day, region, service, TERMINATOR].join("/")
    }

    fn read(text: &str) -> Result<CredentialScope, ApiRequestRejection> {
        let parts: Vec<&str> = text.split('/').collect();
        let [access_key, day, region, service, terminator] = parts[..] else {
            return Err(errors::incomplete(format!(
                "Credential must have exactly 5 slash-delimited elements, e.g. \
                 keyid/date/region/service/term, got '{text}'"
            )));
        };
        if terminator != TERMINATOR {
            return Err(errors::does_not_match(format!(
                "Credential should be scoped with a valid terminator: '{TERMINATOR}', not \
                 '{terminator}'."
            )));
        }
        Ok(CredentialScope {
            access_key: access_key.to_owned(),
            day: day.to_owned(),
            region: region.to_owned(),
            service: service.to_owned(),
        })
    }
}

/// A request's signature as the client sent it, not yet verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimedSignature {
    /// Key, day, region and service.
    pub scope: CredentialScope,
    /// When the client says that it signed.
    pub signed_at: SignatureTimestamp,
    /// Names of the signed headers, in the client's order.
    pub signed_headers: Vec<String>,
    /// How long a presigned request holds, in seconds; none for header signing.
    pub presigned_seconds: Option<i64>,
    /// The signature in hexadecimal.
    pub signature: String,
}

impl ClaimedSignature {
    /// Reads the signature of a request from its `Authorization` header or its query string.
    ///
    /// # Errors
    /// `MissingAuthenticationToken` when there is none, `IncompleteSignature` when a part is missing
    /// or misspelt, `SignatureDoesNotMatch`
    /// when its scope contradicts its date.
    pub fn read(
        target: &str,
        headers: &HeaderMap,
    ) -> Result<ClaimedSignature, ApiRequestRejection> {
        let query = decode_query(split_target(target).1)?;
        let in_query = query.iter().any(|(name, _)| name == b"X-Amz-Algorithm");
        let in_header = headers.contains_key(http::header::AUTHORIZATION);
        let presented = match (in_header, in_query) {
            (false, false) => return Err(errors::missing_token()),
            (true, true) => {
                return Err(errors::incomplete(
                    "A request is signed in its Authorization header or in its query string, not \
                     in both.",
                ));
            }
            (true, false) => read_header(headers)?,
            (false, true) => read_query(&query)?,
        };
        presented.check_scope()
    }

    fn check_scope(self) -> Result<ClaimedSignature, ApiRequestRejection> {
        let day = self.signed_at.day();
        if self.scope.day != day {
            return Err(errors::does_not_match(format!(
                "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date \
                 from HTTP: '{}' != '{day}', from '{}'.",
                self.scope.day,
                self.signed_at.to_basic(),
            )));
        }
        if !self.signed_headers.iter().any(|name| name == "host") {
            return Err(errors::does_not_match(
                "'Host' or ':authority' must be a 'SignedHeader' in the AWS Authorization.",
            ));
        }
        Ok(self)
    }
}

/// The session token of a request. The holder of the keys checks it.
#[must_use]
pub fn session_token(target: &str, headers: &HeaderMap) -> Option<String> {
    let token = match headers.get("x-amz-security-token") {
        Some(value) => value.as_bytes().to_vec(),
        None => {
            let query = decode_query(target.split_once('?')?.1).ok()?;
            query
                .into_iter()
                .find(|(name, _)| name == b"X-Amz-Security-Token")?
                .1
        }
    };
    Some(String::from_utf8_lossy(&token).into_owned())
}

fn read_header(headers: &HeaderMap) -> Result<ClaimedSignature, ApiRequestRejection> {
    let text = single(headers, "authorization")?.unwrap_or_default();
    let (algorithm, parameters) = text.split_once(' ').unwrap_or((text, ""));
    if algorithm != ALGORITHM {
        return Err(errors::incomplete(format!(
            "Unsupported AWS 'algorithm': '{algorithm}'; only '{ALGORITHM}' is supported."
        )));
    }
    let mut credential = None;
    let mut signed_headers = None;
    let mut signature = None;
    for parameter in parameters.split(',').map(str::trim) {
        if parameter.is_empty() {
            continue;
        }
        let Some((name, value)) = parameter.split_once('=') else {
            return Err(errors::incomplete(format!(
                "'{parameter}' not a valid key=value pair (missing equal-sign) in Authorization \
                 header."
            )));
        };
        match name {
            "Credential" => credential = Some(value),
            "SignedHeaders" => signed_headers = Some(value),
            "Signature" => signature = Some(value),
            _ => {}
        }
    }
    let amz_date = single(headers, "x-amz-date")?;
    let date = match amz_date {
        Some(date) => Some(date),
        None => single(headers, "date")?,
    };
    let mut missing = String::new();
    for (what, absent) in [
        ("Credential", credential.is_none()),
        ("Signature", signature.is_none()),
        ("SignedHeaders", signed_headers.is_none()),
    ] {
        if absent {
            missing += &format!("Authorization header requires '{what}' parameter. ");
        }
    }
    if date.is_none() {
        missing += "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' \
                    header. ";
    }
    let (Some(credential), Some(signature), Some(signed_headers), Some(date)) =
        (credential, signature, signed_headers, date)
    else {
        return Err(errors::incomplete(missing.trim_end()));
    };
    let signed_at = if amz_date.is_some() {
        SignatureTimestamp::from_basic(date)
    } else {
        SignatureTimestamp::from_date_header(date)
    };
    Ok(ClaimedSignature {
        scope: CredentialScope::read(credential)?,
        signed_at: signed_at.ok_or_else(|| bad_date(date))?,
        signed_headers: names(signed_headers),
        presigned_seconds: None,
        signature: signature.to_owned(),
    })
}

fn read_query(query: &[(Vec<u8>, Vec<u8>)]) -> Result<ClaimedSignature, ApiRequestRejection> {
    let value = |wanted: &str| -> Result<Option<String>, ApiRequestRejection> {
        let mut found = query
            .iter()
            .filter(|(name, _)| name == wanted.as_bytes())
            .map(|(_, value)| String::from_utf8_lossy(value).into_owned());
        let first = found.next();
        if found.next().is_some() {
            return Err(errors::incomplete(format!(
                "AWS query-string parameters must include '{wanted}' once only."
            )));
        }
        Ok(first)
    };
    let algorithm = value("X-Amz-Algorithm")?.unwrap_or_default();
    if algorithm != ALGORITHM {
        return Err(errors::incomplete(format!(
            "Unsupported AWS 'algorithm': '{algorithm}'; only '{ALGORITHM}' is supported."
        )));
    }
    let required = |name: &str| {
        value(name)?.ok_or_else(|| {
            errors::incomplete(format!(
                "AWS query-string parameters must include '{name}'. Re-examine the query-string \
                 parameters."
            ))
        })
    };
    let date = required("X-Amz-Date")?;
    let presigned_seconds = match value("X-Amz-Expires")? {
        None => None,
        Some(text) => Some(
            text.parse::<i64>()
                .ok()
                .filter(|seconds| (1..=PRESIGNED_SECONDS_MAX).contains(seconds))
                .ok_or_else(|| {
                    errors::incomplete(format!(
                        "X-Amz-Expires must be a number of seconds from 1 to \
                         {PRESIGNED_SECONDS_MAX}"
                    ))
                })?,
        ),
    };
    Ok(ClaimedSignature {
        scope: CredentialScope::read(&required("X-Amz-Credential")?)?,
        signed_at: SignatureTimestamp::from_basic(&date).ok_or_else(|| bad_date(&date))?,
        signed_headers: names(&required("X-Amz-SignedHeaders")?),
        presigned_seconds: Some(presigned_seconds.unwrap_or(errors::SKEW_SECONDS_MAX)),
        signature: required("X-Amz-Signature")?,
    })
}

fn names(text: &str) -> Vec<String> {
    text.split(';').map(str::to_ascii_lowercase).collect()
}

/// The one value of a header that may come once only.
fn single<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, ApiRequestRejection> {
    let mut values = headers.get_all(name).iter();
    let Some(first) = values.next() else {
        return Ok(None);
    };
    let text = first.to_str().ok().filter(|_| values.next().is_none());
    text.map(|text| Some(text.trim())).ok_or_else(|| {
        errors::incomplete(format!(
            "The header '{name}' must appear once, in plain ASCII."
        ))
    })
}

fn bad_date(text: &str) -> ApiRequestRejection {
    errors::incomplete(format!(
        "Date must be in ISO-8601 'basic format'. Got '{text}'. See \
         http://en.wikipedia.org/wiki/ISO_8601"
    ))
}
