//! Every node's RPC handlers for other regions.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{CatalogError, Txn, retry};
use quorate_dynamo_global::{PeerRegionReply, ReplicationError, ReplicationRequest, deliver};
use quorate_dynamo_store::HybridTime;
use quorate_region::transport::RpcRouter;

use crate::global_tables::context::{GlobalTableContext, no_member};
use crate::global_tables::messages::{
    ASK, CatalogRecordRpcWrapper, CrossRegionMessageHeader, GlobalTableGossipRequest,
    GlobalTableGossipResponse, POLL, RemoteReplicaUpdateFacts, VISIT,
};
use crate::model::{TableNumberCounters, TableRecord};

/// The timeout for collecting the partitions' replication status. Regions still exchange a global table's membership and settings
/// while a partition has no leader.
const STANDING_TIMEOUT: Duration = Duration::from_secs(3);

impl GlobalTableContext {
    pub(crate) fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        self.links.route(router);
        let [polls, visits, asks] = [self, self, self].map(Arc::clone);
        self.links
            .offer(router, POLL, move |_, name| polls.clone().inspect(name));
        self.links
            .offer(router, VISIT, move |_, visit| visits.clone().receive(visit));
        self.links.offer(router, ASK, move |from, (address, ask)| {
            asks.clone().answer(from, address, ask)
        });
    }

    async fn inspect(
        self: Arc<Self>,
        name: String,
    ) -> Result<RemoteReplicaUpdateFacts, ReplicationError> {
        let table = self
            .catalog
            .read::<TableRecord>(&name)
            .await
            .map_err(ReplicationError::unavailable)?;
        Ok(RemoteReplicaUpdateFacts {
            has_table: table.is_some(),
            is_protected: table.is_some_and(|table| table.record.deletion_protection),
            neighbours: self
                .links
                .regions()
                .map_err(ReplicationError::unavailable)?,
        })
    }

    async fn answer(
        self: Arc<Self>,
        from: RegionName,
        address: CrossRegionMessageHeader,
        ask: ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        let table = self.table(&address.table)?;
        let caller = table
            .route
            .table
            .record
            .global_as(address.to)
            .and_then(|global| global.group.members.get(&address.from));
        if caller.is_none_or(|caller| caller.region != from || !caller.takes_part()) {
            return Err(no_member());
        }
        deliver(&table, address.from, ask).await
    }

    async fn receive(
        self: Arc<Self>,
        (address, CatalogRecordRpcWrapper(visitor)): GlobalTableGossipRequest,
    ) -> Result<GlobalTableGossipResponse, ReplicationError> {
        let reported = visitor.global.as_ref().ok_or_else(no_member)?;
        if !retry(|| self.has_or_creates(&address, &visitor))
            .await
            .map_err(ReplicationError::unavailable)?
        {
            return Ok(None);
        }
        let own = self
            .change(&address.table, address.to, |global| global.merge(reported))
            .await?;
        let Some(global) = own.record.global_as(address.to) else {
            return Ok(None);
        };
        let request = async {
            self.catalog.view().reach(own.revision).await;
            self.replication_progress(
                &address.table,
                address.to,
                HybridTime::default(),
                HybridTime::default(),
            )
            .await
        };
        let standing = tokio::time::timeout(STANDING_TIMEOUT, request)
            .await
            .map_err(ReplicationError::unavailable)
            .and_then(|standing| standing);
        let standing = standing.inspect_err(
            |error| tracing::debug!(table = own.id, %error, "the state of a global table's replica could not be fetched"),
        );
        Ok(Some((
            CatalogRecordRpcWrapper(global.clone()),
            standing.ok(),
        )))
    }

    /// Creates the local replica of a global table if that is due. Returns whether a table of that name exists afterwards.
    async fn has_or_creates(
        &self,
        address: &CrossRegionMessageHeader,
        visitor: &TableRecord,
    ) -> Result<bool, CatalogError> {
        if self
            .catalog
            .read::<TableRecord>(&address.table)
            .await?
            .is_some()
        {
            return Ok(true);
        }
        let Some(mut table) = visitor.replica(address.to, UnixMillis::now()) else {
            return Ok(false);
        };
        let counter = self.catalog.read(TableNumberCounters::ID).await?;
        self.catalog
            .commit(table.insertion(&address.table, counter.as_ref(), |_| Txn::new()))
            .await?;
        Ok(true)
    }
}
