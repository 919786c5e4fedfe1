//! Reads a DynamoDB stream and delivers its records to a sink, such as Lambda or Kinesis. Must not know what the sink does.
//!
//! Invariants: a shard is read only after its parent's end, and a position is stored only after its records were delivered.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, Txn};
use quorate_sdk::{ApiError, Client};
use quorate_wire::client::text;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::model::{Checkpoint, Position};

const API: &str = "dynamodbstreams";
const BUSY_POLL: Duration = Duration::from_millis(40);
/// The polling interval of an idle shard, as at AWS.
const IDLE_POLL: Duration = Duration::from_millis(250);
const IDLE_AFTER: Duration = Duration::from_secs(60);
const CHECKPOINT_EVERY: Duration = Duration::from_millis(250);
/// The size at which a batch stops growing. With one more page, a batch stays below the 5 MB of Kinesis and the 6 MB of Lambda.
const BATCH_BYTES: usize = 2 << 20;

pub(crate) trait Sink: Sync {
    /// The most stream records in one delivery, and how long to wait for that many.
    fn batching(&self) -> (usize, Duration);

    /// Converts a stream record to the sink's format. None if the sink filters it out.
    fn convert(&self, record: Value) -> Option<Value>;

    /// Delivers a shard's records. Returns when each is delivered or discarded.
    fn deliver(&self, shard: &str, records: Vec<Value>) -> impl Future<Output = ()> + Send;
}

/// The backoff after this many failures in a row.
pub(crate) fn backoff(failures: u64) -> Duration {
    Duration::from_millis(50 << failures.min(7))
}

/// A hash of a record's key, equal for all records of one item.
pub(crate) fn key_hash(record: &Value) -> u64 {
    xxhash_rust::xxh3::xxh3_64(record["dynamodb"]["Keys"].to_string().as_bytes())
}

pub(crate) struct Feed<'a> {
    pub(crate) client: Client,
    catalog: &'a Catalog,
    id: &'a str,
    stream_arn: String,
    since: Option<UnixMillis>,
    state: watch::Sender<Checkpoint>,
}

impl<'a> Feed<'a> {
    pub(crate) async fn open(
        catalog: &'a Catalog,
        client: Client,
        id: &'a str,
        stream_arn: String,
        since: Option<UnixMillis>,
    ) -> Result<Self, CatalogError> {
        let state = watch::Sender::new(
            catalog
                .read(id)
                .await?
                .map(|stored| stored.record)
                .unwrap_or_default(),
        );
        Ok(Feed {
            client,
            catalog,
            id,
            stream_arn,
            since,
            state,
        })
    }

    /// Records the last delivery attempt's error, or clears it, for the API to report.
    pub(crate) fn report(&self, failure: Option<String>) {
        self.state.send_if_modified(|state| {
            std::mem::replace(&mut state.failure, failure) != state.failure
        });
    }

    /// Repeats a call until it succeeds.
    pub(crate) async fn insist<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> T {
        let mut failures = 0;
        loop {
            match attempt().await {
                Ok(result) => {
                    if failures > 0 {
                        self.report(None);
                    }
                    return result;
                }
                Err(error) => self.report(Some(error.to_string())),
            }
            failures += 1;
            sleep(backoff(failures)).await;
        }
    }

    /// Delivers the DynamoDB stream's records to the sink, and stores checkpoints of the progress. Never returns.
    pub(crate) async fn run(&self, sink: &impl Sink) {
        tokio::join!(
            self.store_checkpoints(self.state.subscribe()),
            self.read_shards(sink)
        );
    }

    /// Stores checkpoints in the catalog as they change. The writes are unconditional: each checkpoint is consistent, and an old
    /// one only repeats records.
    async fn store_checkpoints(&self, mut changes: watch::Receiver<Checkpoint>) {
        while changes.changed().await.is_ok() {
            let txn = Txn::new().put(self.id, &*changes.borrow_and_update());
            if let Err(error) = self.catalog.commit(txn).await {
                tracing::debug!(feed = self.id, %error, "a checkpoint was not stored");
                changes.mark_changed();
            }
            sleep(CHECKPOINT_EVERY).await;
        }
    }

