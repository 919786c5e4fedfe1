//! The durability gate: holds replies until every write that they may expose is on the disks of the in-sync replicas.
//!
//! A reply cannot show what was written after it was read from the engine. So it waits for one round of replica acknowledgements
//! that begins after that read, and needs no parsing. All replies that wait share the round.
//!
//! Invariants
//! - A confirmation round succeeds only if every promotable replica has confirmed the offset that the engine had when the round
//!   began.
//! - No reply is released after its connection's era (data generation) has ended: it may show data from an abandoned replication
//!   history.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use crate::durability_offset_probe::{ReplicationInfo, ReplicationOffsetReader};
use crate::listener::{CacheProtocol, ProxyState};

/// Backoff after a failed attempt to confirm that writes are durable.
const RETRY: Duration = Duration::from_millis(5);

/// A callback with which a cache replica asks its primary whether replicated writes are durable. True means that the server
/// answered as a primary, so everything that it replicated earlier is durable.
pub type ReplicaReadDurabilityCheck =
    Arc<dyn Fn() -> Pin<Box<dyn Future<Output = bool> + Send>> + Send + Sync>;

/// The engine's replication role, with the servers that must confirm writes before replies are released.
#[derive(Clone, Default)]
pub enum EngineReplicationRole {
    /// The server's replication role is unknown, so replies to clients are held back.
    #[default]
    Unknown,
    /// The engine is its shard's primary.
    Lead {
        /// The shard's epoch, which rises with each change of primary.
        epoch: u64,
        /// All replicas that could be promoted.
        replicas: Vec<SocketAddr>,
        /// The engine's count of full resyncs when `replicas` was checked. After a further resync, a replica's disk lags behind
        /// the offset that it confirms.
        full_copies: u64,
    },
    /// The cache server is a replica, and asks its primary whether writes are durable.
    Follow {
        /// The shard's epoch, which rises with each change of primary.
        epoch: u64,
        /// The address of the shard's primary, according to the catalog.
        primary: SocketAddr,
        /// The callback that asks the primary to confirm durability.
        confirm: ReplicaReadDurabilityCheck,
    },
}

#[derive(Debug, Clone, Copy, Default)]
struct ConfirmedReplicaAckRound {
    /// A counter that rises whenever the server's data may have been replaced, as by a failover. Replies read before that must not
    /// be released.
    era: u64,
    /// The number of the last round of replica acknowledgements that confirmed writes as durable.
    round: u64,
}

#[derive(Default)]
pub(crate) struct DurabilityGate {
    duty: watch::Sender<EngineReplicationRole>,
    begun: AtomicU64,
    wanted: Notify,
    progress: watch::Sender<ConfirmedReplicaAckRound>,
}

impl DurabilityGate {
    pub(crate) fn set_duty(&self, duty: EngineReplicationRole) {
        self.duty.send_replace(duty);
        // Wake the task that confirms durability, so that it notices a change of replication role before new clients connect.
        self.wanted.notify_one();
    }

    pub(crate) fn era(&self) -> u64 {
        self.progress.borrow().era
    }

    /// Waits until all writes before this call are confirmed durable. False if the engine's data may have been replaced since
    /// `era`.
    pub(crate) async fn wait_until_durable(&self, era: u64) -> bool {
        let round = self.begun.load(Ordering::SeqCst) + 1;
        self.wanted.notify_one();
        let mut progress = self.progress.subscribe();
        let ended = progress.wait_for(|now| now.round >= round || now.era != era);
        ended.await.is_ok_and(|now| now.era == era)
    }
}

/// Runs the loop that confirms writes as durable and releases held replies. Does nothing unless the cache is durable.
pub(crate) async fn run_confirmations(shared: Arc<ProxyState>) {
    let (Some(gate), CacheProtocol::DurableRedis { account, password }) =
        (&shared.gate, &shared.protocol)
    else {
        return;
    };
    let mut driver = DurabilityGateDriver {
        gate,
        duty: gate.duty.subscribe(),
        // No real shard epoch is 0, so the server's first assigned role counts as a role change.
        role: (0, None),
        safe: None,
        is_busy: false,
    };
    loop {
        let ended = match ReplicationOffsetReader::connect(&shared.engine, account, password).await
        {
            Ok(mut probe) => driver.run(&mut probe).await,
            Err(error) => error,
        };
        // Reconnect after a pause: an engine that runs a long script, or has just become a replica, answers with errors for a
        // while.
        tracing::debug!(error = %ended, "the gate connects again");
        gate.wanted.notify_one();
        sleep(RETRY).await;
    }
}

