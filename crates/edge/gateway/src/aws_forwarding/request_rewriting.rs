//! An upstream endpoint, and how forwarded requests are rewritten and signed for it.

use http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_LENGTH, HOST};
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Method, Uri};

use quorate_base::UnixMillis;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::sigv4::{
    CONTENT_SHA256, CredentialScope, SecretAccessKey, SignatureTimestamp, SignedRequest,
    UNSIGNED_PAYLOAD, sign,
};

use super::aws_call_forwarder::DEFAULT;

const AWS_DOMAINS: [&str; 5] = [
    ".amazonaws.com",
    ".amazonaws.com.cn",
    ".amazonaws.eu",
    ".amazonwebservices.com.cn",
    ".aws",
];
/// Hop-by-hop headers (RFC 9110, section 7.6.1).
const OF_CONNECTION: [&str; 8] = [
    "connection",
    "expect",
    "keep-alive",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
const SECURITY_TOKEN: &str = "x-amz-security-token";
const PRESIGNED: [&str; 7] = [
    "Algorithm",
    "Credential",
    "Date",
    "Expires",
    "Security-Token",
    "Signature",
    "SignedHeaders",
];

/// An endpoint to which calls for other AWS services are forwarded.
pub struct UpstreamAwsEndpoint {
    /// The endpoint's URL, validated by [`parse_url`].
    pub url: Uri,
    /// The access key for this endpoint.
    pub key: UpstreamAccessKey,
}

/// An access key of another endpoint.
pub struct UpstreamAccessKey {
    /// The access key id.
    pub id: String,
    /// Its secret.
    pub secret: SecretAccessKey,
    /// Its session token.
    pub token: Option<HeaderValue>,
}

/// Reads the URL to which a service, or [`DEFAULT`], is forwarded.
///
/// # Errors
/// The reason for a refusal. It does not repeat the URL, which may hold a password.
pub fn parse_url(service: &str, text: &str) -> Result<Uri, &'static str> {
    let is_plain = |url: &Uri| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url.path() == "/"
            && !text.contains(['@', '?', '#'])
    };
    let url =
        text.parse().ok().filter(is_plain).ok_or(
            "give a URL with only a scheme, a host and a port, as in http://127.0.0.1:5000",
        )?;
    let host =
        format!(".{}", url.host().unwrap_or_default().trim_end_matches('.')).to_ascii_lowercase();
    if service == DEFAULT && AWS_DOMAINS.iter().any(|domain| host.ends_with(domain)) {
        return Err("this is AWS itself, which gets only the services that you name one by one");
    }
    Ok(url)
}

impl UpstreamAwsEndpoint {
    pub(super) fn has_tls(&self) -> bool {
        self.url.scheme() == Some(&Scheme::HTTPS)
    }

