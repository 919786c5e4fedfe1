//! The handle through which a service uses one hosted Raft group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::error::{ClientWriteError, Fatal, RaftError};
use openraft::{ChangeMembers, LogIdOptionExt};
use tokio::sync::{mpsc, oneshot, watch};

use crate::host::boot_clock::BootTime;
use crate::host::messages::{RaftRequest, RaftResponse};
use crate::host::multi_raft::CAUGHT_UP_WITHIN;
use crate::host::openraft_type_config::{GroupId, LogId};
use crate::host::proposer::Proposal;
use crate::host::read::ReadPermit;
use crate::host::replica::GroupReplica;
use crate::single_group_types::{VoterId, VoterNodeAddress};
use crate::single_group_voter::{GroupError, LeadershipStatus};

/// Interval for polling the progress of a membership change.
const CHANGE_PAUSE: Duration = Duration::from_millis(20);

/// The replication progress of a Raft group, as this node's replica knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupProgress {
    /// On the leader: the index up to which each voter and learner has the leader's log. Empty elsewhere.
    pub matched: BTreeMap<VoterId, u64>,
    /// The index up to which the log is known to be committed and applied here.
    pub committed: u64,
    /// The index of the last entry in this replica's Raft log.
    pub last: u64,
}

/// One replica of a group. Cheap to clone.
#[derive(Clone)]
pub struct HostedGroupHandle {
    pub(crate) cell: Arc<GroupReplica>,
}

/// A handle to the pending result of a submitted Raft command.
#[must_use]
pub struct CommandResultHandle(oneshot::Receiver<Result<Vec<u8>, GroupError>>);

impl CommandResultHandle {
    /// Waits for the state machine's response, without a timeout.
    ///
    /// # Errors
    /// As `HostedGroupHandle::propose`.
    pub async fn answer(self) -> Result<Vec<u8>, GroupError> {
        let stopped = || GroupError::Unavailable(String::from("the replica stopped"));
        self.0.await.unwrap_or_else(|_| Err(stopped()))
    }
}

type RaftClientWriteError = RaftError<VoterId, ClientWriteError<VoterId, VoterNodeAddress>>;

fn write_error(e: RaftClientWriteError) -> GroupError {
    match e {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
            GroupError::NotLeader(to.leader_node)
        }
        e => GroupError::Unavailable(e.to_string()),
    }
}

fn late(timeout: Duration) -> GroupError {
    let ms = timeout.as_millis();
    GroupError::Unavailable(format!("no quorum answered in {ms} ms"))
}

