//! A voter's copy of the Performance Insights history: serves it, enforces retention, and fills its gaps from the other zones.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_cipher::Cipher;
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_region::NodeContactInfo;
use quorate_region::transport::{RpcClient, RpcRouter};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::contributor_count_store::{RETENTION_DAYS, resource_of, rules};
use crate::history_quorum_client::{CALL_TIMEOUT, InsightsRegionDependencies, READ, TEXT, WRITE};
use crate::store::{BYTES_MAX, HOUR_S, HistoryStore};

const DIGESTS: &str = "insights.digests";
const HOUR: &str = "insights.hour";
const UPKEEP_EVERY_MINUTES: u64 = 5;

/// One voter's copy of the Performance Insights history. Cheap to clone.
#[derive(Clone)]
pub struct HistoryReplica(Arc<HistoryStore>);

impl HistoryReplica {
    /// Creates the store of the Performance Insights history in `folder`, and registers its RPC handlers.
    pub fn new(folder: PathBuf, cipher: Cipher, router: &mut RpcRouter) -> HistoryReplica {
        let copy = HistoryReplica(Arc::new(HistoryStore::new(folder, cipher)));
        copy.answer(router, WRITE, |store, resource, load| {
            store.write(resource, &load).map(drop)
        });
        copy.answer(router, READ, |store, resource, span| {
            store.read(resource, &span)
        });
        copy.answer(router, DIGESTS, |store, resource, ()| {
            store.digests(resource)
        });
        copy.answer(router, TEXT, HistoryStore::text);
        copy.answer(router, HOUR, HistoryStore::hour);
        copy
    }

    fn answer<Q: DeserializeOwned + Send + 'static, A: Serialize + Send + 'static>(
        &self,
        router: &mut RpcRouter,
        method: &'static str,
        work: fn(&HistoryStore, &str, Q) -> io::Result<A>,
    ) {
        let copy = self.clone();
        router.on(method, move |_, (resource, question): (String, Q)| {
            let copy = copy.clone();
            async move {
                copy.on_disk(move |store| work(store, &resource, question))
                    .await
                    .map_err(|error| error.to_string())
            }
        });
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&HistoryStore) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.0.clone();
        tokio::task::spawn_blocking(move || work(&store)).await?
    }

    /// Enforces retention and fills gaps from the other zones, until the future is dropped.
    pub async fn run(self, region: InsightsRegionDependencies, own: NodeId, minute_s: u64) {
        loop {
            if let Err(error) = self.upkeep(&region, &own).await {
                tracing::info!(%error, "the history of Performance Insights is tidied later");
            }
            tokio::time::sleep(Duration::from_secs(UPKEEP_EVERY_MINUTES * minute_s)).await;
        }
    }

    async fn upkeep(&self, region: &InsightsRegionDependencies, own: &NodeId) -> io::Result<()> {
        let instances = region
            .catalog
            .current_view()
            .await
            .and_then(InsightsOrLogExportInstance::all)
            .map_err(io::Error::other)?;
        let hour = UnixMillis::now().seconds() / HOUR_S;
        let mut first_hours = BTreeMap::from_iter(instances.into_iter().filter_map(|it| {
            Some((
                it.resource_id,
                hour.saturating_sub(24 * u64::from(it.insights_days?)),
            ))
        }));
        let rules = rules(region.catalog.view()).map_err(io::Error::other)?;
        first_hours.extend(rules.iter().map(|it| {
            (
                resource_of(&it.name),
                hour.saturating_sub(24 * RETENTION_DAYS),
            )
        }));
        let wanted = first_hours.clone();
        let with_space = self
            .on_disk(move |store| store.tidy(&wanted, BYTES_MAX))
            .await?;
        for peer in region.voters.iter().filter(|it| it.id != *own) {
            for (resource, first) in &first_hours {
                if let Err(error) = self
                    .fetch(peer, &region.caller, resource, with_space.max(*first))
                    .await
                {
                    tracing::debug!(peer = %peer.id, %error, "samples were not compared with another zone's");
                    break;
                }
            }
        }
        Ok(())
    }

    async fn fetch(
        &self,
        peer: &NodeContactInfo,
        caller: &RpcClient,
        resource: &str,
        first_hour: u64,
    ) -> io::Result<()> {
        let theirs: BTreeMap<u64, u64> = caller
            .call(
                &peer.id,
                peer.address,
                DIGESTS,
                &(resource, ()),
                CALL_TIMEOUT,
            )
            .await
            .map_err(io::Error::other)?;
        let name = resource.to_owned();
        let own = self.on_disk(move |store| store.digests(&name)).await?;
        for (hour, digest) in theirs.range(first_hour..) {
            if own.get(hour) != Some(digest) {
                let load = caller
                    .call(
                        &peer.id,
                        peer.address,
                        HOUR,
                        &(resource, hour),
                        CALL_TIMEOUT,
                    )
                    .await
                    .map_err(io::Error::other)?;
                let name = resource.to_owned();
                self.on_disk(move |store| store.write(&name, &load)).await?;
            }
        }
        Ok(())
    }
}
