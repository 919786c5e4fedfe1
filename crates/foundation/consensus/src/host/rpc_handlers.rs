//! RPC handlers for peers' messages to this host's groups.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{ServerState, Snapshot};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};
use tokio::task::JoinSet;

use crate::host::boot_clock::BootTime;
use crate::host::config::ANSWER_TIMEOUT;
use crate::host::messages::{
    BUNDLE, HostHeartbeat, INSTALL, PIECE, PULSE, RaftMessageBatch, RaftRequest, RaftResponse,
    RaftResponseBatch, SnapshotChunk, SnapshotInstallRequest,
};
use crate::host::multi_raft::{CAUGHT_UP_WITHIN, MultiRaftHost};
use crate::host::openraft_type_config::{AppendRequest, GroupId, Vote, VoteRequest, VoteResponse};
use crate::host::replica::GroupReplica;
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_types::VoterNodeAddress;
use crate::single_group_voter::GroupError;

/// How long a replica keeps campaigning after it was asked to take over leadership.
const CAMPAIGN_TIME: Duration = Duration::from_secs(3);

impl MultiRaftHost {
    /// Registers the RPC handlers for other hosts.
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        let host = self.clone();
        router.on(
            PULSE,
            move |_: AuthenticatedRpcCaller, pulse: HostHeartbeat| {
                let host = host.clone();
                async move {
                    host.note_heard(pulse)?;
                    Ok(host.hub.pulse)
                }
            },
        );
        let host = self.clone();
        router.on(
            BUNDLE,
            move |_: AuthenticatedRpcCaller, bundle: RaftMessageBatch| {
                let host = host.clone();
                async move { host.answer(bundle).await }
            },
        );
        let host = self.clone();
        router.on(
            PIECE,
            move |_: AuthenticatedRpcCaller, piece: SnapshotChunk| {
                let host = host.clone();
                async move { host.take_piece(piece).await }
            },
        );
        let host = self.clone();
        router.on(
            INSTALL,
            move |_: AuthenticatedRpcCaller, install: SnapshotInstallRequest| {
                let host = host.clone();
                async move { host.install(install).await }
            },
        );
    }

    /// Handles a request from a simulated network.
    ///
    /// # Errors
    /// The error text that `RpcClient::call` returns as `Refused`.
    #[doc(hidden)]
    pub async fn receive(
        self: &Arc<Self>,
        method: &str,
        question: &[u8],
    ) -> Result<Vec<u8>, String> {
        fn read<Q: serde::de::DeserializeOwned>(question: &[u8]) -> Result<Q, String> {
            postcard::from_bytes(question).map_err(|e| format!("unreadable question: {e}"))
        }
        let answer = match method {
            PULSE => {
                self.note_heard(read(question)?)?;
                postcard::to_vec(&self.hub.pulse)
            }
            BUNDLE => postcard::to_vec(&self.answer(read(question)?).await?),
            PIECE => {
                self.take_piece(read(question)?).await?;
                postcard::to_vec(&())
            }
            INSTALL => postcard::to_vec(&self.install(read(question)?).await?),
            other => return Err(format!("no method {other}")),
        };
        Ok(answer.expect("answers are plain data"))
    }

    fn note_heard(&self, pulse: HostHeartbeat) -> Result<(), String> {
        if !self.hub.talks_to(pulse.from) {
            return Err(String::from("the link is cut, or this host has stopped"));
        }
        if self.hub.note_heard(pulse) {
            self.registry.heartbeat_restarted_peer(pulse.from);
        }
        Ok(())
    }

    async fn answer(
        self: &Arc<Self>,
        bundle: RaftMessageBatch,
    ) -> Result<RaftResponseBatch, String> {
        let from = bundle.from;
        self.note_heard(from)?;
        let mut answers = Vec::with_capacity(bundle.asks.len());
        let mut working = JoinSet::new();
        for (at, (group, ask)) in bundle.asks.into_iter().enumerate() {
            answers.push(RaftResponse::Refused(String::from("it took too long")));
            match self.registry.get(group) {
                // A missing group is normal and not logged: peers start and stop their replicas at slightly different times.
                None => answers[at] = RaftResponse::Refused(format!("{group} is not here")),
                Some(cell) => {
                    working.spawn(async move { (at, cell.answer(from, ask).await) });
                }
            }
        }
        let all = async {
            while let Some(done) = working.join_next().await {
                if let Ok((at, answer)) = done {
                    answers[at] = answer;
                }
            }
        };
        // A Raft message that is still being handled at the timeout is answered as refused. It may still take effect later.
        let _ = tokio::time::timeout(ANSWER_TIMEOUT, all).await;
        let from = self.hub.pulse;
        // If storage failed meanwhile, fail the whole batch of messages, even those that were already handled.
        self.poison.check().map_err(|e| e.to_string())?;
        Ok(RaftResponseBatch { from, answers })
    }

    async fn take_piece(&self, piece: SnapshotChunk) -> Result<(), String> {
        self.check_snapshot(piece.from, piece.group)?;
        for cell in self.registry.all() {
            cell.poll
                .lock()
                .expect("no holder panics")
                .note_refilling(piece.from);
        }
        self.incoming.take(piece).await
    }

    async fn install(&self, install: SnapshotInstallRequest) -> Result<Vote, String> {
        let cell = self.check_snapshot(install.from, install.group)?;
        let file = self
            .incoming
            .finish(install.group, install.transfer, install.length)?;
        let snapshot = Snapshot {
            meta: install.meta,
            snapshot: Box::new(file),
        };
        let installed = cell
            .raft
            .install_full_snapshot(install.vote, snapshot)
            .await;
        self.poison.check().map_err(|e| e.to_string())?;
        installed
            .map(|response| response.vote)
            .map_err(|e| e.to_string())
    }

    fn check_snapshot(&self, from: u64, group: GroupId) -> Result<Arc<GroupReplica>, String> {
        if !self.hub.talks_to(from) {
            return Err(String::from("the link is cut, or this host has stopped"));
        }
        let cell = self.registry.get(group);
        cell.ok_or_else(|| format!("{group} is not here"))
    }
}

