//! A node's multi-Raft host, which starts, monitors and stops the node's replicas of Raft groups.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use quorate_base::BoxedFuture;
use quorate_region::transport::RpcClient;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

use crate::host::config::{
    APPEND_ENTRIES_MAX, APPEND_TIMEOUT_MS, InitialVoters, PROPOSALS_WAITING_MAX, RaftHostConfig,
    VOTE_TIMEOUT_MS,
};
use crate::host::hosted_group::HostedGroupHandle;
use crate::host::leader_failure_detector::LeaderFailureDetector;
use crate::host::log::{GroupLog, SharedLog, SimulatedLogDisk};
use crate::host::machine_adapter::{
    AppliedPosition, DurableMachineAdapter, StateMachineFlushTrigger,
};
use crate::host::open_replica::{
    kept_folder, log_folder, open_folder, open_replica, snapshot_folder, unavailable,
};
use crate::host::openraft_network::GroupNetworkFactory;
use crate::host::openraft_type_config::{GroupId, Raft};
use crate::host::peer_client::PeerClientContext;
use crate::host::poison::PoisonFlag;
use crate::host::receive_snapshot::SnapshotReceiver;
use crate::host::received_snapshot_files::UninstalledSnapshotStore;
use crate::host::registry::GroupRegistry;
use crate::host::replica::{FullHeartbeatDeadline, GroupReplica, GroupReplicaParts};
use crate::host::send_snapshot::SnapshotSender;
use crate::host::state_machine::DurableStateMachine;
use crate::host::transport::{self, RaftTransport};
use crate::host::{background_tasks, blocking, proposer};
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_types::{VoterId, VoterNodeAddress};
use crate::single_group_voter::GroupError;

/// The most Raft log entries by which a learner may lag and still count as caught up.
pub(crate) const CAUGHT_UP_WITHIN: u64 = 64;

/// Counts of a host's outgoing traffic since its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TrafficStats {
    /// Host-level heartbeats, which belong to no group.
    pub pulses: u64,
    /// RPCs that each carried a batch of Raft messages.
    pub bundles: u64,
    /// Individual Raft messages, of all groups.
    pub messages: u64,
}

/// All Raft groups of one node, which share one log.
pub struct MultiRaftHost {
    pub(crate) hub: Arc<PeerClientContext>,
    pub(crate) registry: Arc<GroupRegistry>,
    pub(crate) poison: Arc<PoisonFlag>,
    pub(crate) incoming: SnapshotReceiver,
    snapshots: Arc<SnapshotSender>,
    kept: UninstalledSnapshotStore,
    log: Arc<SharedLog>,
    log_folder: PathBuf,
    config: RaftHostConfig,
    raft_config: Arc<Config>,
    starting: Mutex<HashSet<GroupId>>,
    flush: Arc<Notify>,
    closed: AtomicBool,
    tasks: tokio::sync::Mutex<JoinSet<()>>,
}

/// Configures openraft without its own timers: this crate starts elections, and heartbeats between hosts show that a leader is
/// alive.
///
/// So `heartbeat_interval` serves as the timeout of an append, and `election_timeout_min` as that of a vote request. openraft
/// refuses votes for `election_timeout_max` after each append.
fn raft_config() -> Config {
    Config {
        heartbeat_interval: APPEND_TIMEOUT_MS,
        election_timeout_min: VOTE_TIMEOUT_MS,
        election_timeout_max: VOTE_TIMEOUT_MS + 1,
        enable_tick: false,
        enable_heartbeat: false,
        enable_elect: false,
        snapshot_policy: SnapshotPolicy::Never,
        max_payload_entries: APPEND_ENTRIES_MAX,
        replication_lag_threshold: CAUGHT_UP_WITHIN,
        ..Config::default()
    }
}

/// A guard that reserves a group's id while the group is being started.
struct GroupStartGuard<'a>(&'a Mutex<HashSet<GroupId>>, GroupId);

impl Drop for GroupStartGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().expect("no holder panics").remove(&self.1);
    }
}