    async fn read_shards(&self, sink: &impl Sink) {
        let mut begun = BTreeSet::new();
        let mut readers = FuturesUnordered::new();
        loop {
            let shards = self.insist(|| self.shards()).await;
            let is_unread = |id: &str| {
                shards.iter().any(|(known, _)| known == id)
                    && self.position(id) != Some(Position::End)
            };
            for (id, _) in shards
                .iter()
                .filter(|(id, parent)| is_unread(id) && !is_unread(parent))
            {
                if begun.insert(id.clone()) {
                    let id = id.clone();
                    readers.push(async move { self.insist(|| self.read_shard(&id, sink)).await });
                }
            }
            // With no shard left to read, either the table is still being created, or its stream has ended.
            if readers.next().await.is_none() {
                sleep(4 * IDLE_POLL).await;
            }
        }
    }

    fn position(&self, shard: &str) -> Option<Position> {
        self.state.borrow().shards.get(shard).cloned()
    }

    /// The stream's shards, each with its parent.
    async fn shards(&self) -> Result<Vec<(String, String)>, ApiError> {
        let mut input = json!({ "StreamArn": self.stream_arn });
        let mut all = Vec::new();
        loop {
            let page =
                self.client.call(API, "DescribeStream", &input).await?["StreamDescription"].take();
            all.extend(
                page["Shards"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .map(|shard| (text(shard, "ShardId"), text(shard, "ParentShardId"))),
            );
            let Some(last) = page.get("LastEvaluatedShardId") else {
                return Ok(all);
            };
            input["ExclusiveStartShardId"] = last.clone();
        }
    }

    async fn iterator(&self, shard: &str) -> Result<Value, ApiError> {
        let from = |kind: &str| json!({ "StreamArn": self.stream_arn, "ShardId": shard, "ShardIteratorType": kind });
        let with = |kind, name: &str, value| {
            let mut input = from(kind);
            input[name] = value;
            input
        };
        let input = match (self.position(shard), self.since) {
            (Some(Position::After(number)), _) => {
                with("AFTER_SEQUENCE_NUMBER", "SequenceNumber", json!(number))
            }
            (_, Some(since)) => with(
                "AT_TIMESTAMP",
                "Timestamp",
                json!(quorate_wire::frame::date(since)),
            ),
            (_, None) => from("TRIM_HORIZON"),
        };
        let mut answer = match self.client.call(API, "GetShardIterator", &input).await {
            Err(error) if error.code == "TrimmedDataAccessException" => {
                tracing::warn!(
                    feed = self.id,
                    shard,
                    "records expired before they were delivered"
                );
                self.client
                    .call(API, "GetShardIterator", &from("TRIM_HORIZON"))
                    .await?
            }
            // The whole stream shard has expired, so treat it as finished: its child shards must not wait for it.
            Err(error)
                if error.is_not_found()
                    && self.shards().await?.iter().all(|(id, _)| id != shard) =>
            {
                Value::Null
            }
            answer => answer?,
        };
        Ok(answer["ShardIterator"].take())
    }

    async fn read_shard(&self, shard: &str, sink: &impl Sink) -> Result<(), ApiError> {
        let (size, window) = sink.batching();
        let advance = |position| {
            self.state
                .send_modify(|state| drop(state.shards.insert(shard.to_owned(), position)))
        };
        let mut iterator = self.iterator(shard).await?;
        let mut active_at = Instant::now();
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        while !iterator.is_null() {
            let input =
                json!({ "ShardIterator": iterator, "Limit": (size - batch.len()).min(1_000) });
            let mut page = self.client.call(API, "GetRecords", &input).await?;
            iterator = page["NextShardIterator"].take();
            let records = page["Records"]
                .as_array_mut()
                .map(std::mem::take)
                .unwrap_or_default();
            let is_drained = records.is_empty();
            if batch.is_empty() && !is_drained {
                active_at = Instant::now();
            }
            last = records
                .last()
                .map(|record| text(record, "dynamodb.SequenceNumber"))
                .or(last);
            for record in records
                .into_iter()
                .filter_map(|record| sink.convert(record))
            {
                bytes += record.to_string().len();
                batch.push(record);
            }
            if !batch.is_empty()
                && (batch.len() >= size
                    || bytes >= BATCH_BYTES
                    || active_at.elapsed() >= window
                    || iterator.is_null())
            {
                sink.deliver(shard, std::mem::take(&mut batch)).await;
                bytes = 0;
            }
            if let Some(number) = last.take_if(|_| batch.is_empty()) {
                advance(Position::After(number));
            }
            if is_drained {
                sleep(if active_at.elapsed() < IDLE_AFTER {
                    BUSY_POLL
                } else {
                    IDLE_POLL
                })
                .await;
            }
        }
        advance(Position::End);
        Ok(())
    }
}
