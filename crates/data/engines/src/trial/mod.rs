//! Tries an installation before anybody depends on it: a server starts with Quorate's modules, is copied, and the copy follows it.
//!
//! Everything happens in a scratch folder and on loopback. Knows nothing of regions.

mod bench;
mod caches;
mod mysql;
mod postgres;

pub use bench::{TrialBench, TrialError};