struct DurabilityGateDriver<'g> {
    gate: &'g DurabilityGate,
    duty: watch::Receiver<EngineReplicationRole>,
    /// The shard's current epoch, and the replication ID that the engine follows if it is a replica.
    role: (u64, Option<String>),
    /// The replication ID and offset up to which the currently required servers have confirmed all writes.
    safe: Option<(String, u64)>,
    /// Whether clients wrote during the last round of replica acknowledgements. If so, the next round certainly has to wait for
    /// replicas.
    is_busy: bool,
}

impl DurabilityGateDriver<'_> {
    async fn run(&mut self, probe: &mut ReplicationOffsetReader) -> io::Error {
        loop {
            self.gate.wanted.notified().await;
            let round = self.gate.begun.fetch_add(1, Ordering::SeqCst) + 1;
            let mut target = None;
            loop {
                match self.attempt(probe, &mut target).await {
                    Ok(true) => break,
                    Ok(false) => sleep(RETRY).await,
                    Err(error) => return error,
                }
            }
            self.gate.progress.send_modify(|now| now.round = round);
        }
    }

    /// Tries once to confirm that writes are durable. `target` keeps the offset of the round's first attempt: under load, a
    /// replica may never reach the newest offset.
    async fn attempt(
        &mut self,
        probe: &mut ReplicationOffsetReader,
        target: &mut Option<u64>,
    ) -> io::Result<bool> {
        if self.duty.has_changed().unwrap_or(true) {
            self.safe = None;
        }
        let duty = self.duty.borrow_and_update().clone();
        match duty {
            EngineReplicationRole::Unknown => Ok(false),
            EngineReplicationRole::Lead {
                epoch,
                replicas,
                full_copies,
            } => {
                if !self.is_busy || replicas.is_empty() {
                    let now = probe.position().await?;
                    self.note_role(epoch, &now);
                    if !now.leads || replicas.is_empty() || self.is_safe(&now) {
                        return Ok(now.leads);
                    }
                }
                self.is_busy = false;
                let reply = probe.ask_replicas(replicas.len()).await?;
                let now = &reply.after;
                let target = *target.get_or_insert(reply.offset);
                self.note_role(epoch, now);
                let all_have = |offset| replicas.iter().all(|at| now.has(*at, offset));
                let counts = now.leads && now.full_copies == full_copies;
                let is_quiet = counts && reply.was_quiet() && all_have(reply.offset);
                self.safe = is_quiet.then(|| (now.history.clone(), now.offset));
                self.is_busy = !is_quiet;
                Ok(counts && all_have(target))
            }
            EngineReplicationRole::Follow {
                epoch,
                primary,
                confirm,
            } => {
                let now = probe.position().await?;
                self.note_role(epoch, &now);
                if !self.is_safe(&now) && now.linked_to == Some(primary) && confirm().await {
                    // The confirmation counts only if the replication ID is unchanged, so the primary was not demoted meanwhile.
                    let after = probe.position().await?;
                    let is_same = after.history == now.history && after.linked_to == Some(primary);
                    self.safe = is_same.then(|| (now.history.clone(), now.offset));
                }
                Ok(self.is_safe(&now))
            }
        }
    }

    fn is_safe(&self, now: &ReplicationInfo) -> bool {
        let safe = self.safe.as_ref();
        safe.is_some_and(|(history, offset)| *history == now.history && *offset == now.offset)
    }

    fn note_role(&mut self, epoch: u64, now: &ReplicationInfo) {
        let role = (epoch, (!now.leads).then(|| now.history.clone()));
        if self.role != role {
            self.gate.progress.send_modify(|now| now.era += 1);
        }
        self.role = role;
    }
}
