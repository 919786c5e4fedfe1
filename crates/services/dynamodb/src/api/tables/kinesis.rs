//! A table's Kinesis destination. The gateway's delivery sends its records (`docs/design/services.md`).

use quorate_base::{Arn, UnixMillis};
use quorate_control::{CatalogError, Txn, View, retry};
use serde_json::{Value, json};

use crate::api::constraints::{JsonFields, JsonRequestBody, table_of};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::streams::label;
use crate::api::tables::describe_and_list::named_table;
use crate::model::{TableChangeConsumers, TableRecord, TableStatus, TableStream};

const PRECISION: &str = "ApproximateCreationDateTimePrecision";
const PRECISIONS: [&str; 2] = ["MILLISECOND", "MICROSECOND"];

/// A DynamoDB table's enabled Kinesis streaming destination.
pub struct EnabledKinesisDestination {
    /// The resource part of the ARN of the internal stream that supplies the records.
    pub source: String,
    /// The ARN of the Kinesis data stream.
    pub destination: String,
    /// Whether record timestamps are in microseconds rather than milliseconds.
    pub has_microseconds: bool,
}

fn source(table: &str, stream: &TableStream) -> String {
    format!("table/{table}/stream/{}", label(stream))
}

/// All enabled destinations of a region.
///
/// # Errors
/// When a table's record cannot be read.
pub fn kinesis_feeds(view: &View) -> Result<Vec<EnabledKinesisDestination>, CatalogError> {
    let tables = view.table::<TableRecord>()?;
    let feeds = tables.iter().filter_map(|table| {
        let kinesis = table.record.taps.open_kinesis()?;
        Some(EnabledKinesisDestination {
            source: source(&table.id, &kinesis.stream),
            destination: kinesis.arn.clone(),
            has_microseconds: kinesis.has_microseconds,
        })
    });
    Ok(feeds.collect())
}

pub(super) async fn enable(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let begin = |taps: &mut TableChangeConsumers, arn: &str| {
        if context.region.kinesis_failure.is_none() {
            return Err(ApiError::validation(
                "Quorate does not offer Kinesis. Name an endpoint for it with the setting `forward`.",
            ));
        }
        if taps.open_kinesis().is_some() {
            return Err(ApiError::validation(
                "Table is not in a valid state to enable Kinesis Streaming Destination: it has an ACTIVE one.",
            ));
        }
        taps.begin_kinesis(arn, UnixMillis::now());
        Ok("ENABLING")
    };
    change(
        context,
        fields,
        "EnableKinesisStreamingConfiguration",
        begin,
    )
    .await
}

pub(super) async fn disable(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let end = |taps: &mut TableChangeConsumers, arn: &str| {
        require_active(taps, arn)?;
        taps.end_kinesis(UnixMillis::now());
        Ok("DISABLING")
    };
    change(context, fields, "EnableKinesisStreamingConfiguration", end).await
}

pub(super) async fn update(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    change(
        context,
        fields,
        "UpdateKinesisStreamingConfiguration",
        |taps, arn| require_active(taps, arn).map(|()| "UPDATING"),
    )
    .await
}

fn require_active(taps: &TableChangeConsumers, arn: &str) -> Result<(), ApiError> {
    taps.open_kinesis()
        .filter(|kinesis| kinesis.arn == arn)
        .map(drop)
        .ok_or_else(|| {
            ApiError::validation(
                "KinesisStreamingDestination must be ACTIVE to perform this operation.",
            )
        })
}

/// Changes a table's Kinesis destination. `apply` returns the status for the answer.
async fn change(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
    configuration: &'static str,
    apply: impl Fn(&mut TableChangeConsumers, &str) -> Result<&'static str, ApiError>,
) -> Result<Value, ApiError> {
    let name = table_of(context, fields.text("TableName")?)?;
    let arn = fields.text("StreamArn")?;
    let precision = fields
        .structure(configuration, configuration)?
        .unwrap_or_default()
        .choice(PRECISION, &PRECISIONS)?;
    fields.all_known()?;
    if arn.len() > 1_024 || !arn.parse::<Arn>().is_ok_and(|arn| arn.service == "kinesis") {
        return Err(ApiError::validation(
            "StreamArn must name a Kinesis data stream.",
        ));
    }
    let (record, status) = retry(|| async {
        let read = context.table(name).await?;
        if matches!(
            read.record.status,
            TableStatus::Creating | TableStatus::Deleting
        ) {
            return Err(ApiError::in_use(format_args!("Table {name} is not ACTIVE")).into());
        }
        let mut record = read.record.clone();
        let status = apply(&mut record.taps, arn)?;
        if let Some((kinesis, precision)) = record.taps.kinesis.as_mut().zip(precision) {
            kinesis.has_microseconds = precision == "MICROSECOND";
        }
        context
            .catalog()
            .commit(Txn::new().replace(&read, &record))
            .await?;
        Ok::<_, CatalogUpdateError>((record, status))
    })
    .await?;
    // Enable change capture on all partitions before the caller's next write.
    context.region.calls.extents(name, &record, None).await?;
    let settings: Value = precision
        .map(|precision| (PRECISION, precision))
        .into_iter()
        .collect();
    Ok(
        json!({ "TableName": name, "StreamArn": arn, "DestinationStatus": status, configuration: settings }),
    )
}

pub(super) async fn describe(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let name = named_table(context, body)?;
    let destination = context
        .table(name)
        .await?
        .record
        .taps
        .kinesis
        .map(|kinesis| {
            let mut view = json!({
                "StreamArn": kinesis.arn,
                "DestinationStatus": kinesis.stream.ended_at.map_or("ACTIVE", |_| "DISABLED"),
                PRECISION: PRECISIONS[usize::from(kinesis.has_microseconds)],
            });
            if let Some(failure) = context
                .region
                .kinesis_failure
                .and_then(|of| of(context.catalog().view(), &source(name, &kinesis.stream)))
            {
                view["DestinationStatusDescription"] = failure.into();
            }
            view
        });
    Ok(json!({ "TableName": name, "KinesisDataStreamDestinations": Vec::from_iter(destination) }))
}