impl HostedGroupHandle {
    /// The Raft group's id.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.cell.id
    }

    /// Replicates and applies a command, and returns the state machine's response.
    ///
    /// # Errors
    /// After `NotLeader` the command was surely not accepted. After `Unavailable` it may or may not be applied, or be
    /// applied later.
    pub async fn propose(
        &self,
        command: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, GroupError> {
        let submitted = self.submit(command)?;
        tokio::time::timeout(timeout, submitted.answer())
            .await
            .map_err(|_| late(timeout))?
    }

    /// Queues a command behind all earlier ones. Commands enter the log in order, and losing one loses all later ones. The
    /// exception is a command whose handle is dropped before it is written: only that one is skipped.
    ///
    /// # Errors
    /// The command was surely not accepted: `NotLeader`, or `Unavailable` when too many wait.
    pub fn submit(&self, command: Vec<u8>) -> Result<CommandResultHandle, GroupError> {
        self.cell.leading()?;
        let (answer, waiting) = oneshot::channel();
        let proposal = Proposal { command, answer };
        self.cell.proposals.try_send(proposal).map_err(|e| {
            GroupError::Unavailable(String::from(match e {
                mpsc::error::TrySendError::Full(_) => "too many proposals are waiting",
                mpsc::error::TrySendError::Closed(_) => "the replica has stopped",
            }))
        })?;
        Ok(CommandResultHandle(waiting))
    }

    /// A permit for a linearizable read: everything acknowledged before the call is applied to the local state machine. The read
    /// then counts if the permit is still valid afterwards.
    ///
    /// # Errors
    /// `NotLeader` when another leads, `Unavailable` when no quorum confirms this leader in time.
    pub async fn read_permit(&self, timeout: Duration) -> Result<ReadPermit, GroupError> {
        tokio::time::timeout(timeout, self.cell.read_permit())
            .await
            .map_err(|_| late(timeout))?
    }

    /// The leader as this replica knows it, not confirmed by a quorum.
    #[must_use]
    pub fn leadership(&self) -> LeadershipStatus {
        self.cell.leadership()
    }

    /// A receiver that tells each change of leadership.
    #[must_use]
    pub fn watch_leadership(&self) -> watch::Receiver<LeadershipStatus> {
        let (sender, receiver) = watch::channel(self.leadership());
        let mut server = self.cell.server();
        let group = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    changed = server.changed() => if changed.is_err() { return },
                    () = sender.closed() => return,
                }
                let leadership = group.leadership();
                sender.send_if_modified(|seen| {
                    let changed = *seen != leadership;
                    *seen = leadership;
                    changed
                });
            }
        });
        receiver
    }

    /// Whether this replica holds the leader's read lease. At most one replica of a group does at a time.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_lease(&self) -> bool {
        let Ok(leader) = self.cell.leading() else {
            return false;
        };
        let guard = self.cell.log.guard();
        guard.lease(leader, BootTime::now()).is_some()
    }

    /// The voters and learners, as this replica knows them.
    #[must_use]
    pub fn members(&self) -> Vec<VoterNodeAddress> {
        self.cell.nodes().into_values().collect()
    }

    /// The index up to which the log is applied here.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.cell.applied.borrow().index().unwrap_or(0)
    }

    /// Waits until this replica has applied an entry after `index`.
    pub async fn applied_beyond(&self, index: u64) {
        let mut applied = self.cell.applied.subscribe();
        let beyond = |last: &Option<LogId>| last.index().is_some_and(|last| last > index);
        // This wait cannot fail, because `self` keeps the channel's sender alive.
        let _ = applied.wait_for(beyond).await;
    }

    /// The replication progress of the group's replicas.
    #[must_use]
    pub fn progress(&self) -> GroupProgress {
        self.cell.progress()
    }

    /// The voter or learner of that number.
    #[must_use]
    pub fn member(&self, id: VoterId) -> Option<VoterNodeAddress> {
        self.cell.nodes().remove(&id)
    }

    /// Whether the Raft group's committed membership is exactly these voters, without learners, as far as this replica knows.
    #[must_use]
    pub fn has_exactly_voters(&self, voters: &BTreeSet<VoterId>) -> bool {
        let server = self.cell.server();
        let server = server.borrow();
        if *server.membership_config.log_id() > *self.cell.applied.borrow() {
            return false;
        }
        let membership = server.membership_config.membership();
        let one_set = matches!(membership.get_joint_config().as_slice(), [set] if set == voters);
        one_set && membership.nodes().count() == voters.len()
    }

    /// Whether this replica has applied anything. A newly joined replica has not, until it receives a snapshot.
    #[must_use]
    pub fn has_state(&self) -> bool {
        self.cell.applied.borrow().is_some()
    }

    /// Changes the group's voters to this set: adds new ones as learners, waits for them to catch up, then removes the others.
    /// Call it on the leader. A joining node starts the group without an origin, and receives a snapshot. A leader that is not in
    /// the set hands over at the end.
    ///
    /// # Errors
    /// `NotLeader` when another leads. After `Unavailable` the change may be made in part; it can be asked for again.
    pub async fn change_voters(
        &self,
        voters: Vec<VoterNodeAddress>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        self.cell.leading()?;
        tokio::time::timeout(timeout, self.change_voters_now(&voters))
            .await
            .map_err(|_| late(timeout))??;
        if !voters.iter().any(|voter| voter.id() == self.cell.own()) {
            self.retire(&voters).await;
        }
        Ok(())
    }

    async fn change_voters_now(&self, voters: &[VoterNodeAddress]) -> Result<(), GroupError> {
        let raft = &self.cell.raft;
        let wanted: BTreeSet<VoterId> = voters.iter().map(VoterNodeAddress::id).collect();
        if self.has_exactly_voters(&wanted) {
            return Ok(());
        }
        let present = self.cell.nodes();
        for voter in voters {
            let id = voter.id();
            if present.get(&id) != Some(voter) {
                self.truncate_log_start().await?;
                raft.add_learner(id, voter.clone(), false)
                    .await
                    .map_err(write_error)?;
            }
        }
        self.catch_up(&wanted).await?;
        let _change = MembershipChangeLeaseBlock::begin(&self.cell);
        raft.change_membership(wanted.clone(), false)
            .await
            .map_err(write_error)?;
        // Remove the learners that an abandoned membership change has left behind.
        let learners: BTreeSet<VoterId> = self.cell.nodes().into_keys().collect();
        let learners: BTreeSet<VoterId> = learners.difference(&wanted).copied().collect();
        if !learners.is_empty() {
            raft.change_membership(ChangeMembers::RemoveNodes(learners), false)
                .await
                .map_err(write_error)?;
        }
        Ok(())
    }

    /// Waits until the Raft learners among `wanted` have replicated nearly all of the leader's log.
    async fn catch_up(&self, wanted: &BTreeSet<VoterId>) -> Result<(), GroupError> {
        loop {
            self.cell.leading()?;
            let voters: BTreeSet<VoterId> = {
                let server = self.cell.server();
                let server = server.borrow();
                server.membership_config.voter_ids().collect()
            };
            let progress = self.progress();
            let has_most = |id: &VoterId| {
                let matched = progress.matched.get(id);
                matched.is_some_and(|at| at + CAUGHT_UP_WITHIN >= progress.last && *at > 0)
            };
            let mut behind = wanted.difference(&voters).filter(|id| !has_most(id));
            if behind.next().is_none() {
                return Ok(());
            }
            // Truncate the start of the Raft log, so that empty learners get a snapshot. If an earlier leader added them, this
            // replica's log may still reach back to its first entry.
            self.truncate_log_start().await?;
            tokio::time::sleep(CHANGE_PAUSE).await;
        }
    }

    /// Truncates at least the log's first entry, so that an empty replica gets a snapshot.
    async fn truncate_log_start(&self) -> Result<(), GroupError> {
        let trigger = self.cell.raft.trigger();
        let stopped = |e: Fatal<VoterId>| GroupError::Unavailable(e.to_string());
        while self.cell.log.purged().is_none() {
            self.cell.leading()?;
            trigger.snapshot().await.map_err(stopped)?;
            trigger.purge_log(0).await.map_err(stopped)?;
            tokio::time::sleep(CHANGE_PAUSE).await;
        }
        Ok(())
    }

    /// Steps down as leader of a Raft group from whose voters this replica was removed.
    async fn retire(&self, voters: &[VoterNodeAddress]) {
        let cell = &self.cell;
        // Enable openraft's timer: a leader that is no longer a voter steps down only at a tick.
        cell.raft.runtime_config().tick(true);
        cell.begin_transfer(None);
        let matched = self.progress().matched;
        let furthest = voters.iter().max_by_key(|v| matched.get(&v.id()));
        if let Some(successor) = furthest {
            // Best effort: if the successor misses this request, a normal election follows a second later.
            let _ = cell
                .hub
                .client_for(successor)
                .ask(cell.id, RaftRequest::Campaign)
                .await;
        }
    }

    /// Tries to transfer leadership to this replica. Writes and reads pause until the followers' promises not to vote against the
    /// old leader expire.
    ///
    /// # Errors
    /// `Unavailable` when it does not lead after `timeout`.
    pub async fn elect(&self, timeout: Duration) -> Result<(), GroupError> {
        self.cell.elect(timeout).await
    }

    /// Asks another voter to campaign for leadership. Returns whether its replica is running and accepted.
    ///
    /// # Errors
    /// `Unavailable` when the voter is unknown or does not answer.
    pub async fn ask_to_campaign(
        &self,
        to: VoterId,
        timeout: Duration,
    ) -> Result<bool, GroupError> {
        let unknown = || GroupError::Unavailable(format!("voter {to} is not in the group"));
        let successor = self.member(to).ok_or_else(unknown)?;
        let post = self.cell.hub.client_for(&successor);
        match tokio::time::timeout(timeout, post.ask(self.cell.id, RaftRequest::Campaign)).await {
            Ok(Ok(answer)) => Ok(matches!(answer, RaftResponse::Done)),
            Ok(Err(e)) => Err(GroupError::Unavailable(e.to_string())),
            Err(_) => Err(late(timeout)),
        }
    }
}

/// A guard that disables the leader's read lease during a membership change: a quorum of the old voters may not be one of the
/// new.
struct MembershipChangeLeaseBlock<'a>(&'a GroupReplica);

impl MembershipChangeLeaseBlock<'_> {
    fn begin(cell: &GroupReplica) -> MembershipChangeLeaseBlock<'_> {
        cell.changes.fetch_add(1, Ordering::AcqRel);
        cell.log.guard().drop_lease();
        MembershipChangeLeaseBlock(cell)
    }
}

impl Drop for MembershipChangeLeaseBlock<'_> {
    fn drop(&mut self) {
        self.0.changes.fetch_sub(1, Ordering::AcqRel);
    }
}
