//! `GetShardIterator` and `GetRecords`.

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_dynamo_lang::{KeySchema, item_bytes};
use quorate_dynamo_store::{ChangePage, ChangeSequence, ItemChange, ShardId, StoreError};

use crate::api::constraints::{JsonFields, required};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::response::item_value;
use crate::api::streams::describe::{find, find_by, not_found};
use crate::api::streams::identifiers::{
    ShardIterator, sequence_name, sequence_of, shard_of, view_name,
};
use crate::api::usage_metrics::{RETURNED_BYTES, UsageMetricScope};
use crate::messages::{
    ChangeLogRequest, PartitionResponse, PartitionRpcOperation, ShardPage, ShardReadRequest,
    ShardStartPosition,
};
use crate::model::{PartitionNumber, PartitionRecord, TableRecord, TableStream};
use crate::routing::{PartitionCallError, PartitionRequestTarget};

const RECORDS_MAX: usize = 1_000;
const ITERATOR_TYPES: [&str; 5] = [
    "TRIM_HORIZON",
    "LATEST",
    "AT_SEQUENCE_NUMBER",
    "AFTER_SEQUENCE_NUMBER",
    "AT_TIMESTAMP",
];

fn no_shard() -> ApiError {
    not_found("Shard does not exist")
}

fn outside() -> ApiError {
    ApiError::validation("Invalid SequenceNumber: it does not belong to this shard")
}

pub(super) async fn iterator(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("StreamArn")?;
    let shard = fields.text("ShardId")?;
    let kind = required(
        "ShardIteratorType",
        fields.choice("ShardIteratorType", &ITERATOR_TYPES)?,
    )?;
    let number = fields.string("SequenceNumber")?;
    let since = fields.time("Timestamp")?;
    fields.all_known()?;
    let (table, stream) = find(context, arn).await?;
    let shard = shard_of(shard).ok_or_else(no_shard)?;
    let at = |number| sequence_of(shard, number).ok_or_else(outside);
    let start = match (kind, number, since) {
        ("TRIM_HORIZON", None, None) => ShardStartPosition::Oldest,
        ("LATEST", None, None) => ShardStartPosition::Latest,
        ("AT_SEQUENCE_NUMBER", Some(number), None) => ShardStartPosition::At(at(number)?),
        ("AFTER_SEQUENCE_NUMBER", Some(number), None) => ShardStartPosition::At(at(number)?.next()),
        ("AT_TIMESTAMP", None, Some(since)) if since <= UnixMillis::now() => {
            ShardStartPosition::Since(since)
        }
        ("AT_TIMESTAMP", None, Some(_)) => {
            return Err(ApiError::validation("Timestamp must not be in the future"));
        }
        _ => {
            return Err(ApiError::validation(
                "AT_SEQUENCE_NUMBER and AFTER_SEQUENCE_NUMBER need a SequenceNumber, and AT_TIMESTAMP a Timestamp; no other \
                 ShardIteratorType takes them",
            ));
        }
    };
    let (page, _) = read(
        context,
        &table.record,
        ShardReadRequest {
            tap: stream.tap,
            shard,
            start,
            limit: 0,
        },
    )
    .await?;
    let iterator = ShardIterator {
        table: table.id,
        tap: stream.tap,
        shard,
        next: page.next,
    };
    Ok(json!({ "ShardIterator": iterator.write(UnixMillis::now()) }))
}

