//! `TransactGetItems`: a consistent snapshot of several items.
//!
//! All items are read twice. A version that is the same both times was current throughout the interval between the two rounds.
//! Strong reads wait for transactions that lock an item, so no transaction is seen in part.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::task::JoinSet;

use quorate_dynamo_lang::json::WireItem;
use quorate_dynamo_lang::{Item, KeySchema, Projection};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::cancellation::{cancel_for, cancelled_because};
use crate::api::items::consumed_capacity::{
    CapacityDetailLevel, CapacityKind, CapacityUnits, ConsumedCapacity,
};
use crate::api::items::get::projection;
use crate::api::items::read_source::check_paths;
use crate::api::items::request_bodies::{
    GetItemInput, TransactGetInput, TransactGetItemInput, read,
};
use crate::api::items::response::body;
use crate::api::items::{admission, table_independent_validation, table_lookup};
use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency};
use crate::model::IndexNumber;
use crate::routing::{PartitionCallError, TableHashPosition};

/// The most times that `TransactGetItems` reads its items. It needs two equal reads in a row, and retries when an item changed in
/// between.
const ROUNDS_MAX: usize = 8;
/// The pause before a transactional read rereads its items, after one of them changed.
const PAUSE: Duration = Duration::from_millis(5);
/// The most bytes of items in one response.
const ANSWER_BYTES_MAX: u64 = 4 * 1024 * 1024;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TransactGetOutput {
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Vec<Value>>,
    responses: Vec<TransactGetItemResponse>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TransactGetItemResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<WireItem>,
}

/// One item that a `TransactGetItems` request asks for.
#[derive(Debug, Clone)]
pub(crate) struct PlannedTransactGet {
    pub(crate) position: TableHashPosition,
    pub(crate) key: Item,
    pub(crate) projection: Option<Projection>,
}

/// One item that `TransactGetItems` has read, with its size and version.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TransactGetItemResult {
    pub(crate) item: Option<Item>,
    pub(crate) bytes: u64,
    version: u64,
}

pub(crate) async fn transact_get_items(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: TransactGetInput = read(bytes)?;
    table_independent_validation::transact_get(&input)?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let wanted = plan(context, input.transact_items.unwrap_or_default())?;
    check_distinct(&wanted)?;
    let found = snapshot(context, &wanted).await?;
    let mut by_table: BTreeMap<&str, ConsumedCapacity> = BTreeMap::new();
    for (one, found) in wanted.iter().zip(&found) {
        let cost = ConsumedCapacity::of_table(CapacityUnits::read(found.bytes, true)).doubled();
        by_table.entry(&one.position.table).or_default().add(&cost);
    }
    let consumed = by_table
        .into_iter()
        .filter_map(|(name, consumed)| consumed.json(name, report, Some(CapacityKind::Read)))
        .collect();
    let responses = wanted.iter().zip(&found).map(|(one, found)| {
        let item = found.item.as_ref().map(|item| match &one.projection {
            Some(projection) => projection.project(item),
            None => item.clone(),
        });
        TransactGetItemResponse {
            // Omit an item whose projection is empty. GetItem, in contrast, returns an empty item.
            item: item.filter(|item| !item.is_empty()).map(WireItem),
        }
    });
    Ok(body(&TransactGetOutput {
        consumed_capacity: (report != CapacityDetailLevel::None).then_some(consumed),
        responses: responses.collect(),
    }))
}

/// Checks that no item is requested twice.
pub(crate) fn check_distinct(wanted: &[PlannedTransactGet]) -> Result<(), ApiError> {
    for (at, one) in wanted.iter().enumerate() {
        let same = |other: &PlannedTransactGet| {
            other.position.table == one.position.table && other.key == one.key
        };
        if wanted[..at].iter().any(same) {
            return Err(ApiError::validation(
                "Transaction request cannot include multiple operations on one item",
            ));
        }
    }
    Ok(())
}

