//! Blue/green deployments: their records, and the decisions about them (`docs/design/blue-green.md`).
//!
//! Invariant: until a deployment is deleted, at most one of its sides has `Access::Open`.
//! Must not know how an engine replicates: `agent::cutover` does the work on the servers.

mod controller;
mod deployment;
mod pair;
mod provision;
mod rename;
mod side;

pub use controller::DeploymentController;
pub use deployment::{Deployment, Stage};
pub(crate) use deployment::{SideState, Target};
pub(crate) use pair::Pair;
pub(crate) use side::{Side, Writer};
