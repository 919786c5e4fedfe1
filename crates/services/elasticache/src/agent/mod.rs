//! The agent: runs in each node, drives the members that the catalog places there, and in the first node of a zone supervises
//! that zone's Sentinels.
//!
//! Owns the engines of its node and their folders. Must not decide: `decide` says what is next, the agent does it and
//! reports. Each step starts from what is on disk and in the catalog, so an agent that was killed goes on where it was.

mod assignment;
mod cluster;
mod copies;
mod death;
mod driver;
mod election;
mod engine;
mod failing;
mod front;
mod handover;
mod hang;
mod host;
mod host_faults;
mod in_sync;
mod lacking_primary;
mod log_check;
mod log_delivery;
mod logins;
mod loss;
mod marker;
mod member;
mod memcached;
mod memory;
mod metrics;
mod parameters;
mod resharding;
mod restore;
mod retired_snapshot;
mod run;
mod sentinel;
mod serverless;
mod silence;
mod snapshot;
mod start;
mod supervise;
mod survey;
mod user_counts;
mod wanted;

pub use assignment::member_folder;
pub use copies::{COPY_METHOD, CacheCopy, CacheScrub};
pub use host::{AgentConfig, AgentHost, Installs};
pub use lacking_primary::{REPLICA_METHOD, ReplicaRequest};
pub use log_delivery::{CacheLog, CacheLogs};
pub use retired_snapshot::RETIRED_SNAPSHOT_METHOD;
pub use run::run_agent;

/// The account of clients that ask Sentinels where primaries and replicas are.
pub use quorate_engines::sentinel::CLIENT_ACCOUNT as SENTINEL_CLIENT;
