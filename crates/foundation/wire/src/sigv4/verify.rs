//! Signature verification: parses the signature, recomputes it, and compares in constant time.

use http::header::HOST;
use http::{HeaderMap, Method};
use quorate_base::UnixMillis;
use subtle::ConstantTimeEq;

use crate::error::ApiRequestRejection;
use crate::sigv4::canonical::{canonical_path, canonical_request, decode_query, split_target};
use crate::sigv4::claimed_signature::{ALGORITHM, ClaimedSignature, CredentialScope};
use crate::sigv4::errors::{self, SKEW_SECONDS_MAX, SignatureTimestamp};
use crate::sigv4::s3_body_verification::{
    CONTENT_SHA256, ChunkSignatures, PayloadVerifier, UNSIGNED_PAYLOAD,
};
use crate::sigv4::signing_key::{HexDigest, SecretAccessKey, SigningKeyCache};

/// A request as it came over the wire.
#[derive(Debug, Clone, Copy)]
pub struct SignedRequest<'a> {
    /// HTTP method.
    pub method: &'a Method,
    /// Path and query string, as they came (no scheme, no host).
    pub target: &'a str,
    /// All headers, `host` among them.
    pub headers: &'a HeaderMap,
    /// The whole request body. An S3 request's body is verified separately, by a `PayloadVerifier`.
    pub body: &'a [u8],
}

/// A verified signature's access key, scope and time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedSignature {
    /// Access key, region and service of the signature.
    pub scope: CredentialScope,
    /// When the request was signed.
    pub signed_at: SignatureTimestamp,
}

/// Verifies AWS Signature Version 4 signatures. It caches a bounded number of derived signing keys between requests.
#[derive(Default)]
pub struct SignatureVerifier {
    keys: SigningKeyCache,
}

impl SignatureVerifier {
    /// Checks the signature of a request. `secret_of` gives the secret of an access key id, none when
    /// there is no such key.
    ///
    /// # Errors
    /// AWS's refusal for what is wrong: `MissingAuthenticationToken`, `IncompleteSignature`,
    /// `InvalidClientTokenId`, `SignatureDoesNotMatch`, `RequestExpired`, `AccessDenied` (an `x-amz-`
    /// header that is not signed), `XAmzContentSHA256Mismatch`, `InvalidRequest` (chunked payloads),
    /// `MalformedQueryString`.
    pub fn verify(
        &self,
        request: &SignedRequest<'_>,
        now: UnixMillis,
        secret_of: impl FnOnce(&str) -> Option<SecretAccessKey>,
    ) -> Result<VerifiedSignature, ApiRequestRejection> {
        let presented = ClaimedSignature::read(request.target, request.headers)?;
        let seconds = i64::try_from(now.0 / 1000).unwrap_or(i64::MAX);
        check_time(&presented, SignatureTimestamp(seconds))?;
        check_unsigned_headers(&presented, request.headers)?;
        let secret = secret_of(&presented.scope.access_key).ok_or_else(errors::unknown_key)?;
        let body_hash =
            claimed_hash(request, &presented.scope).map_or_else(|| check_body_hash(request), Ok)?;

        let is_signed = |headers: &HeaderMap| {
            let request = SignedRequest {
                headers,
                ..*request
            };
            let computed = self.compute(&request, &presented, &body_hash, &secret);
            computed.map(|own| bool::from(own.as_bytes().ct_eq(presented.signature.as_bytes())))
        };
        // Presigned requests must sign the host with its port, because in a login token the port identifies the database.
        let other_form =
            || without_port(request.headers).filter(|_| presented.presigned_seconds.is_none());
        if !is_signed(request.headers)? && !other_form().as_ref().map_or(Ok(false), is_signed)? {
            return Err(errors::mismatch());
        }
        Ok(VerifiedSignature {
            scope: presented.scope,
            signed_at: presented.signed_at,
        })
    }

    /// The check of the body of a request to S3. Without a secret, the signatures of chunks are not checked.
    ///
    /// # Errors
    /// As [`ClaimedSignature::read`].
    pub fn payload(
        &self,
        target: &str,
        headers: &HeaderMap,
        secret: Option<&SecretAccessKey>,
    ) -> Result<PayloadVerifier, ApiRequestRejection> {
        let signatures = |secret| {
            let presented = ClaimedSignature::read(target, headers)?;
            Ok::<_, ApiRequestRejection>(ChunkSignatures {
                key: self.keys.derive(&presented.scope, secret),
                prefix: format!(
                    "{ALGORITHM}-PAYLOAD\n{}\n{}",
                    presented.signed_at.to_basic(),
                    presented.scope.to_text()
                ),
                previous: presented.signature,
            })
        };
        Ok(PayloadVerifier::of(
            headers,
            secret.map(signatures).transpose()?,
        ))
    }

