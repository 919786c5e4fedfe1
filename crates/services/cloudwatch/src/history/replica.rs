//! A voter serves its copy of the metric history, and fills that copy's gaps from the other zones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use quorate_base::UnixMillis;
use quorate_metrics::MetricIdentity;
use quorate_region::NodeContactInfo;
use quorate_region::transport::{RpcClient, RpcRouter};

use crate::history::store::MetricStore;

pub(super) const WRITE: &str = "metrics.write";
pub(super) const READ: &str = "metrics.read";
pub(super) const NEWEST: &str = "metrics.newest";
const DIGESTS: &str = "metrics.digests";
const HOUR: &str = "metrics.hour";
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(20);
const COMPARE_EVERY_MINUTES: u64 = 10;

/// One voter's replica of the metric history. Cheap to clone.
#[derive(Clone)]
pub struct MetricHistoryReplica(Arc<MetricStore>);

impl MetricHistoryReplica {
    /// Creates a voter's replica of the metric history in `folder`, and registers its RPC handlers.
    pub fn new(folder: PathBuf, router: &mut RpcRouter) -> MetricHistoryReplica {
        let replica = MetricHistoryReplica(Arc::new(MetricStore::new(folder)));
        replica.answer(router, WRITE, MetricStore::write);
        replica.answer(
            router,
            READ,
            |store, (metrics, span_s): (BTreeSet<MetricIdentity>, Range<u64>)| {
                store.read(&metrics, &span_s)
            },
        );
        replica.answer(router, NEWEST, |store, (prefix, since_s): (String, u64)| {
            store.newest(&prefix, since_s)
        });
        replica.answer(router, DIGESTS, |store, ()| store.digests());
        replica.answer(router, HOUR, MetricStore::hour);
        replica
    }

    fn answer<Q, A>(
        &self,
        router: &mut RpcRouter,
        method: &'static str,
        work: fn(&MetricStore, Q) -> io::Result<A>,
    ) where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + Send + 'static,
    {
        let replica = self.clone();
        router.on(method, move |_, question| {
            let replica = replica.clone();
            async move {
                replica
                    .on_disk(move |store| work(store, question))
                    .await
                    .map_err(|error| error.to_string())
            }
        });
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&MetricStore) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.0.clone();
        tokio::task::spawn_blocking(move || work(&store)).await?
    }

    /// Periodically removes expired data points from this replica of the metric history, and fetches missing ones from `peers`.
    /// Runs until the future is dropped.
    pub async fn run(self, peers: Vec<NodeContactInfo>, caller: Arc<RpcClient>, minute_s: u64) {
        loop {
            match self
                .on_disk(|store| store.tidy(UnixMillis::now().seconds()))
                .await
            {
                Ok(first_hour) => {
                    for peer in &peers {
                        if let Err(error) = self.fetch(peer, &caller, first_hour).await {
                            tracing::debug!(peer = %peer.id, %error, "metrics were not compared with another zone's");
                        }
                    }
                }
                Err(error) => tracing::warn!(%error, "the history of metrics cannot be tidied"),
            }
            tokio::time::sleep(Duration::from_secs(COMPARE_EVERY_MINUTES * minute_s)).await;
        }
    }

    async fn fetch(
        &self,
        peer: &NodeContactInfo,
        caller: &RpcClient,
        first_hour: u64,
    ) -> io::Result<()> {
        let theirs: BTreeMap<u64, u32> = caller
            .call(&peer.id, peer.address, DIGESTS, &(), CALL_TIMEOUT)
            .await
            .map_err(io::Error::other)?;
        let own = self.on_disk(MetricStore::digests).await?;
        for (&hour, digest) in theirs.range(first_hour..).rev() {
            if own.get(&hour) != Some(digest) {
                let batch = caller
                    .call(&peer.id, peer.address, HOUR, &hour, CALL_TIMEOUT)
                    .await
                    .map_err(io::Error::other)?;
                self.on_disk(move |store| store.merge_hour(hour, batch))
                    .await?;
            }
        }
        Ok(())
    }
}