/// Whether the request's entries start at the beginning of the log.
fn is_from_the_beginning(rpc: &AppendRequest) -> bool {
    rpc.prev_log_id.is_none() && !rpc.entries.is_empty()
}

impl GroupReplica {
    /// Whether this replica joined an existing group and still needs a snapshot. Only the founding voters have the state
    /// machine's initial state, so the entries alone would not give the same state here.
    fn needs_snapshot(&self) -> bool {
        self.origin.is_none() && self.log.is_empty()
    }

    async fn answer(self: &Arc<Self>, from: HostHeartbeat, ask: RaftRequest) -> RaftResponse {
        if self.loading.load(Ordering::Acquire)
            && matches!(ask, RaftRequest::Append(_) | RaftRequest::Vote(_))
        {
            return RaftResponse::Refused(String::from("a snapshot is being loaded"));
        }
        match ask {
            RaftRequest::Append(rpc) if self.needs_snapshot() && is_from_the_beginning(&rpc) => {
                RaftResponse::Refused(String::from("a joining replica needs a snapshot first"))
            }
            RaftRequest::Append(rpc) => {
                let catches_up = RestartElectionVoteBarrier::is_caught_up_by(&rpc);
                let leader = rpc.vote.leader_id;
                match self.raft.append_entries(rpc).await {
                    Ok(answer) => {
                        if answer.is_success() {
                            if catches_up {
                                self.first_election.end();
                            }
                            let mut poll = self.poll.lock().expect("no holder panics");
                            poll.note_followed(leader, from.incarnation);
                            // Another replica is the Raft leader, so cancel any leadership transfer that this one began.
                            self.cancel_transfer();
                        }
                        RaftResponse::Append(answer)
                    }
                    Err(e) => RaftResponse::Refused(e.to_string()),
                }
            }
            RaftRequest::Vote(rpc) => self.answer_vote(rpc).await,
            RaftRequest::Confirm(leader) => {
                if self.log.guard().promise(leader, BootTime::now()) {
                    RaftResponse::Done
                } else {
                    RaftResponse::Refused(String::from("this replica follows another leader"))
                }
            }
            RaftRequest::Yield(to) => self.answer_successor(to),
            RaftRequest::Campaign => {
                let cell = self.clone();
                tokio::spawn(async move {
                    if let Err(e) = cell.elect(CAMPAIGN_TIME).await {
                        tracing::debug!(group = %cell.id, error = %e, "leadership was not taken over");
                    }
                });
                RaftResponse::Done
            }
        }
    }

