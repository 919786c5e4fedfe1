//! `quorate prove` on this machine: temporary regions, one resource of each service, and their faults.
//!
//! Must not check the results: `quorate_drills` measures, and says whether a promise held.

mod blue_green;
mod global_database;
mod global_table;
mod planned_changes;
mod prerequisites;
mod scenario_region;
mod scenario_runner;
mod test_resources;
mod zone_failures;

pub use scenario_runner::ScenarioRunner;
