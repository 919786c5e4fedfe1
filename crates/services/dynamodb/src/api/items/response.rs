//! The responses of operations on items.

use serde::Serialize;
use serde_json::{Value, json};

use quorate_dynamo_lang::Item;
use quorate_dynamo_lang::json::ItemAsJson;

use crate::api::error::ApiError;
use crate::messages::WriteRejection;
use crate::routing::PartitionCallError;

/// Serializes a response as JSON.
pub(crate) fn body<T: Serialize>(answer: &T) -> Vec<u8> {
    serde_json::to_vec(answer).expect("answers are plain data with string keys")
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
