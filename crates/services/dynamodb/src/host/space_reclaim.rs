//! Gives the space of deleted items back to the disk.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use quorate_dynamo_store::NodePartitionStore;

const POLL_EVERY: Duration = Duration::from_secs(5);
/// After compacting the item store, the node pauses for this many times the compaction's duration. That bounds compaction's share
/// of disk and CPU.
const REST_FACTOR: u32 = 10;
/// The backoff after a rewrite that failed or lacked disk space.
const RETRY: Duration = Duration::from_secs(300);

/// Compacts the item store whenever deleted rows take much space or slow down reads, until the future is dropped.
pub(super) async fn reclaim(store: NodePartitionStore) {
    loop {
        sleep(POLL_EVERY).await;
        if !store.has_much_waste() {
            continue;
        }
        let (began, store, (sender, receiver)) =
            (Instant::now(), store.clone(), oneshot::channel());
        // Use a detached thread, so that the node's shutdown does not wait for it.
        std::thread::spawn(move || sender.send(store.drop_dead_rows()));
        let rest = match receiver.await {
            Ok(Ok(true)) => {
                tracing::info!(took = ?began.elapsed(), "deleted items were removed from the files");
                began.elapsed() * REST_FACTOR
            }
            Ok(Ok(false)) => {
                tracing::warn!(
                    "the disk has too little space to rewrite the files without deleted items"
                );
                RETRY
            }
            failed => {
                tracing::error!(?failed, "deleted items could not be removed from the files");
                RETRY
            }
        };
        sleep(rest).await;
    }
}
