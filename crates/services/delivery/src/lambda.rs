//! Delivers stream records to the Lambda function of an event source mapping.

use std::time::Duration;

use http::Request;
use quorate_base::UnixMillis;
use quorate_sdk::{ApiError, encode_segment, new_uuid};
use serde_json::{Value, json};

use crate::batch_retry::{DeliveryBatch, created_s};
use crate::filter::matches;
use crate::model::{EventSourceMapping, ShardPosition};
use crate::record_backlog::{BatchLimits, listed_bytes};
use crate::stream_feed::lane::ShardLaneWorker;
use crate::stream_feed::pages::number_of;
use crate::stream_feed::{RecordSink, StreamConsumerContext, backoff};

/// Lambda's limit on the payload of a synchronous invocation, less what surrounds the records.
const RECORDS_BYTES_MAX: usize = (6 << 20) - r#"{"Records":[]}"#.len();

pub(crate) struct LambdaSink<'a> {
    feed: &'a StreamConsumerContext<'a>,
    uuid: &'a str,
    mapping: &'a EventSourceMapping,
    filters: Vec<Value>,
}

impl RecordSink for LambdaSink<'_> {
    fn limits(&self) -> BatchLimits {
        BatchLimits {
            records_max: self.mapping.batch_size as usize,
            bytes_max: RECORDS_BYTES_MAX,
            window: Duration::from_secs(self.mapping.window_s),
        }
    }

    fn convert(&self, mut record: Value) -> Option<Value> {
        record["eventSourceARN"] = json!(self.mapping.stream_arn);
        record["dynamodb"].as_object_mut()?.remove("CreationMillis");
        if let Some(identity) = record.get_mut("userIdentity") {
            *identity = json!({ "type": identity["Type"], "principalId": identity["PrincipalId"] });
        }
        (self.filters.is_empty()
            || self
                .filters
                .iter()
                .any(|filter| matches(filter, Some(&record))))
        .then_some(record)
    }

    async fn deliver(&self, lane: ShardLaneWorker<'_>, records: Vec<Value>) {
        let batch = DeliveryBatch {
            records: &records,
            attempts: 0,
        };
        // The two images of an item with many small values can exceed the limit as JSON. No retry would deliver that record.
        if let [record] = batch.records
            && listed_bytes(record) > RECORDS_BYTES_MAX
        {
            self.discard(lane, batch, "MaximumPayloadSizeExceeded")
                .await;
            lane.report(Some("A record exceeds Lambda's payload limit".into()));
        } else {
            self.deliver_in_order(lane, batch).await;
        }
    }
}

/// Moves the lane past these records, so that a changed mapping does not repeat them.
fn pass(lane: ShardLaneWorker<'_>, records: &[Value]) {
    if let Some(last) = records.last() {
        lane.advance(ShardPosition::After(number_of(last)));
    }
}

impl<'a> LambdaSink<'a> {
    pub(crate) fn new(
        feed: &'a StreamConsumerContext<'a>,
        uuid: &'a str,
        mapping: &'a EventSourceMapping,
    ) -> Self {
        let filters = mapping
            .filters
            .iter()
            .map(|text| text.parse().expect("the API has parsed it"))
            .collect();
        LambdaSink {
            feed,
            uuid,
            mapping,
            filters,
        }
    }

    async fn deliver_in_order(&self, lane: ShardLaneWorker<'_>, batch: DeliveryBatch<'_>) {
        let mut waiting = vec![batch];
        let mut outages = 0;
        while let Some(mut batch) = waiting.pop() {
            if let (count @ 1.., condition) =
                batch.given_up(self.mapping, UnixMillis::now().seconds())
            {
                let (records, rest) = batch.records.split_at(count);
                self.discard(lane, DeliveryBatch { records, ..batch }, condition)
                    .await;
                batch.records = rest;
            }
            if batch.records.is_empty() {
                continue;
            }
            let permit = self.feed.call_permit().await;
            let failures = match self.invoke(batch).await {
                Ok(None) => {
                    pass(lane, batch.records);
                    lane.report(None);
                    continue;
                }
                Ok(Some(at)) => {
                    pass(lane, &batch.records[..at]);
                    lane.report(Some("Function call failed".into()));
                    waiting.extend(batch.after_failure(at, self.mapping).into_iter().rev());
                    batch.attempts
                }
                // The Lambda function did not run, so this failure does not count against `MaximumRetryAttempts`.
                Err(error) => {
                    lane.report(Some(error.to_string()));
                    waiting.push(batch);
                    outages += 1;
                    outages
                }
            };
            drop(permit);
            tokio::time::sleep(backoff(failures)).await;
        }
    }

