//! The errors of a node's store of DynamoDB partitions.

use quorate_dynamo_lang::{Item, ValidationError};

use crate::partition_spec::TxnId;

/// The store itself failed: nothing about the request.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The underlying fjall database failed.
    #[error("storage: {0}")]
    Engine(#[from] fjall::Error),
    /// Reading or writing a snapshot or a temporary file failed.
    #[error("file: {0}")]
    Io(#[from] std::io::Error),
    /// Bytes on disk, in a Raft log entry or in a snapshot are corrupt, or in a format that this build does not write.
    #[error("damaged: {0}")]
    Damaged(&'static str),
    /// The partition serves nothing, because an earlier failure has stopped it.
    #[error("the partition was stopped by an earlier failure")]
    Poisoned,
    /// A snapshot install was interrupted: the partition has no state and waits for another snapshot.
    #[error("the partition is being loaded")]
    Loading,
    /// The partition's hash range overlaps that of another partition of the same table on this node.
    #[error("the range overlaps that of another partition of the table")]
    Overlap,
    /// There is another partition with this id.
    #[error("the partition already exists")]
    Exists,
    /// The caller's latch does not cover a key that it writes.
    #[error("a key is written without its latch")]
    NotLatched,
    /// A replicated write reached a partition that is not part of a global table.
    #[error("the partition does not belong to a global table")]
    NotShared,
}

impl From<StoreError> for std::io::Error {
    fn from(error: StoreError) -> std::io::Error {
        match error {
            StoreError::Io(error) => error,
            other => std::io::Error::other(other),
        }
    }
}

/// Why a read has no answer.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// AWS's `ValidationException`.
    #[error(transparent)]
    Validation(#[from] ValidationError),
    /// The key hashes outside this partition's range.
    #[error("the key belongs to another partition")]
    WrongPartition,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Why a partition rejected an item write when it evaluated it.
#[derive(Debug, thiserror::Error)]
pub enum ItemWriteRejection {
    /// The condition is false for the current item.
    #[error("the condition does not hold")]
    ConditionFailed {
        /// The current item.
        old: Option<Item>,
    },
    /// AWS's `ValidationException`, as for an item that is too large.
    #[error(transparent)]
    Validation(#[from] ValidationError),
    /// The item is locked by this prepared transaction, which is not yet committed or aborted.
    #[error("the item is locked by a transaction")]
    Conflict(TxnId),
    /// The key hashes outside this partition's range.
    #[error("the key belongs to another partition")]
    WrongPartition,
    /// The item has in-flight writes that this one cannot be pipelined behind. Wait until they are applied.
    #[error("writes to the item are in progress")]
    OnTheirWay,
    /// The item collection would pass its limit.
    #[error("the item collection is full")]
    CollectionFull,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}
