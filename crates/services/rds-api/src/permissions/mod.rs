//! The permissions that each action needs. Source: the Service Authorization Reference for RDS.

mod blue_green;
mod condition_keys;
mod global;
mod proxies;
mod required;
mod resource;
mod rules;
mod secrets;

pub(super) use required::needs;
pub use resource::complete;
