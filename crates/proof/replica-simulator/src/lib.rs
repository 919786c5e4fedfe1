//! Deterministic simulation of the real DynamoDB replica hosts, in one thread and simulated time, driven by a seed.
//!
//! A world is three to five nodes with the real `consensus::MultiRaftHost`, openraft, the real stores and the write path of
//! `dynamodb::host`; clients with puts, conditional puts, counters and strong reads; a controller that splits partitions and puts
//! other nodes in place of voters. The network, the clocks, the log's disks, what a crash leaves and all randomness come from the
//! seed.
//!
//! ```text
//!  step: messages that are due ─► each node runs 2 ms by its own clock ─► clients ─► what must never be seen ─► faults
//! ```
//!
//! Must not decide anything that the product decides.

mod catalog;
mod client;
mod controller;
mod crashable_item_store;
mod disk;
mod faults;
mod final_checks;
mod injected_bugs;
mod invariants;
mod node_process;
mod run;
mod seeded_getrandom;
mod shared_state;
mod simulation;

pub use injected_bugs::InjectedBugs;
pub use invariants::InvariantViolation;
pub use run::{RunResult, run_seed};