    /// The signature that a request ought to have.
    fn compute(
        &self,
        request: &SignedRequest<'_>,
        presented: &ClaimedSignature,
        body_hash: &str,
        secret: &SecretAccessKey,
    ) -> Result<String, ApiRequestRejection> {
        let (path, query) = split_target(request.target);
        let path = if presented.scope.is_object_storage() {
            path.to_owned()
        } else {
            canonical_path(path)
        };
        let canonical = canonical_request(
            request.method.as_str(),
            &path,
            &decode_query(query)?,
            &presented.signed_headers,
            request.headers,
            body_hash,
        );
        let to_sign = [
            ALGORITHM,
            &presented.signed_at.to_basic(),
            &presented.scope.to_text(),
            HexDigest::of(&canonical).as_str(),
        ]
        .join("\n");
        let key = self.keys.derive(&presented.scope, secret);
        Ok(key.sign(to_sign.as_bytes()).as_str().to_owned())
    }
}

/// Signs a request with all the headers that it has: returns the value of its `Authorization` header.
/// `request` must carry `host` and an `x-amz-date` of `signed_at`.
///
/// # Errors
/// `MalformedQueryString` when the target's query cannot be decoded.
pub fn sign(
    request: &SignedRequest<'_>,
    scope: &CredentialScope,
    signed_at: SignatureTimestamp,
    secret: &SecretAccessKey,
) -> Result<String, ApiRequestRejection> {
    let mut names: Vec<String> = request.headers.keys().map(ToString::to_string).collect();
    names.sort();
    let signed_headers = names.join(";");
    let presented = ClaimedSignature {
        scope: scope.clone(),
        signed_at,
        signed_headers: names,
        presigned_seconds: None,
        signature: String::new(),
    };
    let body_hash = claimed_hash(request, scope)
        .unwrap_or_else(|| HexDigest::of(request.body).as_str().to_owned());
    let signature =
        SignatureVerifier::default().compute(request, &presented, &body_hash, secret)?;
    Ok(format!(
        "{ALGORITHM} Credential={}/{}, SignedHeaders={signed_headers}, Signature={signature}",
        scope.access_key,
        scope.to_text(),
    ))
}

/// For an S3 request, the `x-amz-content-sha256` value that its signature covers instead of the body's hash.
fn claimed_hash(request: &SignedRequest<'_>, scope: &CredentialScope) -> Option<String> {
    scope.is_object_storage().then(|| {
        let claimed = request
            .headers
            .get(CONTENT_SHA256)
            .and_then(|value| value.to_str().ok());
        claimed.unwrap_or(UNSIGNED_PAYLOAD).to_owned()
    })
}

/// Returns the headers with the port removed from `Host`, because some clients sign it that way. That works at AWS, whose port is
/// the default one.
fn without_port(headers: &HeaderMap) -> Option<HeaderMap> {
    let (host, port) = headers.get(HOST)?.to_str().ok()?.rsplit_once(':')?;
    port.parse::<u16>().ok()?;
    let mut headers = headers.clone();
    headers.insert(HOST, host.parse().ok()?);
    Some(headers)
}

fn check_time(
    presented: &ClaimedSignature,
    now: SignatureTimestamp,
) -> Result<(), ApiRequestRejection> {
    let signed = presented.signed_at;
    if signed > now.plus(SKEW_SECONDS_MAX) {
        return Err(errors::not_yet_current(signed, now));
    }
    match presented.presigned_seconds {
        Some(seconds) if now > signed.plus(seconds) => Err(errors::presigned_expired()),
        None if signed < now.plus(-SKEW_SECONDS_MAX) => Err(errors::expired(signed, now)),
        _ => Ok(()),
    }
}

/// Headers beginning with `x-amz-` that only describe the client: AWS takes them unsigned, and the SDK for .NET sends them so.
/// Adding one in transit has no effect on the call.
const UNSIGNED_TAKEN: [&str; 1] = ["x-amz-user-agent"];

/// Rejects `x-amz-*` headers that the signature does not cover. `x-amz-target` alone selects the operation.
fn check_unsigned_headers(
    presented: &ClaimedSignature,
    headers: &HeaderMap,
) -> Result<(), ApiRequestRejection> {
    let unsigned = headers.keys().map(http::HeaderName::as_str).find(|name| {
        name.starts_with("x-amz-")
            && !UNSIGNED_TAKEN.contains(name)
            && !presented.signed_headers.iter().any(|signed| signed == name)
    });
    unsigned.map_or(Ok(()), |name| Err(errors::header_not_signed(name)))
}

/// The hash of the received body. If the client's `x-amz-content-sha256` is a hash, it must match. `UNSIGNED-PAYLOAD` is only for
/// S3: other services require a signed body, so such a signature fails.
fn check_body_hash(request: &SignedRequest<'_>) -> Result<String, ApiRequestRejection> {
    let computed = HexDigest::of(request.body).as_str().to_owned();
    let Some(claimed) = request.headers.get(CONTENT_SHA256) else {
        return Ok(computed);
    };
    let claimed = claimed.as_bytes().trim_ascii();
    if claimed.starts_with(b"STREAMING-") {
        return Err(errors::streaming_payload());
    }
    let is_hash = claimed.len() == 64 && claimed.iter().all(u8::is_ascii_hexdigit);
    if is_hash && !claimed.eq_ignore_ascii_case(computed.as_bytes()) {
        return Err(errors::body_hash_mismatch());
    }
    Ok(computed)
}
