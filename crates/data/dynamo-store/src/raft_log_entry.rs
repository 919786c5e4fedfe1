//! The entries of a partition's Raft log: effects, which the leader evaluates and every replica applies.
//!
//! An effect says what the rows are afterwards, not how to compute it: applying one twice from the same state gives the same
//! state. State-dependent values (counters, outbox positions) are read from rows that are written in the same batch as the
//! applied log position.

use serde::{Deserialize, Serialize};

use crate::changes::{ChangeConsumerId, ChangeConsumers, ChangeSequence};
use crate::error::StoreError;
use crate::global_table::GlobalTableRaftEntry;
use crate::partition_spec::{GlobalIndex, GsiSenderId, PartitionId, TxnId, position_of};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;

/// One state change of a partition, as its Raft log stores it. Serialize it with [`PartitionRaftLogEntry::encode`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PartitionRaftLogEntry {
    /// Writes one item. Built by `evaluate`.
    Write(ItemWriteLogEntry),
    /// Locks items for a transaction. Built by `prepare`.
    Prepare(PrepareTransactionEntry),
    /// Commits a prepared transaction. Logs of format 1 have this in place of `CommitAt`.
    Commit {
        /// The transaction to commit.
        txn: TxnId,
    },
    /// Aborts a prepared transaction.
    Abort {
        /// The transaction to abort.
        txn: TxnId,
    },
    /// Removes the queued GSI updates (outbox entries) that the GSIs have confirmed.
    TrimOutbox {
        /// The sequence number of the last queued GSI update to remove.
        upto: u64,
    },
    /// Ordered entries for a GSI partition. Entries that were already applied are skipped.
    IndexBatch {
        /// The base table partition that sends the GSI updates.
        source: GsiSenderId,
        /// The GSI updates whose rows belong to the receiving partition.
        entries: Vec<GsiOutboxEntry>,
    },
    /// Makes a GSI partition reject the updates that a base table partition sent before it split. Those carry a lower split
    /// generation than `source`.
    Fence {
        /// The base table partition that sends the GSI updates, and the lowest split generation of it that the GSI partition still
        /// accepts.
        source: GsiSenderId,
    },
    /// Splits the partition: the upper part of its hash range goes to a new partition.
    Split {
        /// The first hash position of the new partition.
        at: u64,
        /// The new partition, which takes the upper part.
        right: PartitionId,
        /// The number of items in the partition that the split creates, as the leader measured it.
        right_items: u64,
        /// The new partition's size in bytes.
        right_bytes: u64,
    },
    /// Sets the partition's list of GSIs and its TTL attribute. It is refused while a transaction is prepared on the partition.
    SetIndexes {
        /// The table's complete list of GSIs, which replaces the partition's list.
        global_indexes: Vec<GlobalIndex>,
        /// The TTL attribute.
        ttl_attribute: Option<String>,
    },
    /// Backfills one GSI: queues a page of existing items as updates for it. Returns the row at which to resume.
    Backfill {
        /// The number of the GSI to backfill.
        index: u16,
        /// The row to resume after; none at the start.
        after: Option<Vec<u8>>,
        /// The most items to backfill in this step.
        limit: u32,
    },
    /// As `Commit`, with the commit timestamp that all of the transaction's partitions share.
    CommitAt {
        /// The transaction to commit.
        txn: TxnId,
        /// The commit timestamp.
        stamp_ms: u64,
    },
    /// Sets the streams and backups that consume the partition's changes, unless the partition has a later revision of that list.
    SetTaps {
        /// All streams and backups of the table.
        taps: ChangeConsumers,
        /// A lower bound for the timestamps of the partition's later writes, in Unix milliseconds.
        clock_ms: u64,
    },
    /// Trims some of the change log entries that no stream or backup needs.
    Release {
        /// For each stream or backup, the sequence number below which it needs no changes.
        taps: Vec<(ChangeConsumerId, ChangeSequence)>,
    },
    /// A Raft log entry of global table replication.
    Share(GlobalTableRaftEntry),
}

