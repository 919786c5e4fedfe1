//! The replication protocol between the regions of a global table (`docs/design/global-tables.md`).
//!
//! Owns who is a member, how writes travel, when tombstones may be purged, and how two regions agree on a write in strong mode.
//! Must not know of Raft, the catalog or the network: a node and the simulator each bring those, as [`LeaderReplica`], [`PartitionRouter`] and
//! [`GossipIo`].

mod background_work;
mod clock_slew;
mod gossip;
mod membership;
mod messages;
mod partition_leader;
mod proposer;
mod receive;
mod replication_progress;
mod send;
mod strong_consistency;
mod write_order;

pub use background_work::{apply_plan, has_work, replicate_and_purge};
pub use gossip::{GossipIo, GossipPollResult, GossipState};
pub use membership::{RegionalReplica, RegionalReplicas, ReplicaLifecycle, TableMembership};
pub use messages::{ReplicationRequest, Reply};
pub use partition_leader::{KeyLatch, LeaderReplica, ReplicationError};
pub use receive::{PartitionRouter, answer, deliver};
pub use replication_progress::{
    ProgressRequest, ReplicationProgress, partition_progress, table_progress,
};
pub use send::{ReplicationBacklog, SendProgress};
pub use strong_consistency::{StrongWriteOutcome, catch_up, write};
