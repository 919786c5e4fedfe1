//! Delivers a DynamoDB table's changes to its Kinesis streaming destination.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_base::UnixMillis;
use quorate_metrics::{MetricRecorder, MetricSubject};
use serde_json::{Value, json};

use crate::record_backlog::BatchLimits;
use crate::stream_feed::lane::ShardLaneWorker;
use crate::stream_feed::{RecordSink, backoff, key_hash};

/// A table's enabled Kinesis streaming destination.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KinesisDestination {
    /// The source stream, as `table/NAME/stream/LABEL`.
    pub source: String,
    /// The ARN of the Kinesis data stream that receives the table's changes.
    pub arn: String,
    /// Whether record timestamps are in microseconds rather than milliseconds.
    pub has_microseconds: bool,
}

pub(crate) struct KinesisSink<'a> {
    pub(crate) recorder: &'a MetricRecorder,
    pub(crate) destination: &'a KinesisDestination,
}

impl KinesisSink<'_> {
    fn record(&self, name: &str, unit: &'static str, value: u64) {
        let table = self
            .destination
            .source
            .split('/')
            .nth(1)
            .unwrap_or_default();
        let subject = MetricSubject::new("AWS/DynamoDB")
            .with("TableName", table)
            .with("DelegatedOperation", "PutRecords");
        self.recorder.sample(
            &[subject],
            self.recorder.period().0,
            &[(name, unit, Some(value as f64))],
        );
    }
}

impl RecordSink for KinesisSink<'_> {
    /// The limits of `PutRecords`.
    fn limits(&self) -> BatchLimits {
        BatchLimits {
            records_max: 500,
            bytes_max: 5 << 20,
            window: Duration::ZERO,
        }
    }

    fn convert(&self, mut record: Value) -> Option<Value> {
        let (precision, factor) = if self.destination.has_microseconds {
            ("MICROSECOND", 1_000)
        } else {
            ("MILLISECOND", 1)
        };
        let key = format!("{:016X}", key_hash(&record));
        let mut change = record["dynamodb"].take();
        let created = change["CreationMillis"].clone();
        let units = change["SizeBytes"]
            .as_u64()
            .map(|bytes| bytes.div_ceil(1_024));
        change["ApproximateCreationDateTime"] = json!(
            change["CreationMillis"]
                .as_u64()
                .map(|millis| millis * factor)
        );
        change["ApproximateCreationDateTimePrecision"] = json!(precision);
        change.as_object_mut()?.retain(|name, _| {
            !["CreationMillis", "SequenceNumber", "StreamViewType"].contains(&name.as_str())
        });
        let data = json!({
            "awsRegion": record["awsRegion"],
            "eventID": record["eventID"],
            "eventName": record["eventName"],
            "eventSource": record["eventSource"],
            "userIdentity": record.get("userIdentity").map(|by| json!({ "type": by["Type"], "principalId": by["PrincipalId"] })),
            "recordFormat": "application/json",
            "tableName": self.destination.source.split('/').nth(1),
            "dynamodb": change,
        });
        let entry =
            json!({ "PartitionKey": key, "Data": BASE64_STANDARD.encode(data.to_string()) });
        Some(json!({ "entry": entry, "created": created, "units": units }))
    }

    async fn deliver(&self, lane: ShardLaneWorker<'_>, mut records: Vec<Value>) {
        self.record(
            "ConsumedChangeDataCaptureUnits",
            "Count",
            records.iter().filter_map(|it| it["units"].as_u64()).sum(),
        );
        for failures in 1.. {
            let oldest = records
                .iter()
                .filter_map(|it| it["created"].as_u64())
                .min()
                .map_or_else(UnixMillis::now, UnixMillis);
            let entries = Vec::from_iter(records.iter().map(|it| &it["entry"]));
            let input = json!({ "StreamName": self.destination.arn.rsplit('/').next(), "Records": entries });
            let answer = lane
                .retry_until_success(|| {
                    self.record(
                        "AgeOfOldestUnreplicatedRecord",
                        "Milliseconds",
                        UnixMillis::now().millis_since(oldest),
                    );
                    lane.feed.client.call("kinesis", "PutRecords", &input)
                })
                .await;
            let results = || answer["Records"].as_array().into_iter().flatten();
            self.record(
                "ThrottledPutRecordCount",
                "Count",
                results()
                    .filter(|it| it["ErrorCode"] == "ProvisionedThroughputExceededException")
                    .count() as u64,
            );
            let refused = results()
                .take(records.len())
                .position(|result| result["ErrorCode"].is_string());
            lane.report(refused.map(|at| {
                format!(
                    "Kinesis answered {:.100}",
                    answer["Records"][at]["ErrorCode"].to_string()
                )
            }));
            let Some(at) = refused else { return };
            // Resend everything from the first refused record on, so that an item's last record arrives last.
            records.drain(..at);
            tokio::time::sleep(backoff(failures)).await;
        }
    }
}
