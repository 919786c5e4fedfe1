//! How a service tells the gateway which operation a call is, and which permissions it needs.

use std::borrow::Cow;
use std::collections::BTreeMap;

use http::StatusCode;

use quorate_base::{BoxedFuture, RegionName};
pub use quorate_policy::{
    AllowedResources, CallerAllowRequirement, MalformedPolicy, OwnerDataToFetch,
    PermissionViaServiceRole, Policy, PolicyDocumentKind as PolicyKind, RequiredContextLevel,
    RequiredPermission, ServiceRole, condition_keys,
};

use crate::error::{ApiRequestRejection, UNAVAILABLE};
use crate::service::AuthenticatedApiCall;

/// An extension of each HTTP request that came over TLS. It makes `aws:SecureTransportMarker` true.
#[derive(Debug, Clone, Copy)]
pub struct SecureTransportMarker;

/// The kinds of call that the audit trail tells apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditCategory {
    /// An API call that only reads. It is audited only if it is refused.
    Read,
    /// An API call that reads secrets or logs, or uses a key. It is always audited.
    SensitiveRead,
    /// A change to a resource. It is always audited.
    Change,
    /// A read of users' data. It is audited only if it is refused, and never with its parameters.
    DataRead,
    /// A write of users' data. It is audited, without parameters, if it is refused or the operator enables data events.
    DataChange,
}

/// The AWS API operation that a call requests, with how it is audited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditedOperation {
    /// The operation's name, as in `CreateTable`.
    pub name: Cow<'static, str>,
    /// The operation's kind, which decides whether it is audited.
    pub effect: AuditCategory,
    /// The request parameters whose values its audit record shows.
    pub audited: &'static [&'static str],
}

impl AuditedOperation {
    /// An operation that Quorate does not implement. Whether it is a read or a change is guessed from its verb.
    #[must_use]
    pub fn foreign(name: &str) -> AuditedOperation {
        let verbs = ["Describe", "Download", "Get", "List", "Lookup", "Simulate"];
        let reads = verbs.iter().any(|verb| name.starts_with(verb));
        AuditedOperation::new(
            name,
            if reads {
                AuditCategory::Read
            } else {
                AuditCategory::Change
            },
        )
    }

    /// An operation whose audit record shows none of its request parameters' values.
    #[must_use]
    pub fn new(name: &str, effect: AuditCategory) -> AuditedOperation {
        AuditedOperation {
            name: name.to_owned().into(),
            effect,
            audited: &[],
        }
    }
}

/// All permissions that a call needs, or the error to return to its caller.
pub type RequiredPermissionsFuture<'a> =
    BoxedFuture<'a, Result<Vec<RequiredPermission>, ApiRequestRejection>>;

/// The part of `x-amz-target` after its last dot.
#[must_use]
pub fn target_operation(call: &AuthenticatedApiCall) -> Option<&str> {
    call.headers
        .get("x-amz-target")?
        .to_str()
        .ok()?
        .rsplit('.')
        .next()
}

/// The error for a malformed call, whose required permissions cannot be determined.
pub fn unreadable(code: &'static str, why: impl ToString) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::BAD_REQUEST,
        code,
        message: why.to_string(),
    }
}

/// The error for a call whose required permissions temporarily cannot be determined.
pub fn unavailable(why: impl ToString) -> ApiRequestRejection {
    ApiRequestRejection {
        status: UNAVAILABLE.0,
        code: UNAVAILABLE.1,
        message: why.to_string(),
    }
}

/// The action of [`pass_role`].
pub const PASS_ROLE: &str = "iam:PassRole";

/// The permission to pass a role to a service, such as `rds`.
#[must_use]
pub fn pass_role(role: &str, service: &str) -> RequiredPermission {
    RequiredPermission::new(PASS_ROLE, role).key(
        condition_keys::iam::PassedToService,
        [format!("{service}.amazonaws.com")],
    )
}

/// The permissions needed by a call that also sets or removes tags, in a service that has `TagResource` and `UntagResource`.
#[must_use]
pub fn with_tagging(
    need: RequiredPermission,
    added: &BTreeMap<String, String>,
    removed: &[String],
) -> Vec<RequiredPermission> {
    let mut need = need
        .request_tags(added)
        .key(condition_keys::aws::TagKeys, removed);
    if need.is_creation() {
        need = need.created_with_request_tags(condition_keys::aws::ResourceTag);
    }
    let (service, _) = need.action.split_once(':').unwrap_or_default();
    let mut needs = vec![need.clone()];
    needs.extend((!added.is_empty()).then(|| need.for_action(format!("{service}:TagResource"))));
    needs
        .extend((!removed.is_empty()).then(|| need.for_action(format!("{service}:UntagResource"))));
    needs
}

/// The interface for fetching a resource's IAM context from the region and service that own it.
pub trait ResourceIamContextLookup: Send + Sync {
    /// Asks the service that owns a resource for the facts, such as tags, that a required permission's [`OwnerDataToFetch`] names.
    /// `from` is the called region. The returned permissions replace this one, and may need lookups too.
    fn complete<'a>(
        &'a self,
        from: &'a RegionName,
        need: RequiredPermission,
    ) -> RequiredPermissionsFuture<'a>;
}
