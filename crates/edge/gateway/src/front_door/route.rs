//! Verifies an API call's signature, and routes the call to a local service or an upstream endpoint.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use http::request::Parts;
use http_body_util::Either;
use hyper::body::Incoming;
use quorate_base::{RegionName, UnixMillis};
use quorate_iam::{AuthenticatedCaller, IamError, ResolvedAccessKey};
use quorate_wire::call_permissions::SecureTransportMarker;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::protocol::AwsWireProtocol;
use quorate_wire::service::{AuthenticatedApiCall, AwsService, LocalOrUpstreamHandling};
use quorate_wire::sigv4::{CredentialScope, SignedRequest, session_token};
use serde_json::Value;

use crate::aws_forwarding::UpstreamRequestBody;
use crate::front_door::body::{self, BufferedBody};
use crate::front_door::connection_slots::ConnectionSlotGuard;
use crate::front_door::request_handler::{ApiHttpResponse, ApiListenerState, reply};
use crate::front_door::responses;
use crate::front_door::swappable_services::ApiBackends;
use crate::front_door::test_mode::refuse_foreign_pages;
use crate::front_door::uncancellable::{PanicError, UncancellableFuture};

/// Maximum size of a forwarded body that is read for its signature. Lambda takes 50 MB of code in base64.
const FORWARDED_BYTES_MAX: u32 = 72 << 20;

pub(crate) struct ApiRequest<'a> {
    pub(crate) state: &'a ApiListenerState,
    pub(crate) backends: &'a ApiBackends,
    pub(crate) peer: SocketAddr,
    pub(crate) slot: &'a ConnectionSlotGuard,
    pub(crate) parts: &'a Parts,
    pub(crate) target: &'a str,
    /// The signature scope that the request claims, not yet verified. It decides only how the body is read, and the format of
    /// errors.
    pub(crate) claimed: Option<&'a CredentialScope>,
    pub(crate) id: &'a str,
}

/// A client whose request has passed authentication.
struct AuthenticatedClient {
    scope: CredentialScope,
    region: RegionName,
    caller: AuthenticatedCaller,
}

