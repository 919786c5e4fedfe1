//! A partition's ordered change log. Its consumers (taps) are streams and backups.
//!
//! Invariants
//! - A change is written in the batch that writes its item. A partition without an open consumer writes none.
//! - Sequence numbers have no gaps. After a split, both halves continue from the same number, and the lower half keeps the
//!   earlier changes.
//! - The timestamps of one item never fall, and all changes of a transaction have the same timestamp.
//! - A change stays until every consumer has released it.

mod change;
mod consumers;
mod read;
mod write;

pub use change::{EncodedItem, ItemChange};
pub use consumers::{
    ChangeConsumer, ChangeConsumerId, ChangeConsumers, ChangeLogMetadata, ChangeSequence, ShardId,
    StreamShard,
};
pub use read::{ChangeLogReadView, ChangePage};
