//! The dispatcher: it makes a [`AwsService`] of every [`FrameworkServiceSpec`].

use bytes::Bytes;
use http::{HeaderMap, Response};
use serde_json::{Map, Value};

use super::{
    ApiHandlerError, ErrorCodeTable, Input, OperationOutput, ServiceProtocol,
    UnparsedJsonParameters,
};
use crate::call_permissions::{
    AuditedOperation, RequiredContextLevel, RequiredPermission, RequiredPermissionsFuture,
};
use crate::error::ApiRequestRejection;
use crate::model::OperationEnum;
use crate::protocol::AwsWireProtocol;
use crate::query_service::{IGNORED_HEADER, ignored};
use crate::service::{
    ApiResponseFuture, AuthenticatedApiCall, AwsService, LocalOrUpstreamHandling,
};

/// The service-specific parts of a small AWS API: its protocol, operations, error codes and handlers.
pub trait FrameworkServiceSpec: Sized + Send + Sync {
    /// The service name in the credential scope.
    const SIGNING_NAME: &'static str;
    /// The prefix of the service's `x-amz-target` header, by which an unsigned request is recognised.
    const TARGET: Option<&'static str> = None;
    /// The service's wire protocol.
    const FORMAT: ServiceProtocol;
    /// The service's error codes.
    const CODES: ErrorCodeTable;
    /// The operations that the service offers.
    type Op: OperationEnum;
    /// The type that holds the parsed request parameters of the service's operations.
    type Input: Input;

    /// The operation's name, and its request parameters.
    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        Self::FORMAT.decode(call)
    }

    /// Chooses whether Quorate answers this call, or forwards it to the configured upstream endpoint. Operations that Quorate does
    /// not offer are always forwarded.
    fn route(&self, _parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        LocalOrUpstreamHandling::Here
    }

    /// The IAM permissions that this API call requires. See [`AwsService::needs`].
    fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> impl Future<Output = Result<Vec<RequiredPermission>, ApiHandlerError>> + Send;

    /// Carries the operation out.
    fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> impl Future<Output = Result<OperationOutput, ApiHandlerError>> + Send;
}

/// A call of an operation that is offered.
pub struct ParsedOperationCall<'a, A: FrameworkServiceSpec> {
    /// The call.
    pub call: &'a AuthenticatedApiCall,
    /// The called operation.
    pub operation: A::Op,
    /// The operation's request parameters.
    pub input: A::Input,
    given: UnparsedJsonParameters,
}

impl<'a, A: FrameworkServiceSpec> ParsedOperationCall<'a, A> {
    /// An operation with these request parameters.
    pub fn new(
        call: &'a AuthenticatedApiCall,
        operation: A::Op,
        members: Map<String, Value>,
    ) -> Result<Self, ApiHandlerError> {
        let mut given = UnparsedJsonParameters::new(operation.signature(), members);
        Ok(ParsedOperationCall {
            call,
            operation,
            input: A::Input::take(&mut given)?,
            given,
        })
    }

    fn read(call: &'a AuthenticatedApiCall) -> Result<Self, ApiHandlerError> {
        let (name, members) = A::decode(call)?;
        ParsedOperationCall::new(
            call,
            A::Op::parse(&name).ok_or(ApiHandlerError::NotOffered(name))?,
            members,
        )
    }
}

async fn answer<A: FrameworkServiceSpec>(
    api: &A,
    call: &AuthenticatedApiCall,
) -> Result<Response<Bytes>, ApiHandlerError> {
    let parsed = ParsedOperationCall::<A>::read(call)?;
    if let Some((name, why)) = A::Input::REFUSED
        .iter()
        .find(|(name, _)| parsed.given.asks_for(name))
    {
        return Err(ApiHandlerError::Invalid(format!(
            "{name} is not offered here: {why}."
        )));
    }
    let output = api.perform(&parsed).await?;
    let mut response = A::FORMAT.success(call, parsed.operation.name(), output);
    if let Some(names) = ignored(parsed.given.unread()) {
        response.headers_mut().insert(IGNORED_HEADER, names);
    }
    Ok(response)
}

impl<A: FrameworkServiceSpec> AwsService for A {
    fn signing_name(&self) -> &'static str {
        A::SIGNING_NAME
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        headers
            .get("x-amz-target")
            .zip(A::TARGET)
            .is_some_and(|(target, own)| target.as_bytes().starts_with(own.as_bytes()))
    }

    fn has_several_protocols(&self) -> bool {
        matches!(A::FORMAT, ServiceProtocol::Any(_))
    }

    fn side(&self, call: &AuthenticatedApiCall) -> LocalOrUpstreamHandling {
        match ParsedOperationCall::read(call) {
            Ok(parsed) => self.route(&parsed),
            Err(ApiHandlerError::NotOffered(_)) => LocalOrUpstreamHandling::There,
            // Answer a malformed call here instead of forwarding it upstream, so that the client gets Quorate's parse error.
            Err(_) => LocalOrUpstreamHandling::Here,
        }
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        A::decode(call).ok().map(|(name, _)| A::Op::audited(&name))
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        _: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        Box::pin(async move {
            let needs = match ParsedOperationCall::read(call) {
                Ok(parsed) => self.permissions(&parsed).await,
                Err(ApiHandlerError::NotOffered(_)) => Ok(Vec::new()),
                Err(refusal) => Err(refusal),
            };
            needs.map_err(|refusal| A::CODES.error(&refusal))
        })
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        Box::pin(async move {
            let request = &call.request_id;
            answer(self, &call).await.unwrap_or_else(|refusal| {
                let error = A::CODES.error(&refusal);
                if error.status.is_server_error() {
                    tracing::warn!(service = A::SIGNING_NAME, request, %error, "a call failed");
                }
                match AwsWireProtocol::of(A::SIGNING_NAME, &call.target, &call.headers) {
                    other if self.has_several_protocols() && other != AwsWireProtocol::Query => {
                        other.error(request, &error)
                    }
                    _ => self.refuse(request, &error),
                }
            })
        })
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        A::FORMAT.failure(request_id, error)
    }
}