/// The Raft log entry that writes one item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemWriteLogEntry {
    pub(crate) key: SerdeByteString,
    /// The encoded item as it is stored after the write; none for a delete.
    pub(crate) image: Option<SerdeByteString>,
    pub(crate) version: u64,
    /// The revision of the partition's index definitions when the write was evaluated.
    pub(crate) revision: u32,
    pub(crate) old_bytes: Option<u32>,
    pub(crate) new_bytes: u32,
    /// The change in the item collection's size, in bytes.
    pub(crate) collection_delta: i64,
    /// The changes that the write makes to rows of LSIs.
    pub(crate) local: Vec<IndexRowChange>,
    /// The changes that the write makes to rows of GSIs.
    pub(crate) global: Vec<IndexRowChange>,
    pub(crate) old_expiry: Option<u64>,
    /// Whether this is a TTL deletion.
    pub(crate) by_service: bool,
}

impl ItemWriteLogEntry {
    pub(crate) fn position(&self) -> u64 {
        position_of(&self.key.0).unwrap_or(0)
    }
}

/// How one item's row in an index changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexRowChange {
    pub(crate) index: u16,
    /// The key of the item's old row in the index, if the write deletes that row.
    pub(crate) gone: Option<SerdeByteString>,
    /// Whether the write stores a row for the item's new content in the index.
    pub(crate) put: bool,
}

/// The Raft log entry that locks items for a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrepareTransactionEntry {
    pub(crate) txn: TxnId,
    pub(crate) record: StoredPreparedTransaction,
}

/// A prepared transaction as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredPreparedTransaction {
    pub(crate) at_ms: u64,
    pub(crate) writes: Vec<ItemWriteLogEntry>,
    /// The keys of the items that the transaction locks, both those that it writes and those that it only checks.
    pub(crate) keys: Vec<SerdeByteString>,
}

/// One change for a global index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GsiOutboxEntry {
    /// The GSI update's sequence number in the base partition's queue (outbox).
    pub sequence: u64,
    /// The number of the GSI that this update is for.
    pub index: u16,
    pub(crate) version: u64,
    pub(crate) base_position: u64,
    pub(crate) row: SerdeByteString,
    pub(crate) image: Option<SerdeByteString>,
}

impl GsiOutboxEntry {
    /// The hash position in the index, which decides the index's partition.
    #[must_use]
    pub fn position(&self) -> u64 {
        position_of(&self.row.0).unwrap_or(0)
    }

    /// Whether the row is deleted; otherwise it is put.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        self.image.is_none()
    }

    /// The entry's approximate encoded size.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        32 + self.row.0.len() + self.image.as_ref().map_or(0, |image| image.0.len())
    }
}

impl PartitionRaftLogEntry {
    /// Serializes the effect for the Raft log.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        value_encoding::encode(self)
    }

    /// Reads what `encode` wrote.
    ///
    /// # Errors
    /// When it is damaged or of another format.
    pub fn decode(bytes: &[u8]) -> Result<PartitionRaftLogEntry, StoreError> {
        value_encoding::decode(bytes, "effect")
    }

    /// Whether this is a TTL deletion.
    #[must_use]
    pub fn is_ttl_deletion(&self) -> bool {
        matches!(self, PartitionRaftLogEntry::Write(write) if write.by_service)
    }
}

/// The result of applying one Raft log entry. The same on every replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApplyOutcome {
    /// The log entry was applied.
    Applied,
    /// The Raft log entry changed nothing, because the partition had nothing left for it to change.
    Ignored,
    /// An item's key is no longer in this partition's hash range. The caller must route the request again.
    WrongPartition,
    /// The indexes changed after the write was evaluated: the caller evaluates again.
    Stale,
    /// The partition's state forbids the log entry: an item is locked, a split point is outside the range, or the sender is fenced.
    Refused,
    /// A GSI backfill has reached this row; none once it has covered the whole partition.
    Next(Option<Vec<u8>>),
}

impl ApplyOutcome {
    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain data")
    }

    /// Decodes the outcome of one Raft log entry, from one of the byte strings that `Partition::apply` returned.
    ///
    /// # Errors
    /// When the bytes are not a valid outcome.
    pub fn decode(bytes: &[u8]) -> Result<ApplyOutcome, StoreError> {
        postcard::from_bytes(bytes).map_err(|_| StoreError::Damaged("outcome"))
    }
}