impl MultiRaftHost {
    /// Opens the multi-Raft host whose shared log is in `folder`, and creates that log if it is missing.
    ///
    /// # Errors
    /// `Unavailable` when the log cannot be read, or another process has it open.
    pub async fn open(
        own: VoterNodeAddress,
        folder: &Path,
        config: RaftHostConfig,
        caller: Arc<RpcClient>,
    ) -> Result<Arc<MultiRaftHost>, GroupError> {
        let poison = Arc::new(PoisonFlag::default());
        let opened = open_folder(folder, &poison, &config).await?;
        let transport = RaftTransport::Caller(caller);
        Ok(MultiRaftHost::begin(own, folder, config, transport, poison, opened).await)
    }

    /// As `open`, in a thread with a simulated clock: the log is on `disk`, calls go through `network`.
    ///
    /// # Errors
    /// `Unavailable` when the folder for snapshot transfers cannot be used.
    #[doc(hidden)]
    pub async fn open_simulated(
        own: VoterNodeAddress,
        folder: &Path,
        config: RaftHostConfig,
        network: Arc<dyn transport::SimulatedRaftNetwork>,
        disk: Arc<dyn SimulatedLogDisk>,
    ) -> Result<Arc<MultiRaftHost>, GroupError> {
        let poison = Arc::new(PoisonFlag::default());
        let incoming = SnapshotReceiver::open(&snapshot_folder(folder), &config.cipher)
            .map_err(unavailable)?;
        let kept = UninstalledSnapshotStore::open(&kept_folder(folder), &config.cipher)
            .map_err(unavailable)?;
        let log = SharedLog::simulated(disk, poison.clone(), config.faults.clone());
        let transport = RaftTransport::Simulated(network);
        Ok(MultiRaftHost::begin(
            own,
            folder,
            config,
            transport,
            poison,
            (log, incoming, kept),
        )
        .await)
    }

    async fn begin(
        own: VoterNodeAddress,
        folder: &Path,
        config: RaftHostConfig,
        transport: RaftTransport,
        poison: Arc<PoisonFlag>,
        (log, incoming, kept): (SharedLog, SnapshotReceiver, UninstalledSnapshotStore),
    ) -> Arc<MultiRaftHost> {
        let registry = Arc::new(GroupRegistry::default());
        let silence = Duration::from_millis(config.silence_ms_min);
        let hub = Arc::new(PeerClientContext::new(
            own,
            rand::random(),
            transport,
            config.faults.clone(),
            registry.clone(),
            poison.clone(),
            silence,
        ));
        let raft_config = Config {
            max_in_snapshot_log_to_keep: config.keep_entries,
            ..raft_config()
        };
        let snapshots = SnapshotSender::new(&hub, snapshot_folder(folder));
        let host = Arc::new(MultiRaftHost {
            hub,
            registry,
            poison,
            incoming,
            snapshots: Arc::new(snapshots),
            kept,
            log: Arc::new(log),
            log_folder: log_folder(folder),
            config,
            raft_config: Arc::new(raft_config),
            starting: Mutex::default(),
            flush: Arc::default(),
            closed: AtomicBool::new(false),
            tasks: tokio::sync::Mutex::default(),
        });
        let mut tasks = host.tasks.lock().await;
        tasks.spawn(background_tasks::send_heartbeats(
            host.hub.clone(),
            host.config.pulse_ms,
        ));
        tasks.spawn(background_tasks::poll(
            host.hub.clone(),
            host.poison.clone(),
        ));
        tasks.spawn(background_tasks::sweep(
            host.hub.clone(),
            host.incoming.clone(),
        ));
        tasks.spawn(background_tasks::flush(
            host.registry.clone(),
            host.flush.clone(),
        ));
        drop(tasks);
        host
    }

