//! Keeps the regions' copies of global clusters' records equal. A change is a compare-and-set in the primary's (home) region; the
//! rest is gossip.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::RegionName;
use quorate_control::{Catalog, CatalogError, CrossRegionCaller, Txn, retry};
use quorate_neighbours::{NeighbourRegion, offer};
use quorate_region::transport::RpcRouter;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{GlobalCluster, write};
use crate::events::RegionAccount;

/// The gossip RPC. It sends global clusters' records by id, and returns those that the other region has newer.
const EXCHANGE: &str = "rds.global-exchange";
/// The RPC for a compare-and-set of a global cluster's record in another region. It sends the id, the record as it was read, and
/// the new record. It returns the record that is stored afterwards.
const PROPOSE: &str = "rds.global-propose";
/// The gossip timeout, which bounds how long a silent region delays a request or a primary's first start.
const SPREAD_WITHIN: Duration = Duration::from_secs(2);
const PROPOSALS_MAX: usize = 8;

type GlobalClustersById = BTreeMap<String, GlobalCluster>;

/// This region's copies of global clusters' records, and its links to other regions.
#[derive(Clone)]
pub struct GlobalRecordSynchronizer {
    /// This region's catalog.
    pub catalog: Catalog,
    /// The connections to other regions.
    pub links: Arc<CrossRegionCaller>,
    /// This region and its account.
    pub owner: RegionAccount,
}

impl GlobalRecordSynchronizer {
    /// Registers the RPC handlers with which other regions exchange and change records.
    pub fn route(&self, router: &mut RpcRouter) {
        let own = self.clone();
        offer(
            &self.links,
            router,
            EXCHANGE,
            move |_, theirs: GlobalClustersById| {
                let own = own.clone();
                async move { own.merge(theirs).await }
            },
        );
        let own = self.clone();
        offer(
            &self.links,
            router,
            PROPOSE,
            move |_, (id, read, next): (String, GlobalCluster, GlobalCluster)| {
                let own = own.clone();
                async move { own.compare_and_set(&id, &read, &next).await }
            },
        );
    }

    /// Calls an RPC method in another region.
    pub async fn ask<A: DeserializeOwned>(
        &self,
        region: &RegionName,
        method: &'static str,
        question: &impl Serialize,
    ) -> Result<A, CatalogError> {
        NeighbourRegion::new(&self.links, region)
            .ask(method, question)
            .await
            .map_err(|error| {
                CatalogError::Unavailable(format!("Region {region} cannot be reached: {error}"))
            })
    }

    /// Writes `next` as the global cluster's record, if `may_replace` accepts the stored one. Returns the resulting record.
    async fn store(
        &self,
        id: &str,
        next: &GlobalCluster,
        may_replace: impl Fn(&GlobalCluster) -> bool,
    ) -> Result<GlobalCluster, CatalogError> {
        retry(|| async {
            let txn = match self.catalog.read::<GlobalCluster>(id).await? {
                None => Txn::new().insert(id, next),
                Some(stored) if may_replace(&stored.record) => {
                    write(self.catalog.view(), &self.owner, &stored, next)?
                }
                Some(stored) => return Ok(stored.record),
            };
            self.catalog.commit(txn).await.map(|_| next.clone())
        })
        .await
    }

    async fn adopt(&self, id: &str, theirs: &GlobalCluster) -> Result<GlobalCluster, CatalogError> {
        self.store(id, theirs, |own| own.rank() < theirs.rank())
            .await
    }

    async fn merge(&self, theirs: GlobalClustersById) -> Result<GlobalClustersById, CatalogError> {
        let mut newer = GlobalClustersById::new();
        for (id, record) in theirs {
            let stands = self.adopt(&id, &record).await?;
            if stands != record {
                newer.insert(id, stands);
            }
        }
        Ok(newer)
    }

    async fn compare_and_set(
        &self,
        id: &str,
        read: &GlobalCluster,
        next: &GlobalCluster,
    ) -> Result<GlobalCluster, CatalogError> {
        // Go by the home region in the caller's version of the record. This region may not know yet that it has become the home
        // region, which owns the record.
        self.store(id, next, |own| {
            own.rank() <= read.rank() && read.home == self.owner.region
        })
        .await
    }

    /// Changes a global cluster's record in the primary's (home) region, which owns it. `edit` may run several times.
    pub async fn change<E: From<CatalogError>>(
        &self,
        id: &str,
        edit: impl Fn(&mut GlobalCluster) -> Result<(), E>,
    ) -> Result<GlobalCluster, E> {
        for _ in 0..PROPOSALS_MAX {
            let Some(read) = self
                .catalog
                .read::<GlobalCluster>(id)
                .await?
                .map(|it| it.record)
            else {
                break;
            };
            let mut next = read.next();
            edit(&mut next)?;
            if next == read.next() {
                return Ok(read);
            }
            let stands = if read.home == self.owner.region {
                self.compare_and_set(id, &read, &next).await?
            } else {
                let stands = self.ask(&read.home, PROPOSE, &(id, &read, &next)).await?;
                self.adopt(id, &stands).await?;
                stands
            };
            if stands == next {
                return Ok(next);
            }
        }
        Err(CatalogError::Unavailable(String::from(
            "the global cluster is being changed by others",
        ))
        .into())
    }

    pub(crate) async fn exchange(
        &self,
        region: &RegionName,
        own: &GlobalClustersById,
    ) -> Result<(), CatalogError> {
        self.merge(self.ask(region, EXCHANGE, own).await?)
            .await
            .map(drop)
    }

    pub(crate) fn regions(&self) -> Result<Vec<RegionName>, CatalogError> {
        Ok(self
            .links
            .regions()?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    /// Syncs one global cluster's record with every region that answers in time. Gossip reaches the other regions later.
    pub async fn sync_with_regions(&self, id: &str) -> Result<(), CatalogError> {
        let own = &GlobalClustersById::from_iter(
            self.catalog.read(id).await?.map(|it| (it.id, it.record)),
        );
        let exchange = |region| async move {
            let outcome = tokio::time::timeout(SPREAD_WITHIN, self.exchange(&region, own)).await;
            if !matches!(outcome, Ok(Ok(()))) {
                tracing::info!(%region, ?outcome, "a region gets a global cluster's record later");
            }
        };
        join_all(self.regions()?.into_iter().map(exchange)).await;
        Ok(())
    }
}
