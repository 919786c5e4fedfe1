//! Gossips with the other regions of each global table, while this node is the catalog's Raft leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use quorate_base::BoxedFuture;
use quorate_control::{CatalogReplica, DecodedTableCache, RegionLinkError, key_of, next_tick};
use quorate_dynamo_global::{
    GossipIo, GossipPollResult, OutboundReplicationProgress, ReplicaLifecycle,
    ReplicaMembershipMap, ReplicationError, TableMembership, TombstonePurgeGossipState,
};
use quorate_dynamo_store::{HybridTime, RegionalReplicaId};

use crate::global_tables::context::{GlobalTableContext, no_member};
use crate::global_tables::messages::{CatalogRecordRpcWrapper, GlobalTableGossipResponse, VISIT};
use crate::model::{GlobalTableMembersAndSettings, TableRecord};

/// The longest interval between checks of the catalog's leadership.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The intervals between gossip rounds: when idle, and while a region joins or leaves the global table.
const ROUND_EVERY: Duration = Duration::from_secs(3);
const ROUND_SOON: Duration = Duration::from_millis(200);

/// Runs a gossip task for each global table, until the future is dropped.
pub fn run_gossip(
    voter: Arc<CatalogReplica>,
    region: Arc<GlobalTableContext>,
) -> BoxedFuture<'static, ()> {
    Box::pin(async move {
        let view = region.catalog.view();
        let mut wakeup = view.watch(&[key_of::<TableRecord>("")]);
        let mut tables = DecodedTableCache::<TableRecord>::default();
        let mut envoys = BTreeMap::new();
        loop {
            wakeup.mark_unchanged();
            let mut before = std::mem::take(&mut envoys);
            if voter.sessions().is_ok() {
                if let Err(error) = tables.refresh(view) {
                    tracing::warn!(%error, "global tables cannot be read");
                }
                for table in tables.iter() {
                    let Some(own) = table.record.global.as_ref().map(|global| global.group.own)
                    else {
                        continue;
                    };
                    let begin = || {
                        AbortOnDropHandle::new(tokio::spawn(
                            GlobalTableGossiper {
                                region: region.clone(),
                                name: table.id.clone(),
                                own,
                            }
                            .run(),
                        ))
                    };
                    envoys.insert(own, before.remove(&own).unwrap_or_else(begin));
                }
            }
            drop(before);
            tokio::select! {
                _ = wakeup.changed() => {}
                () = next_tick(POLL_EVERY) => {}
            }
        }
    })
}

struct GlobalTableGossiper {
    region: Arc<GlobalTableContext>,
    name: String,
    own: RegionalReplicaId,
}

impl GlobalTableGossiper {
    async fn run(self) {
        let mut rounds = TombstonePurgeGossipState::default();
        let mut last = Ok(());
        let mut wakeup = self.region.catalog.view().subscribe();
        loop {
            let before = self.known();
            let round = rounds.next(&self).await;
            if let (Ok(()), Err(error)) = (&last, &round) {
                tracing::info!(table = self.name, %error, "a global table waits for one of its regions");
            }
            last = round;
            let is_changing = before
                .as_ref()
                .is_ok_and(|global| global.group.is_changing());
            let news = async { while self.known() == before && wakeup.changed().await.is_ok() {} };
            // The next gossip round is due after either a wakeup or the timeout.
            let _ = timeout(if is_changing { ROUND_SOON } else { ROUND_EVERY }, news).await;
        }
    }

    fn known(&self) -> Result<GlobalTableMembersAndSettings, ReplicationError> {
        self.region
            .table(&self.name)?
            .route
            .table
            .record
            .global_as(self.own)
            .cloned()
            .ok_or_else(no_member)
    }
}

impl GossipIo for GlobalTableGossiper {
    async fn merge(
        &self,
        members: &ReplicaMembershipMap,
    ) -> Result<TableMembership, ReplicationError> {
        let table = self
            .region
            .change(&self.name, self.own, |global| global.group.merge(members))
            .await?;
        Ok(table
            .record
            .global_as(self.own)
            .ok_or_else(no_member)?
            .group
            .clone())
    }

    async fn visit(
        &self,
        peer: RegionalReplicaId,
        group: &TableMembership,
    ) -> Result<GossipPollResult, ReplicationError> {
        let route = self.region.table(&self.name)?.route;
        let table = &route.table.record;
        let (region, address) = table
            .global_as(self.own)
            .ok_or_else(no_member)?
            .address(peer)?;
        let visited: Result<GlobalTableGossipResponse, ReplicationError> = match self
            .region
            .links
            .call(region, VISIT, &(address, CatalogRecordRpcWrapper(table)))
            .await
        {
            Err(RegionLinkError::GivenUp(_)) => {
                let mut without = group.clone();
                without.advance(peer, ReplicaLifecycle::Gone);
                return Ok(GossipPollResult::Present(without.members, None));
            }
            called => called.map_err(ReplicationError::unavailable)?,
        };
        let Some((CatalogRecordRpcWrapper(reported), standing)) = visited? else {
            return Ok(GossipPollResult::Absent);
        };
        self.region
            .change(&self.name, self.own, |global| global.merge(&reported))
            .await?;
        Ok(GossipPollResult::Present(reported.group.members, standing))
    }

    async fn settle(
        &self,
        clock: HybridTime,
        horizon: HybridTime,
    ) -> Result<OutboundReplicationProgress, ReplicationError> {
        self.region
            .replication_progress(&self.name, self.own, clock, horizon)
            .await
    }

    async fn depart(&self, group: &TableMembership) -> Result<(), ReplicationError> {
        let departed = self
            .region
            .catalog
            .update(&self.name, |table: &mut TableRecord| {
                let is_same = table
                    .global
                    .as_ref()
                    .is_some_and(|global| global.group == *group);
                if is_same {
                    table.leave_global();
                }
                is_same
            });
        departed
            .await
            .map(drop)
            .map_err(ReplicationError::unavailable)
    }
}
