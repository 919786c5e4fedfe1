//! `ListStreams` and `DescribeStream`.

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_dynamo_store::{ChangeLogReadView, StreamShard};

use crate::api::constraints::{JsonFields, required, split_subresource_arn};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::response_format::{page, present, seconds};
use crate::api::streams::identifiers::{label, sequence_name, shard_name, stream_arn, view_name};
use crate::api::tables::key_schema;
use crate::model::{TableRecord, TableStatus, TableStream, name_of};
use crate::routing::PartitionCallError;

const PAGE_MAX: usize = 100;

pub(super) fn not_found(what: impl std::fmt::Display) -> ApiError {
    ApiError::dynamodb(
        "ResourceNotFoundException",
        format!("Requested resource not found: {what}"),
    )
}

/// The stream that an ARN names, with its table.
pub(super) async fn find(
    context: &RequestContext<'_>,
    arn: &str,
) -> Result<(StoredRecord<TableRecord>, TableStream), ApiError> {
    let (name, wanted) = split_subresource_arn(context, arn, "stream")
        .ok_or_else(|| ApiError::validation("Invalid StreamArn"))?;
    let found = find_by(context, name, |stream| label(stream) == wanted).await?;
    found.ok_or_else(|| not_found(format_args!("Stream: {arn} not found")))
}

/// Finds a stream of the table with this catalog id, or of a deleted table of the same name.
pub(super) async fn find_by(
    context: &RequestContext<'_>,
    id: &str,
    is_wanted: impl Fn(&&TableStream) -> bool,
) -> Result<Option<(StoredRecord<TableRecord>, TableStream)>, ApiError> {
    let with_stream = |table: StoredRecord<TableRecord>| {
        let taps = &table.record.taps;
        let is_visible =
            |stream: &&TableStream| context.is_internal() || taps.streams().contains(stream);
        let stream = *taps.all_streams().filter(is_visible).find(&is_wanted)?;
        Some((table, stream))
    };
    // Stream readers treat "not found" as the end of a shard, so confirm it by a quorum read: the local view may be stale.
    if let Some(found) = context.catalog().read(id).await?.and_then(with_stream) {
        return Ok(Some(found));
    }
    let tables = context.catalog().list::<TableRecord>().await?.into_iter();
    Ok(tables
        .filter(|table| name_of(&table.id) == id)
        .find_map(with_stream))
}

pub(super) async fn list(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let name = fields.table(context, "TableName")?;
    let limit = fields.count("Limit", PAGE_MAX)?;
    let after = fields.string("ExclusiveStartStreamArn")?;
    fields.all_known()?;
    let mut tables = context.catalog().list::<TableRecord>().await?;
    if let Some(name) = name {
        tables.retain(|table| name_of(&table.id) == name);
        if tables.is_empty() {
            return Err(ApiError::table_not_found(name));
        }
    }
    let streams = tables.iter().flat_map(|table| {
        table.record.taps.streams().iter().map(|stream| {
            let name = name_of(&table.id);
            let arn = stream_arn(context, name, stream);
            let view = json!({ "StreamArn": arn, "StreamLabel": label(stream), "TableName": name });
            (arn, view)
        })
    });
    let (streams, last) = page(streams, after, limit);
    Ok(present(
        json!({ "Streams": streams, "LastEvaluatedStreamArn": last }),
    ))
}

pub(super) async fn describe(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("StreamArn")?;
    let limit = fields.count("Limit", PAGE_MAX)?;
    let after = fields.string("ExclusiveStartShardId")?;
    let mut parent = None;
    if let Some(filter) = fields.structure("ShardFilter", "ShardFilter")? {
        required("Type", filter.choice("Type", &["CHILD_SHARDS"])?)?;
        parent = Some(filter.text("ShardId")?);
    }
    fields.all_known()?;
    let (table, stream, extents) = with_extents(context, arn).await?;
    let status = match (table.record.status, stream.ended_at) {
        (TableStatus::Creating, _) => "ENABLING",
        (_, Some(_)) => "DISABLED",
        (TableStatus::Deleting, None) => "DISABLING",
        (_, None) => "ENABLED",
    };
    let shards = extents
        .iter()
        .flat_map(|extent| &extent.log.shards)
        .filter(|shard| shard.tap == stream.tap);
    let shards = shards
        .filter(|shard| parent.is_none() || shard.parent.map(shard_name).as_deref() == parent);
    let (shards, last) = page(
        shards.map(|shard| (shard_name(shard.id), shard_view(shard))),
        after,
        limit,
    );
    Ok(present(json!({ "StreamDescription": {
        "StreamArn": arn,
        "StreamLabel": label(&stream),
        "StreamStatus": status,
        "StreamViewType": view_name(stream.view),
        "CreationRequestDateTime": seconds(UnixMillis(stream.tap.0)),
        "TableName": name_of(&table.id),
        "KeySchema": key_schema(&table.record.keys),
        "Shards": shards,
        "LastEvaluatedShardId": last,
    } })))
}

/// The stream that an ARN names, with its table and the extent of each partition's change log.
async fn with_extents(
    context: &RequestContext<'_>,
    arn: &str,
) -> Result<
    (
        StoredRecord<TableRecord>,
        TableStream,
        Vec<ChangeLogReadView>,
    ),
    ApiError,
> {
    let mut is_first = true;
    loop {
        let (table, stream) = find(context, arn).await?;
        let extents = match table.record.status {
            TableStatus::Creating => Ok(Vec::new()),
            _ => {
                context
                    .region
                    .calls
                    .extents(&table.id, &table.record, None)
                    .await
            }
        };
        match extents {
            // The table was deleted meanwhile, which moved its record to another catalog id. Look the stream up once more.
            Err(PartitionCallError::Gone) if is_first => is_first = false,
            extents => return Ok((table, stream, extents?)),
        }
    }
}

fn shard_view(shard: &StreamShard) -> Value {
    json!({
        "ShardId": shard_name(shard.id),
        "ParentShardId": shard.parent.map(shard_name),
        "SequenceNumberRange": {
            "StartingSequenceNumber": sequence_name(shard.id, shard.first),
            "EndingSequenceNumber": shard.last.map(|last| sequence_name(shard.id, last)),
        },
    })
}
