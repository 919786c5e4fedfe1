//! Raft groups with a durable log: the only user of openraft.
//!
//! Owns agreement on an order of commands and their durability. Must not know what a command means. There is one `Group` by
//! itself, with its state in memory, and a `Host` of many groups that share a log, each with a state machine that keeps its state
//! on disk.
//!
//! Invariants
//! - A vote or an append is answered after it is on disk.
//! - Commands are applied in the order of the log, each once between two snapshots.
//! - A storage error stops the group: it never answers again in this process.

// The large error type is openraft's own, which its traits require.
#![allow(clippy::result_large_err)]

mod first_election;
mod group;
mod host;
mod log;
mod machine;
mod memory;
mod network;
mod offline;
mod types;

pub use group::{Group, GroupConfig, GroupError, Leadership};
pub use host::{
    Carried, Change, Command, DurableMachine, Faults, GroupId, Host, HostConfig, HostedGroup,
    LogDisk, Network, Origin, Progress, ReadPermit, Rows, Space, Submitted, Traffic, leave_alone,
    simulate_clock, voters_at,
};
pub use machine::StateMachine;
pub use offline::{found_group, replay_group};
pub use types::{ON_ITS_WAY, Voter, VoterId, voter_id};
