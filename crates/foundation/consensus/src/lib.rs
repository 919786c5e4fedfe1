//! Raft groups with a durable log: the only user of openraft.
//!
//! Owns agreement on an order of commands and their durability. Must not know what a command means. There is one `SingleGroupVoter` by
//! itself, with its state in memory, and a `MultiRaftHost` of many groups that share a log, each with a state machine that keeps its state
//! on disk.
//!
//! Invariants
//! - A vote or an append is answered after it is on disk.
//! - Commands are applied in the order of the log, each once between two snapshots.
//! - A storage error stops the group: it never answers again in this process.

// The large error type is openraft's own, which its traits require.
#![allow(clippy::result_large_err)]

mod former_leaders;
mod host;
mod lost_log;
mod memory_state_machine;
mod offline;
mod restart_election_wait;
mod single_group_log;
mod single_group_rpc;
mod single_group_types;
mod single_group_voter;

pub use former_leaders::FormerLeadershipEnd;
pub use host::{
    CommandResultHandle, DurableStateMachine, GroupId, GroupProgress, HostedGroupHandle,
    InitialVoters, InjectedFaults, LogKeyspace, LogRows, LoggedCommand, MultiRaftHost,
    RaftHostConfig, ReadPermit, SimulatedLogDisk, SimulatedRaftNetwork, SimulatedRowChange,
    SimulatedRpcFuture, TrafficStats, force_single_voter, simulate_clock, voters_at,
};
pub use memory_state_machine::InMemoryStateMachine;
pub use offline::{bootstrap_group, replay_group};
pub use single_group_types::{ON_ITS_WAY, VoterId, VoterNodeAddress, voter_id};
pub use single_group_voter::{GroupError, LeadershipStatus, RaftVoterConfig, SingleGroupVoter};
