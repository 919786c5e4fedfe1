//! The permissions that each action needs. Source: the Service Authorization Reference for RDS.

mod deployments;
mod facts;
mod global;
mod needs;
mod proxies;
mod resource;
mod rules;
mod secrets;

pub(super) use needs::needs;
pub use resource::complete;
