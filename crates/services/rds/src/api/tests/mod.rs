//! The service driven through calls, on a catalog in memory.

mod blue_green;
mod groups;
mod instances;
mod log_files;
mod maintenance;
mod modifications;
mod offerings;
mod recorded;
mod replicas;
mod snapshots;
mod tokens;
mod unavailable;
mod upgrades;
pub(crate) mod world;
