//! The interface between the gateway and a service.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::Mutex;

use bytes::Bytes;
use http::{HeaderMap, Method, Response};
use quorate_base::{AccountId, RegionName};

use crate::call_permissions::{
    AllowedResources, AuditedOperation, RequiredContextLevel, RequiredPermissionsFuture,
    target_operation,
};

/// One AWS API request whose signature the gateway has already verified.
#[derive(Debug, Clone)]
pub struct AuthenticatedApiCall {
    /// Region of the credential scope.
    pub region: RegionName,
    /// The account that owns the access key.
    pub account: AccountId,
    /// The id of the access key that signed the request.
    pub access_key: String,
    /// The id that the answer carries in `x-amzn-RequestId`, and in the body where the protocol has it there.
    pub request_id: String,
    /// HTTP method.
    pub method: Method,
    /// The request's path and query string, as the client sent them.
    pub target: String,
    /// The request's HTTP headers, as the client sent them.
    pub headers: HeaderMap,
    /// The whole body; its size is bounded by the gateway.
    pub body: Bytes,
    /// The request body, if authorization ([`AwsService::needs`]) has already parsed it.
    pub decoded: ParsedBodyCache,
}

/// Caches a parsed request body between authorization and the handler. A clone starts empty, since it may get another body.
#[derive(Debug, Default)]
pub struct ParsedBodyCache(Mutex<Option<Box<dyn Any + Send>>>);

impl ParsedBodyCache {
    /// Caches the parsed request body for the handler.
    pub fn put(&self, request: Box<dyn Any + Send>) {
        *self.0.lock().expect("no holder panics") = Some(request);
    }

    /// Takes the cached parsed request body, if there is one of type `T`.
    pub fn take<T: Any>(&self) -> Option<Box<T>> {
        self.0
            .lock()
            .expect("no holder panics")
            .take()?
            .downcast()
            .ok()
    }
}

impl Clone for ParsedBodyCache {
    fn clone(&self) -> ParsedBodyCache {
        ParsedBodyCache::default()
    }
}

/// Whether Quorate or an upstream endpoint answers a call, for a service that Quorate implements only in part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalOrUpstreamHandling {
    /// Quorate answers the call.
    Here,
    /// The upstream endpoint to which the service is forwarded answers the call.
    There,
    /// Both Quorate and the upstream endpoint answer, and the JSON lists of this name in their responses are merged.
    Both(&'static str),
}

/// The future of a service's HTTP response to an API call.
pub type ApiResponseFuture<'a> = Pin<Box<dyn Future<Output = Response<Bytes>> + Send + 'a>>;

/// An AWS service, as the gateway sees it. A service answers every call, errors included, in its own
/// protocol; the gateway knows none of its rules.
pub trait AwsService: Send + Sync {
    /// The service name in the credential scope, as in `rds`.
    fn signing_name(&self) -> &'static str;

    /// Whether a request without a readable signature is for this service, judging by its other headers. This only selects the
    /// error's format. Query requests name no service, and get a generic error.
    fn recognises(&self, _headers: &HeaderMap) -> bool {
        false
    }

    /// Whether the service speaks several protocols. The gateway then formats errors in each request's protocol, instead of calling
    /// [`AwsService::refuse`].
    fn has_several_protocols(&self) -> bool {
        false
    }

    /// Whether Quorate or the upstream endpoint answers this call. Called only if the service can be forwarded.
    fn side(&self, _call: &AuthenticatedApiCall) -> LocalOrUpstreamHandling {
        LocalOrUpstreamHandling::Here
    }

    /// The operation that a call asks for. It is asked for every call, so it must be cheap.
    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        target_operation(call).map(AuditedOperation::foreign)
    }

    /// The permissions that a call needs. It must resolve names exactly as [`AwsService::call`] does, and change nothing. An empty
    /// list means that the operation has no rule: only an administrator's key may call it.
    fn needs<'a>(
        &'a self,
        _call: &'a AuthenticatedApiCall,
        _depth: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    /// Executes one API call, and returns its HTTP response.
    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_>;

    /// Answers a call that was authorized for an object prefix. It must touch only the objects that the caller's policy scope
    /// allows.
    fn call_within(
        &self,
        call: AuthenticatedApiCall,
        _scope: AllowedResources,
    ) -> ApiResponseFuture<'_> {
        self.call(call)
    }

    /// An error that the gateway found before the service could be asked (a bad signature, a body too
    /// large), in the protocol of this service.
    fn refuse(
        &self,
        request_id: &str,
        error: &crate::error::ApiRequestRejection,
    ) -> Response<Bytes>;
}

/// Gives a service the method `into_service`.
///
/// Generic code is compiled in the crate that turns it into a trait object. With this method, that is the service's own crate, and
/// not the binary's, which is built last and alone.
#[macro_export]
macro_rules! into_service {
    ($service:ty) => {
        impl $service {
            /// The finished service, for a gateway.
            #[must_use]
            #[inline(never)]
            pub fn into_service(self) -> ::std::sync::Arc<dyn $crate::service::AwsService> {
                ::std::sync::Arc::new(self)
            }
        }
    };
}
