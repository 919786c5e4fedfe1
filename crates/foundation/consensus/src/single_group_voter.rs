//! One voter of a Raft group, which replicates proposed commands.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{CheckIsLeaderError, ClientWriteError, InitializeError, RaftError};
use openraft::{Config, ServerState, SnapshotPolicy};
use tokio::sync::watch;

use quorate_cipher::Cipher;
use quorate_region::transport::{RpcClient, RpcRouter};

use crate::former_leaders::{self, FormerLeadershipEnd, LeaderContacts};
use crate::lost_log::detect_and_rejoin::VoterAdmission;
use crate::memory_state_machine::{InMemoryMachineAdapter, InMemoryStateMachine};
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_log::SingleGroupLogStore;
use crate::single_group_rpc::{VoterClientFactory, route};
use crate::single_group_types::{Raft, VoterId, VoterNodeAddress};

/// The number of Raft log entries between two snapshots.
const SNAPSHOT_EVERY_ENTRIES: u64 = 2_000;
/// Entries kept below a snapshot, so that a voter that was briefly down needs no snapshot.
const KEEP_ENTRIES: u64 = 500;
/// Maximum entries in one append message. A slow follower must process it before the leader times out and resends.
const ENTRIES_AT_ONCE: u64 = 64;

/// Delay before an election, so that the other voters also learn of the leader's death.
const NEWS_DELAY: Duration = Duration::from_millis(20);
/// The stagger between voters' campaigns: the time that one has to win before the next starts.
const VOTE_TURN: Duration = Duration::from_millis(150);
/// Time for one voter of a new group to be elected before the next one campaigns.
const FOUNDER_TURN: Duration = Duration::from_millis(30);

/// A Raft group's heartbeat and election timing, and the startup options of one of its voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftVoterConfig {
    /// Time between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// The minimum election timeout.
    pub election_ms_min: u64,
    /// The maximum election timeout.
    pub election_ms_max: u64,
    /// Whether this voter has set a damaged Raft log aside. It then neither bootstraps a new group nor lets another voter do so.
    pub had_log: bool,
    /// Encrypts the voter's log.
    pub cipher: Cipher,
}

impl Default for RaftVoterConfig {
    /// The default timing. openraft starts an election after `election_ms_max` of silence plus a random time between the two
    /// bounds: 0.9 to 1.2 s here.
    fn default() -> RaftVoterConfig {
        RaftVoterConfig {
            heartbeat_ms: 150,
            election_ms_min: 300,
            election_ms_max: 600,
            had_log: false,
            cipher: Cipher::ephemeral(),
        }
    }
}

/// Why a request to a Raft group failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// This voter is not the leader. Holds the leader, if known.
    #[error("this voter does not lead the group")]
    NotLeader(Option<VoterNodeAddress>),
    /// No quorum answered, or storage failed. A command may or may not have been accepted.
    #[error("the group has no quorum: {0}")]
    Unavailable(String),
}

/// Whether this voter leads, as far as it knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeadershipStatus {
    /// The leader's voter id, if one is known.
    pub leader: Option<VoterId>,
    /// The Raft term, which distinguishes one leadership from the next.
    pub term: u64,
    /// Whether this voter is the leader.
    pub own: bool,
}

/// One voter of a Raft group. Cheap to clone.
#[derive(Clone)]
pub struct SingleGroupVoter {
    raft: Raft,
    own: VoterId,
    admission: VoterAdmission,
    first_election: Arc<RestartElectionVoteBarrier>,
    contacts: Arc<LeaderContacts>,
    caller: Arc<RpcClient>,
}

