//! Handlers for requests from another region's partitions.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use tokio::time::Instant;

use quorate_dynamo_store::{
    GlobalTableRaftEntry, HashedItemKey, PartitionId, RegionalReplicaId, ReplicatedItemVersion,
};

use crate::messages::{PeerRegionReply, ReplicationRequest};
use crate::outbound_progress::{OutboundReplicationProgress, ReplicationProgressPrerequisites};
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError};
use crate::strong_write_order::{PATIENCE, admit, comes_in_turn};

/// The interface through which any node of a region reaches the partitions of that region's global table replica.
pub trait PartitionRouter: Sync {
    /// The partition that is believed to own a hash position.
    fn partition_at(&self, position: u64) -> Option<PartitionId>;

    /// Runs [`answer`], the handler of cross-region requests, on the leader of the partition that owns a hash position.
    fn answer_at(
        &self,
        position: u64,
        from: RegionalReplicaId,
        ask: ReplicationRequest,
    ) -> impl Future<Output = Result<PeerRegionReply, ReplicationError>> + Send;

    /// Queries the cross-region replication progress of the partition that owns a hash position, from its leader.
    fn standing_at(
        &self,
        position: u64,
        word: &ReplicationProgressPrerequisites,
    ) -> impl Future<Output = Result<(OutboundReplicationProgress, u64), ReplicationError>> + Send;
}

/// Routes a request to the partitions that own its keys. Partition boundaries differ between regions.
///
/// # Errors
/// When one of the partitions does not answer.
pub async fn deliver(
    table: &impl PartitionRouter,
    from: RegionalReplicaId,
    ask: ReplicationRequest,
) -> Result<PeerRegionReply, ReplicationError> {
    let versions = match ask {
        ReplicationRequest::Take(versions) => versions,
        ReplicationRequest::Accept(_, ref version) => {
            return table.answer_at(version.key.position(), from, ask).await;
        }
        ReplicationRequest::Recent(ref span) => {
            return table.answer_at(span.position(), from, ask).await;
        }
    };
    let mut shares: BTreeMap<_, Vec<ReplicatedItemVersion>> = BTreeMap::new();
    for version in versions {
        shares
            .entry(table.partition_at(version.key.position()))
            .or_default()
            .push(version);
    }
    let taken = shares.into_values().map(|share| {
        table.answer_at(
            share[0].key.position(),
            from,
            ReplicationRequest::Take(share),
        )
    });
    let mut left = Vec::new();
    for reply in join_all(taken).await {
        match reply? {
            PeerRegionReply::Left(keys) => left.extend(keys),
            _ => return Err(ReplicationError::unexpected()),
        }
    }
    Ok(PeerRegionReply::Left(left))
}

/// Handles another region's request at one partition's leader.
///
/// # Errors
/// When the caller is no peer, or the partition has no quorum.
pub async fn answer(
    leader: &impl PartitionLeaderHandle,
    from: RegionalReplicaId,
    ask: ReplicationRequest,
) -> Result<PeerRegionReply, ReplicationError> {
    let partition = leader.partition();
    leader.confirm().await?;
    if !partition.sharing().peers.contains_key(&from) {
        return Err(ReplicationError::unavailable(
            "the other region does not list this region as a replica",
        ));
    }
    match ask {
        ReplicationRequest::Take(versions) => take_in_order(leader, from, versions)
            .await
            .map(PeerRegionReply::Left),
        ReplicationRequest::Accept(base, version) => {
            admit(leader, base, &version).await?;
            let key = version.key.clone();
            if leader
                .commit(GlobalTableRaftEntry::Accept { base, version }, None)
                .await?
            {
                return Ok(PeerRegionReply::Accepted);
            }
            let register = partition.register(&key)?;
            Ok(PeerRegionReply::Outvoted(
                register.promised,
                register.accepted,
            ))
        }
        ReplicationRequest::Recent(span) => Ok(PeerRegionReply::Recent(partition.recent(&span)?)),
    }
}

/// Applies each version once its predecessor is applied. Returns the keys that were not applied.
async fn take_in_order(
    leader: &impl PartitionLeaderHandle,
    from: RegionalReplicaId,
    mut versions: Vec<ReplicatedItemVersion>,
) -> Result<Vec<HashedItemKey>, ReplicationError> {
    let deadline = Instant::now() + PATIENCE;
    let mut left = Vec::new();
    let mut ready = Vec::new();
    loop {
        let mut early = Vec::new();
        for version in versions {
            if leader.partition().is_early(&version)? {
                early.push(version);
            } else {
                ready.push(version);
            }
        }
        if !ready.is_empty() {
            left.extend(take(leader, from, &std::mem::take(&mut ready)).await?);
        }
        let Some(next) = early.pop() else {
            return Ok(left);
        };
        if !comes_in_turn(leader, &next, deadline).await? {
            left.extend(early.into_iter().chain([next]).map(|version| version.key));
            return Ok(left);
        }
        ready.push(next);
        if Instant::now() >= deadline && leader.partition().sharing().plan.departed > 0 {
            ready.append(&mut early);
        }
        versions = early;
    }
}

async fn take(
    leader: &impl PartitionLeaderHandle,
    from: RegionalReplicaId,
    versions: &[ReplicatedItemVersion],
) -> Result<Vec<HashedItemKey>, ReplicationError> {
    let keys: Vec<HashedItemKey> = versions.iter().map(|version| version.key.clone()).collect();
    let hold = leader.hold(&keys).await?;
    let (effect, left) = leader
        .partition()
        .merge(leader.now_ms(), from, versions, &hold.latch)?;
    let Some(effect) = effect else {
        return Ok(left);
    };
    let relays = leader.partition().is_strong() && leader.numbers_writes();
    let effect = if relays { effect.relayed() } else { effect };
    let is_taken = leader.commit(effect, Some(hold)).await?;
    Ok(if is_taken { left } else { keys })
}
