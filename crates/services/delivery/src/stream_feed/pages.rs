//! Reads a shard's records for all lanes of a feed.
//!
//! Each lane has its own position, so none waits for another. Lanes at the same position share a page, so ten lanes that keep up
//! read the shard once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_sdk::{ApiError, RegionApiClient};
use quorate_wire::in_process_client::text;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::stream_feed::{API, BUSY_POLL, key_hash};

/// The most that `GetRecords` returns.
const PAGE_RECORDS_MAX: usize = 1_000;
/// How long other lanes may take a page with records. It is far below the lifetime of the page's iterator.
const SHARED_FOR: Duration = Duration::from_secs(5);

/// One answer of `GetRecords`.
pub(crate) struct GetRecordsPage {
    /// The sequence number before the first record. None at the feed's starting position.
    after: Option<String>,
    read_at: Instant,
    /// The records, each with the index of its lane.
    pub(crate) records: Vec<(usize, Value)>,
    /// The next page's iterator. Null at the shard's end.
    pub(crate) next: Value,
}

impl GetRecordsPage {
    pub(crate) fn last_number(&self) -> Option<String> {
        self.records.last().map(|(_, record)| number_of(record))
    }

    fn is_fresh(&self) -> bool {
        let lifetime = if self.records.is_empty() {
            BUSY_POLL
        } else {
            SHARED_FOR
        };
        self.read_at.elapsed() < lifetime
    }
}

/// A stream record's sequence number.
pub(crate) fn number_of(record: &Value) -> String {
    text(record, "dynamodb.SequenceNumber")
}

/// The pages that lanes have lately read from one shard.
#[derive(Default)]
pub(crate) struct ShardPageCache(Mutex<VecDeque<Arc<GetRecordsPage>>>);

impl ShardPageCache {
    /// The page that follows the sequence number `after`, to which `iterator` must point.
    pub(crate) async fn read(
        &self,
        client: &RegionApiClient,
        lanes: usize,
        after: Option<&str>,
        iterator: &Value,
    ) -> Result<Arc<GetRecordsPage>, ApiError> {
        let mut recent = self.0.lock().await;
        recent.retain(|page| page.is_fresh());
        if let Some(page) = recent.iter().find(|page| page.after.as_deref() == after) {
            return Ok(page.clone());
        }
        let input = json!({ "ShardIterator": iterator, "Limit": PAGE_RECORDS_MAX });
        let mut answer = client.call(API, "GetRecords", &input).await?;
        let records = answer["Records"].as_array_mut().map(std::mem::take);
        let with_lane = |record| ((key_hash(&record) % lanes as u64) as usize, record);
        let page = Arc::new(GetRecordsPage {
            after: after.map(str::to_owned),
            read_at: Instant::now(),
            records: records.into_iter().flatten().map(with_lane).collect(),
            next: answer["NextShardIterator"].take(),
        });
        recent.push_front(page.clone());
        recent.truncate(lanes - 1);
        Ok(page)
    }
}
