//! Chooses the upstream endpoint for a forwarded AWS call, and sends the call.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Incoming};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::sync::{Mutex, MutexGuard};

use quorate_base::AccountId;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::AuthenticatedApiCall;
use quorate_wire::sigv4::{CredentialScope, PayloadVerifier};

use super::request_rewriting::{
    UpstreamAwsEndpoint, describe_decoded, malformed, remove_of_connection,
};
use super::upload::{StreamedUpload, UploadStreamError};

/// The name that stands for all services without an endpoint of their own.
pub const DEFAULT: &str = "default";
/// The header that marks a forwarded call, to detect forwarding loops.
const FORWARDED: &str = "x-quorate-forwarded";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the response headers. A Lambda function may run for 15 minutes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(16 * 60);
/// How long idle upstream connections are kept. Servers close theirs after a few seconds, and a call that races with the close is
/// lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a response that the gateway reads itself.
const READ_BYTES_MAX: usize = 16 << 20;
const READ_TIMEOUT: Duration = Duration::from_secs(50);
/// Services whose calls reach an emulator one at a time. moto 5.2 serves each call on a thread and locks nothing, so concurrent
/// calls fail with "dictionary changed size during iteration", or undo each other. Terraform makes ten at a time. No call of
/// these services waits for another call, as long polls and invocations do.
const SERIALIZED: [&str; 5] = [
    "autoscaling",
    "ec2",
    "elasticloadbalancing",
    "iam",
    "route53",
];
/// After this wait for an emulator's per-service lock, a call is sent anyway, so that one stuck call does not block its service.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);

/// Forwards AWS calls to upstream endpoints, chosen by the service's signing name.
pub struct AwsCallForwarder {
    upstreams: BTreeMap<String, UpstreamAwsEndpoint>,
    account: HeaderValue,
    /// A lock for each of the [`SERIALIZED`] services.
    queues: BTreeMap<&'static str, Mutex<()>>,
    client: Client<HttpsConnector<HttpConnector>, UnsyncBoxBody<Bytes, UploadStreamError>>,
}

/// The body of a forwarded call.
pub(crate) enum UpstreamRequestBody {
    Whole(Bytes),
    Streamed(Incoming, Box<PayloadVerifier>),
}

impl AwsCallForwarder {
    /// Creates a forwarder without opening any connection.
    #[must_use]
    pub fn new(
        upstreams: BTreeMap<String, UpstreamAwsEndpoint>,
        account: &AccountId,
    ) -> AwsCallForwarder {
        let mut plain = HttpConnector::new();
        plain.enforce_http(false);
        plain.set_nodelay(true);
        plain.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnector::from((
            plain,
            tls(upstreams.values().any(UpstreamAwsEndpoint::has_tls)),
        ));
        AwsCallForwarder {
            upstreams,
            account: account.as_str().parse().expect("digits fit a header"),
            queues: BTreeMap::from(SERIALIZED.map(|service| (service, Mutex::new(())))),
            client: Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(IDLE_TIMEOUT)
                .build(connector),
        }
    }

    /// Whether an endpoint is set for this service.
    #[must_use]
    pub fn serves(&self, service: &str) -> bool {
        self.upstream(service).is_some()
    }

    /// Whether the service's endpoint takes any region's name, and keeps separate resources for each. An endpoint with TLS is
    /// assumed to be a real region. S3's buckets are global, and `CreateBucket` must be signed for the region that its body names.
    pub(crate) fn emulates_regions(&self, service: &str) -> bool {
        service != "s3" && self.upstream(service).is_some_and(|it| !it.has_tls())
    }

    fn upstream(&self, service: &str) -> Option<&UpstreamAwsEndpoint> {
        self.upstreams.get(service).or(self.upstreams.get(DEFAULT))
    }

