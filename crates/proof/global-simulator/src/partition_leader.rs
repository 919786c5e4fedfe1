//! A simulated partition leader of a global table, for one term.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use quorate_dynamo_global::{
    KeyLatch, PartitionLeaderHandle, PeerRegionReply, ReplicationError, ReplicationRequest, deliver,
};
use quorate_dynamo_store::{
    ApplyOutcome, GlobalTableRaftEntry, HashedItemKey, HybridTime, Partition,
    PartitionRaftLogEntry, RegionalReplicaId,
};

use crate::replica::SimulatedRegionReplica;
use crate::simulated_environment::InjectedBug;

pub(crate) struct PartitionLog {
    pub(crate) partition: Partition,
    pub(crate) term: AtomicU64,
    pub(crate) applied: Notify,
}

#[derive(Clone)]
pub(crate) struct SimulatedPartitionLeader {
    pub(crate) replica: Arc<SimulatedRegionReplica>,
    pub(crate) log: Arc<PartitionLog>,
    pub(crate) term: u64,
}

impl SimulatedPartitionLeader {
    pub(crate) fn apply(&self, effect: &[u8]) -> ApplyOutcome {
        let outcomes = self
            .log
            .partition
            .apply(&[effect], &self.replica.world.number().to_be_bytes())
            .expect("the store works");
        self.log.applied.notify_waiters();
        ApplyOutcome::decode(&outcomes[0]).expect("it is an outcome")
    }

    pub(crate) async fn propose(
        &self,
        effect: Vec<u8>,
        hold: Option<KeyLatch>,
    ) -> Result<bool, ReplicationError> {
        self.confirm().await?;
        let seat = self.clone();
        let world = &self.replica.world;
        let slowest_ms = if world.should_inject_fault(40) {
            400
        } else {
            5
        };
        let applied = tokio::spawn(async move {
            let _hold = hold;
            seat.replica.world.pause(slowest_ms).await;
            seat.leads().then(|| seat.apply(&effect))
        });
        let outcome = applied.await.expect("applying does not panic");
        world.pause(2).await;
        match outcome.filter(|_| !world.should_inject_fault(100)) {
            None => Err(ReplicationError::Unknown(String::from(
                "no quorum answered",
            ))),
            Some(ApplyOutcome::WrongPartition) => Err(ReplicationError::Elsewhere),
            Some(outcome) => Ok(matches!(
                outcome,
                ApplyOutcome::Applied | ApplyOutcome::Ignored
            )),
        }
    }
}

impl PartitionLeaderHandle for SimulatedPartitionLeader {
    fn partition(&self) -> &Partition {
        &self.log.partition
    }

    fn leads(&self) -> bool {
        self.term == self.log.term.load(Ordering::Relaxed) && self.replica.is_up()
    }

    fn numbers_writes(&self) -> bool {
        self.replica.world.flaw != Some(InjectedBug::WritesUnnumbered)
            || self.replica.id.0.is_multiple_of(2)
    }

    fn now_ms(&self) -> u64 {
        self.replica.now_ms()
    }

    fn jitter(&self, max: Duration) -> Duration {
        max * self.replica.world.pick(&[0, 1, 2, 3, 4]) / 4
    }

    fn changed(&self) -> impl Future<Output = ()> + Send {
        self.log.applied.notified()
    }

    async fn confirm(&self) -> Result<(), ReplicationError> {
        self.leads()
            .then_some(())
            .ok_or_else(|| ReplicationError::unavailable("another replica leads"))
    }

    async fn hold(&self, keys: &[HashedItemKey]) -> Result<KeyLatch, ReplicationError> {
        Ok(KeyLatch {
            term: self.term,
            latch: self.partition().latch(keys).await?,
        })
    }

    async fn commit(
        &self,
        effect: GlobalTableRaftEntry,
        hold: Option<KeyLatch>,
    ) -> Result<bool, ReplicationError> {
        self.propose(PartitionRaftLogEntry::Share(effect).encode(), hold)
            .await
    }

    async fn ask(
        &self,
        to: RegionalReplicaId,
        ask: &ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        let world = self.replica.world.clone();
        let from = self.replica.id;
        let mut ask = ask.clone();
        let work = move || async move {
            let there = world
                .replica(to)
                .ok_or_else(|| ReplicationError::unavailable("no such table"))?;
            match (world.flaw, &mut ask) {
                (Some(InjectedBug::OlderWriteWins), ReplicationRequest::Take(versions)) => {
                    versions
                        .iter_mut()
                        .for_each(|version| version.stamp.time = HybridTime(there.now_ms() << 16));
                }
                (Some(InjectedBug::BaseIgnored), ReplicationRequest::Accept(base, version)) => {
                    *base = version.lineage.ballot
                }
                _ => {}
            }
            deliver(&*there, from, ask).await
        };
        self.replica.world.call(from, to, work).await
    }
}
