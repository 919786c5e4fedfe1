//! The cache controller, which runs on the catalog's leader.
//!
//! Places members, carries changes out step by step, keeps endpoints and statuses. Sentinel or the cluster elects a shard's
//! primary. The controller chooses it where a cluster has too few primaries for a vote, or no Sentinel knows a replica.

mod config;
mod endpoints;
mod failover;
mod inputs;
mod member_relocation;
mod modify;
mod plan;
mod reconcile;
mod snapshot_maintenance;
mod snapshots;
mod takeover_and_resharding;
#[cfg(test)]
mod tests;

pub use config::ControllerConfig;
pub use reconcile::CacheController;
pub use snapshot_maintenance::run_snapshot_upkeep;
