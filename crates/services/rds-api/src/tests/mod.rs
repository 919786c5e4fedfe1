//! Tests of the RDS service through its API calls, on an in-memory catalog.

mod blue_green_controller;
mod controller;
pub(crate) mod fixture;
mod groups;
mod iam_auth;
mod instances;
mod log_files;
mod maintenance;
mod master_secrets;
mod modifications;
mod offerings;
mod replicas;
mod snapshots;
mod stored_options;
mod unavailable;
mod upgrades;
