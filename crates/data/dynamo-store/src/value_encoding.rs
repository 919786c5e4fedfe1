//! The encoding of a DynamoDB partition's stored values: a format byte, then the value serialized with postcard.

use quorate_dynamo_lang::{EncodedItem, Item};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::StoreError;

/// The format version, which is the first byte of every value that a partition stores.
const FORMAT: u8 = 1;

/// A DynamoDB item as its partition stores it, with its version and size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredItem<I = Item> {
    /// The item's version, which grows with each write. The upper 48 bits are the writer's clock in milliseconds.
    pub(crate) version: u64,
    /// The item's size by DynamoDB's rules.
    pub(crate) bytes: u32,
    /// The item's attributes.
    pub(crate) item: I,
}

#[derive(Serialize)]
struct StoredItemRef<'a> {
    version: u64,
    bytes: u32,
    item: &'a Item,
}

/// A stored item's bytes.
pub(crate) fn encode_record(version: u64, bytes: usize, item: &Item) -> Vec<u8> {
    let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
    encode(&StoredItemRef {
        version,
        bytes,
        item,
    })
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    out.push(FORMAT);
    postcard::to_extend(value, &mut out).expect("plain data");
    out
}

/// Reads what `encode` wrote; `what` names it in the error.
pub(crate) fn decode<T: DeserializeOwned>(
    bytes: &[u8],
    what: &'static str,
) -> Result<T, StoreError> {
    match bytes.split_first() {
        Some((&FORMAT, rest)) => postcard::from_bytes(rest).map_err(|_| StoreError::Damaged(what)),
        _ => Err(StoreError::Damaged(what)),
    }
}

pub(crate) fn decode_record(bytes: &[u8]) -> Result<StoredItem, StoreError> {
    decode(bytes, "item")
}

/// Splits a stored item into its version, its size and its attributes, which stay encoded.
pub(crate) fn split_record(bytes: &[u8]) -> Result<StoredItem<EncodedItem>, StoreError> {
    match postcard::take_from_bytes::<(u8, u64, u32)>(bytes) {
        Ok(((FORMAT, version, bytes), item)) => Ok(StoredItem {
            version,
            bytes,
            item: EncodedItem::from_stored(item.to_vec()),
        }),
        _ => Err(StoreError::Damaged("item")),
    }
}

/// A stored item's size by DynamoDB's rules, without decoding the item.
pub(crate) fn size_of_item(bytes: &[u8]) -> Result<u32, StoreError> {
    decode::<(u64, u32)>(bytes, "item").map(|(_, size)| size)
}

/// Whether two stored items differ in nothing but their versions. Equal items have equal bytes.
pub(crate) fn is_same_item(one: &[u8], other: &[u8]) -> bool {
    let item = |bytes| postcard::take_from_bytes::<(u8, u64)>(bytes).map(|(_, rest)| rest);
    item(one) == item(other)
}
