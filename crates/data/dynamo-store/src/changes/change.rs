//! The entries of a partition's change log, which streams and backups read.

use quorate_dynamo_lang::{Item, KeySchema};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::serde_byte_string::SerdeByteString;
use crate::{result_page, value_encoding};

/// An encoded item, decoded only on demand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedItem(pub(crate) SerdeByteString);

impl EncodedItem {
    /// The item.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn item(&self) -> Result<Item, StoreError> {
        Ok(value_encoding::decode_record(&self.0.0)?.item)
    }
}

/// One change of one item, for streams and backups. A before or after image that none of them requested is present, but empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemChange {
    /// The change's timestamp: the earliest point in time whose restore includes it.
    pub stamp_ms: u64,
    pub(crate) key: SerdeByteString,
    /// The item before the change; none if it did not exist.
    pub old: Option<EncodedItem>,
    /// The item after the change; none if it does not exist then.
    pub new: Option<EncodedItem>,
    /// Whether the item was deleted because it had expired.
    pub by_service: bool,
}

impl ItemChange {
    /// The changed item's encoded storage key.
    #[must_use]
    pub fn row(&self) -> &[u8] {
        &self.key.0
    }

    /// The item's key attributes.
    ///
    /// # Errors
    /// When the key is not one of this schema.
    pub fn keys(&self, schema: &KeySchema) -> Result<Item, StoreError> {
        result_page::decode_parts(std::slice::from_ref(schema), self.row())
    }

    /// The change's approximate size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let images = self.old.iter().chain(&self.new);
        self.row().len() + images.map(|image| image.0.0.len()).sum::<usize>()
    }
}

/// A row of the change log. Rows without a change mark the start and end of shards, so that empty shards have sequence numbers
/// and age out.
#[derive(Serialize, Deserialize)]
pub(super) struct ChangeLogEntry {
    /// The partition's monotonic clock when this change log row was written. The commit timestamp of a transaction in the row may
    /// be lower.
    pub(super) at_ms: u64,
    pub(super) change: Option<ItemChange>,
}