/// Plans the reads of a `TransactGetItems` request. It validates in AWS's order: expressions, then tables, then empty key
/// attributes. A key that does not match its table's schema cancels the transaction.
fn plan(
    context: &RequestContext<'_>,
    items: Vec<TransactGetItemInput>,
) -> Result<Vec<PlannedTransactGet>, ApiError> {
    let gets: Vec<GetItemInput> = items.into_iter().flat_map(|item| item.get).collect();
    let mut requested = Vec::with_capacity(gets.len());
    for get in &gets {
        let projection = projection(
            get.projection_expression.as_deref(),
            None,
            &get.expression_attribute_names,
        )?;
        let name = table_independent_validation::table_name(context, get.table_name.as_deref())?;
        requested.push((name, projection));
    }
    let schemas = requested
        .iter()
        .map(|(name, projection)| {
            let table = table_lookup::table(context, name)?;
            check_paths(
                &table.table.record,
                projection.iter().flat_map(Projection::paths),
            )?;
            Ok(table.table.record.schema())
        })
        .collect::<Result<Vec<KeySchema>, ApiError>>()?;
    let keys = gets.iter().map(|get| get.key.clone().unwrap_or_default().0);
    let keys: Vec<Item> = keys.collect();
    for (schema, key) in schemas.iter().zip(&keys) {
        schema.check_filled(key)?;
    }
    let fits = schemas.iter().zip(&keys);
    let reasons = fits.map(|(schema, key)| schema.check_key(key).err().map(ApiError::from));
    cancel_for(&reasons.collect())?;
    let mut wanted = Vec::with_capacity(keys.len());
    for (((name, projection), schema), key) in requested.into_iter().zip(&schemas).zip(keys) {
        wanted.push(PlannedTransactGet {
            position: table_lookup::of_key(name, schema, &key)?,
            key,
            projection,
        });
    }
    Ok(wanted)
}

/// Reads a consistent snapshot of the items.
///
/// # Errors
/// `TransactionCanceledException` when they keep changing.
pub(crate) async fn snapshot(
    context: &RequestContext<'_>,
    wanted: &[PlannedTransactGet],
) -> Result<Vec<TransactGetItemResult>, ApiError> {
    let tables = wanted.iter();
    let tables = tables.map(|one| table_lookup::table(context, &one.position.table));
    let tables = tables.collect::<Result<Vec<_>, _>>()?;
    let requested = (0..wanted.len()).map(|at| {
        admission::read(
            context,
            &tables[at],
            IndexNumber::TABLE,
            true,
            move |name| wanted[at].key.get(name),
        )
    });
    let admitted = admission::all(context, requested).await?;
    let found = unchanged(context, wanted).await?;
    for (admitted, found) in admitted.into_iter().zip(&found) {
        let units = CapacityUnits::read(found.bytes, true);
        admitted.settle_read(context, units.plus(units));
    }
    Ok(found)
}

async fn unchanged(
    context: &RequestContext<'_>,
    wanted: &[PlannedTransactGet],
) -> Result<Vec<TransactGetItemResult>, ApiError> {
    let mut before = read_all(context, wanted).await?;
    for _ in 1..ROUNDS_MAX {
        let after = read_all(context, wanted).await?;
        let bytes: u64 = after.iter().map(|found| found.bytes).sum();
        if bytes > ANSWER_BYTES_MAX {
            return Err(ApiError::validation(
                "Collection of item sizes in the transaction exceeds the limit of 4 MB",
            ));
        }
        let same = before
            .iter()
            .zip(&after)
            .all(|(b, a)| b.version == a.version);
        if same {
            return Ok(after);
        }
        before = after;
        tokio::time::sleep(PAUSE).await;
    }
    let last = read_all(context, wanted).await?;
    let reasons = before.iter().zip(&last).map(|(b, a)| {
        if b == a {
            return ("None", Map::new());
        }
        let mut member = Map::new();
        let words = json!("Transaction is ongoing for the item");
        member.insert(String::from("Message"), words);
        ("TransactionConflict", member)
    });
    Err(cancelled_because(reasons))
}

async fn read_all(
    context: &RequestContext<'_>,
    wanted: &[PlannedTransactGet],
) -> Result<Vec<TransactGetItemResult>, ApiError> {
    let mut under_way = JoinSet::new();
    for (place, one) in wanted.iter().enumerate() {
        let calls = context.region.calls.clone();
        let to = one.position.clone().into();
        let op = PartitionRpcOperation::Get {
            key: one.key.clone(),
            projection: None,
            freshness: ReadConsistency::Strong,
        };
        under_way.spawn(async move { (place, calls.read(&to, ReadConsistency::Strong, op).await) });
    }
    let mut found: Vec<Option<TransactGetItemResult>> = vec![None; wanted.len()];
    while let Some(joined) = under_way.join_next().await {
        let (place, answer) =
            joined.map_err(|_| ApiError::internal("A read in the transaction was interrupted"))?;
        let PartitionResponse::Item {
            item,
            bytes,
            version,
        } = answer?
        else {
            return Err(PartitionCallError::unexpected().into());
        };
        found[place] = Some(TransactGetItemResult {
            item: item.map(|item| item.decode()).transpose()?,
            bytes,
            version,
        });
    }
    let all: Option<Vec<TransactGetItemResult>> = found.into_iter().collect();
    all.ok_or_else(|| ApiError::internal("A read of the transaction has no answer"))
}
