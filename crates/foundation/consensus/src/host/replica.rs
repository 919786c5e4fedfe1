//! One group's replica on a host: its Raft instance, log and state machine, and what is known of its leader.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::metrics::RaftServerMetrics;
use openraft::{LogIdOptionExt, ServerState};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

use crate::host::boot_clock::BootTime;
use crate::host::config::InitialVoters;
use crate::host::hosted_group::GroupProgress;
use crate::host::leader_failure_detector::LeaderFailureDetector;
use crate::host::log::GroupLog;
use crate::host::machine_adapter::StateMachineFlushTrigger;
use crate::host::openraft_type_config::{GroupId, LeaderId, LogId, Raft};
use crate::host::peer_client::PeerClientContext;
use crate::host::poison::PoisonFlag;
use crate::host::proposer::Proposal;
use crate::host::state_machine::DurableStateMachine;
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_types::{VoterId, VoterNodeAddress};
use crate::single_group_voter::{GroupError, LeadershipStatus};

pub(crate) type OpenraftServerMetrics = RaftServerMetrics<VoterId, VoterNodeAddress>;

/// After a follower rejects a one-way message with the commit index, the leader sends full Raft heartbeats instead for this long.
const PROBE_TIME: Duration = Duration::from_millis(1_000);
/// How long a leader suspends its leadership during a transfer to another voter.
const YIELD_TIME: Duration = Duration::from_millis(1_500);

/// The time until which a Raft leader probes its followers with full heartbeats, whose replies openraft sees. Otherwise it sends
/// only one-way updates of the commit index.
#[derive(Default)]
pub(crate) struct FullHeartbeatDeadline {
    until: AtomicU64,
}

impl FullHeartbeatDeadline {
    pub(crate) fn is_wanted(&self) -> bool {
        BootTime::now().0 < self.until.load(Ordering::Relaxed)
    }

    fn want(&self) {
        let until = BootTime::now() + PROBE_TIME;
        self.until.store(until.0, Ordering::Relaxed);
    }
}

/// A leadership transfer in progress: the intended successor, and the deadline.
struct LeadershipTransfer {
    to: Option<VoterNodeAddress>,
    until: BootTime,
}

/// This host's replica of one Raft group.
pub(crate) struct GroupReplica {
    pub(crate) id: GroupId,
    pub(crate) hub: Arc<PeerClientContext>,
    pub(crate) raft: Raft,
    pub(crate) log: GroupLog,
    pub(crate) machine: Arc<dyn DurableStateMachine>,
    pub(crate) poison: Arc<PoisonFlag>,
    pub(crate) applied: Arc<watch::Sender<Option<LogId>>>,
    pub(crate) pace: Arc<StateMachineFlushTrigger>,
    pub(crate) origin: Option<InitialVoters>,
    pub(crate) probe: Arc<FullHeartbeatDeadline>,
    pub(crate) first_election: Arc<RestartElectionVoteBarrier>,
    pub(crate) poll: Mutex<LeaderFailureDetector>,
    /// Allows only one quorum confirmation of leadership at a time. Reads that wait for it reuse the lease that it obtains.
    pub(crate) round: tokio::sync::Mutex<()>,
    pub(crate) renewing: AtomicBool,
    pub(crate) proposals: mpsc::Sender<Proposal>,
    pub(crate) proposer: Mutex<Option<AbortHandle>>,
    /// Whether this replica is installing a Raft snapshot. openraft answers no request meanwhile.
    pub(crate) loading: AtomicBool,
    /// The number of membership changes in progress. The leader takes no read lease during one.
    pub(crate) changes: AtomicUsize,
    kept: Arc<AtomicUsize>,
    yielding: Mutex<Option<LeadershipTransfer>>,
    server: watch::Receiver<OpenraftServerMetrics>,
}

/// The arguments for constructing one host's replica of a Raft group.
pub(crate) struct GroupReplicaParts {
    pub(crate) id: GroupId,
    pub(crate) hub: Arc<PeerClientContext>,
    pub(crate) raft: Raft,
    pub(crate) log: GroupLog,
    pub(crate) machine: Arc<dyn DurableStateMachine>,
    pub(crate) poison: Arc<PoisonFlag>,
    pub(crate) applied: Arc<watch::Sender<Option<LogId>>>,
    pub(crate) pace: Arc<StateMachineFlushTrigger>,
    pub(crate) origin: Option<InitialVoters>,
    pub(crate) probe: Arc<FullHeartbeatDeadline>,
    pub(crate) first_election: Arc<RestartElectionVoteBarrier>,
    pub(crate) poll: LeaderFailureDetector,
    pub(crate) proposals: mpsc::Sender<Proposal>,
}

/// A guard that prevents log truncation.
pub(crate) struct LogRetentionGuard(Arc<AtomicUsize>);

impl Drop for LogRetentionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

impl GroupReplica {
    pub(crate) fn new(parts: GroupReplicaParts) -> GroupReplica {
        let server = parts.raft.server_metrics();
        GroupReplica {
            id: parts.id,
            hub: parts.hub,
            raft: parts.raft,
            log: parts.log,
            machine: parts.machine,
            poison: parts.poison,
            applied: parts.applied,
            pace: parts.pace,
            origin: parts.origin,
            probe: parts.probe,
            first_election: parts.first_election,
            poll: Mutex::new(parts.poll),
            round: tokio::sync::Mutex::new(()),
            renewing: AtomicBool::new(false),
            proposals: parts.proposals,
            proposer: Mutex::new(None),
            loading: AtomicBool::new(false),
            changes: AtomicUsize::new(0),
            kept: Arc::default(),
            yielding: Mutex::new(None),
            server,
        }
    }

