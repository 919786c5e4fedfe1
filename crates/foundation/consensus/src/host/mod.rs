//! The multi-Raft host: a node's replicas of many Raft groups, which share one log.
//!
//! Owns the log that all groups share, heartbeats between hosts, elections, read leases and the transfer of snapshots. Must not
//! know what a command means, nor which groups there should be.
//!
//! ```text
//!  propose ─► entry ─► shared log ─► followers ─► commit ─► machine ─► answer
//!                      (one sync for all groups)           (not synced: the log is the truth)
//! ```
//!
//! Invariants
//! - A vote or an append is answered after it is on disk, and nothing is after a sync failed.
//! - A state machine applies each entry once, in order. After a restart it resumes from its stored applied position.
//! - The log is truncated only up to the state machine's last flush.
//! - A replica that started does not lead before it was elected again.
//! - A follower that has granted a lease votes for no other candidate until that promise expires (`guard`). The leader's lease
//!   expires first.
//! - An idle group sends no messages: the heartbeats of its leader's host show that the leader is alive.

mod background_tasks;
mod blocking;
mod boot_clock;
mod config;
mod election;
mod faults;
mod hosted_group;
mod incoming_snapshot_file;
mod leader_failure_detector;
mod lease;
mod log;
mod machine_adapter;
mod messages;
mod multi_raft;
mod open_replica;
mod openraft_network;
mod openraft_type_config;
mod peer_client;
mod poison;
mod proposer;
mod read;
mod receive_snapshot;
mod received_snapshot_files;
mod registry;
mod replica;
mod rpc_handlers;
mod send_snapshot;
mod state_machine;
mod stopped_leader_reelection;
mod transport;

pub use boot_clock::simulate_clock;
pub use config::{InitialVoters, RaftHostConfig};
pub use faults::InjectedFaults;
pub use hosted_group::{CommandResultHandle, GroupProgress, HostedGroupHandle};
pub use log::{LogKeyspace, LogRows, SimulatedLogDisk, SimulatedRowChange, force_single_voter};
pub use machine_adapter::voters_at;
pub use multi_raft::{MultiRaftHost, TrafficStats};
pub use openraft_type_config::GroupId;
pub use read::ReadPermit;
pub use state_machine::{DurableStateMachine, LoggedCommand};
pub use transport::{SimulatedRaftNetwork, SimulatedRpcFuture};