    async fn answer_vote(self: &Arc<Self>, rpc: VoteRequest) -> RaftResponse {
        let candidate = rpc.vote.leader_id;
        // A candidate with a higher term rejects this leader's appends. Probe the followers, so that the leader learns of that
        // term and a new election follows.
        if candidate > self.log.vote().leader_id && self.leading().is_ok() {
            self.probe();
        }
        // Refuse the vote at once while the leader's lease holds, during which this replica has promised not to vote. `save_vote`
        // enforces that too, but by waiting.
        if !self
            .log
            .guard()
            .vote_waits(candidate, BootTime::now())
            .is_zero()
        {
            return RaftResponse::Vote(VoteResponse {
                vote: self.log.vote(),
                vote_granted: false,
                last_log_id: None,
            });
        }
        let candidate_last = rpc.last_log_id;
        match self.raft.vote(rpc).await {
            Ok(answer) => {
                if candidate > answer.vote.leader_id && answer.last_log_id > candidate_last {
                    self.check_on_leader();
                }
                RaftResponse::Vote(answer)
            }
            Err(e) => RaftResponse::Refused(e.to_string()),
        }
    }

    /// Transfers leadership to this replica: the leader steps aside, the voters' lease promises expire, and this replica
    /// campaigns.
    ///
    /// # Errors
    /// `Unavailable` when it does not lead after `timeout`.
    pub(crate) async fn elect(self: &Arc<Self>, timeout: Duration) -> Result<(), GroupError> {
        let failed = || GroupError::Unavailable(String::from("this replica was not elected"));
        tokio::time::timeout(timeout, self.elect_until_led())
            .await
            .map_err(|_| failed())?
    }

    async fn elect_until_led(self: &Arc<Self>) -> Result<(), GroupError> {
        /// How long to wait for votes, multiplied by the attempt number. Each attempt cancels the previous one, and disks may be
        /// slow.
        const VOTES: Duration = Duration::from_millis(80);
        /// How long to wait for missing log entries before trying to take over again.
        const ENTRIES: Duration = Duration::from_millis(10);
        let mut tries = 0;
        self.cancel_transfer();
        while let Err(not_leading) = self.leading() {
            let GroupError::NotLeader(leader) = not_leading else {
                return Err(not_leading);
            };
            let wait = if self.can_succeed(leader).await {
                self.campaign().await;
                tries += 1;
                VOTES * tries
            } else {
                ENTRIES
            };
            let mut server = self.server();
            let led = server.wait_for(|server| server.state == ServerState::Leader);
            // A timeout of this election attempt needs no handling: the loop retries.
            if let Ok(Err(_)) = tokio::time::timeout(wait, led).await {
                return Err(GroupError::Unavailable(String::from(
                    "this replica has stopped",
                )));
            }
        }
        Ok(())
    }

    /// Asks the leader to step aside, and returns whether this replica can win. With missing entries it cannot, and its campaign
    /// would keep others from being elected.
    async fn can_succeed(&self, leader: Option<VoterNodeAddress>) -> bool {
        /// Timeout for the leader's response to a request to step aside.
        const ASIDE: Duration = Duration::from_millis(100);
        let Some(leader) = leader else {
            let poll = self.poll.lock().expect("no holder panics");
            return !poll.is_outranked();
        };
        let post = self.hub.client_for(&leader);
        let give_way = post.ask(self.id, RaftRequest::Yield(self.hub.own.clone()));
        match tokio::time::timeout(ASIDE, give_way).await {
            Ok(Ok(RaftResponse::Vote(answer))) => answer.vote_granted,
            // If the leader does not answer, campaign anyway.
            _ => true,
        }
    }

    /// Handles a request to hand leadership to a nearly caught-up voter. The leader stops accepting commands, and grants its vote
    /// once that voter has the whole log.
    fn answer_successor(&self, successor: VoterNodeAddress) -> RaftResponse {
        if self.server().borrow().state != ServerState::Leader {
            return RaftResponse::Done;
        }
        let progress = self.progress();
        let matched = progress.matched.get(&successor.id()).copied().unwrap_or(0);
        if matched + CAUGHT_UP_WITHIN >= progress.last && self.leading().is_ok() {
            self.begin_transfer(Some(successor));
        }
        RaftResponse::Vote(VoteResponse {
            vote: self.log.vote(),
            vote_granted: matched >= progress.last,
            last_log_id: None,
        })
    }
}
