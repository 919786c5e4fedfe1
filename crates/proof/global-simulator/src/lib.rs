//! The regions of a global table in simulated time, by seed.
//!
//! Real stores run the real protocol. Raft and the catalog are mocked: a partition is one store that applies commands late, out of
//! order or not at all. Must not know what the protocol decides.

mod client;
mod faults;
mod partition_leader;
mod replica;
mod run;
mod simulated_environment;
mod stream_checks;

pub use run::{SimulationReport, run};
pub use simulated_environment::{ConsistencyMode, InjectedBug};
