//! Asks the replicas of a silent primary for their state, before an election.

use std::net::SocketAddr;

use futures_util::future::try_join_all;
use quorate_control::refuses;

use super::dead_or_busy::ANSWER_WAIT;
use super::dependencies::SharedAgentContext;
use super::reconcile_loop::ReconcileError;
use crate::decide::promotion_safety::{ServerDataIntegrity, may_promote, witnesses};
use crate::model::{Cache, Shard};

pub(super) struct PreElectionSurvey {
    /// Whether a replica may be promoted at once, without waiting for an unresponsive server that may have more data. See
    /// [`may_promote`].
    pub(super) allows_election: bool,
    pub(super) furthest_offset: u64,
}

impl SharedAgentContext {
    pub(super) async fn survey_replicas(
        &self,
        cache: &Cache,
        shard: &Shard,
        primary: SocketAddr,
    ) -> Result<PreElectionSurvey, ReconcileError> {
        let request: Vec<_> = shard
            .members
            .iter()
            .filter_map(|(number, member)| {
                let at = member.address.filter(|at| *at != primary)?;
                Some(async move {
                    self.ask_replica(cache, at)
                        .await
                        .map(|answer| (*number, answer))
                })
            })
            .collect();
        let answers = try_join_all(request).await?;
        let witnesses = witnesses(shard);
        let states: Vec<_> = answers
            .iter()
            .filter(|(number, _)| witnesses.contains(number))
            .map(|(_, (state, _))| *state)
            .collect();
        // Probing a silent primary's port takes a whole timeout, so do it only if the result matters.
        let allows_election = may_promote(ServerDataIntegrity::Silent, &states)
            || may_promote(state_of_port(primary).await, &states);
        Ok(PreElectionSurvey {
            allows_election,
            furthest_offset: answers
                .iter()
                .map(|(_, (_, offset))| *offset)
                .max()
                .unwrap_or(0),
        })
    }

    /// Queries the replica at this address for the state of its data and its replication offset.
    async fn ask_replica(
        &self,
        cache: &Cache,
        at: SocketAddr,
    ) -> Result<(ServerDataIntegrity, u64), ReconcileError> {
        let client = self.peer_client(cache, at)?;
        Ok(
            match tokio::time::timeout(ANSWER_WAIT, client.info()).await {
                Ok(Ok(info)) => match info.replica {
                    Some(link) if link.was_linked => (ServerDataIntegrity::Intact, info.offset),
                    Some(_) => (ServerDataIntegrity::Lost, info.offset),
                    // This server has just been promoted to primary. It is no candidate in the election, so its offset counts as 0.
                    None => (ServerDataIntegrity::Intact, 0),
                },
                Ok(Err(_)) => (state_of_port(at).await, 0),
                Err(_) => (ServerDataIntegrity::Silent, 0),
            },
        )
    }
}

async fn state_of_port(at: SocketAddr) -> ServerDataIntegrity {
    if refuses(at).await {
        ServerDataIntegrity::Lost
    } else {
        ServerDataIntegrity::Silent
    }
}
