//! Finds the catalog's Raft leader, and sends it RPCs.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::{RpcClient, RpcError};

use crate::error::CatalogError;
use crate::messages::LeaderReply;
use crate::timing_config::{ELECTION_PAUSE, VOTER_TIMEOUT};

/// A call's timeout is divided among at least this many attempts, so that one hung voter cannot use it all up.
const ATTEMPTS_MIN: u32 = 4;

/// An RPC client for the catalog's leader. Caches which voter leads.
pub(crate) struct CatalogLeaderClient {
    caller: Arc<RpcClient>,
    voters: Vec<VoterNodeAddress>,
    believed: Mutex<usize>,
}

/// Whether an RPC to the catalog's leader may be retried after it got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RpcRetrySafety {
    /// The RPC is idempotent, so it may always be retried.
    Harmless,
    /// The RPC is not idempotent, so it is retried only if it certainly was not executed.
    Never,
}

impl CatalogLeaderClient {
    pub(crate) fn new(
        caller: Arc<RpcClient>,
        voters: Vec<VoterNodeAddress>,
    ) -> CatalogLeaderClient {
        assert!(!voters.is_empty(), "a region has voters");
        CatalogLeaderClient {
            caller,
            voters,
            believed: Mutex::new(0),
        }
    }

    pub(crate) fn voters(&self) -> &[VoterNodeAddress] {
        &self.voters
    }

    pub(crate) fn caller(&self) -> &Arc<RpcClient> {
        &self.caller
    }

    /// Sends a request to the leader, retrying leader discovery until `within` has elapsed.
    pub(crate) async fn ask<Q: Serialize, A: DeserializeOwned>(
        &self,
        method: &'static str,
        question: &Q,
        repeat: RpcRetrySafety,
        within: Duration,
    ) -> Result<A, CatalogError> {
        let deadline = Instant::now() + within;
        let patience = (within / ATTEMPTS_MIN).min(VOTER_TIMEOUT);
        let mut last_reason = String::from("no voter was reached");
        loop {
            for _ in 0..self.voters.len() {
                let left = deadline.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    return Err(CatalogError::Unavailable(last_reason));
                }
                let at = *self.believed.lock().expect("no holder panics") % self.voters.len();
                let VoterNodeAddress { node, address } = &self.voters[at];
                match self
                    .put(node, *address, method, question, left.min(patience))
                    .await
                {
                    Ok(LeaderReply::Answer(answer)) => return Ok(answer),
                    Ok(LeaderReply::Elsewhere(to)) => {
                        last_reason = format!("{node} does not lead");
                        self.choose_next(to.as_ref(), at);
                    }
                    Ok(LeaderReply::NoQuorum(why)) if repeat == RpcRetrySafety::Never => {
                        self.choose_next(None, at);
                        return Err(CatalogError::Unavailable(why));
                    }
                    Err(e @ RpcError::NoAnswer { .. }) if repeat == RpcRetrySafety::Never => {
                        self.choose_next(None, at);
                        return Err(CatalogError::Unavailable(e.to_string()));
                    }
                    Ok(LeaderReply::NoQuorum(why)) => {
                        last_reason = why;
                        self.choose_next(None, at);
                    }
                    Err(e) => {
                        last_reason = e.to_string();
                        self.choose_next(None, at);
                    }
                }
            }
            tokio::time::sleep(ELECTION_PAUSE).await;
        }
    }

    async fn put<Q: Serialize, A: DeserializeOwned>(
        &self,
        node: &NodeId,
        address: SocketAddr,
        method: &'static str,
        question: &Q,
        timeout: Duration,
    ) -> Result<LeaderReply<A>, RpcError> {
        self.caller
            .call(node, address, method, question, timeout)
            .await
    }

    /// Updates the cached leader from a hint.
    pub(crate) fn hint(&self, leader: Option<&VoterNodeAddress>) {
        let known = leader.and_then(|v| self.voters.iter().position(|own| own.node == v.node));
        if let Some(at) = known {
            *self.believed.lock().expect("no holder panics") = at;
        }
    }

    /// Chooses the next voter to try: the one named as leader, or else the one after `tried`.
    fn choose_next(&self, named: Option<&VoterNodeAddress>, tried: usize) {
        let named = named.and_then(|v| self.voters.iter().position(|known| known.node == v.node));
        let mut believed = self.believed.lock().expect("no holder panics");
        *believed = named.unwrap_or(tried + 1) % self.voters.len();
    }
}
