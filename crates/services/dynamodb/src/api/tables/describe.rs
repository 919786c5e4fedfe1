//! Builds the `TableDescription` of API responses from a table's catalog record.

use quorate_base::UnixMillis;
use quorate_dynamo_lang::ScalarType;
use serde_json::{Map, Value, json};

use crate::api::context::RequestContext;
use crate::api::response_format::{present, seconds};
use crate::api::streams::{label, stream_arn, view_name};
use crate::api::tables::replicas;
use crate::api::tables::validation::{ON_DEMAND_WARM_READ, ON_DEMAND_WARM_WRITE};
use crate::model::{
    DAY_MS, GsiCatalogDefinition, IndexNumber, IndexStatus, KeyRole, KeySchemaEntry,
    LocalSecondaryIndexSpec, NewTableDataSource, Projection, TableBillingMode, TableClass,
    TableOrIndexThroughput, TableRecord, TableStatus,
};

/// Describes a table.
pub(super) fn table_description(
    context: &RequestContext<'_>,
    name: &str,
    table: &TableRecord,
) -> Value {
    let (items, bytes) = figures(context, table, IndexNumber::TABLE);
    let arn = context.table_arn(name);
    let mut view = Map::new();
    let mut put = |member: &str, value: Value| {
        view.insert(member.to_owned(), value);
    };
    put("TableName", json!(name));
    put("TableArn", json!(arn));
    put("TableId", json!(table.table_id));
    put("TableStatus", json!(status(table.status)));
    put("TableSizeBytes", json!(bytes));
    put("ItemCount", json!(items));
    put(
        "DeletionProtectionEnabled",
        json!(table.deletion_protection),
    );
    put("ProvisionedThroughput", provisioned(&table.throughput));
    // As at AWS, a table that is being deleted is described without its schema.
    if table.status != TableStatus::Deleting {
        put("CreationDateTime", seconds(table.created_at));
        put("AttributeDefinitions", attributes(table));
        put("KeySchema", key_schema(&table.keys));
        put("WarmThroughput", warm(table.billing, &table.throughput));
    }
    if let Some(stream) = table.taps.streams().last() {
        put("LatestStreamArn", json!(stream_arn(context, name, stream)));
        put("LatestStreamLabel", json!(label(stream)));
    }
    if let Some(stream) = table.taps.open_stream() {
        put(
            "StreamSpecification",
            json!({ "StreamEnabled": true, "StreamViewType": view_name(stream.view) }),
        );
    }
    if let Some(NewTableDataSource::Restore {
        from,
        to_point_in_time,
        ..
    }) = &table.filling
    {
        let region = from.region.as_ref().unwrap_or(&context.region.name);
        let source = format!(
            "arn:aws:dynamodb:{region}:{}:table/{}",
            context.account, from.table_name
        );
        let summary = json!({
            "SourceBackupArn": (!to_point_in_time).then(|| format!("{source}/backup/{}", from.backup)),
            "SourceTableArn": source,
            "RestoreDateTime": seconds(from.point_in_time),
            "RestoreInProgress": true,
        });
        put("RestoreSummary", present(summary));
    }
    optional(table, &mut view);
    replicas::describe(context, name, table, &mut view);
    if table.status != TableStatus::Deleting {
        indexes(context, &arn, table, &mut view);
    }
    Value::Object(view)
}

/// The effective warm throughput: the requested value, but at least what the billing mode provides.
pub(super) fn warm_units(
    billing: TableBillingMode,
    throughput: &TableOrIndexThroughput,
) -> (u64, u64) {
    let (read, write) = match billing {
        TableBillingMode::PayPerRequest => (ON_DEMAND_WARM_READ, ON_DEMAND_WARM_WRITE),
        TableBillingMode::Provisioned => (throughput.read, throughput.write),
    };
    (
        throughput.warm_read.unwrap_or(0).max(read),
        throughput.warm_write.unwrap_or(0).max(write),
    )
}

/// AWS's word for a table's status.
pub(super) fn status(status: TableStatus) -> &'static str {
    match status {
        TableStatus::Creating => "CREATING",
        TableStatus::Updating => "UPDATING",
        TableStatus::Deleting => "DELETING",
        TableStatus::Active => "ACTIVE",
    }
}

/// AWS's word for how a table is billed.
pub(super) fn billing_mode(billing: TableBillingMode) -> &'static str {
    match billing {
        TableBillingMode::Provisioned => "PROVISIONED",
        TableBillingMode::PayPerRequest => "PAY_PER_REQUEST",
    }
}

/// AWS's word for a table's class.
pub(super) fn class_name(class: TableClass) -> &'static str {
    match class {
        TableClass::Standard => "STANDARD",
        TableClass::InfrequentAccess => "STANDARD_INFREQUENT_ACCESS",
    }
}

/// How often throughput was lowered today (UTC).
pub(super) fn decreases_today(throughput: &TableOrIndexThroughput, now: UnixMillis) -> u32 {
    match throughput.decreased_at {
        Some(at) if at.0 / DAY_MS == now.0 / DAY_MS => throughput.decreases_today,
        _ => 0,
    }
}

