//! The needs of operations on tables, backups and streams.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use quorate_base::Arn;
use quorate_wire::access::{Need, is_among, with_tagging};

use crate::api::context::Context;
use crate::api::error::ApiError;
use crate::api::items::input::read;
use crate::api::streams::iterated_stream;

const BODY_BYTES_MAX: usize = 1 << 20;

/// Operations, and the members that may name their resource. Without one it is `table/*`.
#[rustfmt::skip]
const RULES: &[(&str, &[&str])] = &[
    ("CreateTable DescribeTable UpdateTable DeleteTable UpdateTimeToLive DescribeTimeToLive CreateBackup", &["/TableName"]),
    ("DescribeContinuousBackups UpdateContinuousBackups", &["/TableName"]),
    ("DescribeTableReplicaAutoScaling UpdateTableReplicaAutoScaling", &["/TableName"]),
    ("TagResource UntagResource ListTagsOfResource PutResourcePolicy GetResourcePolicy DeleteResourcePolicy", &["/ResourceArn"]),
    ("DescribeBackup DeleteBackup RestoreTableFromBackup", &["/BackupArn"]),
    ("RestoreTableToPointInTime", &["/SourceTableName", "/SourceTableArn"]),
    ("ExportTableToPointInTime ListExports ListImports", &["/TableArn"]),
    ("ImportTable", &["/TableCreationParameters/TableName"]),
    ("DescribeExport", &["/ExportArn"]),
    ("DescribeImport", &["/ImportArn"]),
    ("CreateGlobalTable DescribeGlobalTable", &["/GlobalTableName"]),
    ("DescribeStream GetShardIterator", &["/StreamArn"]),
    ("GetRecords", &["/ShardIterator"]),
    ("ListTables ListBackups ListGlobalTables ListStreams DescribeLimits DescribeEndpoints", &[]),
];

pub(super) fn needs(context: &Context<'_>, body: &[u8]) -> Result<Vec<Need>, ApiError> {
    let action = context.operation;
    let Some((_, members)) = RULES.iter().find(|(actions, _)| is_among(action, actions)) else {
        return Ok(Vec::new());
    };
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::too_large());
    }
    let body: Value = read(body)?;
    let text = |pointer: &str| body.pointer(pointer).and_then(Value::as_str);
    let own = match members.iter().find_map(|member| text(member)) {
        Some(iterator) if action == "GetRecords" => {
            on(context, action, &iterated_stream(context, iterator)?)?
        }
        None if action == "ListStreams" => {
            let table = on(context, action, text("/TableName").unwrap_or("*"))?;
            Need::new(table.action, table.resource + "/stream/*")
        }
        name => on(context, action, name.unwrap_or("*"))?,
    };
    let objects = |action, bucket, prefix| {
        let arn = format!(
            "arn:aws:s3:::{}/{}*",
            text(bucket).unwrap_or_default(),
            text(prefix).unwrap_or_default()
        );
        Need::new(action, arn).with_unknown_keys()
    };
    Ok(match action {
        "CreateTable" | "TagResource" | "UntagResource" => settings(own, &body),
        "ImportTable" => [
            settings(own, &body["TableCreationParameters"]),
            vec![objects(
                "s3:GetObject",
                "/S3BucketSource/S3Bucket",
                "/S3BucketSource/S3KeyPrefix",
            )],
        ]
        .concat(),
        "ExportTableToPointInTime" => {
            let mut written = objects("s3:PutObject", "/S3Bucket", "/S3Prefix");
            written.resource = format!(
                "{}/AWSDynamoDB/*",
                written.resource.trim_end_matches(['*', '/'])
            );
            vec![own, written]
        }
        "RestoreTableFromBackup" | "RestoreTableToPointInTime" => vec![
            own,
            on(context, "PutItem", text("/TargetTableName").unwrap_or("*"))?,
        ],
        "UpdateTable" => with_replicas(context, own, &body),
        _ => vec![own],
    })
}

/// A need on a table, or on something below it. The table's policy covers only the table itself.
fn on(context: &Context<'_>, action: &str, named: &str) -> Result<Need, ApiError> {
    let action = format!("dynamodb:{action}");
    let path = match named.parse::<Arn>() {
        Ok(arn) if arn.region != context.region.name => {
            return Ok(Need::new(action, named).with_unknown_keys());
        }
        _ => named.split_once(":table/").map_or(named, |(_, path)| path),
    };
    let need = Need::new(action, context.table_arn(path));
    let name = path.split('/').next().unwrap_or_default();
    Ok(match context.region.calls.table(name)? {
        Some(route) => need
            .resource_tags(&route.table.record.tags)
            .under(route.policy().filter(|_| name == path)),
        None => need,
    })
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Tags and a policy need their own rights also when a table is created with them.
fn settings(own: Need, body: &Value) -> Vec<Need> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let added = BTreeMap::from_iter(
        list(&body["Tags"]).map(|tag| (text(&tag["Key"]), text(&tag["Value"]))),
    );
    let mut needs = with_tagging(
        own,
        &added,
        &Vec::from_iter(list(&body["TagKeys"]).map(text)),
    );
    if !body["ResourcePolicy"].is_null() {
        needs.push(needs[0].for_action("dynamodb:PutResourcePolicy"));
    }
    needs
}

/// A replica is a table of another region, where this table's policy has no say. As at AWS, creating one needs the right to read.
fn with_replicas(context: &Context<'_>, own: Need, body: &Value) -> Vec<Need> {
    let mut needs = vec![own.clone()];
    for (member, action) in [
        ("Create", "CreateTableReplica"),
        ("Update", "UpdateTable"),
        ("Delete", "DeleteTableReplica"),
    ] {
        let regions = BTreeSet::from_iter(
            list(&body["ReplicaUpdates"])
                .filter_map(|update| update[member]["RegionName"].as_str()),
        );
        if member == "Create" && !regions.is_empty() {
            needs.push(own.for_action("dynamodb:Scan"));
        }
        for region in regions {
            let arn =
                format!("{:.512}", own.resource).replacen(context.region.name.as_str(), region, 1);
            needs.push(Need::new(format!("dynamodb:{action}"), arn).with_unknown_keys());
        }
    }
    needs
}
