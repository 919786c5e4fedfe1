//! Runs drills and `quorate prove` against this machine's regions.
//!
//! Owns how their resources are made and their faults done. Must not check the results: `quorate_drills` does.

pub mod drill;
pub mod prove;
