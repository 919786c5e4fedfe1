//! `BatchGetItem`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Map, Value, json};
use tokio::task::JoinSet;

use quorate_dynamo_lang::{EncodedItem, Item, ItemDecodeError, Projection};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::batch_budget::BatchGetSizeBudget;
use crate::api::items::consumed_capacity::{CapacityDetailLevel, CapacityUnits, ConsumedCapacity};
use crate::api::items::get::{freshness, projection};
use crate::api::items::read_source::check_paths;
use crate::api::items::request_bodies::{BatchGetInput, BatchGetKeysInput, read};
use crate::api::items::response::{body, body_with, item_value, write_items};
use crate::api::items::{admission, table_independent_validation, table_lookup};
use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency};
use crate::model::IndexNumber;
use crate::routing::{PartitionCallError, TableHashPosition, TableRoute};

/// The most keys in one `BatchGetItem` request.
const KEYS_MAX: usize = 100;

/// The validated part of a `BatchGetItem` request that concerns one table.
struct BatchGetTableRequest {
    /// The table's name or ARN, exactly as in the request, since callers look up their items under it.
    name: String,
    route: Arc<TableRoute>,
    projection: Option<Projection>,
    freshness: ReadConsistency,
    keys: Vec<(Item, TableHashPosition)>,
    input: BatchGetKeysInput,
}

type KeyReadResult = Result<(Option<EncodedItem>, u64), PartitionCallError>;

pub(crate) async fn batch_get_item(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: BatchGetInput = read(bytes)?;
    table_independent_validation::batch_get(&input)?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let requested = input.request_items.unwrap_or_default();
    let count: usize = requested
        .values()
        .map(|t| t.keys.as_ref().map_or(0, Vec::len))
        .sum();
    if count > KEYS_MAX {
        return Err(ApiError::validation(
            "Too many items requested for the BatchGetItem call",
        ));
    }
    let mut parts = Vec::new();
    for (text, keys) in requested {
        parts.push(part(context, &text, keys)?);
    }
    let mut fetched = fetch_all(context, &parts).await?;
    let mut responses = Vec::new();
    let mut unprocessed = Map::new();
    let mut capacity = Vec::new();
    let mut space = BatchGetSizeBudget::new();
    for (at, part) in parts.iter().enumerate() {
        let of_part = fetched.remove(&at).unwrap_or_default();
        let taken = take(part, of_part, &mut space)?;
        responses.push((part.name.as_str(), taken.items));
        if !taken.left.is_empty() {
            unprocessed.insert(part.name.clone(), unprocessed_keys(&part.input, taken.left));
        }
        capacity.extend(taken.consumed.json(&part.name, report, None));
    }
    let mut answer = Map::new();
    answer.insert(String::from("UnprocessedKeys"), Value::Object(unprocessed));
    if report != CapacityDetailLevel::None {
        answer.insert(String::from("ConsumedCapacity"), Value::Array(capacity));
    }
    body_with("Responses", |out| write_tables(&responses, out), &answer)
}

/// Appends a JSON object with each table's items.
fn write_tables(
    tables: &[(&str, Vec<EncodedItem>)],
    out: &mut Vec<u8>,
) -> Result<(), ItemDecodeError> {
    out.push(b'{');
    for (index, (name, items)) in tables.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        out.extend(body(name));
        out.push(b':');
        write_items(items, out)?;
    }
    out.push(b'}');
    Ok(())
}

fn part(
    context: &RequestContext<'_>,
    text: &str,
    input: BatchGetKeysInput,
) -> Result<BatchGetTableRequest, ApiError> {
    let name = table_independent_validation::table_name(context, Some(text))?;
    let projection = projection(
        input.projection_expression.as_deref(),
        input.attributes_to_get.as_deref(),
        &input.expression_attribute_names,
    )?;
    let table = table_lookup::table(context, name)?;
    let schema = table.table.record.schema();
    check_paths(
        &table.table.record,
        projection.iter().flat_map(Projection::paths),
    )?;
    let mut keys: Vec<(Item, TableHashPosition)> = Vec::new();
    for key in input.keys.iter().flatten() {
        schema.check_key(&key.0)?;
        if keys.iter().any(|(earlier, _)| *earlier == key.0) {
            return Err(duplicates());
        }
        keys.push((key.0.clone(), table_lookup::of_key(name, &schema, &key.0)?));
    }
    Ok(BatchGetTableRequest {
        name: text.to_owned(),
        route: table,
        projection,
        freshness: freshness(input.consistent_read),
        keys,
        input,
    })
}

