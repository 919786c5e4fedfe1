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

mod changes;
mod duties;
mod feed;
mod heat;
mod home;
mod known;
mod machine;
mod moves;
mod partition_host;
mod reclaim;
mod removal;
mod replica;
mod replicas;
mod seat;
mod seeds;
mod settling;
#[doc(hidden)]
pub mod simulated;
mod splits;
mod spread;
mod start;
mod transactions;
mod writes;

pub use heat::HeatLimits;
pub use home::{databases, leave_alone, missing_half};
pub use machine::SplitDone;
pub use partition_host::{HostConfig, HostError, PartitionHost};
