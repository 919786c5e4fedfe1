//! Every region applies every write of an item in strong mode, once and in order. So all their streams have the same records.
//!
//! Invariants
//! - A region proposes a write only on top of the version that it has applied. The write gets the item's next sequence number.
//! - A region proposes, accepts or applies a version only after it has applied the item's preceding write.
//! - A region queues every write that it applies, whichever region proposed it. So a region that has a version can supply all
//!   earlier ones.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use quorate_dynamo_store::{
    Ballot, HashedItemKey, RegionalReplicaId, ReplicatedItemVersion, ReplicationQueueEntry,
};

use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, until};

/// How long an item version from another region waits for the item's preceding write to arrive. It is shorter than the sender's RPC
/// timeout.
pub(crate) const PATIENCE: Duration = Duration::from_millis(800);

/// Waits until the item's write that precedes `version` is applied. False if the deadline passes first.
///
/// A lost region may have had the only copy of the preceding write. So once a replica has left the table, `version` is allowed to
/// proceed at the deadline.
pub(crate) async fn comes_in_turn(
    leader: &impl PartitionLeaderHandle,
    version: &ReplicatedItemVersion,
    deadline: Instant,
) -> Result<bool, ReplicationError> {
    let is_next = until(leader, |partition| Ok(!partition.is_early(version)?));
    match timeout_at(deadline, is_next).await {
        Ok(waited) => waited.map(|()| true),
        Err(_) => Ok(leader.partition().sharing().plan.departed > 0),
    }
}

/// Waits for the item's write that precedes a Paxos proposal, and fails if it does not arrive.
pub(crate) async fn await_turn(
    leader: &impl PartitionLeaderHandle,
    offer: &ReplicatedItemVersion,
) -> Result<(), ReplicationError> {
    let is_next = comes_in_turn(leader, offer, Instant::now() + PATIENCE).await?;
    is_next.then_some(()).ok_or_else(|| {
        ReplicationError::unavailable("a region is still receiving earlier writes of the item")
    })
}

/// Prepares to accept another region's Paxos proposal. Waits until the item version that it modifies, of ballot `base`, is applied
/// here.
pub(crate) async fn admit(
    leader: &impl PartitionLeaderHandle,
    base: Ballot,
    offer: &ReplicatedItemVersion,
) -> Result<(), ReplicationError> {
    let partition = leader.partition();
    if !partition.is_early(offer)? {
        return Ok(());
    }
    let register = partition.register(&offer.key)?;
    if register.promised >= offer.lineage.ballot {
        // Do not wait for the item's preceding write: a Paxos proposal at or below the promised ballot will not be newly accepted.
        return Ok(());
    }
    // A Paxos proposal proves that the item version that it modifies was chosen, so apply that version at once. Consecutive writes
    // then need not wait for the replication queue.
    let held = register.accepted;
    if held.lineage.ballot == base && held.lineage.number() + 1 == offer.lineage.number() {
        make_item(leader, held).await?;
    }
    await_turn(leader, offer).await
}

/// Stores the item version that Paxos has chosen. Returns false if its ballot is no longer the one that this region has promised.
pub(crate) async fn make_item(
    leader: &impl PartitionLeaderHandle,
    version: ReplicatedItemVersion,
) -> Result<bool, ReplicationError> {
    let hold = leader.hold(std::slice::from_ref(&version.key)).await?;
    let effect = leader
        .partition()
        .choose(leader.now_ms(), version, &hold.latch)?;
    leader.commit(effect, Some(hold)).await
}

/// Splits the queued item versions that a peer region needs into batches that have no item twice. The first has each item's
/// oldest version.
pub(crate) fn batches(
    page: Vec<ReplicationQueueEntry>,
    to: RegionalReplicaId,
) -> Vec<Vec<ReplicatedItemVersion>> {
    let mut of_items: BTreeMap<HashedItemKey, Vec<ReplicatedItemVersion>> = BTreeMap::new();
    let versions = page.into_iter().map(|queued| queued.version);
    for version in versions.filter(|version| version.stamp.member != to) {
        let earlier = of_items.entry(version.key.clone()).or_default();
        // Drop the item's previous queued version if it has no per-item sequence number. The newer version supersedes it, and no
        // region waits for unnumbered writes.
        earlier.pop_if(|last| last.lineage.number() == 0);
        earlier.push(version);
    }
    let mut batches: Vec<Vec<ReplicatedItemVersion>> = Vec::new();
    for versions in of_items.into_values() {
        batches.resize_with(batches.len().max(versions.len()), Vec::new);
        for (batch, version) in batches.iter_mut().zip(versions) {
            batch.push(version);
        }
    }
    batches
}
