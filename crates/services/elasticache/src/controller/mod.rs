//! The cache controller, which runs on the catalog's leader.
//!
//! Places members, carries changes out step by step, keeps endpoints and statuses. Sentinel or the cluster elects a shard's
//! primary. The controller chooses it where a cluster has too few primaries for a vote, or no Sentinel knows a replica.

mod cluster;
mod config;
mod endpoints;
mod modify;
mod plan;
mod replace;
mod run;
mod snapshots;
mod succession;
#[cfg(test)]
mod tests;
mod upkeep;
mod world;

pub use config::ControllerConfig;
pub use run::CacheController;
pub use upkeep::run_snapshot_upkeep;
