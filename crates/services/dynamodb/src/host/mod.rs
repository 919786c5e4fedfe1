//! The node side of DynamoDB: local partition replicas, their RPC handlers, and their leaders' background tasks.
//!
//! Owns the path from an RPC to a partition's state, and from a write to a command in the partition's log. Must not know what a
//! request looked like.
//!
//! Invariants
//! - A write's result (effect) is applied only in the term of the leader that evaluated it: the command names the term.
//! - A write is evaluated on the result of all earlier writes to its item: the applied state, or the expected image of an earlier
//!   log entry of the same term. That entry cannot be lost without the later one.
//! - A leader evaluates nothing before it has applied all that earlier leaders had committed.

mod abandoned_replicas;
mod bulk_load;
mod cached_reconcile_records;
mod change_log_handlers;
mod data_folder;
mod global_leader;
mod index_feed;
mod leader_tasks;
mod load_tracking;
mod partition_host;
mod proposal_outcomes;
mod replica;
mod replica_moves;
mod replica_start;
mod replicas;
#[doc(hidden)]
pub mod simulation_replica;
mod space_reclaim;
mod split_leader_choice;
mod splits;
mod state_machine;
mod transaction_participant;
mod writes;

pub use data_folder::{databases, force_sole_voter, missing_half};
pub use load_tracking::PartitionSplitThresholds;
pub use partition_host::{PartitionHost, PartitionHostConfig, PartitionStorageOpenError};
pub use state_machine::AppliedSplit;
