//! The handlers of `PutItem`, `DeleteItem` and `UpdateItem`.

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use quorate_dynamo_lang::json::WireItem;
use quorate_dynamo_lang::{
    Condition, ConditionParameterKind, ITEM_BYTES_MAX, Item, KeySchema, ParsedUpdate, Placeholders,
    check_name, item_bytes,
};
use quorate_dynamo_store::{ItemWriteResponse, WriteOp};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::{CapacityDetailLevel, CapacityUnits, ConsumedCapacity};
use crate::api::items::read_source::check_paths;
use crate::api::items::request_bodies::{SingleItemWriteInput, read};
use crate::api::items::response::{body, collection_metrics, refused_write};
use crate::api::items::{admission, legacy_parameters, table_independent_validation, table_lookup};
use crate::messages::{PartitionResponse, PartitionRpcOperation};
use crate::model::{IndexNumber, TableRecord};
use crate::routing::PartitionCallError;

/// The kind of a single-item write: put, delete, update, or a transaction's condition check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ItemWriteKind {
    Put,
    Delete,
    Update,
    Check,
}

/// The item attributes that the request parameter `ReturnValues` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReturnValuesOption {
    None,
    AllOld,
    UpdatedOld,
    AllNew,
    UpdatedNew,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct WriteItemOutput {
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<WireItem>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    item_collection_metrics: Option<Value>,
}

pub(crate) async fn put_item(
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    write_item(context, body, ItemWriteKind::Put).await
}

pub(crate) async fn delete_item(
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    write_item(context, body, ItemWriteKind::Delete).await
}

pub(crate) async fn update_item(
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    write_item(context, body, ItemWriteKind::Update).await
}

async fn write_item(
    context: &RequestContext<'_>,
    bytes: &Bytes,
    verb: ItemWriteKind,
) -> Result<Vec<u8>, ApiError> {
    let mut input: SingleItemWriteInput = read(bytes)?;
    table_independent_validation::write(&input, verb == ItemWriteKind::Put)?;
    let text = input.table_name.take();
    let name = table_independent_validation::table_name(context, text.as_deref())?;
    let returned = returned(verb, input.return_values.as_deref())?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let metrics = input.return_item_collection_metrics.as_deref() == Some("SIZE");
    let show_old = input.return_values_on_condition_check_failure.as_deref() == Some("ALL_OLD");
    let request = write_op(verb, input)?;
    let table = table_lookup::table(context, name)?;
    let record = &table.table.record;
    let schema = record.schema();
    check_against(record, &schema, &request)?;
    check_request_size(&request)?;
    let key = schema.key_of(request.key());
    let to = table_lookup::of_key(name, &schema, &key)?;
    let admitted = admission::write(context, &table, &request).await?;
    let wants_images = returned != ReturnValuesOption::None;
    let op = PartitionRpcOperation::Write {
        write: Box::new(request),
        images: wants_images,
    };
    let answer = context.region.calls.write(&to.into(), op).await?;
    admission::count_failed_condition(context, record, &answer);
    let answer = match answer {
        PartitionResponse::Wrote(answer) => *answer,
        PartitionResponse::NotWritten(e) => return Err(refused_write(e, show_old)),
        _ => {
            return Err(PartitionCallError::unexpected().into());
        }
    };
    let consumed = consumed(record, &answer);
    admitted.settle_write(context, record, &consumed);
    let collection = answer.collection_bytes.filter(|_| metrics);
    Ok(body(&WriteItemOutput {
        consumed_capacity: consumed.json(name, report, None),
        item_collection_metrics: collection.map(|bytes| {
            let hash: Item = key
                .into_iter()
                .filter(|(name, _)| *name == schema.hash[0].0)
                .collect();
            collection_metrics(&hash, bytes)
        }),
        attributes: attributes(returned, answer).map(WireItem),
    }))
}

fn returned(verb: ItemWriteKind, text: Option<&str>) -> Result<ReturnValuesOption, ApiError> {
    let returned = match text {
        Some("ALL_OLD") => ReturnValuesOption::AllOld,
        Some("UPDATED_OLD") => ReturnValuesOption::UpdatedOld,
        Some("ALL_NEW") => ReturnValuesOption::AllNew,
        Some("UPDATED_NEW") => ReturnValuesOption::UpdatedNew,
        _ => ReturnValuesOption::None,
    };
    let fits = verb == ItemWriteKind::Update
        || matches!(
            returned,
            ReturnValuesOption::None | ReturnValuesOption::AllOld
        );
    if fits {
        Ok(returned)
    } else {
        Err(ApiError::validation(
            "ReturnValues can only be ALL_OLD or NONE",
        ))
    }
}

fn attributes(returned: ReturnValuesOption, answer: ItemWriteResponse) -> Option<Item> {
    match returned {
        ReturnValuesOption::None => None,
        ReturnValuesOption::AllOld => answer.old,
        ReturnValuesOption::AllNew => answer.new,
        ReturnValuesOption::UpdatedOld => answer.updated_old,
        ReturnValuesOption::UpdatedNew => answer.updated_new,
    }
    .filter(|item| !item.is_empty())
}

