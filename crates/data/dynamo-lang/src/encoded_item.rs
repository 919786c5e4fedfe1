//! An item in the bytes that a partition stores, which a read passes on without building its maps.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::value::Item;

/// An [`Item`] serialized with postcard. Equal items have equal bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedItem(pub(crate) Vec<u8>);

/// The bytes of an [`EncodedItem`] are not an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a stored item cannot be decoded")]
pub struct ItemDecodeError;

impl EncodedItem {
    /// Takes bytes from storage. They are checked when they are decoded or written as JSON.
    #[must_use]
    pub fn from_stored(bytes: Vec<u8>) -> EncodedItem {
        EncodedItem(bytes)
    }

    /// Builds the item.
    ///
    /// # Errors
    /// When the bytes are not an item.
    pub fn decode(&self) -> Result<Item, ItemDecodeError> {
        postcard::from_bytes_exact(&self.0).map_err(|_| ItemDecodeError)
    }
}

impl From<&Item> for EncodedItem {
    fn from(item: &Item) -> EncodedItem {
        EncodedItem(postcard::to_vec(item).expect("items are plain data"))
    }
}

// Derived code would handle the bytes one at a time.
impl Serialize for EncodedItem {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for EncodedItem {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<EncodedItem, D::Error> {
        <&[u8]>::deserialize(from).map(|bytes| EncodedItem(bytes.to_vec()))
    }
}
