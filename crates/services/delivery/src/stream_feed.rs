//! Reads a DynamoDB stream and delivers its records to a sink, such as Lambda or Kinesis. Must not know what the sink does.
//!
//! Invariants: a lane reads a shard only after its own end of the parent, and a position is stored only after its records were
//! delivered. No lane waits for another.

pub(crate) mod lane;
pub(crate) mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use quorate_base::{Backoff, UnixMillis};
use quorate_control::{Catalog, CatalogError, Txn};
use quorate_sdk::{ApiError, RegionApiClient};
use quorate_wire::in_process_client::text;
use serde_json::{Value, json};
use tokio::sync::{RwLock, RwLockReadGuard, watch};
use tokio::time::sleep;

use self::lane::ShardLaneWorker;
use self::pages::{ShardPageCache, number_of};
use crate::model::{ShardPosition, StreamCheckpoint};
use crate::record_backlog::{BatchLimits, RecordBacklog};

pub(crate) const API: &str = "dynamodbstreams";
pub(crate) const BUSY_POLL: Duration = Duration::from_millis(40);
/// The polling interval of an idle shard, as at AWS.
const IDLE_POLL: Duration = Duration::from_millis(250);
const IDLE_AFTER: Duration = Duration::from_secs(60);
const CHECKPOINT_EVERY: Duration = Duration::from_millis(250);

pub(crate) trait RecordSink: Sync {
    fn limits(&self) -> BatchLimits;

    /// Converts a stream record to the sink's format. None if the sink filters it out.
    fn convert(&self, record: Value) -> Option<Value>;

    /// Delivers one batch of a lane. Returns when each record is delivered or discarded.
    fn deliver(
        &self,
        lane: ShardLaneWorker<'_>,
        records: Vec<Value>,
    ) -> impl Future<Output = ()> + Send;
}

/// The backoff after this many failures in a row.
pub(crate) fn backoff(failures: u64) -> Duration {
    Backoff::from_millis(50, 6_400).pause(failures)
}

/// A hash of a record's key, equal for all records of one item.
pub(crate) fn key_hash(record: &Value) -> u64 {
    xxhash_rust::xxh3::xxh3_64(record["dynamodb"]["Keys"].to_string().as_bytes())
}

pub(crate) struct StreamConsumerProgress {
    pub(crate) checkpoint: StreamCheckpoint,
    /// The present error of each lane that has one, by shard and index.
    pub(crate) failures: BTreeMap<(String, usize), String>,
}

pub(crate) struct StreamConsumerContext<'a> {
    pub(crate) client: RegionApiClient,
    /// Into how many lanes each shard's records are divided.
    pub(crate) lanes: usize,
    pub(crate) progress: watch::Sender<StreamConsumerProgress>,
    catalog: &'a Catalog,
    id: &'a str,
    stream_arn: String,
    since: Option<UnixMillis>,
    pages: Mutex<BTreeMap<String, Weak<ShardPageCache>>>,
    /// Calls in flight share this lock, and the feed takes it exclusively to end. It is fair, so no further call begins.
    calls: RwLock<()>,
}

impl<'a> StreamConsumerContext<'a> {
    pub(crate) async fn open(
        catalog: &'a Catalog,
        client: RegionApiClient,
        id: &'a str,
        stream_arn: String,
        since: Option<UnixMillis>,
        lanes: usize,
    ) -> Result<Self, CatalogError> {
        let stored = catalog.read::<StreamCheckpoint>(id).await?;
        let progress = watch::Sender::new(StreamConsumerProgress {
            checkpoint: stored.map(|stored| stored.record).unwrap_or_default(),
            failures: BTreeMap::new(),
        });
        Ok(StreamConsumerContext {
            client,
            lanes,
            progress,
            catalog,
            id,
            stream_arn,
            since,
            pages: Mutex::default(),
            calls: RwLock::default(),
        })
    }

