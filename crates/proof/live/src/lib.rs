//! Runs drills and `quorate prove` against this machine's regions.
//!
//! Owns how their test resources are created and their faults injected. Must not check the results: `quorate_drills` does.

pub mod drill;
pub mod prove;
