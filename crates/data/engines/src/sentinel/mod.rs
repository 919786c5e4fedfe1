//! One Sentinel: its configuration, its process, and the primaries that it monitors.
//!
//! Owns the times and accounts of Sentinels. Must not know what a watched group is to its owner.
//!
//! A Sentinel writes its own configuration file; the caller owns the list of primaries to monitor. So a start begins with an
//! empty watch list, and with an epoch above any in which this Sentinel may have voted: one that forgot a vote must not give it
//! twice.

mod config;
mod monitored_primaries;
mod server;

pub use config::{SentinelConfig, sentinel_id};
pub use monitored_primaries::{
    SentinelMonitorSettings, SentinelPrimaryStatus, SentinelReplicaStatus,
};
pub use server::{RunningSentinel, SentinelEventSubscription, SentinelServer};

/// The account of clients that ask where primaries and replicas are.
pub const CLIENT_ACCOUNT: &str = "client";
/// Sentinel's `down-after-milliseconds` while an unresponsive primary may only be busy. It is Sentinel's default.
pub const BUSY_MAX_MS: u32 = 30_000;
/// Sentinel's `down-after-milliseconds` once the primary's host is unresponsive too. Sentinel also applies it to the replicas,
/// which a shorter value would disqualify.
pub const DOWN_AFTER_MS: u32 = 1_000;
/// Sentinel's `down-after-milliseconds` once the primary's port is closed. It is a fallback: Quorate's control plane normally picks
/// a successor much sooner.
pub const DEAD_AFTER_MS: u32 = 3_000;
/// Sentinel's bound on the steps of a failover. Sentinels that all voted for themselves try again after twice this long.
pub const FAILOVER_TIMEOUT_MS: u32 = 2_000;
