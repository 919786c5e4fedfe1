//! Histories of client operations and one checker for each promise.
//!
//! Owns what the promises mean, said so precisely that a program can check them. Must not know who ran the
//! operations: a simulated world, a drill on a live region and a benchmark hand in the same histories.

pub mod bank_invariant;
pub mod convergence;
pub mod durability;
pub mod fencing;
pub mod linearizability;
pub mod promotion;
pub mod read_freshness;
mod write_id;
pub mod write_outages;

pub use write_id::WriteId;
