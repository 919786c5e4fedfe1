//! Pure decisions about caches.
//!
//! Owns what follows from a record and from what was observed. Must not do I/O or read a clock.

pub mod automated_snapshots;
pub mod cluster_member_step;
pub mod cluster_takeover;
pub mod data_completeness;
pub mod endpoints;
#[cfg(test)]
pub(crate) mod fixture;
pub mod in_sync_replicas;
pub mod member;
pub mod memory_fit;
pub mod non_sentinel_failover;
pub mod placement;
pub(crate) mod promotion_safety;
pub(crate) mod restart_staggering;
pub mod serverless_memory_limit;
pub mod slot_assignment;
pub mod snapshot;
pub mod status_transitions;
pub(crate) mod unhealthy_host_primary;
