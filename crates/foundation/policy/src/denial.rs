//! Builds the message for a request that IAM denies: AWS's wording, followed by the policy statement that caused the denial.

use std::fmt;

/// The kind of policy that refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DenyingPolicyKind {
    /// One of the caller's identity-based policies.
    Identity,
    /// The resource-based policy denied the request.
    Resource,
    /// A role's trust policy.
    Trust,
    /// The caller's permissions boundary.
    Boundary,
    /// A session policy, passed to `AssumeRole`.
    Session,
}

/// Why a required permission is denied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PermissionDenial {
    pub(crate) caller: String,
    pub(crate) action: String,
    pub(crate) resource: String,
    /// The kind of policy that has a Deny, or lacks an Allow.
    pub layer: DenyingPolicyKind,
    /// The Deny that decided, as in `statement 2 of the policy ops`.
    pub statement: Option<String>,
}

impl fmt::Display for PermissionDenial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PermissionDenial {
            caller,
            action,
            resource,
            ..
        } = self;
        write!(
            f,
            "User: {caller} is not authorized to perform: {action} on resource: {resource:.2048} "
        )?;
        let (article, layer) = match self.layer {
            DenyingPolicyKind::Identity => ("an", "identity-based policy"),
            DenyingPolicyKind::Resource => ("a", "resource-based policy"),
            DenyingPolicyKind::Trust => ("the", "role trust policy"),
            DenyingPolicyKind::Boundary => ("a", "permissions boundary"),
            DenyingPolicyKind::Session => ("a", "session policy"),
        };
        match &self.statement {
            Some(statement) => write!(f, "with an explicit deny in {article} {layer}: {statement}"),
            None => write!(f, "because no {layer} allows the {action} action"),
        }
    }
}

impl std::error::Error for PermissionDenial {}
