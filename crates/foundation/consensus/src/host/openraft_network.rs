//! openraft's network, over the clients for peers.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    Fatal, InstallSnapshotError, NetworkError, RPCError, RaftError, ReplicationClosed,
    StreamingError, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{InstallSnapshotRequest, InstallSnapshotResponse, SnapshotResponse};
use openraft::{AnyError, OptionalSend, Snapshot};

use crate::host::config::{
    APPEND_TIMEOUT_MS, BUSY_NOTICE_DELAY, NOTICE_DELAY, SPARE_FOLLOWER_PAUSE,
};
use crate::host::log::GroupLog;
use crate::host::messages::{RaftRequest, RaftResponse};
use crate::host::openraft_type_config::{
    AppendRequest, AppendResponse, GroupId, Types, Vote, VoteRequest, VoteResponse,
};
use crate::host::peer_client::{PeerClient, PeerClientContext};
use crate::host::replica::FullHeartbeatDeadline;
use crate::host::send_snapshot::SnapshotSender;
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_types::{VoterId, VoterNodeAddress};

type RaftRpcError = RPCError<VoterId, VoterNodeAddress, RaftError<VoterId>>;

/// How long to wait for an unresponsive peer before reporting it to openraft, which then retries.
const SILENT_WAIT: Duration = Duration::from_millis(APPEND_TIMEOUT_MS - 200);
const FAILED_RPC_BACKOFF: quorate_base::Backoff = quorate_base::Backoff::from_millis(20, 640);
/// Retry delays for a new group's first vote request. Replicas start at slightly different times, and a retry is quicker than a
/// second election.
const FIRST_VOTE_PAUSES_MS: [u64; 4] = [1, 2, 4, 8];

/// Creates one group's clients for its peers.
pub(crate) struct GroupNetworkFactory {
    pub(crate) hub: Arc<PeerClientContext>,
    pub(crate) group: GroupId,
    pub(crate) log: GroupLog,
    pub(crate) probe: Arc<FullHeartbeatDeadline>,
    pub(crate) first_election: Arc<RestartElectionVoteBarrier>,
    pub(crate) snapshots: Arc<SnapshotSender>,
}

/// The RPC client with which one Raft group's replica calls one of its peers.
pub(crate) struct GroupPeerClient {
    hub: Arc<PeerClientContext>,
    post: Arc<PeerClient>,
    silence: Duration,
    log: GroupLog,
    first_election: Arc<RestartElectionVoteBarrier>,
    group: GroupId,
    probe: Arc<FullHeartbeatDeadline>,
    snapshots: Arc<SnapshotSender>,
}

impl RaftNetworkFactory<Types> for GroupNetworkFactory {
    type Network = GroupPeerClient;

    async fn new_client(&mut self, _: VoterId, voter: &VoterNodeAddress) -> GroupPeerClient {
        GroupPeerClient {
            hub: self.hub.clone(),
            post: self.hub.client_for(voter),
            silence: self.hub.silence,
            log: self.log.clone(),
            group: self.group,
            probe: self.probe.clone(),
            first_election: self.first_election.clone(),
            snapshots: self.snapshots.clone(),
        }
    }
}