    pub(crate) fn own(&self) -> VoterId {
        self.hub.pulse.from
    }

    pub(crate) fn server(&self) -> watch::Receiver<OpenraftServerMetrics> {
        self.server.clone()
    }

    fn yielding(&self) -> MutexGuard<'_, Option<LeadershipTransfer>> {
        self.yielding.lock().expect("no holder panics")
    }

    /// This replica's leader id, or an error that names the current leader.
    ///
    /// # Errors
    /// `NotLeader`, or `Unavailable` when the host has stopped.
    pub(crate) fn leading(&self) -> Result<LeaderId, GroupError> {
        self.poison
            .check()
            .map_err(|e| GroupError::Unavailable(e.to_string()))?;
        let server = self.server.borrow();
        if server.state == ServerState::Leader {
            return match &*self.yielding() {
                Some(yielding) if BootTime::now() < yielding.until => {
                    Err(GroupError::NotLeader(yielding.to.clone()))
                }
                _ => Ok(server.vote.leader_id),
            };
        }
        let leader = server.current_leader.filter(|id| *id != self.own());
        let membership = server.membership_config.membership();
        let voter = leader.and_then(|id| membership.get_node(&id).cloned());
        Err(GroupError::NotLeader(voter))
    }

    pub(crate) fn leadership(&self) -> LeadershipStatus {
        let own = self.leading().is_ok();
        let server = self.server.borrow();
        LeadershipStatus {
            leader: server.current_leader,
            term: server.vote.leader_id.term,
            own: own && server.current_leader == Some(self.own()),
        }
    }

    /// The replication progress of the group's replicas.
    pub(crate) fn progress(&self) -> GroupProgress {
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow();
        let replication = metrics.replication.iter().flatten();
        GroupProgress {
            matched: replication
                .map(|(id, log_id)| (*id, log_id.index().unwrap_or(0)))
                .collect(),
            committed: self.applied.borrow().index().unwrap_or(0),
            last: metrics.last_log.index().unwrap_or(0),
        }
    }

    /// The Raft group's members, both voters and learners.
    pub(crate) fn nodes(&self) -> BTreeMap<VoterId, VoterNodeAddress> {
        let server = self.server.borrow();
        let nodes = server.membership_config.nodes();
        nodes.map(|(id, voter)| (*id, voter.clone())).collect()
    }

    /// Whether this replica is the leader of its Raft group, and `peer` is a member of that group.
    pub(crate) fn leads_with(&self, peer: VoterId) -> bool {
        let server = self.server.borrow();
        let membership = server.membership_config.membership();
        server.state == ServerState::Leader && membership.get_node(&peer).is_some()
    }

    /// Whether this replica is still the leader, in the term of `leader`.
    pub(crate) fn leads_as(&self, leader: LeaderId) -> bool {
        let server = self.server.borrow();
        server.state == ServerState::Leader && server.vote.leader_id == leader
    }

    /// Suspends this replica's leadership while it is transferred to `to`. Without a successor it steps down for good.
    pub(crate) fn begin_transfer(&self, to: Option<VoterNodeAddress>) {
        let until = match to {
            Some(_) => BootTime::now() + YIELD_TIME,
            None => BootTime(u64::MAX),
        };
        *self.yielding() = Some(LeadershipTransfer { to, until });
        self.log.guard().drop_lease();
    }

    /// Cancels a leadership transfer or a step-down, so that this replica may lead again.
    pub(crate) fn cancel_transfer(&self) {
        *self.yielding() = None;
    }

    /// Whether proposed commands are queued for this group's Raft log. They are appended once the previous entry is committed.
    pub(crate) fn has_queued_proposals(&self) -> bool {
        self.proposals.capacity() < self.proposals.max_capacity()
    }

    /// Triggers an openraft heartbeat, which tells each follower the commit index.
    pub(crate) async fn notify_followers(&self) {
        // This fails only if the replica has stopped.
        let _ = self.raft.trigger().heartbeat().await;
    }

    /// Sends full Raft heartbeats for a while, instead of one-way commit index updates. openraft then finds out if a follower has
    /// another leader or lacks entries.
    pub(crate) fn probe(self: &Arc<Self>) {
        if self.probe.is_wanted() {
            return;
        }
        self.probe.want();
        let cell = self.clone();
        tokio::spawn(async move { cell.notify_followers().await });
    }

    /// Prevents log truncation until the returned guard is dropped.
    pub(crate) fn keep_log(&self) -> LogRetentionGuard {
        self.kept.fetch_add(1, Ordering::AcqRel);
        LogRetentionGuard(self.kept.clone())
    }

    /// Flushes the replica's state machine to disk and truncates its Raft log, if a flush is due and no `LogRetentionGuard` guard prevents
    /// it.
    pub(crate) async fn flush_if_due(&self) {
        if self.kept.load(Ordering::Acquire) == 0 && self.pace.take() {
            // This fails only if the replica has stopped.
            let _ = self.raft.trigger().snapshot().await;
        }
    }

    /// Stops the replica, and keeps its Raft log on disk.
    pub(crate) async fn stop(&self) {
        if let Some(proposer) = self.proposer.lock().expect("no holder panics").take() {
            proposer.abort();
        }
        self.log.guard().drop_lease();
        self.begin_transfer(None);
        if let Err(e) = self.raft.shutdown().await {
            tracing::warn!(group = %self.id, error = %e, "a replica did not stop cleanly");
        }
    }
}
