//! The replication state of a global table's partition (`docs/design/global-tables.md`).
//!
//! Invariants
//! - A write gets its timestamp, and its entry in the replication queue, in the batch that writes its item.
//! - The partition's clock is at or above every stored timestamp. So a local write's timestamp exceeds all earlier ones in the
//!   queue, and the write wins over the version that it replaced.
//! - A tombstone is purged only below the horizon, the time up to which every region has every write. No write below the horizon
//!   is applied.

mod apply;
mod key_span;
mod raft_entries;
mod replication_reads;
mod state;
mod version;

pub use key_span::{GlobalTableKeyRange, KeyPage};
pub use raft_entries::GlobalTableRaftEntry;
pub use state::{
    GlobalReplicationConfig, GlobalReplicationState, PeerRegionSendState, RegionWriteAdmission,
};
pub use version::{
    Ballot, GlobalWriteTimestamp, HybridTime, PaxosRegister, RegionalReplicaId,
    ReplicatedItemVersion, ReplicationQueueEntry, VersionPaxosMetadata,
};
