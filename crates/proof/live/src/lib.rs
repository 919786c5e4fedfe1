//! Drills and the proof on this machine's regions.
//!
//! Owns how their resources are made and their faults done. Must not check the results: `quorate_drills` does.

pub mod drill;
pub mod prove;
