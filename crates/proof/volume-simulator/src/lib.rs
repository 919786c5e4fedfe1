//! The volume's protocol in simulated time, by seed.
//!
//! `Segment`, `Opening`, `Writer` and `decide_pages` run as they are. The nodes with their disks, the network, the catalog, whoever drives
//! a writer, readers and faults are models, and all of them come from the seed.
//!
//! ```text
//!  event that is due ─► node, host or reader ─► messages, syncs, timers ─► queue
//!                          │
//!                          └─► ledger ─► checks: what must never be seen
//! ```
//!
//! Must not decide anything that the protocol decides.

mod catalog;
mod checks;
mod controller;
mod database_host;
mod disk;
mod faults;
mod ground_truth;
mod injected_bugs;
mod message;
mod network;
mod node;
mod page_keeping_segments;
mod reader;
mod recovery_driver;
mod rng;
mod run;
mod running_segment;
mod shared_state;
mod simulation;
mod writer_session;

pub use checks::InvariantViolation;
pub use injected_bugs::InjectedBugs;
pub use run::{RunResult, run_seed};
pub use shared_state::EventCounters;
