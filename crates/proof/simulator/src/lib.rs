//! Deterministic, seeded simulation of RDS's pure failover and replication decisions.
//!
//! A world is three zones with a node each, a catalog whose leader moves, messages that are lost, late, repeated and reordered,
//! and model engines with a log of writes. The decisions in it are those of the product: `decide_failover`, `decide_sync`,
//! `decide_member`, `decide_placement`, the catalog's `Store` and `Txn`, and the leader's `SessionTable`. The drivers' actions
//! are modelled effect by effect, so that a node can die between any two.
//!
//! Must not know sockets, files, clocks: the same seed gives the same story.

mod agent;
mod agent_effects;
mod catalog;
mod controller;
mod database_record;
mod disk;
mod engine;
mod faults;
mod history_and_violations;
mod host_faults;
mod leases;
mod node;
mod record_update;
mod replication;
mod run;
mod simulation;
mod switches;
mod writers;

pub use history_and_violations::InvariantViolation;
pub use run::{RunResult, run_seed};
pub use switches::SimulationSwitches;