    /// Opens this node's replica of a group, or first forms it. All voters of a group that is being made call it with the same
    /// origin (its initial voters); a node that joins a running group calls it without one.
    ///
    /// # Errors
    /// `Unavailable` when the group runs here already, or its log or state machine cannot be read.
    pub fn start_group(
        self: &Arc<Self>,
        id: GroupId,
        machine: Arc<dyn DurableStateMachine>,
        origin: Option<InitialVoters>,
    ) -> BoxedFuture<'_, Result<HostedGroupHandle, GroupError>> {
        // Boxed, or each caller's crate would compile all of Raft again.
        Box::pin(self.start(id, machine, origin, None))
    }

    /// As `start_group`, for a group whose voters all start with the same initial state, as after a partition split. Its log
    /// begins after that state, so any other replica needs a snapshot. Start such a replica with `start_group`, without an
    /// origin.
    ///
    /// # Errors
    /// As `start_group`.
    pub fn start_seeded_group(
        self: &Arc<Self>,
        id: GroupId,
        machine: Arc<dyn DurableStateMachine>,
        origin: InitialVoters,
    ) -> BoxedFuture<'_, Result<HostedGroupHandle, GroupError>> {
        let birth = AppliedPosition::of_initial_state(&origin.voters);
        Box::pin(self.start(id, machine, Some(origin), Some(birth)))
    }

    async fn start(
        self: &Arc<Self>,
        id: GroupId,
        machine: Arc<dyn DurableStateMachine>,
        origin: Option<InitialVoters>,
        birth: Option<AppliedPosition>,
    ) -> Result<HostedGroupHandle, GroupError> {
        self.poison.check().map_err(unavailable)?;
        let _starting = self.begin_start(id)?;
        let own = self.hub.pulse.from;
        let shared = self.log.clone();
        let opening = machine.clone();
        let kept = self.kept.clone();
        let opened = move || open_replica(id, own, shared, &kept, &*opening, birth);
        let opened = blocking::run(opened).await;
        let (log, mark) = opened.map_err(unavailable)??;
        if mark.last < log.purged() {
            return Err(self.stop_as_damaged(id));
        }
        let cell = self.make_cell(id, machine, origin, log, mark).await?;
        if self.closed.load(Ordering::SeqCst) {
            cell.stop().await;
            return Err(unavailable("the host has stopped"));
        }
        self.registry.insert(cell.clone());
        for voter in cell.nodes().into_values() {
            self.hub.client_for(&voter);
        }
        if let Some(origin) = &cell.origin {
            for voter in &origin.voters {
                self.hub.client_for(voter);
            }
            if origin.preferred_leader == own && !origin.has_served && !cell.log.has_voted() {
                if cell.log.is_fresh() {
                    cell.form().await?;
                } else {
                    cell.campaign().await;
                }
            }
        }
        Ok(HostedGroupHandle { cell })
    }

    /// Stops the host for a replica whose state has lost entries that were flushed and then purged. That replica could win an
    /// election by its log, and would never serve.
    fn stop_as_damaged(&self, id: GroupId) -> GroupError {
        let why = format!("the state of {id} ends before its log begins");
        if let Err(error) = quorate_journal::note_damage(&self.log_folder, &why) {
            tracing::error!(%error, why, "damage cannot be recorded");
        }
        self.poison.set(&why);
        unavailable(why)
    }

    fn begin_start(&self, id: GroupId) -> Result<GroupStartGuard<'_>, GroupError> {
        let mut starting = self.starting.lock().expect("no holder panics");
        if self.registry.get(id).is_some() || !starting.insert(id) {
            return Err(unavailable(format!("{id} is already running here")));
        }
        Ok(GroupStartGuard(&self.starting, id))
    }

    async fn make_cell(
        &self,
        id: GroupId,
        machine: Arc<dyn DurableStateMachine>,
        origin: Option<InitialVoters>,
        log: GroupLog,
        mark: AppliedPosition,
    ) -> Result<Arc<GroupReplica>, GroupError> {
        let applied = Arc::new(watch::Sender::new(mark.last));
        let pace = Arc::new(StateMachineFlushTrigger::new(
            self.config.flush_every_entries,
            self.config.flush_every_bytes,
            self.flush.clone(),
        ));
        let state_machine = DurableMachineAdapter {
            group: id,
            kept: self.kept.clone(),
            machine: machine.clone(),
            log: log.clone(),
            mark,
            notifier: applied.clone(),
            poison: self.poison.clone(),
            pace: pace.clone(),
            follower_delay: self.config.follower_delay,
        };
        let probe = Arc::new(FullHeartbeatDeadline::default());
        let is_new = !log.has_voted() && !origin.as_ref().is_some_and(|origin| origin.has_served);
        let first_election = Arc::new(RestartElectionVoteBarrier::new(!is_new));
        let network = GroupNetworkFactory {
            log: log.clone(),
            first_election: first_election.clone(),
            hub: self.hub.clone(),
            group: id,
            probe: probe.clone(),
            snapshots: self.snapshots.clone(),
        };
        let own = self.hub.pulse.from;
        let config = self.raft_config.clone();
        let raft = Raft::new(own, config, network, log.clone(), state_machine)
            .await
            .map_err(unavailable)?;
        let founders = origin.as_ref().map_or(&[][..], |origin| &origin.voters);
        first_election
            .expect_voters(&raft, own, founders)
            .await
            .map_err(unavailable)?;
        let preferred = origin.as_ref().is_some_and(|o| o.preferred_leader == own);
        let forms = preferred && is_new;
        let (proposals, waiting) = mpsc::channel(PROPOSALS_WAITING_MAX);
        let cell = Arc::new(GroupReplica::new(GroupReplicaParts {
            id,
            hub: self.hub.clone(),
            poll: LeaderFailureDetector::new(
                own,
                raft.server_metrics(),
                &self.config,
                forms,
                log.vote(),
            ),
            raft,
            log,
            machine,
            poison: self.poison.clone(),
            applied,
            pace,
            origin,
            probe,
            first_election,
            proposals,
        }));
        let proposer = tokio::spawn(proposer::run(Arc::downgrade(&cell), waiting));
        *cell.proposer.lock().expect("no holder panics") = Some(proposer.abort_handle());
        Ok(cell)
    }

    /// Reports that a peer's process has exited, so that the groups that it led elect new leaders without waiting for a timeout.
    pub fn peer_ended(&self, peer: VoterId) {
        if let Some(post) = self.hub.known(peer) {
            post.note_ended();
        }
    }

    /// This node's replica of the Raft group `id`, if it is running.
    #[must_use]
    pub fn group(&self, id: GroupId) -> Option<HostedGroupHandle> {
        self.registry.get(id).map(|cell| HostedGroupHandle { cell })
    }

    /// The groups that have a vote or other metadata in the shared log, whether they run here or not. Blocks.
    ///
    /// # Errors
    /// `Unavailable` when the log cannot be read.
    pub fn logged_groups(&self) -> Result<BTreeSet<GroupId>, GroupError> {
        let keys = self.log.disk.meta_keys().map_err(unavailable)?;
        let group = |key: Vec<u8>| key.first_chunk().copied().map(u64::from_be_bytes);
        Ok(keys.into_iter().filter_map(group).map(GroupId).collect())
    }

    /// Stops this node's replica of a group, and keeps its log. A leader hands over first, since this host's continuing
    /// heartbeats would prevent an election.
    pub async fn stop_group(&self, id: GroupId) {
        if let Some(cell) = self.registry.remove(id) {
            cell.stop_and_hand_over().await;
        }
        self.incoming.forget(id);
    }

    /// Stops this node's replica of a group, and deletes its log. The caller must delete the state machine.
    ///
    /// # Errors
    /// `Unavailable` when the log cannot be written.
    pub async fn remove_group(&self, id: GroupId) -> Result<(), GroupError> {
        self.stop_group(id).await;
        let _starting = self.begin_start(id)?;
        let own = self.hub.pulse.from;
        let shared = self.log.clone();
        let opened = blocking::run(move || GroupLog::open(id, own, shared)).await;
        let log = opened.map_err(unavailable)?.map_err(unavailable)?;
        log.forget().await.map_err(unavailable)?;
        self.kept.drop_kept(id).map_err(unavailable)
    }

    /// Waits until storage has failed; returns why. Nothing is acknowledged from then on: the node should end.
    pub async fn stopped(&self) -> String {
        self.poison.wait().await
    }

    /// Counts of this host's outgoing traffic since its start.
    #[must_use]
    pub fn traffic(&self) -> TrafficStats {
        let counters = &self.hub.counters;
        TrafficStats {
            pulses: counters.pulses.load(Ordering::Relaxed),
            bundles: counters.bundles.load(Ordering::Relaxed),
            messages: counters.messages.load(Ordering::Relaxed),
        }
    }

    /// Stops all replicas, then closes the shared log after its queued writes.
    pub async fn shutdown(&self) {
        self.closed.store(true, Ordering::SeqCst);
        self.tasks.lock().await.shutdown().await;
        let mut stopping = JoinSet::new();
        for cell in self.registry.all() {
            self.registry.remove(cell.id);
            stopping.spawn(async move { cell.stop().await });
        }
        while stopping.join_next().await.is_some() {}
        let log = self.log.clone();
        if let Err(e) = blocking::run(move || log.stop()).await {
            tracing::warn!(error = %e, "the groups' log did not stop cleanly");
        }
    }
}
