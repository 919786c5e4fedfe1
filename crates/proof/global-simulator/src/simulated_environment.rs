//! Simulated randomness, clocks, and links between regions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use quorate_dynamo_global::ReplicationError;
use quorate_dynamo_store::{NodePartitionStore, RegionalReplicaId};
use quorate_oracle::convergence::GlobalTableWrite;
use quorate_oracle::linearizability::RegisterOperation;

use crate::replica::SimulatedRegionReplica;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum delay of a duplicated request. It exceeds the lifetime of tombstones.
const LATE_MS: u64 = 8_000;

/// The consistency mode of the simulated global table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsistencyMode {
    /// An eventually consistent table, with two or three regions that join and leave.
    Eventual,
    /// A strongly consistent table, whose three regions agree on each write.
    Strong,
}

/// A bug that the simulation injects on purpose, to show that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    /// Injected bug: the last write to arrive wins, however old it is.
    OlderWriteWins,
    /// Injected bug: tombstones are purged before every region has them.
    MarkDroppedEarly,
    /// Injected bug: a strongly consistent read consults no other region.
    ReadAtHome,
    /// Injected bug: a Paxos proposal is accepted without checking the version that it is based on.
    BaseIgnored,
    /// Some regions behave as an older release does: they neither give writes sequence numbers nor relay them.
    WritesUnnumbered,
}

#[derive(Default)]
pub(crate) struct SimulationState {
    pub(crate) replicas: BTreeMap<RegionalReplicaId, Arc<SimulatedRegionReplica>>,
    /// Directed links that drop every message.
    pub(crate) cuts: BTreeSet<(RegionalReplicaId, RegionalReplicaId)>,
    pub(crate) down: BTreeSet<RegionalReplicaId>,
    /// Replicas that were removed from the table but keep running. Their acknowledged writes may be lost.
    pub(crate) given_up: BTreeSet<RegionalReplicaId>,
    /// Whether the simulation has stopped its faults and its clients.
    pub(crate) is_calm: bool,
    pub(crate) writes: Vec<(RegionalReplicaId, GlobalTableWrite)>,
    /// The acknowledged writes that a quorum of two regions agreed on, in strongly consistent mode.
    pub(crate) agreed: Vec<GlobalTableWrite>,
    pub(crate) operations: Vec<RegisterOperation>,
    pub(crate) conflicts: usize,
    numbers: u64,
}

pub(crate) struct Simulation {
    pub(crate) store: NodePartitionStore,
    pub(crate) flaw: Option<InjectedBug>,
    /// The maximum clock skew between the simulated regions.
    pub(crate) skew_ms: u64,
    began: Instant,
    chance: Mutex<ChaCha8Rng>,
    state: Mutex<SimulationState>,
}

pub(crate) fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl Simulation {
    pub(crate) fn new(
        seed: u64,
        store: NodePartitionStore,
        flaw: Option<InjectedBug>,
    ) -> Arc<Simulation> {
        let mut chance = ChaCha8Rng::seed_from_u64(seed);
        let skew_ms = [0, 300, 600_000, 40 * 86_400_000][chance.random_range(0..4)];
        Arc::new(Simulation {
            store,
            flaw,
            skew_ms,
            began: Instant::now(),
            chance: Mutex::new(chance),
            state: Mutex::default(),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, SimulationState> {
        held(&self.state)
    }

    pub(crate) fn replica(&self, id: RegionalReplicaId) -> Option<Arc<SimulatedRegionReplica>> {
        self.state().replicas.get(&id).cloned()
    }

    /// Allocates a number that is unique within this simulation.
    pub(crate) fn number(&self) -> u64 {
        let mut state = self.state();
        state.numbers += 1;
        state.numbers
    }

    pub(crate) fn below(&self, bound: u64) -> u64 {
        held(&self.chance).random_range(0..bound)
    }

    pub(crate) fn pick<T: Clone>(&self, all: &[T]) -> T {
        all[held(&self.chance).random_range(0..all.len())].clone()
    }

    /// Returns true with probability 1/`once_in`, and never once the faults have ended.
    pub(crate) fn should_inject_fault(&self, once_in: u64) -> bool {
        !self.state().is_calm && self.below(once_in) == 0
    }

    pub(crate) fn elapsed_us(&self) -> u64 {
        self.began
            .elapsed()
            .as_micros()
            .try_into()
            .expect("a run is short")
    }

    pub(crate) async fn pause(&self, max_ms: u64) {
        sleep(Duration::from_millis(1 + self.below(max_ms))).await;
    }

    async fn arrives(&self, from: RegionalReplicaId, to: RegionalReplicaId) -> bool {
        let is_cut = self.state().cuts.contains(&(from, to));
        self.pause(if self.should_inject_fault(20) {
            700
        } else {
            30
        })
        .await;
        !is_cut && !self.should_inject_fault(30) && !self.state().down.contains(&to)
    }

    /// Simulates an RPC to another region, which runs `work` once, twice or not at all.
    pub(crate) async fn call<T: Send + 'static, F>(
        self: &Arc<Self>,
        from: RegionalReplicaId,
        to: RegionalReplicaId,
        work: impl FnOnce() -> F + Clone + Send + 'static,
    ) -> Result<T, ReplicationError>
    where
        F: Future<Output = Result<T, ReplicationError>> + Send,
    {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        for late_ms in [1]
            .into_iter()
            .chain(self.should_inject_fault(8).then_some(LATE_MS))
        {
            let world = self.clone();
            let work = work.clone();
            let sender = sender.clone();
            tokio::spawn(async move {
                world.pause(late_ms).await;
                if world.arrives(from, to).await {
                    let answer = work().await;
                    if world.arrives(to, from).await {
                        // Ignore a send error: the RPC's caller may have timed out.
                        let _ = sender.send(answer);
                    }
                }
            });
        }
        timeout(CALL_TIMEOUT, receiver.recv())
            .await
            .ok()
            .flatten()
            .unwrap_or_else(|| Err(ReplicationError::Unknown(String::from("no answer"))))
    }
}
