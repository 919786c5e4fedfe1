//! Handles one HTTP request to the gateway's API listener.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, AUTHORIZATION, ORIGIN};
use http::request::Parts;
use http::{HeaderValue, Request, Response};
use http_body_util::Either;
use hyper::body::Incoming;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::sigv4::{CredentialScope, SignatureVerifier};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::front_door::browser_pages::BrowserResponseBody;
use crate::front_door::config::FrontDoorConfig;
use crate::front_door::connection_slots::ConnectionSlotGuard;
use crate::front_door::route::ApiRequest;
use crate::front_door::swappable_services::{ApiBackendSwitch, ApiBackends};
use crate::front_door::test_mode_reset::{is_reset, reset};
use crate::front_door::{body, health_and_metrics, responses};

const REQUEST_ID: &str = "x-amzn-requestid";

/// An HTTP response: either generated here, or streamed from an upstream endpoint.
pub(crate) type ApiHttpResponse = Response<Either<BrowserResponseBody, Incoming>>;

pub(crate) fn reply(response: Response<Bytes>) -> ApiHttpResponse {
    response.map(|bytes| Either::Left(BrowserResponseBody::Whole(bytes)))
}

/// The state that all connections of the API listener share.
pub(crate) struct ApiListenerState {
    pub(crate) config: FrontDoorConfig,
    pub(crate) switch: Arc<ApiBackendSwitch>,
    pub(crate) verifier: SignatureVerifier,
    pub(crate) bodies: Arc<Semaphore>,
}

impl ApiListenerState {
    /// Answers one request.
    pub(crate) async fn answer(
        self: Arc<Self>,
        peer: SocketAddr,
        slot: Arc<ConnectionSlotGuard>,
        request: Request<Incoming>,
    ) -> ApiHttpResponse {
        let (parts, body) = request.into_parts();
        if health_and_metrics::is_unsigned_read(&parts.method, &parts.headers)
            && let Some(page) = health_and_metrics::health_at(parts.uri.path(), &self.switch)
        {
            return with_headers(reply(page), &parts, &request_id());
        }
        let answered = self.through_backends(peer, slot, parts, body).await;
        answered.unwrap_or_else(|error| {
            reply(responses::closing(responses::generic_error("-", &error)))
        })
    }

    async fn through_backends(
        self: Arc<Self>,
        peer: SocketAddr,
        slot: Arc<ConnectionSlotGuard>,
        parts: Parts,
        body: Incoming,
    ) -> Result<ApiHttpResponse, ApiRequestRejection> {
        let backends = timeout(self.config.answer_timeout(), self.switch.backends()).await;
        let backends = backends.map_err(|_| responses::not_ready())?;
        let runtime = backends.test_mode.as_ref().map(|mode| mode.runtime.clone());
        if is_reset(&parts) {
            Box::pin(reset(&self.switch, backends, &parts)).await?;
            return Ok(with_headers(
                reply(health_and_metrics::health(true)),
                &parts,
                &request_id(),
            ));
        }
        let answer = async move { self.page_or_call(&backends, peer, &slot, parts, body).await };
        match runtime {
            Some(runtime) => runtime
                .spawn(answer)
                .await
                .map_err(|_| responses::not_ready())?,
            None => answer.await,
        }
    }

    async fn page_or_call(
        &self,
        backends: &ApiBackends,
        peer: SocketAddr,
        slot: &ConnectionSlotGuard,
        parts: Parts,
        body: Incoming,
    ) -> Result<ApiHttpResponse, ApiRequestRejection> {
        let target = target_of(&parts);
        if let Some(browser) = &backends.browser
            && !parts.headers.contains_key(AUTHORIZATION)
            && browser.has(&parts.method, target)
        {
            // Unlike API responses, console pages get no CORS headers, so other origins cannot read them.
            let held =
                body::read(body, self.config.body_bytes_max, &self.config, &self.bodies).await?;
            return Ok(browser
                .answer(peer, parts, held.bytes.clone())
                .await
                .map(Either::Left));
        }
        let began = Instant::now();
        let request_id = request_id();
        let claimed = CredentialScope::peek(target, &parts.headers);
        let request = ApiRequest {
            state: self,
            peer,
            backends,
            slot,
            parts: &parts,
            target,
            claimed: claimed.as_ref(),
            id: &request_id,
        };
        let response = match health_and_metrics::local(
            &parts.method,
            target,
            &parts.headers,
            backends.metrics.as_deref(),
        ) {
            Some(page) => reply(page),
            None => request.answer(body).await,
        };
        tracing::info!(
            %request_id,
            %peer,
            method = %parts.method,
            path = parts.uri.path(),
            service = claimed.as_ref().map_or("-", |s| s.service.as_str()),
            region = claimed.as_ref().map_or("-", |s| s.region.as_str()),
            access_key = claimed.as_ref().map_or("-", |s| s.access_key.as_str()),
            status = response.status().as_u16(),
            took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
            "request"
        );
        Ok(with_headers(response, &parts, &request_id))
    }
}

fn target_of(parts: &Parts) -> &str {
    parts
        .uri
        .path_and_query()
        .map_or("/", |target| target.as_str())
}

/// Adds the headers that every answer of the API has.
fn with_headers(
    mut response: ApiHttpResponse,
    request: &Parts,
    request_id: &str,
) -> ApiHttpResponse {
    let is_forwarded = matches!(response.body(), Either::Right(_));
    let headers = response.headers_mut();
    if request.headers.contains_key(ORIGIN) && !headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN) {
        health_and_metrics::allow_origin(headers);
    }
    if is_forwarded {
        // Sandbox forwarded responses: an HTML page from an S3 bucket must not run with the console's origin.
        headers.append(
            "content-security-policy",
            HeaderValue::from_static("sandbox allow-scripts allow-forms allow-downloads"),
        );
    }
    if !headers.contains_key(REQUEST_ID)
        && let Ok(value) = HeaderValue::from_str(request_id)
    {
        headers.insert(REQUEST_ID, value);
    }
    response
}

/// A fresh id in the form of a version 4 UUID, as AWS's are.
fn request_id() -> String {
    quorate_base::new_uuid()
}