/// Adds the optional fields that have a value.
fn optional(table: &TableRecord, view: &mut Map<String, Value>) {
    let mut put = |member: &str, value: Value| {
        view.insert(member.to_owned(), value);
    };
    if let Some(since) = table.on_demand_since {
        let mode = billing_mode(table.billing);
        put(
            "BillingModeSummary",
            json!({ "BillingMode": mode, "LastUpdateToPayPerRequestDateTime": seconds(since) }),
        );
    }
    if let Some(on_demand) = on_demand(&table.throughput) {
        put("OnDemandThroughput", on_demand);
    }
    if table.class == TableClass::InfrequentAccess || table.class_changed_at.is_some() {
        let mut summary = json!({ "TableClass": class_name(table.class) });
        if let Some(at) = table.class_changed_at {
            summary["LastUpdateDateTime"] = seconds(at);
        }
        put("TableClassSummary", summary);
    }
    if let Some(arn) = &table.sse_key_arn {
        put(
            "SSEDescription",
            json!({ "Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": arn }),
        );
    }
}

fn indexes(
    context: &RequestContext<'_>,
    arn: &str,
    table: &TableRecord,
    view: &mut Map<String, Value>,
) {
    if !table.local_indexes.is_empty() {
        let one = |index| local(context, arn, table, index);
        let list: Vec<Value> = table.local_indexes.iter().map(one).collect();
        view.insert(String::from("LocalSecondaryIndexes"), list.into());
    }
    if !table.global_indexes.is_empty() {
        let one = |index| global(context, arn, table, index);
        let list: Vec<Value> = table.global_indexes.iter().map(one).collect();
        view.insert(String::from("GlobalSecondaryIndexes"), list.into());
    }
}

fn local(
    context: &RequestContext<'_>,
    arn: &str,
    table: &TableRecord,
    index: &LocalSecondaryIndexSpec,
) -> Value {
    let (items, bytes) = figures(context, table, index.number);
    json!({
        "IndexName": index.name,
        "IndexArn": format!("{arn}/index/{}", index.name),
        "KeySchema": key_schema(&index.keys),
        "Projection": projection(&index.projection),
        "IndexSizeBytes": bytes,
        "ItemCount": items,
    })
}

fn global(
    context: &RequestContext<'_>,
    arn: &str,
    table: &TableRecord,
    index: &GsiCatalogDefinition,
) -> Value {
    let (items, bytes) = figures(context, table, index.number);
    let status = match index.status {
        IndexStatus::Creating => "CREATING",
        IndexStatus::Updating => "UPDATING",
        IndexStatus::Deleting => "DELETING",
        IndexStatus::Active => "ACTIVE",
    };
    let mut view = json!({
        "IndexName": index.name,
        "IndexArn": format!("{arn}/index/{}", index.name),
        "IndexStatus": status,
        "KeySchema": key_schema(&index.keys),
        "Projection": projection(&index.projection),
        "ProvisionedThroughput": provisioned(&index.throughput),
        "WarmThroughput": warm(table.billing, &index.throughput),
        "IndexSizeBytes": bytes,
        "ItemCount": items,
    });
    // Only an index that was added to a table reports whether it is backfilling.
    if index.status == IndexStatus::Creating && table.status != TableStatus::Creating {
        view["Backfilling"] = json!(index.backfilling);
    }
    if let Some(on_demand) = on_demand(&index.throughput) {
        view["OnDemandThroughput"] = on_demand;
    }
    view
}

fn figures(context: &RequestContext<'_>, table: &TableRecord, index: IndexNumber) -> (u64, u64) {
    context.region.figures.figures(table.number, index)
}

fn attributes(table: &TableRecord) -> Value {
    let one = |attribute: &crate::model::AttributeDefinition| {
        let kind = match attribute.scalar {
            ScalarType::S => "S",
            ScalarType::N => "N",
            ScalarType::B => "B",
        };
        json!({ "AttributeName": attribute.name, "AttributeType": kind })
    };
    table.attributes.iter().map(one).collect()
}

pub(crate) fn key_schema(keys: &[KeySchemaEntry]) -> Value {
    let one = |key: &KeySchemaEntry| {
        let role = match key.role {
            KeyRole::Hash => "HASH",
            KeyRole::Range => "RANGE",
        };
        json!({ "AttributeName": key.name, "KeyType": role })
    };
    keys.iter().map(one).collect()
}

fn projection(projection: &Projection) -> Value {
    match projection {
        Projection::KeysOnly => json!({ "ProjectionType": "KEYS_ONLY" }),
        Projection::All => json!({ "ProjectionType": "ALL" }),
        Projection::Include(names) => {
            json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": names })
        }
    }
}

fn provisioned(throughput: &TableOrIndexThroughput) -> Value {
    let mut view = json!({
        "ReadCapacityUnits": throughput.read,
        "WriteCapacityUnits": throughput.write,
        "NumberOfDecreasesToday": decreases_today(throughput, UnixMillis::now()),
    });
    for (member, at) in [
        ("LastIncreaseDateTime", throughput.increased_at),
        ("LastDecreaseDateTime", throughput.decreased_at),
    ] {
        if let Some(at) = at {
            view[member] = seconds(at);
        }
    }
    view
}

fn warm(billing: TableBillingMode, throughput: &TableOrIndexThroughput) -> Value {
    let (read, write) = warm_units(billing, throughput);
    json!({ "ReadUnitsPerSecond": read, "WriteUnitsPerSecond": write, "Status": "ACTIVE" })
}

/// The `OnDemandThroughput` field; -1 means no limit, as at AWS.
fn on_demand(throughput: &TableOrIndexThroughput) -> Option<Value> {
    let read = throughput.on_demand_read_max;
    let write = throughput.on_demand_write_max;
    if read.is_none() && write.is_none() {
        return None;
    }
    let describe = |max: Option<u64>| max.map_or(json!(-1), |max| json!(max));
    Some(json!({ "MaxReadRequestUnits": describe(read), "MaxWriteRequestUnits": describe(write) }))
}
