//! The interface between global table replication and a partition's Raft leader.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_dynamo_store::{
    GlobalTableRaftEntry, HashedItemKey, ItemWriteRejection, Latch, LatchTimeout, Partition,
    ReadError, RegionalReplicaId, StoreError,
};

use crate::messages::{PeerRegionReply, ReplicationRequest};

/// Why a replication operation failed. Only after `Unknown` may it still have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ReplicationError {
    /// The key is outside this partition's range, as after a split.
    #[error("the key is in another partition")]
    Elsewhere,
    /// The replication operation certainly did not take effect.
    #[error("{0}")]
    Unavailable(String),
    /// The replication operation may or may not have taken effect.
    #[error("{0}")]
    Unknown(String),
}

impl ReplicationError {
    /// The error for a replication operation that certainly did not take effect.
    pub fn unavailable(why: impl ToString) -> ReplicationError {
        ReplicationError::Unavailable(why.to_string())
    }

    /// The error for a reply of the wrong type.
    #[must_use]
    pub fn unexpected() -> ReplicationError {
        ReplicationError::Unknown(String::from("the answer does not match the request"))
    }
}

impl From<StoreError> for ReplicationError {
    fn from(error: StoreError) -> ReplicationError {
        ReplicationError::unavailable(error)
    }
}

impl From<LatchTimeout> for ReplicationError {
    fn from(error: LatchTimeout) -> ReplicationError {
        ReplicationError::unavailable(error)
    }
}

impl From<ReadError> for ReplicationError {
    fn from(error: ReadError) -> ReplicationError {
        ItemWriteRejection::from(error).into()
    }
}

impl From<ItemWriteRejection> for ReplicationError {
    fn from(error: ItemWriteRejection) -> ReplicationError {
        match error {
            ItemWriteRejection::WrongPartition => ReplicationError::Elsewhere,
            other => ReplicationError::unavailable(other),
        }
    }
}

/// An exclusive latch on keys, valid for one leader term.
pub struct KeyLatch {
    /// The Raft term in which the keys were latched.
    pub term: u64,
    /// The in-memory lock on the keys.
    pub latch: Latch,
}

/// A replica that believes it leads its partition. Its state is committed, but may be stale.
pub trait PartitionLeaderHandle: Sync {
    /// The partition's local state.
    fn partition(&self) -> &Partition;

    /// Whether this replica still believes that it is the partition's leader.
    fn leads(&self) -> bool;

    /// Whether every node of the region reads storage format 4. If so, a strongly consistent global table numbers each item's
    /// writes, and relays other regions' writes.
    fn numbers_writes(&self) -> bool;

    /// The clock of the leader's node, in milliseconds.
    fn now_ms(&self) -> u64;

    /// A random time up to `max`.
    fn jitter(&self, max: Duration) -> Duration;

    /// Resolves once the partition's state has changed after this call.
    fn changed(&self) -> impl Future<Output = ()> + Send;

    /// Read barrier: waits until everything committed before the call is applied.
    fn confirm(&self) -> impl Future<Output = Result<(), ReplicationError>> + Send;

    /// Latches keys, and waits until no write of them is in flight.
    fn hold(
        &self,
        keys: &[HashedItemKey],
    ) -> impl Future<Output = Result<KeyLatch, ReplicationError>> + Send;

    /// Commits an entry to the partition's Raft log, and returns whether it was applied. The key latch is held until the outcome is
    /// known, even if the caller stops waiting.
    fn commit(
        &self,
        effect: GlobalTableRaftEntry,
        hold: Option<KeyLatch>,
    ) -> impl Future<Output = Result<bool, ReplicationError>> + Send;

    /// Sends a global table's replication request to its replica in another region, with a timeout.
    fn ask(
        &self,
        to: RegionalReplicaId,
        ask: &ReplicationRequest,
    ) -> impl Future<Output = Result<PeerRegionReply, ReplicationError>> + Send;
}

/// Commits an unconditional Raft log entry, which only a change of leader can reject.
pub(crate) async fn carry_out(
    leader: &impl PartitionLeaderHandle,
    effect: GlobalTableRaftEntry,
) -> Result<(), ReplicationError> {
    let is_done = leader.commit(effect, None).await?;
    is_done
        .then_some(())
        .ok_or_else(|| ReplicationError::unavailable("leadership changed meanwhile"))
}

/// Waits until the predicate `holds` is true of the partition's local state.
pub(crate) async fn until(
    leader: &impl PartitionLeaderHandle,
    holds: impl Fn(&Partition) -> Result<bool, ReplicationError>,
) -> Result<(), ReplicationError> {
    loop {
        let changed = leader.changed();
        if holds(leader.partition())? {
            return Ok(());
        }
        changed.await;
    }
}
