//! Authorization and audit of calls that no Quorate service handles: forwarded calls, and those with an invalid signature.

use std::net::IpAddr;

use http::request::Parts;
use http::{HeaderMap, Method};

use quorate_base::UnixMillis;
use quorate_cloudtrail::{AuditEventBuilder, AuditQuotaClass};
use quorate_policy::{GlobalConditionContext, RequiredPermission};
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::query::QueryForm;
use quorate_wire::service::AuthenticatedApiCall;
use quorate_wire::sigv4::CredentialScope;

use crate::authorization::authorizer::{
    AuthenticatedCaller, Authorizer, CallToAuthorize, in_protocol,
};

/// The operation that a JSON or Query request names. None for REST, and wherever the external endpoint might read a different
/// operation from it.
fn operation_of(
    method: &Method,
    target: &str,
    headers: &HeaderMap,
    body: &[u8],
) -> Option<AuditedOperation> {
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
        [] if is_type("application/x-www-form-urlencoded") => QueryForm::parse(body)
            .ok()?
            .root()
            .text("Action")?
            .to_owned(),
        [target] if is_type("application/x-amz-json") && !in_form() => {
            target.to_str().ok()?.rsplit('.').next()?.to_owned()
        }
        _ => return None,
    };
    ((1..=128).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric()))
        .then(|| AuditedOperation::foreign(&name))
}

fn by_method(method: &Method) -> AuditedOperation {
    AuditedOperation::new(
        method.as_str(),
        if method.is_safe() {
            AuditCategory::DataRead
        } else {
            AuditCategory::DataChange
        },
    )
}

impl Authorizer {
    /// Authorizes a call that is forwarded to an external endpoint under the operator's key. Its resources are unknown here.
    /// Returns its audit record, if it needs one.
    ///
    /// # Errors
    /// If the policies deny the call.
    pub fn admit_forwarded(
        &self,
        caller: &AuthenticatedCaller,
        service: &str,
        call: &AuthenticatedApiCall,
    ) -> Result<Option<AuditEventBuilder>, ApiRequestRejection> {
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
        let decided = self.decide(&CallToAuthorize {
            key: &caller.key,
            service,
            operation: operation.unwrap_or_else(|| match service {
                "s3" => by_method(&call.method),
                _ => AuditedOperation::new(
                    call.method.as_str(),
                    if call.method.is_safe() {
                        AuditCategory::Read
                    } else {
                        AuditCategory::Change
                    },
                ),
            }),
            circumstances: caller.circumstances(call.region.as_str(), &call.headers),
            needs: Ok(vec![RequiredPermission::anywhere(action)]),
            request_id: &call.request_id,
            call: None,
        });
        let mut event = decided.map_err(|error| in_protocol(service, call, error))?;
        if let Some(event) = &mut event {
            event.class = AuditQuotaClass::Bulk;
            event.remark("forwarded", "true");
        }
        Ok(event)
    }

    /// Records a call whose key or signature was refused.
    pub fn note_unauthenticated(
        &self,
        scope: &CredentialScope,
        source: IpAddr,
        (parts, body): (&Parts, &[u8]),
        request_id: &str,
        error: &ApiRequestRejection,
    ) {
        let start = &body[..body.len().min(4_096)];
        let operation = operation_of(&parts.method, parts.uri.path(), &parts.headers, start)
            .unwrap_or_else(|| by_method(&parts.method));
        let circumstances = GlobalConditionContext {
            now_s: UnixMillis::now().seconds(),
            region: &scope.region,
            source: Some(source),
            ..GlobalConditionContext::default()
        };
        self.trail.note(
            &AuditEventBuilder::new(&scope.service, &operation, &circumstances, request_id)
                .by(&scope.access_key, None)
                .refused(error),
        );
    }
}
