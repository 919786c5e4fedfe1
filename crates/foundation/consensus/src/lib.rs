//! Raft groups with a durable log: the only user of openraft.
//!
//! Owns agreement on an order of commands and their durability. Must not know what a command means. There is one `RaftGroup` by
//! itself, with its state in memory, and a `MultiRaftHost` of many groups that share a log, each with a state machine that keeps its state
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
mod lost_log;
mod network;
mod offline;
mod state_machine;
mod types;

pub use group::{GroupConfig, GroupError, Leadership, RaftGroup};
pub use host::{
    DurableStateMachine, GroupId, GroupProgress, HostedGroup, InitialVoters, InjectedFaults,
    LogDisk, LogKeyspace, LogRowChange, LogRows, LoggedCommand, MultiRaftHost, PendingCommand,
    RaftHostConfig, ReadPermit, SimulatedRaftNetwork, SimulatedRpcFuture, TrafficStats,
    force_single_voter, simulate_clock, voters_at,
};
pub use offline::{bootstrap_group, replay_group};
pub use state_machine::StateMachine;
pub use types::{ON_ITS_WAY, Voter, VoterId, voter_id};