/// The request's write operation, with its expressions parsed.
pub(crate) fn write_op(
    verb: ItemWriteKind,
    mut input: SingleItemWriteInput,
) -> Result<WriteOp, ApiError> {
    legacy_parameters::check_write(&input, verb == ItemWriteKind::Update)?;
    let names = input.expression_attribute_names.take();
    let values = input.expression_attribute_values.take().map(|v| v.0);
    let mut placeholders = Placeholders::new(names, values)?;
    let update = match (&input.update_expression, verb) {
        (Some(text), ItemWriteKind::Update) => Some(ParsedUpdate::parse(text, &mut placeholders)?),
        (_, ItemWriteKind::Update) => {
            Some(legacy_parameters::update(input.attribute_updates.take())?)
        }
        _ => None,
    };
    let condition = match &input.condition_expression {
        Some(text) => Some(Condition::parse(
            ConditionParameterKind::Condition,
            text,
            &mut placeholders,
        )?),
        None => legacy_parameters::expected(
            input.expected.take(),
            input.conditional_operator.as_deref(),
        )?,
    };
    placeholders.all_used()?;
    let key = input.key.take().unwrap_or_default().0;
    Ok(match (verb, update, condition) {
        (ItemWriteKind::Put, _, condition) => WriteOp::Put {
            item: input.item.take().unwrap_or_default().0,
            condition,
        },
        (_, Some(update), condition) => WriteOp::Update {
            key,
            update,
            condition,
        },
        (ItemWriteKind::Check, None, Some(condition)) => WriteOp::Check { key, condition },
        (_, None, condition) => WriteOp::Delete { key, condition },
    })
}

/// Rejects the whole transaction for empty key attributes or oversized items, before any action is evaluated. AWS does the same,
/// and reports other key errors as an action's cancellation reason.
pub(crate) fn check_values(
    record: &TableRecord,
    schema: &KeySchema,
    op: &WriteOp,
) -> Result<(), ApiError> {
    let WriteOp::Put { item, .. } = op else {
        return Ok(schema.check_filled(op.key())?);
    };
    schema.check_filled(item)?;
    for (name, index) in record.index_schemas() {
        index.check_indexed_filled(name, item)?;
    }
    check_item_size(item)
}

fn check_item_size(item: &Item) -> Result<(), ApiError> {
    if item_bytes(item) > ITEM_BYTES_MAX {
        return Err(ApiError::validation(
            "Item size has exceeded the maximum allowed size",
        ));
    }
    Ok(())
}

/// Validates a write against the table's key schemas.
pub(crate) fn check_against(
    record: &TableRecord,
    schema: &KeySchema,
    op: &WriteOp,
) -> Result<(), ApiError> {
    match op {
        WriteOp::Put { item, .. } | WriteOp::Restore { item } => {
            schema.check_item(item)?;
            item.keys().try_for_each(|name| check_name(name))?;
            for (name, index) in record.index_schemas() {
                index.check_indexed(name, item)?;
            }
            // Check the size here as well as in the partition: a batch is refused as a whole, before any of it is written.
            check_item_size(item)?;
        }
        WriteOp::Update { key, update, .. } => {
            schema.check_key(key)?;
            update.check_keys(schema.attributes().map(|(name, _)| name))?;
            check_paths(record, update.attributes())?;
        }
        WriteOp::Delete { key, .. } | WriteOp::Check { key, .. } | WriteOp::Expire { key, .. } => {
            schema.check_key(key)?;
        }
    }
    Ok(())
}

/// Checks the size of the values that an `UpdateItem` writes, before its condition is evaluated. Other operations have no such
/// check.
fn check_request_size(op: &WriteOp) -> Result<(), ApiError> {
    match op {
        WriteOp::Update { update, .. } if update.request_bytes() > ITEM_BYTES_MAX => Err(
            ApiError::validation("Item size to update has exceeded the maximum allowed size"),
        ),
        _ => Ok(()),
    }
}

/// The capacity that a write consumed.
pub(crate) fn consumed(record: &TableRecord, answer: &ItemWriteResponse) -> ConsumedCapacity {
    let bytes = answer.old_bytes.max(answer.new_bytes);
    let mut consumed = ConsumedCapacity::of_table(CapacityUnits::write(bytes as u64));
    for cost in &answer.index_units {
        let number = IndexNumber(cost.index);
        let units = CapacityUnits::whole(cost.units);
        if cost.local {
            let index = record.local_indexes.iter().find(|i| i.number == number);
            consumed
                .local
                .extend(index.map(|i| (i.name.clone(), units)));
        } else {
            let index = record.global_indexes.iter().find(|i| i.number == number);
            consumed
                .global
                .extend(index.map(|i| (i.name.clone(), units)));
        }
    }
    consumed
}
