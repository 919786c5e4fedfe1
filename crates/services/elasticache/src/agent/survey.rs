//! Asks the replicas of a silent primary for their state, before an election.

use std::net::SocketAddr;

use futures_util::future::try_join_all;
use quorate_control::refuses;

use super::driver::StepError;
use super::host::AgentHost;
use super::silence::ANSWER_WAIT;
use crate::decide::witness::{CopyState, may_promote, witnesses};
use crate::model::{Cache, Shard};

pub(super) struct Survey {
    /// Whether a replica may be promoted at once, without waiting for an unresponsive server that may have more data. See
    /// [`may_promote`].
    pub(super) allows_election: bool,
    pub(super) furthest_offset: u64,
}

impl AgentHost {
    pub(super) async fn survey_replicas(
        &self,
        cache: &Cache,
        shard: &Shard,
        primary: SocketAddr,
    ) -> Result<Survey, StepError> {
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
        let allows_election = may_promote(CopyState::Silent, &states)
            || may_promote(state_of_port(primary).await, &states);
        Ok(Survey {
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
    ) -> Result<(CopyState, u64), StepError> {
        let client = self.reach(cache, at)?;
        Ok(
            match tokio::time::timeout(ANSWER_WAIT, client.info()).await {
                Ok(Ok(info)) => match info.replica {
                    Some(link) if link.was_linked => (CopyState::Intact, info.offset),
                    Some(_) => (CopyState::Lost, info.offset),
                    // This server has just been promoted to primary. It is no candidate in the election, so its offset counts as 0.
                    None => (CopyState::Intact, 0),
                },
                Ok(Err(_)) => (state_of_port(at).await, 0),
                Err(_) => (CopyState::Silent, 0),
            },
        )
    }
}

async fn state_of_port(at: SocketAddr) -> CopyState {
    if refuses(at).await {
        CopyState::Lost
    } else {
        CopyState::Silent
    }
}
