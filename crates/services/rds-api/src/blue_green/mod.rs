//! The handlers of RDS's actions on blue/green deployments.

mod create;
mod describe;
mod green;
mod lifecycle;

pub(crate) use create::create;
pub(crate) use describe::describe;
pub use describe::status;
pub(crate) use lifecycle::{delete, switch_over};
