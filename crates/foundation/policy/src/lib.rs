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
mod evaluation_inputs;
mod pattern;
mod required_permission;
mod strict_json;
#[cfg(test)]
mod tests;
mod valueless_keys;

pub use allowed_resources::AllowedResources;
pub use denial::{DenyingPolicyKind, PermissionDenial};
pub use document::{MalformedPolicy, Policy, PolicyDocumentKind};
pub use evaluation_inputs::{CallerPermissions, GlobalConditionContext, NamedPolicy, Principal};
pub use pattern::is_like;
pub use required_permission::{
    CallerAllowRequirement, OwnerDataToFetch, PermissionViaServiceRole, RequiredContextLevel,
    RequiredPermission, ServiceRole,
};
