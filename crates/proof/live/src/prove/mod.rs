//! `quorate prove` on this machine: temporary regions, one resource of each service, and their faults.
//!
//! Must not check the results: `quorate_drills` measures, and says whether a promise held.

mod blue_green;
mod global;
mod global_database;
mod needs;
mod planned;
mod prover;
mod service;
mod stage;
mod zones;

pub use prover::Prover;
