//! `ListStreams` and `DescribeStream`.

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::Stored;
use quorate_dynamo_store::Shard;

use crate::api::constraints::{Fields, below_table, required};
use crate::api::context::Context;
use crate::api::error::ApiError;
use crate::api::shown::{page, present, seconds};
use crate::api::streams::names::{label, sequence_name, shard_name, stream_arn, view_name};
use crate::api::tables::key_schema;
use crate::model::{Stream, TableRecord, TableStatus};

const PAGE_MAX: usize = 100;

pub(super) fn not_found(what: impl std::fmt::Display) -> ApiError {
    ApiError::dynamodb(
        "ResourceNotFoundException",
        format!("Requested resource not found: {what}"),
    )
}

/// The stream that an ARN names, with its table.
pub(super) async fn find(
    context: &Context<'_>,
    arn: &str,
) -> Result<(Stored<TableRecord>, Stream), ApiError> {
    let (name, wanted) = below_table(context, arn, "stream")
        .ok_or_else(|| ApiError::validation("Invalid StreamArn"))?;
    let found = context
        .catalog()
        .read::<TableRecord>(name)
        .await?
        .and_then(|table| {
            let stream = *table
                .record
                .taps
                .streams()
                .iter()
                .find(|stream| label(stream) == wanted)?;
            Some((table, stream))
        });
    found.ok_or_else(|| not_found(format_args!("Stream: {arn} not found")))
}

pub(super) async fn list(context: &Context<'_>, fields: &Fields<'_>) -> Result<Value, ApiError> {
    let name = fields.table(context, "TableName")?;
    let (limit, after) = (
        fields.count("Limit", PAGE_MAX)?,
        fields.string("ExclusiveStartStreamArn")?,
    );
    fields.all_known()?;
    let tables = match name {
        Some(name) => vec![context.table(name).await?],
        None => context.catalog().list().await?,
    };
    let streams = tables.iter().flat_map(|table| {
        table.record.taps.streams().iter().map(|stream| {
            let arn = stream_arn(context, &table.id, stream);
            let shown =
                json!({ "StreamArn": arn, "StreamLabel": label(stream), "TableName": table.id });
            (arn, shown)
        })
    });
    let (streams, last) = page(streams, after, limit);
    Ok(present(
        json!({ "Streams": streams, "LastEvaluatedStreamArn": last }),
    ))
}

pub(super) async fn describe(
    context: &Context<'_>,
    fields: &Fields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("StreamArn")?;
    let (limit, after) = (
        fields.count("Limit", PAGE_MAX)?,
        fields.string("ExclusiveStartShardId")?,
    );
    let mut parent = None;
    if let Some(filter) = fields.structure("ShardFilter", "ShardFilter")? {
        required("Type", filter.choice("Type", &["CHILD_SHARDS"])?)?;
        parent = Some(filter.text("ShardId")?);
    }
    fields.all_known()?;
    let (
        Stored {
            id: name,
            record: table,
            ..
        },
        stream,
    ) = find(context, arn).await?;
    let (status, extents) = match (table.status, stream.ended_at) {
        (TableStatus::Creating, _) => ("ENABLING", Vec::new()),
        (TableStatus::Deleting, _) => ("DISABLING", Vec::new()),
        (_, ended) => (
            ended.map_or("ENABLED", |_| "DISABLED"),
            context.region.calls.extents(&name, &table, None).await?,
        ),
    };
    let shards = extents
        .iter()
        .flat_map(|extent| &extent.log.shards)
        .filter(|shard| shard.tap == stream.tap);
    let shards = shards
        .filter(|shard| parent.is_none() || shard.parent.map(shard_name).as_deref() == parent);
    let (shards, last) = page(
        shards.map(|shard| (shard_name(shard.id), shown(shard))),
        after,
        limit,
    );
    Ok(present(json!({ "StreamDescription": {
        "StreamArn": arn,
        "StreamLabel": label(&stream),
        "StreamStatus": status,
        "StreamViewType": view_name(stream.view),
        "CreationRequestDateTime": seconds(UnixMillis(stream.tap.0)),
        "TableName": name,
        "KeySchema": key_schema(&table.keys),
        "Shards": shards,
        "LastEvaluatedShardId": last,
    } })))
}

fn shown(shard: &Shard) -> Value {
    json!({
        "ShardId": shard_name(shard.id),
        "ParentShardId": shard.parent.map(shard_name),
        "SequenceNumberRange": {
            "StartingSequenceNumber": sequence_name(shard.id, shard.first),
            "EndingSequenceNumber": shard.last.map(|last| sequence_name(shard.id, last)),
        },
    })
}
