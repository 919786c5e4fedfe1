//! The replication protocol between the regions of a global table (`docs/design/global-tables.md`).
//!
//! Owns who is a member, how writes travel, when tombstones may be purged, and how two regions agree on a write in strong mode.
//! Must not know of Raft, the catalog or the network: a node and the simulator each bring those, as [`PartitionLeaderHandle`],
//! [`PartitionRouter`] and [`GossipIo`].

mod background_work;
mod clock_slew;
mod gossip;
mod membership;
mod messages;
mod outbound_progress;
mod partition_leader;
mod paxos_proposer;
mod receive;
mod send;
mod strong_consistency;
mod strong_write_order;

pub use background_work::{apply_plan, has_work, replicate_and_purge};
pub use gossip::{GossipIo, GossipPollResult, TombstonePurgeGossipState};
pub use membership::{
    RegionalMembershipEntry, ReplicaLifecycle, ReplicaMembershipMap, TableMembership,
};
pub use messages::{PeerRegionReply, ReplicationRequest};
pub use outbound_progress::{
    OutboundReplicationProgress, ReplicationProgressPrerequisites, partition_progress,
    table_progress,
};
pub use partition_leader::{KeyLatch, PartitionLeaderHandle, ReplicationError};
pub use receive::{PartitionRouter, answer, deliver};
pub use send::{ReplicationBacklog, SendProgressByPeer};
pub use strong_consistency::{StrongWriteOutcome, catch_up, write};
