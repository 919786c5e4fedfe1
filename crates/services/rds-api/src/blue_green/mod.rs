//! The handlers of RDS's actions on blue/green deployments.

mod create;
mod describe;
mod green;
mod switchover_and_delete;

pub(crate) use create::create;
pub(crate) use describe::describe;
pub use describe::status;
pub(crate) use switchover_and_delete::{delete, switch_over};
