//! IAM's policy language: documents are parsed once, and then evaluated against the permissions that a call needs.
//!
//! Pure. Must not know the catalog, HTTP or a clock. Source: "Policy evaluation logic" and the reference of policy elements in the
//! IAM user guide.

mod condition;
mod context;
mod denial;
mod document;
mod evaluate;
pub mod keys;
mod missing_keys;
mod need;
mod pattern;
mod permissions;
mod scope;
mod strict_json;
#[cfg(test)]
mod tests;

pub use denial::{Denial, Layer};
pub use document::{Kind, Malformed, Policy};
pub use need::{Delegation, Demand, Depth, Lookup, Need, ServiceRole};
pub use pattern::is_like;
pub use permissions::{Circumstances, Named, Permissions, Principal};
pub use scope::Scope;
