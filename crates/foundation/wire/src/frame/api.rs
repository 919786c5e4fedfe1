//! The dispatcher: it makes a [`Service`] of every [`Api`].

use bytes::Bytes;
use http::{HeaderMap, Response};
use serde_json::{Map, Value};

use super::{Codes, Format, Given, Input, Output, Refusal};
use crate::access::{Depth, Need, Needs, Operation};
use crate::error::FrontDoorError;
use crate::model::Operations;
use crate::protocol::Protocol;
use crate::query_service::{IGNORED_HEADER, ignored};
use crate::service::{Answer, Call, Service, Side};

/// The service-specific parts of a small AWS API: its protocol, operations, error codes and handlers.
pub trait Api: Sized + Send + Sync {
    /// The service name in the credential scope.
    const SIGNING_NAME: &'static str;
    /// The prefix of the service's `x-amz-target` header, by which an unsigned request is recognised.
    const TARGET: Option<&'static str> = None;
    /// The service's wire protocol.
    const FORMAT: Format;
    /// The service's error codes.
    const CODES: Codes;
    /// The operations that the service offers.
    type Op: Operations;
    /// The type that holds the parsed request parameters of the service's operations.
    type Input: Input;

    /// The operation's name, and its request parameters.
    fn decode(call: &Call) -> Result<(String, Map<String, Value>), Refusal> {
        Self::FORMAT.decode(call)
    }

    /// Chooses whether Quorate answers this call, or forwards it to the configured upstream endpoint. Operations that Quorate does
    /// not offer are always forwarded.
    fn route(&self, _parsed: &Parsed<'_, Self>) -> Side {
        Side::Here
    }

    /// The IAM permissions that this API call requires. See [`Service::needs`].
    fn permissions(
        &self,
        parsed: &Parsed<'_, Self>,
    ) -> impl Future<Output = Result<Vec<Need>, Refusal>> + Send;

    /// Carries the operation out.
    fn perform(
        &self,
        parsed: &Parsed<'_, Self>,
    ) -> impl Future<Output = Result<Output, Refusal>> + Send;
}

/// A call of an operation that is offered.
pub struct Parsed<'a, A: Api> {
    /// The call.
    pub call: &'a Call,
    /// The called operation.
    pub operation: A::Op,
    /// The operation's request parameters.
    pub input: A::Input,
    given: Given,
}

impl<'a, A: Api> Parsed<'a, A> {
    /// An operation with these request parameters.
    pub fn new(
        call: &'a Call,
        operation: A::Op,
        members: Map<String, Value>,
    ) -> Result<Self, Refusal> {
        let mut given = Given::new(operation.signature(), members);
        Ok(Parsed {
            call,
            operation,
            input: A::Input::take(&mut given)?,
            given,
        })
    }

    fn read(call: &'a Call) -> Result<Self, Refusal> {
        let (name, members) = A::decode(call)?;
        Parsed::new(
            call,
            A::Op::parse(&name).ok_or(Refusal::NotOffered(name))?,
            members,
        )
    }
}

async fn answer<A: Api>(api: &A, call: &Call) -> Result<Response<Bytes>, Refusal> {
    let parsed = Parsed::<A>::read(call)?;
    if let Some((name, why)) = A::Input::REFUSED
        .iter()
        .find(|(name, _)| parsed.given.asks_for(name))
    {
        return Err(Refusal::Invalid(format!(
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

impl<A: Api> Service for A {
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
        matches!(A::FORMAT, Format::Any(_))
    }

    fn side(&self, call: &Call) -> Side {
        match Parsed::read(call) {
            Ok(parsed) => self.route(&parsed),
            Err(Refusal::NotOffered(_)) => Side::There,
            // Answer a malformed call here instead of forwarding it upstream, so that the client gets Quorate's parse error.
            Err(_) => Side::Here,
        }
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        A::decode(call).ok().map(|(name, _)| A::Op::audited(&name))
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        Box::pin(async move {
            let needs = match Parsed::read(call) {
                Ok(parsed) => self.permissions(&parsed).await,
                Err(Refusal::NotOffered(_)) => Ok(Vec::new()),
                Err(refusal) => Err(refusal),
            };
            needs.map_err(|refusal| A::CODES.error(&refusal))
        })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            let request = &call.request_id;
            answer(self, &call).await.unwrap_or_else(|refusal| {
                let error = A::CODES.error(&refusal);
                if error.status.is_server_error() {
                    tracing::warn!(service = A::SIGNING_NAME, request, %error, "a call failed");
                }
                match Protocol::of(A::SIGNING_NAME, &call.target, &call.headers) {
                    other if self.has_several_protocols() && other != Protocol::Query => {
                        other.error(request, &error)
                    }
                    _ => self.refuse(request, &error),
                }
            })
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        A::FORMAT.failure(request_id, error)
    }
}
