//! Tests of the RDS service through its API calls, on an in-memory catalog.

mod blue_green;
mod controller;
mod groups;
mod instances;
mod log_files;
mod maintenance;
mod master_secrets;
mod modifications;
mod offerings;
mod recorded;
mod replicas;
mod snapshots;
mod tokens;
mod unavailable;
mod upgrades;
pub(crate) mod world;
