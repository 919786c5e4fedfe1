//! IAM's policy language: documents are parsed once, and then evaluated against the permissions that a call needs.
//!
//! Pure. Must not know the catalog, HTTP or a clock. Source: "Policy evaluation logic" and the reference of policy elements in the
//! IAM user guide.

mod allowed_resources;
mod condition;
pub mod condition_keys;
mod context;
mod denial;
mod document;
mod evaluate;
mod missing_keys;
mod pattern;
mod permissions;
mod required_permission;
mod strict_json;
#[cfg(test)]
mod tests;

pub use allowed_resources::AllowedResources;
pub use denial::{Denial, DenyingPolicyKind};
pub use document::{MalformedPolicy, Policy, PolicyDocumentKind};
pub use pattern::is_like;
pub use permissions::{CallerPermissions, GlobalConditionContext, NamedPolicy, Principal};
pub use required_permission::{
    AllowRequirement, ContextDepth, OwnerLookup, RequiredPermission, RoleDelegation, ServiceRole,
};
