//! One partition of a table: items, indexes, deterministic apply.
//!
//! A node has one [`NodePartitionStore`], and in it a [`Partition`] for each replica that it holds. The leader *evaluates* a write
//! under a latch against its own state, which gives an effect; every replica *applies* effects in the log's order.
//!
//! Owns the layout on disk, what an effect means, secondary indexes, locks of transactions and TTL. Must not know of Raft, of
//! HTTP, of other partitions, or of a clock: time comes with each call.
//!
//! ```text
//!   WriteOp ── evaluate (leader, under a latch) ──▶ effect bytes ── the replicated log ──▶ apply (every replica)
//! ```

mod apply;
mod bulk_load;
mod changes;
mod configurable_limits;
mod derived_rows;
mod error;
mod global_table;
mod gsi_propagation;
mod hash_range_rows;
mod key_layout;
mod latch;
mod lsm_tombstone_compaction;
mod net_changes;
mod partition;
mod partition_spec;
mod pipelined_writes;
mod query;
mod raft_log_entry;
mod raft_snapshot;
mod result_page;
mod scan;
mod serde_byte_string;
mod split;
mod store;
mod transaction;
mod ttl_index;
mod value_encoding;
mod write;
mod write_batch;
mod write_evaluation;

#[cfg(test)]
mod tests;

pub use bulk_load::{
    BulkLoadBatch, GsiBackfillPage, SortedBulkLoadRows, UnsortedBulkLoadItems, UnsortedGsiRows,
};
pub use changes::{
    ChangeConsumer, ChangeConsumerId, ChangeConsumers, ChangeLogMetadata, ChangeLogReadView,
    ChangePage, ChangeSequence, EncodedItem, ItemChange, ShardId, StreamShard,
};
pub use configurable_limits::StoreLimits;
pub use error::{ItemWriteRejection, ReadError, StoreError};
pub use global_table::{
    Ballot, GlobalReplicationConfig, GlobalReplicationState, GlobalTableKeyRange,
    GlobalTableRaftEntry, GlobalWriteTimestamp, HybridTime, KeyPage, PaxosRegister,
    PeerRegionSendState, RegionWriteAdmission, RegionalReplicaId, ReplicatedItemVersion,
    ReplicationQueueEntry, VersionPaxosMetadata,
};
pub use latch::{Latch, LatchTimeout};
pub use net_changes::NetItemChangeMap;
pub use partition::{ItemReadResult, Partition, PartitionSizeStats};
pub use partition_spec::{
    GlobalIndex, GsiSenderId, HashRange, HashedItemKey, IndexProjection, LocalIndex, PartitionId,
    PartitionOwnerKind, PartitionSpec, StoredTableId, TxnId,
};
pub use pipelined_writes::PipelinedWriteGuard;
pub use query::QueryPageRequest;
pub use raft_log_entry::{ApplyOutcome, GsiOutboxEntry, PartitionRaftLogEntry};
pub use result_page::{PageReadOptions, ReadIndexSelector, ResultPage};
pub use scan::ScanPageRequest;
pub use split::PartitionSplitPoint;
pub use store::NodePartitionStore;
pub use transaction::{PrepareOutcome, PreparedTransactionLocks};
pub use write::{EvaluatedWrite, IndexCapacityUnits, ItemWriteResponse, WriteOp};