/// Reports an RPC error as `Unreachable`, the only kind after which openraft backs off.
fn unreachable(e: &(impl std::error::Error + 'static)) -> RaftRpcError {
    RPCError::Unreachable(Unreachable::new(e))
}

fn refused(why: String) -> RaftRpcError {
    unreachable(&AnyError::error(why))
}

impl RaftNetwork<Types> for GroupPeerClient {
    async fn append_entries(
        &mut self,
        rpc: AppendRequest,
        _: RPCOption,
    ) -> Result<AppendResponse, RaftRpcError> {
        self.first_election.end();
        let reachable = self.post.reachable(self.silence);
        if tokio::time::timeout(SILENT_WAIT, reachable).await.is_err() {
            return Err(refused(format!("{} is silent", self.post.peer)));
        }
        self.log
            .synced(rpc.leader_commit)
            .await
            .map_err(|e| unreachable(&e))?;
        // An empty Raft append only carries the commit index, so send it without waiting for a reply. Heartbeats between the hosts
        // already show that the leader is alive.
        if rpc.entries.is_empty() && !self.probe.is_wanted() {
            self.post
                .send_commit_index(self.group, rpc, self.notice_delay());
            return Ok(AppendResponse::Success);
        }
        let last = rpc.entries.last().map(|entry| entry.log_id);
        match self.post.ask(self.group, RaftRequest::Append(rpc)).await {
            Ok(RaftResponse::Append(answer)) => {
                // Pause if the commit's quorum did not need this follower. openraft sends it nothing until this call returns, so
                // its next batch of entries grows.
                if answer.is_success()
                    && self.log.is_busy()
                    && last.is_some_and(|last| self.log.is_committed(last))
                {
                    tokio::time::sleep(SPARE_FOLLOWER_PAUSE).await;
                }
                Ok(answer)
            }
            Ok(RaftResponse::Refused(why)) => Err(refused(why)),
            Ok(_) => Err(refused(String::from(
                "the answer does not match the request",
            ))),
            Err(e) => Err(unreachable(&e)),
        }
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<
        InstallSnapshotResponse<VoterId>,
        RPCError<VoterId, VoterNodeAddress, RaftError<VoterId, InstallSnapshotError>>,
    > {
        let e = AnyError::error("snapshots are sent in one piece");
        Err(RPCError::Network(NetworkError::new(&e)))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        _: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<VoterId>, StreamingError<Types, Fatal<VoterId>>> {
        // The snapshot that openraft passes has no data: it only says that the state machine is flushed. Take a real one from the
        // current state, which is no older.
        let sent = tokio::select! {
            sent = self.snapshots.send(self.group, &self.post.peer, vote) => sent,
            closed = cancel => return Err(closed.into()),
        };
        sent.map(SnapshotResponse::new)
            .map_err(|why| StreamingError::Unreachable(Unreachable::new(&AnyError::error(why))))
    }

    async fn vote(&mut self, rpc: VoteRequest, _: RPCOption) -> Result<VoteResponse, RaftRpcError> {
        let ask = || self.ask_vote(&rpc);
        self.first_election
            .request_vote(self.post.peer.id(), rpc.last_log_id, ask)
            .await
    }

    fn backoff(&self) -> Backoff {
        Backoff::new((0..).map(|retries| FAILED_RPC_BACKOFF.pause(retries)))
    }
}

impl GroupPeerClient {
    fn notice_delay(&self) -> Duration {
        let cell = self.hub.registry.get(self.group);
        if cell.is_some_and(|cell| cell.has_queued_proposals()) {
            NOTICE_DELAY
        } else if self.log.is_busy() {
            BUSY_NOTICE_DELAY
        } else {
            Duration::ZERO
        }
    }

    async fn ask_vote(&self, rpc: &VoteRequest) -> Result<VoteResponse, RaftRpcError> {
        let own_last = rpc.last_log_id;
        let mut answer = self
            .post
            .ask(self.group, RaftRequest::Vote(rpc.clone()))
            .await;
        for pause_ms in FIRST_VOTE_PAUSES_MS {
            if rpc.vote.leader_id.term > 1 || !matches!(answer, Ok(RaftResponse::Refused(_))) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            answer = self
                .post
                .ask(self.group, RaftRequest::Vote(rpc.clone()))
                .await;
        }
        match answer {
            Ok(RaftResponse::Vote(answer)) => {
                if !answer.vote_granted && answer.last_log_id > own_last {
                    self.post.note_outranked(self.group);
                }
                Ok(answer)
            }
            Ok(RaftResponse::Refused(why)) => Err(refused(why)),
            Ok(_) => Err(refused(String::from(
                "the answer does not match the request",
            ))),
            Err(e) => Err(unreachable(&e)),
        }
    }
}
