//! `GetItem`.

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use quorate_dynamo_lang::json::write_encoded_item;
use quorate_dynamo_lang::legacy::{
    ExpressionAndLegacyParameters, attributes_to_get, check_parameters,
};
use quorate_dynamo_lang::{EncodedItem, Item, Placeholders, Projection};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::{CapacityDetailLevel, CapacityUnits, ConsumedCapacity};
use crate::api::items::read_source::check_paths;
use crate::api::items::request_bodies::{AttributeNamePlaceholders, GetItemInput, read};
use crate::api::items::response::{body, body_with};
use crate::api::items::{admission, table_independent_validation, table_lookup};
use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency};
use crate::model::IndexNumber;
use crate::routing::{PartitionCallError, TableHashPosition};

/// The response without its `Item`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct GetItemOutput {
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Value>,
}

pub(crate) async fn get_item(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: GetItemInput = match context.call.decoded.take() {
        Some(input) => *input,
        None => read(bytes)?,
    };
    table_independent_validation::get(&input)?;
    let name = table_independent_validation::table_name(context, input.table_name.as_deref())?;
    let projection = projection(
        input.projection_expression.as_deref(),
        input.attributes_to_get.as_deref(),
        &input.expression_attribute_names,
    )?;
    let key = input.key.unwrap_or_default().0;
    let table = table_lookup::table(context, name)?;
    let schema = table.table.record.schema();
    schema.check_key(&key)?;
    check_paths(
        &table.table.record,
        projection.iter().flat_map(Projection::paths),
    )?;
    let freshness = freshness(input.consistent_read);
    let strong = freshness == ReadConsistency::Strong;
    let admitted = admission::read(context, &table, IndexNumber::TABLE, strong, |name| {
        key.get(name)
    })
    .await?;
    let found = fetch_encoded(
        context,
        table_lookup::of_key(name, &schema, &key)?,
        key,
        projection,
        freshness,
    );
    let (item, size) = found.await?;
    let units = CapacityUnits::read(size, strong);
    admitted.settle_read(context, units);
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let others = GetItemOutput {
        consumed_capacity: ConsumedCapacity::of_table(units).json(name, report, None),
    };
    match item {
        Some(item) => body_with("Item", |out| write_encoded_item(&item, out), &others),
        None => Ok(body(&others)),
    }
}

/// The read consistency level that the request parameter `ConsistentRead` selects.
pub(crate) fn freshness(consistent: Option<bool>) -> ReadConsistency {
    if consistent == Some(true) {
        ReadConsistency::Strong
    } else {
        ReadConsistency::Eventual
    }
}

/// Reads one item; returns it with its whole size.
pub(crate) async fn fetch(
    context: &RequestContext<'_>,
    to: TableHashPosition,
    key: Item,
    freshness: ReadConsistency,
) -> Result<(Option<Item>, u64), ApiError> {
    let (item, bytes) = fetch_encoded(context, to, key, None, freshness).await?;
    Ok((item.map(|item| item.decode()).transpose()?, bytes))
}

async fn fetch_encoded(
    context: &RequestContext<'_>,
    to: TableHashPosition,
    key: Item,
    projection: Option<Projection>,
    freshness: ReadConsistency,
) -> Result<(Option<EncodedItem>, u64), ApiError> {
    let op = PartitionRpcOperation::Get {
        key,
        projection,
        freshness,
    };
    match context.region.calls.read(&to.into(), freshness, op).await? {
        PartitionResponse::Item { item, bytes, .. } => Ok((item, bytes)),
        _ => Err(PartitionCallError::unexpected().into()),
    }
}

/// The attributes that a read returns, from its projection expression or the legacy parameter.
pub(crate) fn projection(
    expression: Option<&str>,
    attributes: Option<&[String]>,
    names: &AttributeNamePlaceholders,
) -> Result<Option<Projection>, ApiError> {
    let given = |name, given: bool| given.then_some(name);
    let older: Vec<&str> = given("AttributesToGet", attributes.is_some())
        .into_iter()
        .collect();
    let newer: Vec<&str> = given("ProjectionExpression", expression.is_some())
        .into_iter()
        .collect();
    check_parameters(&ExpressionAndLegacyParameters {
        legacy: &older,
        expressions: &newer,
        names: names.is_some(),
        ..ExpressionAndLegacyParameters::default()
    })?;
    let mut placeholders = Placeholders::new(names.clone(), None)?;
    let projection = match (expression, attributes) {
        (Some(text), _) => Some(Projection::parse(text, &mut placeholders)?),
        (None, Some(attributes)) => Some(attributes_to_get(attributes)?),
        (None, None) => None,
    };
    placeholders.all_used()?;
    Ok(projection)
}
