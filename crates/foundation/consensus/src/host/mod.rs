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

mod answer;
mod applied;
mod blocking;
mod cell;
mod clock;
mod config;
mod election;
mod faults;
mod guard;
mod hosted_group;
mod hosting;
mod kept_snapshot;
mod log;
mod machine;
mod messages;
mod network;
mod opening;
mod poison;
mod poll;
mod post;
mod proposer;
mod read;
mod receive_snapshot;
mod registry;
mod send_snapshot;
mod snapshot_file;
mod succession;
mod transport;
mod types;
mod upkeep;

pub use applied::voters_at;
pub use clock::simulate_clock;
pub use config::{HostConfig, Origin};
pub use faults::Faults;
pub use hosted_group::{HostedGroup, Progress, Submitted};
pub use hosting::{Host, Traffic};
pub use log::{Change, LogDisk, Rows, Space, leave_alone};
pub use machine::{Command, DurableMachine};
pub use read::ReadPermit;
pub use transport::{Carried, Network};
pub use types::GroupId;
