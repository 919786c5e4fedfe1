//! Delivers stream records to the Lambda function of an event source mapping.

use std::time::Duration;

use http::Request;
use quorate_base::UnixMillis;
use quorate_sdk::{ApiError, encode_segment, new_uuid};
use serde_json::{Value, json};

use crate::batch::{Batch, created_s};
use crate::feed::{Feed, Sink, backoff, key_hash};
use crate::filter::matches;
use crate::model::Mapping;

pub(crate) struct Function<'a> {
    feed: &'a Feed<'a>,
    uuid: &'a str,
    mapping: &'a Mapping,
    filters: Vec<Value>,
}

impl Sink for Function<'_> {
    fn batching(&self) -> (usize, Duration) {
        (
            (self.mapping.batch_size * self.mapping.parallelism) as usize,
            Duration::from_secs(self.mapping.window_s),
        )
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

    async fn deliver(&self, shard: &str, records: Vec<Value>) {
        let mut lanes = vec![Vec::new(); self.mapping.parallelism as usize];
        for record in records {
            lanes[(key_hash(&record) % self.mapping.parallelism) as usize].push(record);
        }
        futures_util::future::join_all(lanes.iter().map(|lane| self.deliver_in_order(shard, lane)))
            .await;
    }
}

impl<'a> Function<'a> {
    pub(crate) fn new(feed: &'a Feed<'a>, uuid: &'a str, mapping: &'a Mapping) -> Self {
        let filters = mapping
            .filters
            .iter()
            .map(|text| text.parse().expect("the API has parsed it"))
            .collect();
        Function {
            feed,
            uuid,
            mapping,
            filters,
        }
    }

    async fn deliver_in_order(&self, shard: &str, records: &[Value]) {
        let mut waiting = Vec::from_iter(
            records
                .chunks(self.mapping.batch_size as usize)
                .rev()
                .map(|records| Batch {
                    records,
                    attempts: 0,
                }),
        );
        let mut outages = 0;
        while let Some(mut batch) = waiting.pop() {
            if let (count @ 1.., condition) =
                batch.given_up(self.mapping, UnixMillis::now().seconds())
            {
                let (records, rest) = batch.records.split_at(count);
                self.feed
                    .insist(|| self.give_up(shard, Batch { records, ..batch }, condition))
                    .await;
                batch.records = rest;
            }
            if batch.records.is_empty() {
                continue;
            }
            match self.invoke(batch).await {
                Ok(None) => self.feed.report(None),
                Ok(Some(at)) => {
                    self.feed.report(Some("Function call failed".into()));
                    waiting.extend(batch.after_failure(at, self.mapping).into_iter().rev());
                    tokio::time::sleep(backoff(batch.attempts)).await;
                }
                // The Lambda function did not run, so this failure does not count against `MaximumRetryAttempts`.
                Err(error) => {
                    self.feed.report(Some(error.to_string()));
                    waiting.push(batch);
                    outages += 1;
                    tokio::time::sleep(backoff(outages)).await;
                }
            }
        }
    }

    /// Invokes the function with a batch, and returns the index of the first record that failed.
    async fn invoke(&self, batch: Batch<'_>) -> Result<Option<usize>, ApiError> {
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
        batch: Batch<'_>,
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

    fn report(&self, shard: &str, batch: Batch<'_>, condition: &str) -> Value {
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
