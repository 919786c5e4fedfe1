//! The regions of a global table in simulated time, by seed.
//!
//! Real stores run the real protocol. Raft and the catalog are mocked: a partition is one store that applies commands late, out of
//! order or not at all. Must not know what the protocol decides.

mod client;
mod faults;
mod replica;
mod run;
mod seat;
mod streams;
mod world;

pub use run::{Report, run};
pub use world::{Flaw, Mode};
