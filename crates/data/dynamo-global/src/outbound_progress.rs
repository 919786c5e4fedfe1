//! A region's outbound replication progress.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{
    GlobalReplicationConfig, GlobalTableRaftEntry, HybridTime, RegionWriteAdmission,
    RegionalReplicaId,
};

use crate::background_work::apply_plan;
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, carry_out};
use crate::receive::PartitionRouter;

/// The values that a global table's partition applies before it reports its replication progress: configuration, clock and
/// tombstone purge time.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ReplicationProgressPrerequisites {
    /// The revision of the replication configuration.
    pub revision: u64,
    /// The global table's replication configuration: its regions and consistency mode.
    pub plan: GlobalReplicationConfig,
    /// The partition advances its hybrid logical clock to at least this timestamp.
    pub clock: HybridTime,
    /// Every region has received every write with a timestamp below this.
    pub horizon: HybridTime,
}

/// The replication progress of a partition, or of all partitions of a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboundReplicationProgress {
    /// The highest hybrid clock of the partitions.
    pub clock: HybridTime,
    /// Every peer region has all local writes with a timestamp below this, and no later write gets such a timestamp.
    pub delivered: HybridTime,
    /// The peer regions whose initial copy of the items is incomplete.
    pub filling: BTreeSet<RegionalReplicaId>,
    /// Whether no write of the global table remains to be replicated to any peer region.
    pub is_drained: bool,
}

/// Gives the request's replication configuration, clock and tombstone horizon to the global table partition that owns a hash
/// position. Returns that partition's replication progress, and the last hash position of its range.
///
/// # Errors
/// When another partition owns the hash position, or the partition has no quorum.
pub async fn partition_progress(
    leader: &impl PartitionLeaderHandle,
    position: u64,
    word: &ReplicationProgressPrerequisites,
) -> Result<(OutboundReplicationProgress, u64), ReplicationError> {
    let partition = leader.partition();
    leader.confirm().await?;
    apply_plan(leader, word.revision, &word.plan).await?;
    let before = partition.sharing();
    if before.clock < word.clock || before.horizon < word.horizon {
        carry_out(
            leader,
            GlobalTableRaftEntry::Settle {
                clock: word.clock,
                horizon: word.horizon,
            },
        )
        .await?;
    }
    // Read the transaction locks first, then the replication queue, then the partition's hash range. A transaction that commits
    // between the reads is then seen in the queue. If the partition splits between them, the caller polls the new half separately.
    let is_locked = partition.stats().locks > 0;
    let sharing = partition.sharing();
    let range = partition.spec().range;
    if !range.contains(position) {
        return Err(ReplicationError::Elsewhere);
    }
    let filling: BTreeSet<_> = sharing
        .peers
        .iter()
        .filter(|(_, peer)| peer.copy.is_some())
        .map(|(member, _)| *member)
        .collect();
    let is_sent = sharing.needed() == sharing.next;
    // The replication queue is incomplete in two cases. A peer region's initial copy of the items may still be running. Or this
    // region is leaving the global table but keeps its table: it queues no more writes, yet a later copy may carry them.
    let is_all_queued = filling.is_empty() && sharing.plan.stance != RegionWriteAdmission::Apart;
    let delivered = match (is_all_queued, is_sent) {
        (true, true) => Some(sharing.clock.next()),
        (true, false) => partition
            .queued(sharing.needed(), 1)?
            .pop()
            .map(|queued| queued.version.stamp.time),
        (false, _) => None,
    };
    let standing = OutboundReplicationProgress {
        clock: sharing.clock,
        delivered: delivered.unwrap_or_default(),
        is_drained: is_sent && filling.is_empty() && !is_locked,
        filling,
    };
    Ok((standing, range.last))
}

/// The combined replication progress of all partitions. Each reports where its range ends, so a split cannot hide one.
///
/// # Errors
/// When a partition does not answer.
pub async fn table_progress(
    table: &impl PartitionRouter,
    word: &ReplicationProgressPrerequisites,
) -> Result<OutboundReplicationProgress, ReplicationError> {
    let (mut all, mut last) = table.standing_at(0, word).await?;
    while let Some(position) = last.checked_add(1) {
        let one;
        (one, last) = table.standing_at(position, word).await?;
        all.clock = all.clock.max(one.clock);
        all.delivered = all.delivered.min(one.delivered);
        all.filling.extend(one.filling);
        all.is_drained &= one.is_drained;
    }
    Ok(all)
}
