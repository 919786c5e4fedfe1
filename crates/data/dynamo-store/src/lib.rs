//! One partition of a table: items, indexes, deterministic apply.
//!
//! A node has one [`PartitionStore`], and in it a [`Partition`] for each replica that it holds. The leader *evaluates* a write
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
mod bytes;
mod changes;
mod derived_rows;
mod error;
mod global_table;
mod index_batch;
mod key_layout;
mod latch;
mod limits;
mod log_effect;
mod net_changes;
mod partition;
mod partition_spec;
mod pipelined_writes;
mod query;
mod range_rows;
mod record;
mod result_page;
mod scan;
mod snapshot;
mod split;
mod store;
mod tombstones;
mod transaction;
mod ttl;
mod write;
mod write_batch;
mod write_evaluation;

#[cfg(test)]
mod tests;

pub use bulk_load::{BulkLoadBatch, BulkLoadRows, NewGsiRows, UnsortedGsiRows, UnsortedItems};
pub use changes::{
    ChangeConsumer, ChangeConsumerId, ChangeConsumers, ChangeLog, ChangeLogExtent, ChangePage,
    ChangeSequence, EncodedItem, ItemChange, ShardId, StreamShard,
};
pub use error::{ReadError, StoreError, WriteError};
pub use global_table::{
    Ballot, GlobalReplicationState, GlobalTableEffect, HybridTime, ItemVersion, KeyPage, KeySpan,
    LocalWriteMode, PaxosLineage, PaxosRegister, PeerRegionProgress, QueuedWrite,
    RegionalReplicaId, ReplicationPlan, WriteTimestamp,
};
pub use latch::{Latch, LatchTimeout};
pub use limits::StoreLimits;
pub use log_effect::{ApplyOutcome, GsiOutboxEntry, PartitionEffect};
pub use net_changes::NetChanges;
pub use partition::{ItemReadResult, Partition, PartitionStats};
pub use partition_spec::{
    GlobalIndex, GsiSenderId, HashRange, IndexProjection, ItemKey, LocalIndex, PartitionId,
    PartitionKind, PartitionSpec, StoredTableId, TxnId,
};
pub use pipelined_writes::PipelinedWriteGuard;
pub use query::QueryPlan;
pub use result_page::{IndexRef, PageReadOptions, ResultPage};
pub use scan::ScanPlan;
pub use split::SplitPlan;
pub use store::PartitionStore;
pub use transaction::{PrepareOutcome, TransactionLock};
pub use write::{EvaluatedWrite, IndexCapacityUnits, WriteAnswer, WriteOp};