impl ApiRequest<'_> {
    pub(crate) async fn answer(&self, body: Incoming) -> ApiHttpResponse {
        let refuse_unread = |error| reply(responses::closing(self.refuse(&error)));
        if self.backends.test_mode.is_some()
            && let Err(error) = refuse_foreign_pages(&self.parts.headers)
        {
            return refuse_unread(error);
        }
        if self.is_streamed() {
            return Box::pin(self.stream(body))
                .await
                .unwrap_or_else(refuse_unread);
        }
        match body::read(
            body,
            self.body_bytes_max(),
            &self.state.config,
            &self.state.bodies,
        )
        .await
        {
            Ok(held) => self
                .serve(held)
                .await
                .unwrap_or_else(|error| reply(self.refuse(&error))),
            Err(error) => refuse_unread(error),
        }
    }

    /// Whether the body is streamed instead of buffered. That holds for S3, whose signature can be checked without the body, and
    /// for unsigned object URLs in test mode.
    fn is_streamed(&self) -> bool {
        match self.claimed {
            Some(scope) => scope.is_object_storage(),
            None => {
                self.backends.test_mode.is_some()
                    && self.claimed_service().is_none()
                    && self.backends.forwarder.serves("s3")
            }
        }
    }

    fn body_bytes_max(&self) -> u32 {
        let config = &self.state.config;
        if self
            .claimed
            .is_some_and(|scope| self.backends.forwarder.serves(&scope.service))
            && self
                .claimed_service()
                .is_none_or(|service| service.signing_name() == "lambda")
        {
            return FORWARDED_BYTES_MAX.clamp(config.body_bytes_max, config.bodies_bytes_max);
        }
        config.body_bytes_max
    }

    async fn stream(&self, body: Incoming) -> Result<ApiHttpResponse, ApiRequestRejection> {
        let caller = self.claimed.map(|_| self.admit(b"")).transpose()?;
        if caller
            .as_ref()
            .is_some_and(|caller| !caller.scope.is_object_storage())
        {
            // The body is streamed because the unverified signature scope named S3. But the request is signed for another service,
            // and that signature was checked against an empty body.
            return Err(responses::broken_body());
        }
        let _working = self
            .slot
            .work()
            .ok_or_else(responses::too_many_connections)?;
        let checked = caller
            .as_ref()
            .filter(|_| self.backends.test_mode.is_none());
        let secret = checked.map(|admitted| &admitted.caller.key.secret);
        let payload = self
            .state
            .verifier
            .payload(self.target, &self.parts.headers, secret)?;
        let body = UpstreamRequestBody::Streamed(body, Box::new(payload));
        match &caller {
            Some(admitted) => {
                self.forward(admitted, &self.call_of(admitted, Bytes::new()), body)
                    .await
            }
            None => Ok(self
                .backends
                .forwarder
                .send(None, self.parts, body)
                .await?
                .map(Either::Right)),
        }
    }

    fn call_of(&self, admitted: &AuthenticatedClient, body: Bytes) -> AuthenticatedApiCall {
        AuthenticatedApiCall {
            region: admitted.region.clone(),
            account: admitted.caller.key.account.clone(),
            access_key: admitted.scope.access_key.clone(),
            request_id: self.id.to_owned(),
            method: self.parts.method.clone(),
            target: self.target.to_owned(),
            headers: self.parts.headers.clone(),
            body,
            decoded: Default::default(),
        }
    }

    async fn serve(&self, held: BufferedBody) -> Result<ApiHttpResponse, ApiRequestRejection> {
        let admitted = self.admit(&held.bytes)?;
        let scope = &admitted.scope;
        if scope.is_object_storage() {
            // The request's unverified scope named another service, but it is signed for S3, so its buffered body was never
            // verified.
            return Err(responses::broken_body());
        }
        let _working = self
            .slot
            .work()
            .ok_or_else(responses::too_many_connections)?;
        let call = self.call_of(&admitted, held.bytes.clone());
        let forwarder = &self.backends.forwarder;
        let service = self.backends.services.get(scope.service.as_str());
        let side = service
            .filter(|_| forwarder.serves(&scope.service))
            .map(|service| service.side(&call));
        match (service, side) {
            (None, _) | (_, Some(LocalOrUpstreamHandling::There)) => {
                // Boxed, to keep the futures of item requests small.
                Box::pin(self.forward(
                    &admitted,
                    &call,
                    UpstreamRequestBody::Whole(held.bytes.clone()),
                ))
                .await
            }
            (Some(service), None | Some(LocalOrUpstreamHandling::Here)) => self
                .call(admitted.caller, service.clone(), call, held)
                .await
                .map(reply),
            (Some(service), Some(LocalOrUpstreamHandling::Both(list))) => {
                let body = call.body.clone();
                let ours = self
                    .call(admitted.caller, service.clone(), call, held)
                    .await?;
                if !ours.status().is_success() {
                    return Ok(reply(ours));
                }
                let theirs = Box::pin(forwarder.ask(scope, self.parts.clone(), body)).await?;
                Ok(reply(join_lists(list, ours, theirs)))
            }
        }
    }

    async fn forward(
        &self,
        admitted: &AuthenticatedClient,
        call: &AuthenticatedApiCall,
        body: UpstreamRequestBody,
    ) -> Result<ApiHttpResponse, ApiRequestRejection> {
        let ApiBackends {
            gate, forwarder, ..
        } = self.backends;
        let event = gate.admit_forwarded(&admitted.caller, &admitted.scope.service, call)?;
        // Write the audit event before forwarding: the upstream completes the call even if the client disconnects.
        if let Some(event) = event.filter(|_| forwarder.serves(&admitted.scope.service)) {
            gate.trail.note(&event);
        }
        Ok(forwarder
            .send(Some(&admitted.scope), self.parts, body)
            .await?
            .map(Either::Right))
    }

    fn key(&self, id: &str) -> Result<Arc<ResolvedAccessKey>, IamError> {
        let token = session_token(self.target, &self.parts.headers);
        self.backends.gate.directory.find(id, token.as_deref())
    }

    fn caller(&self, key: Arc<ResolvedAccessKey>) -> AuthenticatedCaller {
        AuthenticatedCaller {
            key,
            source: Some(self.peer.ip()),
            is_secure: self
                .parts
                .extensions
                .get::<SecureTransportMarker>()
                .is_some(),
        }
    }

    fn admit(&self, body: &[u8]) -> Result<AuthenticatedClient, ApiRequestRejection> {
        let admitted = self.admit_to_tests().unwrap_or_else(|| self.verify(body));
        if let (Err(error), Some(scope)) = (&admitted, self.claimed) {
            self.backends.gate.note_unauthenticated(
                scope,
                self.peer.ip(),
                (self.parts, body),
                self.id,
                error,
            );
        }
        admitted
    }

    fn verify(&self, body: &[u8]) -> Result<AuthenticatedClient, ApiRequestRejection> {
        let request = SignedRequest {
            method: &self.parts.method,
            target: self.target,
            headers: &self.parts.headers,
            body,
        };
        let mut found = None;
        let verified = self
            .state
            .verifier
            .verify(&request, UnixMillis::now(), |id| {
                found
                    .insert(self.key(id))
                    .as_ref()
                    .ok()
                    .map(|key| key.secret.clone())
            });
        let key = found.transpose()?;
        let scope = verified?.scope;
        let key = key.ok_or_else(responses::internal_failure)?;
        Ok(AuthenticatedClient {
            region: scope
                .region
                .parse()
                .map_err(|_| responses::unknown_region(&scope.region))?,
            scope,
            caller: self.caller(key),
        })
    }

    /// Admits a request without a signature check. None outside test mode, and for a request that names no service.
    fn admit_to_tests(&self) -> Option<Result<AuthenticatedClient, ApiRequestRejection>> {
        let mode = self.backends.test_mode.as_ref()?;
        let mut scope = match self.claimed {
            Some(scope) => scope.clone(),
            None => CredentialScope {
                access_key: String::new(),
                day: String::new(),
                region: String::new(),
                service: self.claimed_service()?.signing_name().to_owned(),
            },
        };
        let region = mode.region(&scope.region);
        // Stacks and triggers reach an emulator under the serving region's name, so clients must too. No endpoint accepts a name
        // like `localhost`.
        if self.backends.forwarder.emulates_regions(&scope.service)
            || scope.region.parse::<RegionName>().is_err()
        {
            scope.region = region.to_string();
        }
        let key = match self.key(&scope.access_key) {
            Ok(key) => key,
            // Test mode treats unknown keys as an administrator's, but must still refuse a deactivated or expired key.
            Err(error) if self.backends.gate.refuses_in_tests(&scope.access_key) => {
                return Some(Err(error.into()));
            }
            Err(_) => ResolvedAccessKey::unchecked(&scope.access_key, &mode.account),
        };
        Some(Ok(AuthenticatedClient {
            scope,
            region,
            caller: self.caller(key),
        }))
    }

    /// Calls the service so that a client's disconnect does not cancel the call halfway, and a panic fails only this request.
    async fn call(
        &self,
        caller: AuthenticatedCaller,
        service: Arc<dyn AwsService>,
        call: AuthenticatedApiCall,
        held: BufferedBody,
    ) -> Result<Response<Bytes>, ApiRequestRejection> {
        let gate = self.backends.gate.clone();
        let answer = UncancellableFuture::new(async move {
            let response = gate.call(&caller, &*service, call).await;
            drop(held);
            response
        });
        match tokio::time::timeout(self.state.config.answer_timeout(), answer).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(PanicError)) => {
                tracing::error!(
                    request_id = self.id,
                    "a service stopped in the middle of a call"
                );
                Err(responses::internal_failure())
            }
            Err(_) => Err(responses::no_answer()),
        }
    }

    /// The service that the request claims to be for, before any verification.
    fn claimed_service(&self) -> Option<&Arc<dyn AwsService>> {
        let services = &self.backends.services;
        match self.claimed {
            Some(scope) => services.get(scope.service.as_str()),
            None => services
                .values()
                .find(|service| service.recognises(&self.parts.headers)),
        }
    }

    /// A refusal in the protocol of the service that was asked.
    fn refuse(&self, error: &ApiRequestRejection) -> Response<Bytes> {
        let protocol = self
            .claimed
            .map(|scope| AwsWireProtocol::of(&scope.service, self.target, &self.parts.headers));
        match (self.claimed_service(), protocol) {
            (Some(service), _) if !service.has_several_protocols() => {
                service.refuse(self.id, error)
            }
            (_, Some(protocol)) => protocol.error(self.id, error),
            (_, None) => responses::generic_error(self.id, error),
        }
    }
}

/// Merges the JSON field `list` of our response and the upstream's. If either lacks that field it is an error, and is returned
/// unchanged.
fn join_lists(list: &str, ours: Response<Bytes>, theirs: Response<Bytes>) -> Response<Bytes> {
    let read = |answer: &Response<Bytes>| {
        let members: Value = serde_json::from_slice(answer.body()).ok()?;
        Some((members.get(list)?.as_array()?.clone(), members))
    };
    match (read(&ours), read(&theirs)) {
        (_, None) => theirs,
        (None, _) => ours,
        (Some((own, _)), Some((other, mut members))) => {
            members[list] = [own, other].concat().into();
            ours.map(|_| members.to_string().into())
        }
    }
}
