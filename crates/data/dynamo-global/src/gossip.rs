//! A gossip round, in which one region of a global table polls all others. It drives membership changes, and advances the time
//! below which tombstones may be purged.

use futures_util::future::join_all;

use quorate_dynamo_store::{HybridTime, RegionalReplicaId};

use crate::membership::{ReplicaLifecycle, ReplicaMembershipMap, TableMembership};
use crate::outbound_progress::OutboundReplicationProgress;
use crate::partition_leader::ReplicationError;

/// The result of polling another region.
#[derive(Debug, Clone)]
pub enum GossipPollResult {
    /// The polled region has no such replica of the global table, and will not create it.
    Absent,
    /// The polled region's list of the global table's replicas, after merging ours. Includes its replication progress if all its
    /// partitions answered.
    Present(ReplicaMembershipMap, Option<OutboundReplicationProgress>),
}

/// The I/O that one region's replica of a global table needs for gossip with the other regions. Two instances may run at once for
/// the same replica.
pub trait GossipIo: Sync {
    /// Durably merges a list of replicas into the local one, keeping each replica's later lifecycle state. Returns the result.
    fn merge(
        &self,
        members: &ReplicaMembershipMap,
    ) -> impl Future<Output = Result<TableMembership, ReplicationError>> + Send;

    /// Sends the global table's list of replicas to a peer region, which merges it. A region that is listed as `Creating` then
    /// creates its table.
    fn visit(
        &self,
        peer: RegionalReplicaId,
        group: &TableMembership,
    ) -> impl Future<Output = Result<GossipPollResult, ReplicationError>> + Send;

    /// Applies the newest replication configuration, clock and tombstone purge time to all local partitions. Returns their combined
    /// replication progress.
    fn settle(
        &self,
        clock: HybridTime,
        horizon: HybridTime,
    ) -> impl Future<Output = Result<OutboundReplicationProgress, ReplicationError>> + Send;

    /// Leaves the global table: makes the local table regional again, or deletes it. Does nothing if the membership differs from
    /// `group`.
    fn depart(
        &self,
        group: &TableMembership,
    ) -> impl Future<Output = Result<(), ReplicationError>> + Send;
}

/// State carried between gossip rounds. It may be discarded at any time.
#[derive(Default)]
pub struct TombstonePurgeGossipState {
    /// A list of the global table's replicas, and the timestamp up to which they all had delivered their writes.
    ///
    /// Tombstones below that timestamp may be purged once all of them confirm that no region is joining. A new region's initial
    /// copy could still carry a deleted item.
    delivered: Option<(ReplicaMembershipMap, HybridTime)>,
    clock: HybridTime,
}

impl TombstonePurgeGossipState {
    /// Runs one gossip round.
    ///
    /// # Errors
    /// When this region, or one of the others, did not answer. The other regions' responses are kept.
    pub async fn next(&mut self, envoy: &impl GossipIo) -> Result<(), ReplicationError> {
        let group = envoy.merge(&ReplicaMembershipMap::new()).await?;
        let visits = group
            .peers()
            .into_iter()
            .map(|peer| visit(envoy, peer, &group));
        let standings: Vec<_> = join_all(visits)
            .await
            .into_iter()
            .collect::<Result<_, _>>()?;
        let is_needless = standings.is_empty()
            && (group.here().state != ReplicaLifecycle::Active || group.others().next().is_none());
        if is_needless || !group.here().takes_part() {
            return envoy.depart(&group).await;
        }
        let Some(others) = standings
            .into_iter()
            .collect::<Option<Vec<OutboundReplicationProgress>>>()
        else {
            return Ok(());
        };
        let horizon = self
            .delivered
            .take()
            .filter(|(members, _)| *members == group.members)
            .map(|(_, time)| time);
        // Advance all partitions to the highest hybrid clock of any region. An idle partition's clock would otherwise delay the
        // purge of tombstones. A new region's writes must also be later than the purged tombstones.
        let clock = others
            .iter()
            .map(|other| other.clock)
            .fold(self.clock, HybridTime::max);
        let own = envoy.settle(clock, horizon.unwrap_or_default()).await?;
        self.clock = own.clock;
        self.delivered = Some((
            group.members.clone(),
            others
                .iter()
                .map(|other| other.delivered)
                .fold(own.delivered, HybridTime::min),
        ));
        if let Some(state) = decide_step(&group, &own, &others) {
            advance(envoy, &group, group.own, state).await?;
        }
        Ok(())
    }
}

/// Polls a peer region, and returns its replication progress if it has the same list of the global table's replicas.
async fn visit(
    envoy: &impl GossipIo,
    peer: RegionalReplicaId,
    group: &TableMembership,
) -> Result<Option<OutboundReplicationProgress>, ReplicationError> {
    match envoy.visit(peer, group).await? {
        GossipPollResult::Present(members, standing) if members == group.members => {
            return Ok(standing);
        }
        GossipPollResult::Present(members, _) => envoy.merge(&members).await?,
        GossipPollResult::Absent if group.members[&peer].state == ReplicaLifecycle::Creating => {
            advance(envoy, group, peer, ReplicaLifecycle::Failed).await?
        }
        GossipPollResult::Absent => advance(envoy, group, peer, ReplicaLifecycle::Gone).await?,
    };
    Ok(None)
}

async fn advance(
    envoy: &impl GossipIo,
    group: &TableMembership,
    member: RegionalReplicaId,
    state: ReplicaLifecycle,
) -> Result<TableMembership, ReplicationError> {
    let mut next = group.clone();
    next.advance(member, state);
    envoy.merge(&next.members).await
}

fn decide_step(
    group: &TableMembership,
    own: &OutboundReplicationProgress,
    others: &[OutboundReplicationProgress],
) -> Option<ReplicaLifecycle> {
    match group.here().state {
        ReplicaLifecycle::Creating => others
            .iter()
            .all(|other| !other.filling.contains(&group.own))
            .then_some(ReplicaLifecycle::Active),
        // Do not leave the global table while another region's replica is being created. Left alone, that replica could not know
        // that its initial copy is complete.
        ReplicaLifecycle::Leaving => (own.is_drained && !group.has(ReplicaLifecycle::Creating))
            .then_some(ReplicaLifecycle::Gone),
        ReplicaLifecycle::Active | ReplicaLifecycle::Failed | ReplicaLifecycle::Gone => None,
    }
}
