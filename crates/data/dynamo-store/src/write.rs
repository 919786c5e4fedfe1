//! Single-item write operations and their results.

use quorate_dynamo_lang::{Condition, Item, ParsedUpdate};
use serde::{Deserialize, Serialize};

use crate::serde_byte_string::SerdeByteString;

/// A client's write operation on one DynamoDB item.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum WriteOp {
    /// Creates or replaces the item.
    Put {
        /// The whole item.
        item: Item,
        /// The condition on the existing item.
        condition: Option<Condition>,
    },
    /// Deletes the item.
    Delete {
        /// The item's key.
        key: Item,
        /// The condition on the existing item.
        condition: Option<Condition>,
    },
    /// Updates the item, or creates it.
    Update {
        /// The item's key.
        key: Item,
        /// The update to apply.
        update: ParsedUpdate,
        /// The condition on the existing item.
        condition: Option<Condition>,
    },
    /// A transaction's condition check: the item is locked and its condition evaluated, but nothing is written.
    Check {
        /// The item's key.
        key: Item,
        /// The condition on the existing item.
        condition: Condition,
    },
    /// A TTL deletion: deletes the item only if it is still expired.
    Expire {
        /// The item's key.
        key: Item,
        /// The current time, in seconds since 1970.
        now_s: u64,
    },
    /// A put of an item from a backup or another region. It is accepted even if it violates the key schema of an index created
    /// later.
    Restore {
        /// The whole item.
        item: Item,
    },
}

impl WriteOp {
    /// The attributes that identify the item being written: the whole item for a put, else its key.
    #[must_use]
    pub fn key(&self) -> &Item {
        match self {
            WriteOp::Put { item, .. } | WriteOp::Restore { item } => item,
            WriteOp::Delete { key, .. }
            | WriteOp::Update { key, .. }
            | WriteOp::Check { key, .. }
            | WriteOp::Expire { key, .. } => key,
        }
    }

    pub(crate) fn condition(&self) -> Option<&Condition> {
        match self {
            WriteOp::Put { condition, .. }
            | WriteOp::Delete { condition, .. }
            | WriteOp::Update { condition, .. } => condition.as_ref(),
            WriteOp::Check { condition, .. } => Some(condition),
            WriteOp::Expire { .. } | WriteOp::Restore { .. } => None,
        }
    }
}

/// The result of evaluating a write.
#[derive(Debug)]
pub struct EvaluatedWrite {
    /// The entry to propose to the Raft log; none if the write changes nothing.
    pub effect: Option<Vec<u8>>,
    /// The response for the client. It is sent once the write's Raft log entry is applied, or at once if the write needs no entry.
    pub answer: ItemWriteResponse,
    /// The revision of the index definitions that the write was evaluated with, and the item after the write. None when nothing
    /// changes.
    pub(crate) image: Option<(u32, Option<SerdeByteString>)>,
}

/// A write's full result, from which the caller returns the requested parts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ItemWriteResponse {
    /// The item as it was before the write.
    pub old: Option<Item>,
    /// The item after an update. It is omitted for a put, whose caller already has it.
    pub new: Option<Item>,
    /// The updated attributes before the write.
    pub updated_old: Option<Item>,
    /// The updated attributes after the write.
    pub updated_new: Option<Item>,
    /// The item's size before the write; 0 if it did not exist.
    pub old_bytes: usize,
    /// The item's size after the write.
    pub new_bytes: usize,
    /// The write units consumed in each changed index.
    pub index_units: Vec<IndexCapacityUnits>,
    /// The item collection's size afterwards, of a table with local indexes.
    pub collection_bytes: Option<u64>,
}

/// The capacity that a write consumes in one index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexCapacityUnits {
    /// The index's number.
    pub index: u16,
    /// Whether the index is an LSI.
    pub local: bool,
    /// Write units: one for each started KB of the deleted row and of the inserted row.
    pub units: u64,
}
