//! Records the result of a Sentinel or cluster election in the catalog.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Endpoint, StoredRecord, Txn};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::endpoints::{ObservedMemberStates, ObservedServerState, decide_endpoints};
use crate::events;
use crate::model::{Cache, MemberNumber, ShardNumber};

/// A shard's newly elected primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ElectedPrimary {
    pub(crate) shard: ShardNumber,
    pub(crate) elected: MemberNumber,
    /// Sentinel's configuration epoch, or the cluster's.
    pub(crate) config_epoch: u64,
}

impl SharedAgentContext {
    /// Records an election's result: the new primary, epoch, endpoints and event, in one transaction.
    pub(crate) async fn take_over(
        &self,
        cache: &StoredRecord<Cache>,
        election: ElectedPrimary,
    ) -> Result<(), ReconcileError> {
        let number = election.shard;
        let known = cache.record.topology.shards.get(&number);
        if known.is_none_or(|shard| election.config_epoch <= shard.elected) {
            return Ok(());
        }
        let read = self.catalog.read::<Cache>(&cache.id).await?;
        let Some(read) = read.filter(|r| r.record.resource_id == cache.record.resource_id) else {
            return Ok(());
        };
        let mut record = read.record.clone();
        let cluster = record.settings.cluster_mode;
        let new = election.elected;
        let shard = record.topology.shards.get_mut(&number);
        let Some(old) = shard.and_then(|s| s.follow_election(new, election.config_epoch, cluster))
        else {
            return Ok(());
        };
        let mut txn = Txn::new().replace(&read, &record);
        let sights = ObservedMemberStates::from([((number, old), ObservedServerState::Away)]);
        let endpoints = self.catalog.view().list::<Endpoint>()?;
        let endpoints: BTreeMap<_, _> = endpoints.into_iter().map(|e| (e.id.clone(), e)).collect();
        let present = endpoints
            .iter()
            .map(|(id, e)| (id.clone(), e.record.clone()))
            .collect();
        let gateway = self.config.endpoint_address;
        for (id, endpoint) in decide_endpoints(&read.id, &record, &sights, &present, gateway) {
            let there = endpoints.get(&id).filter(|e| e.record != endpoint);
            if let Some(there) = there {
                txn = txn.replace(there, &endpoint);
            }
        }
        let message = events::failover(&read.id, &record, number, old, new);
        tracing::warn!(cache = %read.id, shard = number.0, from = old.0, to = new.0, elected = election.config_epoch, "failover");
        txn = events::add_event(txn, UnixMillis::now(), &read.id, &record, &message);
        match self.catalog.commit(txn).await {
            // A conflict means that another agent recorded this election, or another change came first. The next poll sees it.
            Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
            Err(e) => Err(e.into()),
        }
    }
}
