//! One lane's progress in one shard. A lane has the records of the items whose keys hash to it.

use quorate_sdk::ApiError;
use tokio::time::sleep;

use crate::model::ShardPosition;
use crate::stream_feed::{StreamConsumerContext, backoff};

#[derive(Clone, Copy)]
pub(crate) struct ShardLaneWorker<'a> {
    pub(crate) feed: &'a StreamConsumerContext<'a>,
    /// Empty while the lane lists the stream's shards.
    pub(crate) shard: &'a str,
    pub(crate) index: usize,
}

impl ShardLaneWorker<'_> {
    pub(crate) fn position(&self) -> Option<ShardPosition> {
        let progress = self.feed.progress.borrow();
        progress
            .checkpoint
            .position(self.shard, self.index, self.feed.lanes)
    }

    /// Records that the lane has delivered or discarded all its records up to this position.
    pub(crate) fn advance(&self, position: ShardPosition) {
        self.feed.progress.send_if_modified(|progress| {
            // The checkpoint keeps showing the last failure until the next report.
            progress.failures.remove(&self.key());
            progress
                .checkpoint
                .advance(self.shard, self.index, self.feed.lanes, position)
        });
    }

    /// Records the last attempt's error, or clears it. The API reports a problem while any lane has one.
    pub(crate) fn report(&self, failure: Option<String>) {
        self.feed.progress.send_if_modified(|progress| {
            match failure {
                Some(failure) => progress.failures.insert(self.key(), failure),
                None => progress.failures.remove(&self.key()),
            };
            let first = progress.failures.values().next().cloned();
            let reported = &mut progress.checkpoint.failure;
            std::mem::replace(reported, first) != *reported
        });
    }

    /// Repeats a call until it succeeds.
    pub(crate) async fn retry_until_success<T, F: Future<Output = Result<T, ApiError>>>(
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

    fn key(&self) -> (String, usize) {
        (self.shard.to_owned(), self.index)
    }
}