/// The refusal of a batch that names an item twice.
pub(crate) fn duplicates() -> ApiError {
    ApiError::validation("Provided list of item keys contains duplicates")
}

/// Reads all keys concurrently. Returns the results by table, in the order of the keys.
async fn fetch_all(
    context: &RequestContext<'_>,
    parts: &[BatchGetTableRequest],
) -> Result<BTreeMap<usize, Vec<KeyReadResult>>, ApiError> {
    let mut under_way = JoinSet::new();
    let mut refused = None;
    let mut fetched: BTreeMap<usize, Vec<KeyReadResult>> = BTreeMap::new();
    for (at, part) in parts.iter().enumerate() {
        let waiting = || Err(PartitionCallError::Unavailable(String::new()));
        fetched.insert(at, part.keys.iter().map(|_| waiting()).collect());
        let strong = part.freshness == ReadConsistency::Strong;
        for (place, (key, to)) in part.keys.iter().enumerate() {
            let admitted =
                admission::read(context, &part.route, IndexNumber::TABLE, strong, |name| {
                    key.get(name)
                })
                .await;
            let admitted = match admitted {
                Ok(admitted) => admitted,
                Err(e) if admission::is_throttled(&e) => {
                    refused = Some(e);
                    continue;
                }
                Err(e) => return Err(e),
            };
            let calls = context.region.calls.clone();
            let to = to.clone();
            let freshness = part.freshness;
            let op = PartitionRpcOperation::Get {
                key: key.clone(),
                projection: part.projection.clone(),
                freshness,
            };
            under_way.spawn(async move {
                let answer = calls.read(&to.into(), freshness, op).await;
                (at, place, admitted, answer)
            });
        }
    }
    // A batch response lists the keys that were throttled as unprocessed. If all were throttled, AWS returns the error instead.
    if let (true, Some(e)) = (under_way.is_empty(), refused) {
        return Err(e);
    }
    while let Some(joined) = under_way.join_next().await {
        let (at, place, admitted, answer) =
            joined.map_err(|_| ApiError::internal("A read in the batch was interrupted"))?;
        let found = answer.map(|answer| match answer {
            PartitionResponse::Item { item, bytes, .. } => (item, bytes),
            _ => (None, 0),
        });
        if let Ok((_, bytes)) = &found {
            let strong = parts[at].freshness == ReadConsistency::Strong;
            admitted.settle_read(context, CapacityUnits::read(*bytes, strong));
        }
        if let Some(slot) = fetched.get_mut(&at).and_then(|part| part.get_mut(place)) {
            *slot = found;
        }
    }
    Ok(fetched)
}

/// One table's part of a `BatchGetItem` response: its items, unprocessed keys and consumed capacity.
#[derive(Default)]
struct BatchGetTableResponse {
    items: Vec<EncodedItem>,
    left: Vec<Item>,
    consumed: ConsumedCapacity,
}

fn take(
    part: &BatchGetTableRequest,
    fetched: Vec<KeyReadResult>,
    space: &mut BatchGetSizeBudget,
) -> Result<BatchGetTableResponse, ApiError> {
    let mut taken = BatchGetTableResponse::default();
    for ((key, to), found) in part.keys.iter().zip(fetched) {
        match found {
            Ok((item, bytes)) if space.take(&part.route, to, bytes) => {
                let units = CapacityUnits::read(bytes, part.freshness == ReadConsistency::Strong);
                taken.consumed.add(&ConsumedCapacity::of_table(units));
                taken.items.extend(item);
            }
            Ok(_) | Err(PartitionCallError::Unavailable(_) | PartitionCallError::Unknown(_)) => {
                taken.left.push(key.clone());
            }
            Err(e) => return Err(e.into()),
        }
    }
    Ok(taken)
}

/// A table's entry in `UnprocessedKeys`: its request, with the remaining keys.
fn unprocessed_keys(requested: &BatchGetKeysInput, left: Vec<Item>) -> Value {
    let mut part = Map::new();
    part.insert(String::from("Keys"), left.iter().map(item_value).collect());
    if let Some(consistent) = requested.consistent_read {
        part.insert(String::from("ConsistentRead"), json!(consistent));
    }
    if let Some(text) = &requested.projection_expression {
        part.insert(String::from("ProjectionExpression"), json!(text));
    }
    if let Some(names) = &requested.expression_attribute_names {
        part.insert(String::from("ExpressionAttributeNames"), json!(names));
    }
    if let Some(attributes) = &requested.attributes_to_get {
        part.insert(String::from("AttributesToGet"), json!(attributes));
    }
    Value::Object(part)
}
