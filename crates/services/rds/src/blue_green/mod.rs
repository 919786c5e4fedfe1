//! Blue/green deployments: their records, and the decisions about them (`docs/design/blue-green.md`).
//!
//! Invariant: until a deployment is deleted, at most one of its sides has `ClientAccessLevel::Open`.
//! Must not know how an engine replicates: `quorate_rds_agent::cutover` does the work on the servers.

mod controller;
mod deployment;
mod green_conversion;
mod pair;
mod rename;
mod side;

pub use controller::BlueGreenController;
pub use deployment::{BlueGreenDeployment, BlueGreenStage};
pub use deployment::{BlueGreenSideState, GreenSettings};
pub use pair::LoadedBlueGreenDeployment;
pub use side::{BlueGreenDatabase, BlueGreenWriterLocation};
