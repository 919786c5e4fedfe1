//! Authorization and audit of calls that no Quorate service handles: forwarded calls, and those with an invalid signature.

use std::net::IpAddr;

use http::request::Parts;
use http::{HeaderMap, Method};

use quorate_base::UnixMillis;
use quorate_cloudtrail::{Class, Event};
use quorate_policy::{Circumstances, Need};
use quorate_wire::access::{Effect, Operation};
use quorate_wire::error::FrontDoorError;
use quorate_wire::query::Form;
use quorate_wire::service::Call;
use quorate_wire::sigv4::Scope;

use crate::gate::calls::{Caller, Case, Gate, in_protocol};

/// The operation that a JSON or Query request names. None for REST, and wherever the external endpoint might read a different
/// operation from it.
fn operation_of(
    method: &Method,
    target: &str,
    headers: &HeaderMap,
    body: &[u8],
) -> Option<Operation> {
    if method != Method::POST || target != "/" || headers.contains_key("content-encoding") {
        return None;
    }
    let is_type = |prefix: &str| {
        headers
            .get_all("content-type")
            .iter()
            .map(|kind| kind.as_bytes().starts_with(prefix.as_bytes()))
            .eq([true])
    };
    let in_form = || form_urlencoded::parse(body).any(|(name, _)| name == "Action");
    let name = match Vec::from_iter(headers.get_all("x-amz-target"))[..] {
        [] if is_type("application/x-www-form-urlencoded") => {
            Form::parse(body).ok()?.root().text("Action")?.to_owned()
        }
        [target] if is_type("application/x-amz-json") && !in_form() => {
            target.to_str().ok()?.rsplit('.').next()?.to_owned()
        }
        _ => return None,
    };
    ((1..=128).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric()))
        .then(|| Operation::foreign(&name))
}

fn by_method(method: &Method) -> Operation {
    Operation::new(
        method.as_str(),
        if method.is_safe() {
            Effect::DataRead
        } else {
            Effect::DataChange
        },
    )
}

impl Gate {
    /// Authorizes a call that is forwarded to an external endpoint under the operator's key. Its resources are unknown here.
    /// Returns its audit record, if it needs one.
    ///
    /// # Errors
    /// If the policies deny the call.
    pub fn admit_forwarded(
        &self,
        caller: &Caller,
        service: &str,
        call: &Call,
    ) -> Result<Option<Event>, FrontDoorError> {
        let operation = operation_of(&call.method, &call.target, &call.headers, &call.body)
            .filter(|_| service != "s3");
        let prefix = if service == "monitoring" {
            "cloudwatch"
        } else {
            service
        };
        let action = format!(
            "{prefix:.64}:{}",
            operation.as_ref().map_or("*", |operation| &operation.name)
        );
        let decided = self.decide(&Case {
            key: &caller.key,
            service,
            operation: operation.unwrap_or_else(|| match service {
                "s3" => by_method(&call.method),
                _ => Operation::new(
                    call.method.as_str(),
                    if call.method.is_safe() {
                        Effect::Read
                    } else {
                        Effect::Change
                    },
                ),
            }),
            circumstances: caller.circumstances(call.region.as_str(), &call.headers),
            needs: Ok(vec![Need::anywhere(action)]),
            request_id: &call.request_id,
            call: None,
        });
        let mut event = decided.map_err(|error| in_protocol(service, call, error))?;
        if let Some(event) = &mut event {
            event.class = Class::Bulk;
            event.remark("forwarded", "true");
        }
        Ok(event)
    }

    /// Records a call whose key or signature was refused.
    pub fn note_unauthenticated(
        &self,
        scope: &Scope,
        source: IpAddr,
        (parts, body): (&Parts, &[u8]),
        request_id: &str,
        error: &FrontDoorError,
    ) {
        let start = &body[..body.len().min(4_096)];
        let operation = operation_of(&parts.method, parts.uri.path(), &parts.headers, start)
            .unwrap_or_else(|| by_method(&parts.method));
        let circumstances = Circumstances {
            now_s: UnixMillis::now().seconds(),
            region: &scope.region,
            source: Some(source),
            ..Circumstances::default()
        };
        self.trail.note(
            &Event::new(&scope.service, &operation, &circumstances, request_id)
                .by(&scope.access_key, None)
                .refused(error),
        );
    }
}