    /// The request's URL at the upstream endpoint, without any presigned signature parameters.
    pub(super) fn uri(&self, target: &str) -> Option<Uri> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let is_signature = |pair: &&str| {
            form_urlencoded::parse(pair.as_bytes()).all(|(name, _)| {
                name.strip_prefix("X-Amz-")
                    .is_some_and(|name| PRESIGNED.contains(&name))
            })
        };
        let rest: Vec<&str> = query
            .split('&')
            .filter(|pair| !is_signature(pair))
            .collect();
        let mark = if rest.is_empty() { "" } else { "?" };
        let mut parts = self.url.clone().into_parts();
        parts.path_and_query = Some(format!("{path}{mark}{}", rest.join("&")).parse().ok()?);
        Uri::from_parts(parts).ok()
    }

    /// Filters the client's headers down to those that the upstream endpoint may see.
    pub(super) fn headers(&self, mut headers: HeaderMap) -> HeaderMap {
        remove_of_connection(&mut headers);
        for name in ["authorization", "cookie", SECURITY_TOKEN] {
            headers.remove(name);
        }
        // Keep the client's `Host` header for emulators, which build URLs from it, such as those of queues. A server with TLS needs
        // its own name.
        if self.has_tls() || !headers.contains_key(HOST) {
            let own = self
                .url
                .authority()
                .and_then(|own| own.as_str().parse().ok());
            headers.insert(HOST, own.expect("the URL has a host"));
        }
        headers
    }

    /// Signs a forwarded request with SigV4 for the upstream endpoint, using the region and the service of `scope`.
    pub(super) fn sign(
        &self,
        scope: &CredentialScope,
        method: &Method,
        uri: &Uri,
        headers: &mut HeaderMap,
        body: &[u8],
    ) -> Result<(), ApiRequestRejection> {
        let now =
            SignatureTimestamp::from_unix_seconds((UnixMillis::now().0 / 1_000).cast_signed());
        let date = now.to_basic();
        headers.insert("x-amz-date", date.parse().expect("a date fits a header"));
        if let Some(token) = &self.key.token {
            headers.insert(SECURITY_TOKEN, token.clone());
        }
        if scope.is_object_storage() {
            headers
                .entry(CONTENT_SHA256)
                .or_insert(HeaderValue::from_static(UNSIGNED_PAYLOAD));
        }
        // Sign only `Host` and the `x-amz-` headers: proxies in front of the upstream endpoint may change the others.
        let signed = headers
            .iter()
            .filter(|(name, _)| *name == HOST || name.as_str().starts_with("x-amz-"));
        let request = SignedRequest {
            method,
            target: uri.path_and_query().map_or("/", |target| target.as_str()),
            headers: &signed
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            body,
        };
        let scope = CredentialScope {
            access_key: self.key.id.clone(),
            day: date[..8].to_owned(),
            ..scope.clone()
        };
        let authorization = sign(&request, &scope, now, &self.key.secret)?;
        headers.insert(
            AUTHORIZATION,
            authorization.parse().map_err(|_| malformed())?,
        );
        Ok(())
    }
}

pub(super) fn malformed() -> ApiRequestRejection {
    ApiRequestRejection {
        status: http::StatusCode::BAD_REQUEST,
        code: "InvalidRequest",
        message: String::from("The request's path or credential scope cannot be forwarded."),
    }
}

pub(super) fn remove_of_connection(headers: &mut HeaderMap) {
    for name in OF_CONNECTION {
        headers.remove(name);
    }
}

/// Rewrites the headers of an `aws-chunked` upload to describe the decoded body. The upstream could not verify the chunk
/// signatures.
pub(super) fn describe_decoded(headers: &mut HeaderMap) {
    for name in [
        "content-length",
        CONTENT_SHA256,
        "x-amz-trailer",
        "x-amz-sdk-checksum-algorithm",
    ] {
        headers.remove(name);
    }
    if let Some(length) = headers.remove("x-amz-decoded-content-length") {
        headers.insert(CONTENT_LENGTH, length);
    }
    let encodings = headers
        .get_all(CONTENT_ENCODING)
        .iter()
        .flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let others = encodings
        .map(<[u8]>::trim_ascii)
        .filter(|name| *name != b"aws-chunked");
    let others: Vec<HeaderValue> = others.flat_map(HeaderValue::from_bytes).collect();
    headers.remove(CONTENT_ENCODING);
    headers.extend(others.into_iter().map(|name| (CONTENT_ENCODING, name)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aws_itself_gets_only_services_that_are_named() {
        for url in [
            "https://sqs.us-east-1.amazonaws.com",
            "https://S3.AmazonAWS.com.:443/",
            "https://ec2.us-east-1.api.aws",
        ] {
            assert!(
                parse_url(DEFAULT, url).is_err() && parse_url("sqs", url).is_ok(),
                "{url}"
            );
        }
        assert!(parse_url(DEFAULT, "http://[::1]:5000").is_ok());
        for url in [
            "moto:5000",
            "ftp://moto",
            "http://moto/path",
            "http://user:word@moto",
            "",
        ] {
            assert!(parse_url("sqs", url).is_err(), "{url}");
        }
    }
}