    /// Keeps the feed from ending. A sink holds it from the start of a call until it has recorded the outcome.
    pub(crate) async fn call_permit(&self) -> RwLockReadGuard<'_, ()> {
        self.calls.read().await
    }

    /// Delivers the DynamoDB stream's records to the sink, and stores checkpoints of the progress. After `end`, it waits for the
    /// calls in flight, and stores the last checkpoint.
    pub(crate) async fn run(
        &self,
        sink: &impl RecordSink,
        end: impl Future<Output = ()>,
    ) -> Result<(), CatalogError> {
        let opened = self.progress.borrow().checkpoint.clone();
        let storing = self.store_checkpoints(self.progress.subscribe());
        let reading = join_all((0..self.lanes).map(|index| self.read_shards(index, sink)));
        tokio::select! {
            _ = async { tokio::join!(storing, reading) } => {}
            _ = async { end.await; self.calls.write().await } => {}
        }
        let last = self.progress.borrow().checkpoint.clone();
        if last != opened {
            self.catalog.commit(Txn::new().put(self.id, &last)).await?;
        }
        Ok(())
    }

    /// Stores checkpoints in the catalog as they change. The writes are unconditional: each checkpoint is consistent, and an old
    /// one only repeats records.
    async fn store_checkpoints(&self, mut changes: watch::Receiver<StreamConsumerProgress>) {
        while changes.changed().await.is_ok() {
            let txn = Txn::new().put(self.id, &changes.borrow_and_update().checkpoint);
            if let Err(error) = self.catalog.commit(txn).await {
                tracing::debug!(feed = self.id, %error, "a checkpoint was not stored");
                changes.mark_changed();
            }
            sleep(CHECKPOINT_EVERY).await;
        }
    }

    fn lane<'l>(&'l self, shard: &'l str, index: usize) -> ShardLaneWorker<'l> {
        ShardLaneWorker {
            feed: self,
            shard,
            index,
        }
    }

    /// Delivers one lane's records from all shards. Never returns.
    async fn read_shards(&self, index: usize, sink: &impl RecordSink) {
        let lister = self.lane("", index);
        let mut begun = BTreeSet::new();
        let mut readers = FuturesUnordered::new();
        loop {
            // The readers go on during the listing, because they hold locks that other lanes and the feed's end wait for.
            let mut listing = pin!(lister.retry_until_success(|| self.shards()));
            let mut may_lack_children = false;
            let shards = loop {
                tokio::select! {
                    shards = &mut listing => break shards,
                    Some(()) = readers.next() => may_lack_children = true,
                }
            };
            let is_unread = |id: &str| {
                shards.iter().any(|(known, _)| known == id)
                    && self.lane(id, index).position() != Some(ShardPosition::End)
            };
            for (id, _) in shards
                .iter()
                .filter(|(id, parent)| is_unread(id) && !is_unread(parent))
            {
                if begun.insert(id.clone()) {
                    let id = id.clone();
                    readers.push(async move {
                        let lane = self.lane(&id, index);
                        lane.retry_until_success(|| self.read_shard(lane, sink))
                            .await;
                    });
                }
            }
            // With no shard left to read, either the table is still being created, or its stream has ended.
            if !may_lack_children && readers.next().await.is_none() {
                sleep(4 * IDLE_POLL).await;
            }
        }
    }

    fn pages_of(&self, shard: &str) -> Arc<ShardPageCache> {
        let mut all = self.pages.lock().expect("no holder panics");
        all.retain(|_, pages| pages.strong_count() > 0);
        let pages: Arc<ShardPageCache> = all.get(shard).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(shard.to_owned(), Arc::downgrade(&pages));
        pages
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

    async fn iterator(&self, shard: &str, after: Option<&str>) -> Result<Value, ApiError> {
        let from = |kind: &str| json!({ "StreamArn": self.stream_arn, "ShardId": shard, "ShardIteratorType": kind });
        let with = |kind, name: &str, value| {
            let mut input = from(kind);
            input[name] = value;
            input
        };
        let input = match (after, self.since) {
            (Some(number), _) => with("AFTER_SEQUENCE_NUMBER", "SequenceNumber", json!(number)),
            (_, Some(since)) => with(
                "AT_TIMESTAMP",
                "Timestamp",
                json!(quorate_wire::framework::date(since)),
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

    async fn read_shard(
        &self,
        lane: ShardLaneWorker<'_>,
        sink: &impl RecordSink,
    ) -> Result<(), ApiError> {
        let limits = sink.limits();
        let pages = self.pages_of(lane.shard);
        let mut after = match lane.position() {
            Some(ShardPosition::After(number)) => Some(number),
            Some(ShardPosition::End) => return Ok(()),
            None => None,
        };
        let mut iterator = self.iterator(lane.shard, after.as_deref()).await?;
        let mut backlog = RecordBacklog::new(limits);
        let mut window_began = Instant::now();
        while !iterator.is_null() {
            let page = pages
                .read(&self.client, self.lanes, after.as_deref(), &iterator)
                .await?;
            iterator = page.next.clone();
            after = page.last_number().or(after);
            if backlog.is_empty() && !page.records.is_empty() {
                window_began = Instant::now();
            }
            for (_, record) in page.records.iter().filter(|(of, _)| *of == lane.index) {
                if let Some(converted) = sink.convert(record.clone()) {
                    backlog.push(number_of(record), converted);
                }
            }
            let is_due = window_began.elapsed() >= limits.window || iterator.is_null();
            while let Some((batch, last)) = backlog.take(is_due) {
                window_began = Instant::now();
                sink.deliver(lane, batch).await;
                lane.advance(ShardPosition::After(last));
            }
            if let Some(number) = after.clone().filter(|_| backlog.is_empty()) {
                lane.advance(ShardPosition::After(number));
            }
            if page.records.is_empty() {
                let is_busy = window_began.elapsed() < IDLE_AFTER;
                sleep(if is_busy { BUSY_POLL } else { IDLE_POLL }).await;
            }
        }
        lane.advance(ShardPosition::End);
        Ok(())
    }
}
