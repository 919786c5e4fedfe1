//! Simulated randomness, clocks, and links between regions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use quorate_dynamo_global::ReplicationError;
use quorate_dynamo_store::{MemberId, Store};
use quorate_oracle::convergence::Write;
use quorate_oracle::linearizability::Operation;

use crate::replica::Replica;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum delay of a duplicated request. It exceeds the lifetime of tombstones.
const LATE_MS: u64 = 8_000;

/// The consistency mode of the simulated global table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// An eventually consistent table, with two or three regions that join and leave.
    Eventual,
    /// A strongly consistent table, whose three regions agree on each write.
    Strong,
}

/// A bug that the simulation injects on purpose, to show that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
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
pub(crate) struct State {
    pub(crate) replicas: BTreeMap<MemberId, Arc<Replica>>,
    /// Directed links that drop every message.
    pub(crate) cuts: BTreeSet<(MemberId, MemberId)>,
    pub(crate) down: BTreeSet<MemberId>,
    /// Replicas that were removed from the table but keep running. Their acknowledged writes may be lost.
    pub(crate) given_up: BTreeSet<MemberId>,
    /// Whether the simulation has stopped its faults and its clients.
    pub(crate) is_calm: bool,
    pub(crate) writes: Vec<(MemberId, Write)>,
    /// The acknowledged writes that a quorum of two regions agreed on, in strongly consistent mode.
    pub(crate) agreed: Vec<Write>,
    pub(crate) operations: Vec<Operation>,
    pub(crate) conflicts: usize,
    numbers: u64,
}

pub(crate) struct World {
    pub(crate) store: Store,
    pub(crate) flaw: Option<Flaw>,
    /// The maximum clock skew between the simulated regions.
    pub(crate) skew_ms: u64,
    began: Instant,
    chance: Mutex<ChaCha8Rng>,
    state: Mutex<State>,
}

pub(crate) fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl World {
    pub(crate) fn new(seed: u64, store: Store, flaw: Option<Flaw>) -> Arc<World> {
        let mut chance = ChaCha8Rng::seed_from_u64(seed);
        let skew_ms = [0, 300, 600_000, 40 * 86_400_000][chance.random_range(0..4)];
        Arc::new(World {
            store,
            flaw,
            skew_ms,
            began: Instant::now(),
            chance: Mutex::new(chance),
            state: Mutex::default(),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        held(&self.state)
    }

    pub(crate) fn replica(&self, id: MemberId) -> Option<Arc<Replica>> {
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
    pub(crate) fn mishap(&self, once_in: u64) -> bool {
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

    async fn arrives(&self, from: MemberId, to: MemberId) -> bool {
        let is_cut = self.state().cuts.contains(&(from, to));
        self.pause(if self.mishap(20) { 700 } else { 30 }).await;
        !is_cut && !self.mishap(30) && !self.state().down.contains(&to)
    }

    /// Simulates an RPC to another region, which runs `work` once, twice or not at all.
    pub(crate) async fn call<T: Send + 'static, F>(
        self: &Arc<Self>,
        from: MemberId,
        to: MemberId,
        work: impl FnOnce() -> F + Clone + Send + 'static,
    ) -> Result<T, ReplicationError>
    where
        F: Future<Output = Result<T, ReplicationError>> + Send,
    {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        for late_ms in [1].into_iter().chain(self.mishap(8).then_some(LATE_MS)) {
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
