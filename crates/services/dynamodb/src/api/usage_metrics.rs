//! The metrics of `AWS/DynamoDB` that a gateway counts. The request path records only table and index numbers: their names are
//! looked up once a minute.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_control::{StoredRecord, View};
use quorate_dynamo_store::ChangeConsumerId;
use quorate_metrics::{MetricRecorder, MetricSubject, SampleSummary};

use crate::api::call_counters::OPERATIONS;
use crate::api::catalog_gauges::record_levels;
use crate::api::contributor_key_counts::ContributorKeyTracker;
use crate::api::error::ApiError;
use crate::api::items::admission::is_throttled;
use crate::api::streams::label_of;
use crate::model::{IndexNumber, TableBillingMode, TableNumber, TableRecord};

pub(super) const NAMESPACE: &str = "AWS/DynamoDB";
pub(super) const READ_UNITS: &str = "ConsumedReadCapacityUnits";
pub(super) const WRITE_UNITS: &str = "ConsumedWriteCapacityUnits";
pub(super) const RETURNED_BYTES: &str = "ReturnedBytes";
const LATENCY: &str = "SuccessfulRequestLatency";

/// The subject that a DynamoDB metric is counted for, which determines its CloudWatch dimensions.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum UsageMetricScope {
    Region,
    /// The metric is of one GSI, or of the table itself.
    Index(TableNumber, IndexNumber),
    Operation(TableNumber, &'static str),
    /// A stream, identified by its table and its id within that table.
    Stream(TableNumber, u64),
}

type MetricSummaries = HashMap<(UsageMetricScope, &'static str), SampleSummary>;

/// The samples of DynamoDB's CloudWatch metrics that were counted in the current minute, in one region.
#[derive(Default)]
pub struct UsageMetrics {
    counted: Mutex<MetricSummaries>,
    /// The request counts by key, for Contributor Insights.
    pub hot_keys: ContributorKeyTracker,
}

impl UsageMetrics {
    pub(super) fn count(&self, of: UsageMetricScope, metric: &'static str, value: f64) {
        self.counted
            .lock()
            .expect("no holder panics")
            .entry((of, metric))
            .or_default()
            .add(&SampleSummary::of(value, 1.0));
    }

    /// Counts one API call. `table` is the first table whose items it accessed.
    pub(super) fn count_call(
        &self,
        table: Option<TableNumber>,
        operation: &str,
        error: Option<&ApiError>,
        took: Duration,
    ) {
        let known = table.zip(OPERATIONS.into_iter().find(|known| *known == operation));
        if let Some((table, error)) = table.zip(error) {
            let reasons = error
                .members
                .get("CancellationReasons")
                .and_then(|all| all.as_array())
                .into_iter()
                .flatten();
            let conflicts = reasons
                .filter(|it| it["Code"] == "TransactionConflict")
                .count()
                + usize::from(error.code == "TransactionConflictException");
            if conflicts > 0 {
                self.count(
                    UsageMetricScope::Index(table, IndexNumber::TABLE),
                    "TransactionConflict",
                    conflicts as f64,
                );
            }
        }
        match (known, error) {
            (Some((table, operation)), None) => self.count(
                UsageMetricScope::Operation(table, operation),
                LATENCY,
                took.as_secs_f64() * 1_000.0,
            ),
            (Some((table, operation)), Some(error)) if error.status.is_server_error() => self
                .count(
                    UsageMetricScope::Operation(table, operation),
                    "SystemErrors",
                    1.0,
                ),
            (Some((table, operation)), Some(error)) if is_throttled(error) => self.count(
                UsageMetricScope::Operation(table, operation),
                "ThrottledRequests",
                1.0,
            ),
            (Some((table, _)), Some(error)) if error.code == "ConditionalCheckFailedException" => {
                self.count(
                    UsageMetricScope::Index(table, IndexNumber::TABLE),
                    "ConditionalCheckFailedRequests",
                    1.0,
                );
            }
            (_, Some(error)) if error.status.is_client_error() => {
                self.count(UsageMetricScope::Region, "UserErrors", 1.0)
            }
            _ => {}
        }
    }

    /// Passes DynamoDB's samples to the metrics recorder after each minute, until the future is dropped.
    pub async fn report(self: Arc<Self>, view: View, recorder: MetricRecorder) {
        loop {
            let (at_s, rest) = recorder.period();
            tokio::time::sleep(rest).await;
            let counted = std::mem::take(&mut *self.counted.lock().expect("no holder panics"));
            match record_levels(&recorder, at_s, &view).and_then(|()| view.list::<TableRecord>()) {
                Ok(tables) => record(&recorder, at_s, &tables, &counted),
                Err(error) => tracing::warn!(%error, "a minute of DynamoDB's metrics is lost"),
            }
        }
    }
}

fn record(
    recorder: &MetricRecorder,
    at_s: u64,
    tables: &[StoredRecord<TableRecord>],
    counted: &MetricSummaries,
) {
    let mut subjects = BTreeMap::new();
    // Skip deleted tables and the witnesses of global tables. Their internal names are not valid table names.
    for StoredRecord { id, record, .. } in tables.iter().filter(|table| !table.id.contains(':')) {
        let table = MetricSubject::new(NAMESPACE).with("TableName", id);
        let indexes = record.global_indexes.iter().map(|index| {
            (
                index.number,
                table.with("GlobalSecondaryIndexName", &index.name),
                &index.throughput,
            )
        });
        for (index, subject, throughput) in
            indexes.chain([(IndexNumber::TABLE, table.clone(), &record.throughput)])
        {
            let set = |metric, value: u64| {
                recorder.set(
                    subject.metric(metric),
                    "Count",
                    at_s,
                    SampleSummary::of(value as f64, 1.0),
                )
            };
            if record.billing == TableBillingMode::Provisioned {
                set("ProvisionedReadCapacityUnits", throughput.read);
                set("ProvisionedWriteCapacityUnits", throughput.write);
            }
            // Report zeros for idle tables: auto scaling must be able to tell an idle minute from one that nobody measured.
            let idle = [READ_UNITS, WRITE_UNITS].into_iter().filter(|metric| {
                !counted.contains_key(&(UsageMetricScope::Index(record.number, index), metric))
            });
            idle.for_each(|metric| set(metric, 0));
            subjects.insert((record.number, index), subject);
        }
    }
    for ((of, metric), samples) in counted {
        let subject = match *of {
            UsageMetricScope::Region => Some(MetricSubject::new(NAMESPACE)),
            UsageMetricScope::Stream(table, tap) => {
                subjects.get(&(table, IndexNumber::TABLE)).map(|table| {
                    table
                        .with("Operation", "GetRecords")
                        .with("StreamLabel", &label_of(ChangeConsumerId(tap)))
                })
            }
            UsageMetricScope::Index(table, index) => subjects.get(&(table, index)).cloned(),
            UsageMetricScope::Operation(table, operation) => subjects
                .get(&(table, IndexNumber::TABLE))
                .map(|table| table.with("Operation", operation)),
        };
        if let Some(subject) = subject {
            recorder.add(
                subject.metric(metric),
                match *metric {
                    LATENCY => "Milliseconds",
                    RETURNED_BYTES => "Bytes",
                    _ => "Count",
                },
                at_s,
                samples,
            );
        }
    }
}
