//! Aurora: DB clusters whose members share one distributed volume.
//!
//! Owns who writes, where members and segments are, and what their nodes do. Must not know how a volume keeps its pages, nor the
//! API: records and operations of clusters are `quorate-rds`'s.

pub mod agent;
mod controller;
pub mod decide;
pub mod mount_protocol;
pub mod recovery;
mod volume_format;

pub use controller::{AuroraController, AuroraControllerConfig, run_snapshot_upkeep};