impl SingleGroupVoter {
    /// Opens the voter whose log is in `folder`, or makes it there.
    ///
    /// # Errors
    /// When the folder holds no readable log, or another process has it open.
    pub async fn open(
        own: VoterId,
        config: &RaftVoterConfig,
        folder: &Path,
        caller: Arc<RpcClient>,
        machine: Arc<dyn InMemoryStateMachine>,
    ) -> Result<SingleGroupVoter, GroupError> {
        let unavailable = |e: &dyn std::fmt::Display| GroupError::Unavailable(e.to_string());
        let had_log = config.had_log;
        let cipher = &config.cipher;
        let config = Config {
            heartbeat_interval: config.heartbeat_ms,
            election_timeout_min: config.election_ms_min,
            election_timeout_max: config.election_ms_max,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_EVERY_ENTRIES),
            max_in_snapshot_log_to_keep: KEEP_ENTRIES,
            max_payload_entries: ENTRIES_AT_ONCE,
            install_snapshot_timeout: 5_000,
            ..Config::default()
        };
        let config = config.validate().map_err(|e| unavailable(&e))?;
        let store = SingleGroupLogStore::open(own, folder, cipher).map_err(|e| unavailable(&e))?;
        let applied =
            InMemoryMachineAdapter::open(machine, store.clone()).map_err(|e| unavailable(&e))?;
        let admission = VoterAdmission::open(store.clone(), caller.clone(), had_log)
            .map_err(|e| unavailable(&e))?;
        let is_new = store.is_empty().map_err(|e| unavailable(&e))?;
        let first_election = Arc::new(RestartElectionVoteBarrier::new(!is_new));
        let contacts = Arc::new(LeaderContacts::new(tokio::time::Instant::now()));
        let network = VoterClientFactory {
            caller: caller.clone(),
            contacts: contacts.clone(),
            first_election: first_election.clone(),
        };
        let raft = Raft::new(own, Arc::new(config), network, store, applied)
            .await
            .map_err(|e| unavailable(&e))?;
        first_election
            .expect_voters(&raft, own, &[])
            .await
            .map_err(|e| unavailable(&e))?;
        Ok(SingleGroupVoter {
            raft,
            own,
            admission,
            first_election,
            contacts,
            caller,
        })
    }

    /// Registers the RPC handlers for the group's other voters.
    pub fn route(&self, router: &mut RpcRouter) {
        route(
            &self.raft,
            &self.admission,
            self.first_election.clone(),
            self.contacts.clone(),
            router,
        );
        former_leaders::route(&self.raft, self.contacts.clone(), router);
        self.admission.route(&self.raft, router);
    }

    /// Bootstraps the Raft group from these voters, which include this one. Each calls it with the same list, and all must be
    /// reachable once. It does nothing for an existing group. A voter that has lost its log is first removed and re-added by the
    /// others. Returns once this voter takes part.
    ///
    /// # Errors
    /// `Unavailable` when storage failed.
    pub async fn form(&self, voters: &[VoterNodeAddress]) -> Result<(), GroupError> {
        let unavailable = |e: &dyn std::fmt::Display| GroupError::Unavailable(e.to_string());
        let (own, others): (Vec<VoterNodeAddress>, Vec<VoterNodeAddress>) =
            voters.iter().cloned().partition(|v| v.id() == self.own);
        let [own] = &own[..] else {
            return Err(unavailable(&"this voter is not a member of its group"));
        };
        let settled = self.admission.settle(own, &others).await;
        settled.map_err(|e| unavailable(&e))?;
        if !self.admission.is_founding_voter() {
            let back = self.admission.rejoin(own, &others).await;
            return back.map_err(|e| unavailable(&e));
        }
        let members: BTreeMap<VoterId, VoterNodeAddress> =
            voters.iter().map(|v| (v.id(), v.clone())).collect();
        match self.raft.initialize(members).await {
            Ok(()) => {}
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => return Ok(()),
            Err(e) => return Err(unavailable(&e)),
        }
        // All initial voters campaign at once, which often splits the vote. So their retries are staggered.
        let lower = others.iter().filter(|other| other.id() < self.own);
        tokio::time::sleep(lower.fold(FOUNDER_TURN, |pause, _| pause + FOUNDER_TURN)).await;
        if self.leadership().leader.is_none() {
            self.raft
                .trigger()
                .elect()
                .await
                .map_err(|e| unavailable(&e))?;
        }
        Ok(())
    }

    /// Replicates and applies a command, and returns the state machine's response.
    ///
    /// # Errors
    /// After `Unavailable` the command may or may not be applied, or be applied later.
    pub async fn propose(
        &self,
        command: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, GroupError> {
        let written = tokio::time::timeout(timeout, self.raft.client_write(command.into())).await;
        match written {
            Ok(Ok(response)) => Ok(response.data),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                Err(GroupError::NotLeader(to.leader_node))
            }
            Ok(Err(e)) => Err(GroupError::Unavailable(e.to_string())),
            Err(_) => Err(GroupError::Unavailable(no_answer(timeout))),
        }
    }

    /// Confirms with a quorum that this voter leads *after* this call began, and returns an index
    /// up to which everything committed before the call is applied here.
    ///
    /// # Errors
    /// `NotLeader` when another leads, `Unavailable` when no quorum answers in time.
    pub async fn confirm_leadership(&self, timeout: Duration) -> Result<u64, GroupError> {
        match tokio::time::timeout(timeout, self.raft.ensure_linearizable()).await {
            Ok(Ok(read)) => Ok(read.map_or(0, |id| id.index)),
            Ok(Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(to)))) => {
                Err(GroupError::NotLeader(to.leader_node))
            }
            Ok(Err(e)) => Err(GroupError::Unavailable(e.to_string())),
            Err(_) => Err(GroupError::Unavailable(no_answer(timeout))),
        }
    }

    /// Asks a quorum until when the leaders before this one can have had theirs. None if that cannot be told.
    pub async fn former_leadership_end(&self) -> Option<FormerLeadershipEnd> {
        former_leaders::find_end(&self.raft, &self.contacts, &self.caller).await
    }

    /// Starts an election to replace a Raft leader that is known to be dead.
    ///
    /// A voter refuses its vote for `election_ms_max` after a heartbeat, unless it is a candidate itself. So all voters campaign at
    /// once. Within a term the highest voter id wins, and that voter campaigns last. If its log is behind, they retry one after
    /// another.
    pub async fn replace_dead_leader(&self) {
        let gone = self.leadership();
        let metrics = self.raft.metrics().borrow().clone();
        let voters = metrics.membership_config.membership().voter_ids();
        let others = voters.filter(|id| Some(*id) != gone.leader && *id != self.own);
        let (lower, higher): (Vec<VoterId>, Vec<_>) = others.partition(|id| *id < self.own);
        let first = NEWS_DELAY * u32::from(higher.is_empty());
        let turn = VOTE_TURN.saturating_mul(u32::try_from(lower.len() + 1).unwrap_or(u32::MAX));
        for pause in [first, turn] {
            tokio::time::sleep(pause).await;
            let now = self.leadership();
            if now.leader.is_some() && now != gone {
                return;
            }
            if let Err(error) = self.raft.trigger().elect().await {
                tracing::debug!(%error, "no votes were requested");
            }
        }
    }

    /// Enables or disables this voter's own elections. A voter that cannot win only raises its term, which deposes the leader.
    pub fn allow_elections(&self, is_allowed: bool) {
        self.raft.runtime_config().elect(is_allowed);
    }

    /// The other voters of the present membership.
    #[must_use]
    pub fn other_voters(&self) -> Vec<VoterId> {
        let metrics = self.raft.metrics();
        let voters = metrics.borrow().membership_config.membership().voter_ids();
        voters.filter(|id| *id != self.own).collect()
    }

    /// The leader as this voter knows it, not confirmed by a quorum.
    #[must_use]
    pub fn leadership(&self) -> LeadershipStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        LeadershipStatus {
            leader: metrics.current_leader,
            term: metrics.current_term,
            own: metrics.state == ServerState::Leader && metrics.current_leader == Some(self.own),
        }
    }

    /// A receiver that tells each change of leadership.
    #[must_use]
    pub fn watch_leadership(&self) -> watch::Receiver<LeadershipStatus> {
        let (sender, receiver) = watch::channel(self.leadership());
        let mut metrics = self.raft.metrics();
        let group = self.clone();
        tokio::spawn(async move {
            while metrics.changed().await.is_ok() {
                let leadership = group.leadership();
                sender.send_if_modified(|seen| {
                    let changed = *seen != leadership;
                    *seen = leadership;
                    changed
                });
                if sender.is_closed() {
                    return;
                }
            }
        });
        receiver
    }

    /// Waits until this voter has stopped, by order or because storage failed; returns why.
    pub async fn stopped(&self) -> String {
        let mut metrics = self.raft.metrics();
        match metrics.wait_for(|seen| seen.running_state.is_err()).await {
            Ok(seen) => match &seen.running_state {
                Err(fatal) => fatal.to_string(),
                Ok(()) => String::from("it was stopped"),
            },
            Err(_) => String::from("it was stopped"),
        }
    }

    /// Stops this voter.
    pub async fn shutdown(&self) {
        if let Err(e) = self.raft.shutdown().await {
            tracing::warn!(error = %e, "the group did not stop cleanly");
        }
        self.admission.close();
    }
}

fn no_answer(timeout: Duration) -> String {
    format!("no quorum answered in {} ms", timeout.as_millis())
}
