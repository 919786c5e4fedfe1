//! The agent: runs in each node, drives the members that the catalog places there, and in the first node of a zone supervises
//! that zone's Sentinels.
//!
//! Owns the engines of its node and their folders. Must not decide: `decide` says what is next, the agent does it and
//! reports. Each step starts from what is on disk and in the catalog, so an agent that was killed goes on where it was.

mod assignment;
mod cluster_mode;
mod data_file_check;
mod data_loss_event;
mod dead_or_busy;
mod dependencies;
mod desired_config;
mod ecpu_budget;
mod election_recording;
mod engine;
mod engine_start;
mod front_proxy;
mod hang_detection;
mod host_faults;
mod live_config;
mod log_delivery;
mod main_loop;
mod marker_file;
mod member_state;
mod memcached_dump_restore;
mod metrics;
mod primary_death;
mod proxy_checked_logins;
mod reconcile_loop;
mod replica_data_preservation;
mod replica_survey;
mod resharding;
mod restore;
mod retired_copy_snapshot;
mod scrub;
mod sentinel;
mod serverless_memory_limit;
mod snapshot;
mod start_failures;
mod steady_state;
mod switchover;
mod sync_replication;
mod user_traffic_counts;

pub use assignment::member_folder;
pub use dependencies::{AgentConfig, InstalledEngines, SharedAgentContext};
pub use log_delivery::{CacheLogReader, MemberLogSource};
pub use main_loop::run_agent;
pub use replica_data_preservation::{REPLICA_METHOD, ReplicaDataPreservationRequest};
pub use retired_copy_snapshot::RETIRED_SNAPSHOT_METHOD;
pub use scrub::{COPY_METHOD, LastMemberScrub, MemberCopyScrubStatus};

/// The account of clients that ask Sentinels where primaries and replicas are.
pub use quorate_engines::sentinel::CLIENT_ACCOUNT as SENTINEL_CLIENT;
