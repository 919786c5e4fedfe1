//! The permissions that each action needs. Source: the Service Authorization Reference for RDS.

mod blue_green;
mod condition_keys;
mod global;
mod keys_and_secrets;
mod proxies;
mod required;
mod resource_attributes;
mod rules;

pub(super) use required::needs;
pub use resource_attributes::complete;