    async fn discard(&self, lane: ShardLaneWorker<'_>, batch: DeliveryBatch<'_>, condition: &str) {
        lane.retry_until_success(|| self.give_up(lane.shard, batch, condition))
            .await;
        pass(lane, batch.records);
    }

    /// Invokes the function with a batch, and returns the index of the first record that failed.
    async fn invoke(&self, batch: DeliveryBatch<'_>) -> Result<Option<usize>, ApiError> {
        // `sam local start-lambda` knows functions only by name.
        let mut parts = self
            .mapping
            .function_arn
            .split(':')
            .skip(6)
            .map(encode_segment);
        let mut path = format!(
            "/2015-03-31/functions/{}/invocations",
            parts.next().unwrap_or_default()
        );
        path.extend(
            parts
                .next()
                .map(|qualifier| format!("?Qualifier={qualifier}")),
        );
        let request = Request::post(path)
            .header("content-type", "application/json")
            .header("x-amz-invocation-type", "RequestResponse")
            .body(json!({ "Records": batch.records }).to_string());
        let answer = self.feed.client.send("lambda", request).await?;
        if answer.headers().contains_key("x-amz-function-error") {
            return Ok(Some(0));
        }
        Ok(batch
            .first_failure(answer.body())
            .filter(|_| self.mapping.reports_item_failures))
    }

    async fn give_up(
        &self,
        shard: &str,
        batch: DeliveryBatch<'_>,
        condition: &str,
    ) -> Result<(), ApiError> {
        let Some(arn) = &self.mapping.on_failure else {
            tracing::warn!(
                mapping = self.uuid,
                records = batch.records.len(),
                condition,
                "records were discarded"
            );
            return Ok(());
        };
        let client = &self.feed.client;
        let mut report = self.report(shard, batch, condition);
        let name = arn.rsplit(':').next().unwrap_or_default();
        match arn.split(':').nth(2) {
            Some("sns") => client
                .call(
                    "sns",
                    "Publish",
                    &json!({ "TopicArn": arn, "Message": report.to_string() }),
                )
                .await
                .map(drop),
            Some("sqs") => {
                let queue = client
                    .call("sqs", "GetQueueUrl", &json!({ "QueueName": name }))
                    .await?;
                client.call("sqs", "SendMessage", &json!({ "QueueUrl": queue["QueueUrl"], "MessageBody": report.to_string() })).await.map(drop)
            }
            _ => {
                report["payload"] = json!({ "Records": batch.records }).to_string().into();
                let time = UnixMillis::now().to_iso8601().replace(':', ".");
                let path = format!(
                    "/{}/aws/lambda/{}/{shard}/{:.10}/{time:.19}-{}",
                    encode_segment(name),
                    self.uuid,
                    time.replace('-', "/"),
                    new_uuid()
                );
                client
                    .send("s3", Request::put(path).body(report.to_string()))
                    .await
                    .map(drop)
            }
        }
    }

    fn report(&self, shard: &str, batch: DeliveryBatch<'_>, condition: &str) -> Value {
        let first = &batch.records[0];
        let last = batch.records.last().unwrap_or(first);
        let arrival = |record| UnixMillis(created_s(record) * 1_000).to_iso8601();
        json!({
            "version": "1.0",
            "timestamp": UnixMillis::now().to_iso8601(),
            "requestContext": {
                "requestId": new_uuid(),
                "functionArn": self.mapping.function_arn,
                "condition": condition,
                "approximateInvokeCount": batch.attempts,
            },
            "responseContext": (batch.attempts > 0).then(|| json!({ "statusCode": 200, "functionError": "Unhandled" })),
            "DDBStreamBatchInfo": {
                "shardId": shard,
                "startSequenceNumber": first["dynamodb"]["SequenceNumber"],
                "endSequenceNumber": last["dynamodb"]["SequenceNumber"],
                "approximateArrivalOfFirstRecord": arrival(first),
                "approximateArrivalOfLastRecord": arrival(last),
                "batchSize": batch.records.len(),
                "streamArn": self.mapping.stream_arn,
            },
        })
    }
}
