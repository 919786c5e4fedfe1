//! The permissions that each action needs. Source: the Service Authorization Reference for RDS.

mod facts;
mod needs;
mod resource;
mod rules;

pub(super) use needs::needs;
pub use resource::complete;