pub(super) async fn records(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let text = fields.text("ShardIterator")?;
    let limit = fields.count("Limit", RECORDS_MAX)?;
    fields.all_known()?;
    let mut iterator = ShardIterator::read(text, UnixMillis::now())?;
    let tap = iterator.tap;
    let shard = iterator.shard;
    let found = find_by(context, &iterator.table, |stream| stream.tap == tap).await?;
    let (stored, stream) = found.ok_or_else(no_shard)?;
    let table = stored.record;
    iterator.table = stored.id;
    let (page, is_end) = read(
        context,
        &table,
        ShardReadRequest {
            tap,
            shard,
            start: ShardStartPosition::At(iterator.next),
            limit,
        },
    )
    .await?;
    let schema = table.schema();
    let records = page
        .changes
        .iter()
        .map(|(at, change)| record(context, (&stream, &schema), (shard, *at), change));
    let records: Result<Value, _> = records.collect();
    let mut answer = json!({});
    answer["Records"] = records.map_err(|error| ApiError::internal(error.to_string()))?;
    if !context.is_internal() {
        let sizes = answer["Records"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it["dynamodb"]["SizeBytes"].as_u64());
        for (metric, value) in [
            ("ReturnedRecordsCount", page.changes.len() as u64),
            (RETURNED_BYTES, sizes.sum()),
        ] {
            context.region.usage.count(
                UsageMetricScope::Stream(table.number, tap.0),
                metric,
                value as f64,
            );
        }
    }
    if !is_end {
        iterator.next = page.next;
        answer["NextShardIterator"] = json!(iterator.write(UnixMillis::now()));
    }
    Ok(answer)
}

/// A page of a shard, and whether the shard ends with it.
async fn read(
    context: &RequestContext<'_>,
    table: &TableRecord,
    request: ShardReadRequest,
) -> Result<(ChangePage, bool), ApiError> {
    context.require_key(table)?;
    let number = PartitionNumber(request.shard.partition.0);
    let partition = context
        .catalog()
        .view()
        .read::<PartitionRecord>(&number.record_id())?;
    if partition.is_none_or(|partition| partition.record.table != table.number) {
        return Err(no_shard());
    }
    match context
        .region
        .calls
        .send_idempotent(
            &PartitionRequestTarget::Partition(number),
            PartitionRpcOperation::Changes(ChangeLogRequest::Shard(request)),
        )
        .await?
    {
        PartitionResponse::Shard(ShardPage::Read { page, is_end }) => Ok((page, is_end)),
        PartitionResponse::Shard(ShardPage::Gone) => Err(no_shard()),
        PartitionResponse::Shard(ShardPage::Outside) => Err(outside()),
        PartitionResponse::Shard(ShardPage::Trimmed) => Err(ApiError::dynamodb(
            "TrimmedDataAccessException",
            "The operation attempted to read past the oldest stream record in a shard.",
        )),
        _ => Err(PartitionCallError::unexpected().into()),
    }
}

fn record(
    context: &RequestContext<'_>,
    (stream, schema): (&TableStream, &KeySchema),
    (shard, at): (ShardId, ChangeSequence),
    change: &ItemChange,
) -> Result<Value, StoreError> {
    let keys = change.keys(schema)?;
    let mut bytes = item_bytes(&keys);
    let mut record = json!({
        "eventID": format!("{:012x}{:08x}{:012x}", stream.tap.0, shard.partition.0, at.0),
        "eventName": match (&change.old, &change.new) {
            (None, _) => "INSERT",
            (_, None) => "REMOVE",
            _ => "MODIFY",
        },
        "eventVersion": "1.1",
        "eventSource": "aws:dynamodb",
        "awsRegion": context.region.name,
        "dynamodb": {
            "ApproximateCreationDateTime": change.stamp_ms / 1_000,
            "Keys": item_value(&keys),
            "SequenceNumber": sequence_name(shard, at),
            "StreamViewType": view_name(stream.view),
        },
    });
    for (name, image, is_wanted) in [
        ("OldImage", &change.old, stream.view.old),
        ("NewImage", &change.new, stream.view.new),
    ] {
        if let Some(image) = image.as_ref().filter(|_| is_wanted) {
            let item = image.item()?;
            bytes += item_bytes(&item);
            record["dynamodb"][name] = item_value(&item);
        }
    }
    record["dynamodb"]["SizeBytes"] = json!(bytes);
    if context.is_internal() {
        record["dynamodb"]["CreationMillis"] = json!(change.stamp_ms);
    }
    if change.by_service {
        record["userIdentity"] =
            json!({ "Type": "Service", "PrincipalId": "dynamodb.amazonaws.com" });
    }
    Ok(record)
}