    /// Waits for earlier calls to finish, for a service whose calls reach an emulator one at a time ([`SERIALIZED`]). An endpoint
    /// with TLS is assumed not to be an emulator.
    async fn queue(
        &self,
        service: &str,
        upstream: &UpstreamAwsEndpoint,
    ) -> Option<MutexGuard<'_, ()>> {
        let queue = self.queues.get(service).filter(|_| !upstream.has_tls())?;
        tokio::time::timeout(QUEUE_TIMEOUT, queue.lock()).await.ok()
    }

    /// Forwards a request to the upstream endpoint. A request without a SigV4 scope goes unsigned to the S3 endpoint.
    pub(crate) async fn send(
        &self,
        scope: Option<&CredentialScope>,
        parts: &Parts,
        body: UpstreamRequestBody,
    ) -> Result<Response<Incoming>, ApiRequestRejection> {
        let service = scope.map_or("s3", |scope| &scope.service);
        let upstream = self
            .upstream(service)
            .filter(|_| !parts.headers.contains_key(FORWARDED));
        let upstream = upstream.ok_or_else(|| not_offered(service))?;
        let target = parts
            .uri
            .path_and_query()
            .map_or("/", |target| target.as_str());
        let uri = upstream.uri(target).ok_or_else(malformed)?;
        let mut headers = upstream.headers(parts.headers.clone());
        headers.insert(FORWARDED, HeaderValue::from_static("1"));
        headers.insert("x-moto-account-id", self.account.clone());
        let (whole, upload) = match body {
            UpstreamRequestBody::Whole(bytes) => (bytes, None),
            UpstreamRequestBody::Streamed(body, payload) if body.is_end_stream() => {
                (payload.finish()?, None)
            }
            UpstreamRequestBody::Streamed(body, payload) => {
                if payload.is_decoded() {
                    describe_decoded(&mut headers);
                }
                (
                    Bytes::new(),
                    Some(StreamedUpload {
                        body,
                        payload: Some(*payload),
                    }),
                )
            }
        };
        if let Some(scope) = scope {
            upstream.sign(scope, &parts.method, &uri, &mut headers, &whole)?;
        }
        let mut request = Request::new(match upload {
            Some(upload) => upload.boxed_unsync(),
            None => Full::new(whole)
                .map_err(UploadStreamError::from)
                .boxed_unsync(),
        });
        (
            *request.method_mut(),
            *request.uri_mut(),
            *request.headers_mut(),
        ) = (parts.method.clone(), uri, headers);
        let permit = self.queue(service, upstream).await;
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, self.client.request(request)).await;
        drop(permit);
        let mut response = answer
            .map_err(|e| self.failed(service, &e))?
            .map_err(|e| self.failed(service, &e))?;
        refuse_error_page(service, upstream, &response)?;
        remove_of_connection(response.headers_mut());
        *response.version_mut() = parts.version;
        Ok(response)
    }

    /// Forwards a request, and buffers the entire response.
    pub(crate) async fn ask(
        &self,
        scope: &CredentialScope,
        parts: Parts,
        body: Bytes,
    ) -> Result<Response<Bytes>, ApiRequestRejection> {
        self.ask_within(scope, parts, body, READ_TIMEOUT).await
    }

    async fn ask_within(
        &self,
        scope: &CredentialScope,
        mut parts: Parts,
        body: Bytes,
        within: Duration,
    ) -> Result<Response<Bytes>, ApiRequestRejection> {
        parts.headers.remove(http::header::ACCEPT_ENCODING);
        let request = async {
            let (mut head, body) = self
                .send(Some(scope), &parts, UpstreamRequestBody::Whole(body))
                .await?
                .into_parts();
            let body = Limited::new(body, READ_BYTES_MAX).collect().await;
            head.headers.remove(http::header::CONTENT_LENGTH);
            Ok(Response::from_parts(
                head,
                body.map_err(|e| self.failed(&scope.service, &*e))?
                    .to_bytes(),
            ))
        };
        tokio::time::timeout(within, request)
            .await
            .map_err(|e| self.failed(&scope.service, &e))?
    }

    /// Calls an upstream endpoint on behalf of one of the gateway's own services.
    ///
    /// # Errors
    /// When the endpoint does not answer.
    pub async fn call(
        &self,
        service: &str,
        call: AuthenticatedApiCall,
    ) -> Result<Response<Bytes>, ApiRequestRejection> {
        let (mut parts, ()) = Request::new(()).into_parts();
        (parts.method, parts.headers) = (call.method, call.headers);
        parts.uri = call.target.parse().map_err(|_| malformed())?;
        let scope = CredentialScope {
            access_key: String::new(),
            day: String::new(),
            region: call.region.to_string(),
            service: service.to_owned(),
        };
        let within = if call.target.contains("/invocations") {
            ANSWER_TIMEOUT
        } else {
            READ_TIMEOUT
        };
        self.ask_within(&scope, parts, call.body, within).await
    }

    fn failed(&self, service: &str, error: &(dyn Error + 'static)) -> ApiRequestRejection {
        let cause = std::iter::successors(Some(error), |error| (*error).source())
            .last()
            .unwrap_or(error);
        let url = self
            .upstream(service)
            .map(|upstream| upstream.url.to_string())
            .unwrap_or_default();
        // If the client's upload failed our own verification, report that error instead of a bad gateway.
        cause
            .downcast_ref()
            .cloned()
            .unwrap_or_else(|| ApiRequestRejection {
                status: StatusCode::BAD_GATEWAY,
                code: "BadGateway",
                message: format!(
                    "Quorate forwards {service} to {url}, which did not answer: {cause}."
                ),
            })
    }
}

/// Turns moto's HTML error page for an unimplemented call into an API error. Terraform would retry its status 500 for a long
/// time.
fn refuse_error_page(
    service: &str,
    upstream: &UpstreamAwsEndpoint,
    response: &Response<Incoming>,
) -> Result<(), ApiRequestRejection> {
    let kind = response.headers().get(http::header::CONTENT_TYPE);
    if response.status() == StatusCode::INTERNAL_SERVER_ERROR
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
    {
        return Err(ApiRequestRejection {
            status: StatusCode::BAD_REQUEST,
            code: "ForwardedCallFailed",
            message: format!(
                "Quorate forwards {service} to {}, which has failed on this call, and may not offer it. See its log: with --with moto that is moto.log in the data folder.",
                upstream.url
            ),
        });
    }
    Ok(())
}

/// Builds the TLS client configuration. Loads the host's CA certificates only if `is_needed`, since that is slow.
pub(super) fn tls(is_needed: bool) -> rustls::ClientConfig {
    let mut roots = rustls::RootCertStore::empty();
    if is_needed {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::warn!(%error, "some of this host's certificate authorities cannot be read");
        }
        roots.add_parsable_certificates(found.certs);
    }
    quorate_tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth()
}

/// The error for a service that is neither offered nor forwarded. It has a code of its own, because tools ignore AWS's
/// `InvalidAction` and would hide the message.
fn not_offered(service: &str) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::BAD_REQUEST,
        code: "ServiceNotOffered",
        message: format!(
            "Quorate does not offer the service {service:.64}. Name an endpoint for it with the setting `forward` (--forward URL), or run `quorate up --with moto`."
        ),
    }
}
