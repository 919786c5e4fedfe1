//! Sends a single Raft group's messages over the region's RPC transport.

use std::sync::Arc;

use openraft::error::{
    Fatal, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed,
    StreamingError, Unreachable,
};
use openraft::network::snapshot_transport::{Chunked, SnapshotTransport};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, Snapshot};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcError, RpcRouter};

use crate::former_leaders::LeaderContacts;
use crate::lost_log::detect_and_rejoin::VoterAdmission;
use crate::restart_election_wait::RestartElectionVoteBarrier;
use crate::single_group_types::{Raft, Types, Vote, VoterId, VoterNodeAddress};

/// Pause after an unreachable peer, before the next try.
const BACKOFF: std::time::Duration = std::time::Duration::from_millis(200);

const APPEND: &str = "raft.append";
const VOTE: &str = "raft.vote";
const SNAPSHOT: &str = "raft.snapshot";

/// The factory that gives openraft an RPC client for each peer of a Raft group.
pub(crate) struct VoterClientFactory {
    pub(crate) caller: Arc<RpcClient>,
    pub(crate) contacts: Arc<LeaderContacts>,
    pub(crate) first_election: Arc<RestartElectionVoteBarrier>,
}

/// The RPC client that sends a Raft group's messages to one other voter.
pub(crate) struct VoterRpcClient {
    first_election: Arc<RestartElectionVoteBarrier>,
    caller: Arc<RpcClient>,
    contacts: Arc<LeaderContacts>,
    id: VoterId,
    voter: VoterNodeAddress,
}

impl RaftNetworkFactory<Types> for VoterClientFactory {
    type Network = VoterRpcClient;

    async fn new_client(&mut self, id: VoterId, voter: &VoterNodeAddress) -> VoterRpcClient {
        VoterRpcClient {
            caller: self.caller.clone(),
            first_election: self.first_election.clone(),
            contacts: self.contacts.clone(),
            id,
            voter: voter.clone(),
        }
    }
}

impl VoterRpcClient {
    async fn ask<Q, A, E>(
        &self,
        method: &'static str,
        question: &Q,
        option: &RPCOption,
    ) -> Result<A, RPCError<VoterId, VoterNodeAddress, RaftError<VoterId, E>>>
    where
        Q: Serialize,
        A: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let answer: Result<Result<A, RaftError<VoterId, E>>, RpcError> = self
            .caller
            .call(
                &self.voter.node,
                self.voter.address,
                method,
                question,
                option.hard_ttl(),
            )
            .await;
        match answer {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(refusal)) => Err(RPCError::RemoteError(RemoteError::new(self.id, refusal))),
            Err(e @ RpcError::Unreachable { .. }) => {
                Err(RPCError::Unreachable(Unreachable::new(&e)))
            }
            Err(e) => Err(RPCError::Network(NetworkError::new(&e))),
        }
    }
}

impl RaftNetwork<Types> for VoterRpcClient {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<
        AppendEntriesResponse<VoterId>,
        RPCError<VoterId, VoterNodeAddress, RaftError<VoterId>>,
    > {
        self.first_election.end();
        self.contacts.note(rpc.vote.leader_id, Instant::now());
        self.ask(APPEND, &rpc, &option).await
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<
        InstallSnapshotResponse<VoterId>,
        RPCError<VoterId, VoterNodeAddress, RaftError<VoterId, InstallSnapshotError>>,
    > {
        self.ask(SNAPSHOT, &rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<VoterId>, StreamingError<Types, Fatal<VoterId>>> {
        Chunked::send_snapshot(self, vote, snapshot, cancel, option).await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<VoterId>,
        option: RPCOption,
    ) -> Result<VoteResponse<VoterId>, RPCError<VoterId, VoterNodeAddress, RaftError<VoterId>>>
    {
        let ask = || self.ask(VOTE, &rpc, &option);
        self.first_election
            .request_vote(self.id, rpc.last_log_id, ask)
            .await
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}

/// Registers the Raft RPC handlers. They serve peers only once this voter is admitted to the group.
pub(crate) fn route(
    raft: &Raft,
    admission: &VoterAdmission,
    first_election: Arc<RestartElectionVoteBarrier>,
    contacts: Arc<LeaderContacts>,
    router: &mut RpcRouter,
) {
    let group = raft.clone();
    let part = admission.clone();
    router.on(
        APPEND,
        move |_: AuthenticatedRpcCaller, rpc: AppendEntriesRequest<Types>| {
            contacts.note(rpc.vote.leader_id, Instant::now());
            let (group, first_election) = (group.clone(), first_election.clone());
            let takes_part = part.takes_part();
            let append = async move {
                let catches_up = RestartElectionVoteBarrier::is_caught_up_by(&rpc);
                let answer = group.append_entries(rpc).await;
                if catches_up && answer.as_ref().is_ok_and(|answer| answer.is_success()) {
                    first_election.end();
                }
                answer
            };
            answered(takes_part, append)
        },
    );
    let group = raft.clone();
    let part = admission.clone();
    router.on(
        VOTE,
        move |_: AuthenticatedRpcCaller, rpc: VoteRequest<VoterId>| {
            let group = group.clone();
            let takes_part = part.takes_part();
            async move { answered(takes_part, group.vote(rpc)).await }
        },
    );
    let group = raft.clone();
    let part = admission.clone();
    router.on(
        SNAPSHOT,
        move |_: AuthenticatedRpcCaller, rpc: InstallSnapshotRequest<Types>| {
            let group = group.clone();
            let takes_part = part.takes_part();
            #[allow(
                deprecated,
                reason = "openraft's own pieces are what this small group needs"
            )]
            async move {
                answered(takes_part, group.install_snapshot(rpc)).await
            }
        },
    );
}

async fn answered<A>(takes_part: bool, answer: impl Future<Output = A>) -> Result<A, String> {
    if !takes_part {
        return Err(String::from(
            "this voter's log is empty: it does not participate yet",
        ));
    }
    Ok(answer.await)
}
