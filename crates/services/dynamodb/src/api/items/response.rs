//! The responses of operations on items.

use serde::Serialize;
use serde_json::{Value, json};

use quorate_dynamo_lang::json::{ItemAsJson, write_encoded_item};
use quorate_dynamo_lang::{EncodedItem, Item, ItemDecodeError};

use crate::api::error::ApiError;
use crate::messages::WriteRejection;
use crate::routing::PartitionCallError;

/// Room for a response with one item of a usual size.
const BODY_CAPACITY: usize = 2_048;

/// Serializes a response as JSON.
pub(crate) fn body<T: Serialize>(answer: &T) -> Vec<u8> {
    serde_json::to_vec(answer).expect("answers are plain data with string keys")
}

/// Serializes a response whose first field is `field`, with the JSON that `write` appends. `others` has the other fields.
pub(crate) fn body_with<T: Serialize>(
    field: &'static str,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), ItemDecodeError>,
    others: &T,
) -> Result<Vec<u8>, ApiError> {
    let mut out = Vec::with_capacity(BODY_CAPACITY);
    out.extend([b"{\"", field.as_bytes(), b"\":"].into_iter().flatten());
    write(&mut out)?;
    let end = out.len();
    serde_json::to_writer(&mut out, others).expect("answers are plain data with string keys");
    if &out[end..] == b"{}" {
        out.remove(end);
    } else {
        out[end] = b',';
    }
    Ok(out)
}

/// Appends the items as a JSON array.
pub(crate) fn write_items(items: &[EncodedItem], out: &mut Vec<u8>) -> Result<(), ItemDecodeError> {
    out.push(b'[');
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_encoded_item(item, out)?;
    }
    out.push(b']');
    Ok(())
}

/// An item as a JSON value, for nesting in a response.
pub(crate) fn item_value(item: &Item) -> Value {
    serde_json::to_value(ItemAsJson(item)).expect("items are plain data with string keys")
}

/// The API error for a write that the partition refused.
pub(crate) fn refused_write(e: WriteRejection, show_old: bool) -> ApiError {
    match e {
        WriteRejection::ConditionFailed { old } => {
            let error = ApiError::dynamodb(
                "ConditionalCheckFailedException",
                "The conditional request failed",
            );
            match old.filter(|_| show_old) {
                Some(old) => error.with("Item", item_value(&old)),
                None => error,
            }
        }
        WriteRejection::Validation(words) => ApiError::validation(words),
        WriteRejection::Conflict => ApiError::dynamodb(
            "TransactionConflictException",
            "Transaction is ongoing for the item",
        ),
        WriteRejection::ReplicatedConflict => ApiError::dynamodb(
            "ReplicatedWriteConflictException",
            "One or more items in this request are being modified by a request in another Region.",
        ),
        WriteRejection::CollectionFull => ApiError::dynamodb(
            "ItemCollectionSizeLimitExceededException",
            "Collection size exceeded.",
        ),
        WriteRejection::Failed(why) => ApiError::internal(why),
    }
}

impl From<PartitionCallError> for ApiError {
    fn from(e: PartitionCallError) -> ApiError {
        match e {
            PartitionCallError::Gone => ApiError::no_table(),
            PartitionCallError::Catalog(e) => e.into(),
            PartitionCallError::Invalid(words) => ApiError::validation(words),
            other @ (PartitionCallError::Moved
            | PartitionCallError::Unavailable(_)
            | PartitionCallError::Unknown(_)) => ApiError::internal(other.to_string()),
        }
    }
}

/// `ItemCollectionMetrics`: the key, and the range of whole gigabytes that the size lies in.
pub(crate) fn collection_metrics(hash_key: &Item, bytes: u64) -> Value {
    const GIGABYTE: u64 = 1 << 30;
    let lower = bytes / GIGABYTE;
    json!({
        "ItemCollectionKey": item_value(hash_key),
        "SizeEstimateRangeGB": [float(lower), float(lower + 1)],
    })
}

fn float(whole: u64) -> f64 {
    // The cast is exact: an item collection has at most ten gigabytes.
    #[allow(clippy::cast_precision_loss)]
    let float = whole as f64;
    float
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_joined_with_the_other_fields() {
        let items = vec![EncodedItem::from(&Item::new()); 2];
        let text = |others: Value| {
            let body = body_with("Items", |out| write_items(&items, out), &others);
            String::from_utf8(body.unwrap()).unwrap()
        };
        assert_eq!(text(json!({})), r#"{"Items":[{},{}]}"#);
        assert_eq!(text(json!({"Count": 2})), r#"{"Items":[{},{}],"Count":2}"#);
    }
}
