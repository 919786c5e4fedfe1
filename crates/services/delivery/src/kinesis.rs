//! The sink of a table's Kinesis destination.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::feed::{Feed, Sink, backoff, key_hash};

/// An enabled destination.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KinesisDestination {
    /// `table/NAME/stream/LABEL`.
    pub source: String,
    /// The Kinesis data stream.
    pub arn: String,
    /// The unit of its records' times.
    pub has_microseconds: bool,
}

pub(crate) struct Kinesis<'a> {
    pub(crate) feed: &'a Feed<'a>,
    pub(crate) destination: &'a KinesisDestination,
}

impl Sink for Kinesis<'_> {
    fn batching(&self) -> (usize, Duration) {
        (500, Duration::ZERO)
    }

    fn convert(&self, mut record: Value) -> Option<Value> {
        let (precision, factor) = if self.destination.has_microseconds {
            ("MICROSECOND", 1_000)
        } else {
            ("MILLISECOND", 1)
        };
        let key = format!("{:016X}", key_hash(&record));
        let mut change = record["dynamodb"].take();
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
        Some(json!({ "PartitionKey": key, "Data": BASE64_STANDARD.encode(data.to_string()) }))
    }

    async fn deliver(&self, _shard: &str, mut records: Vec<Value>) {
        for failures in 1.. {
            let input = json!({ "StreamName": self.destination.arn.rsplit('/').next(), "Records": records });
            let answer = self
                .feed
                .insist(|| self.feed.client.call("kinesis", "PutRecords", &input))
                .await;
            let refused = answer["Records"]
                .as_array()
                .into_iter()
                .flatten()
                .take(records.len())
                .position(|result| result["ErrorCode"].is_string());
            self.feed.report(refused.map(|at| {
                format!(
                    "Kinesis answered {:.100}",
                    answer["Records"][at]["ErrorCode"].to_string()
                )
            }));
            let Some(at) = refused else { return };
            // The later ones are sent again too, so that an item's last record comes last.
            records.drain(..at);
            tokio::time::sleep(backoff(failures)).await;
        }
    }
}
