//! How a host's calls reach other hosts: the region's transport, or a simulated network.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_region::transport::{RpcClient, RpcError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::single_group_types::VoterNodeAddress;

/// The future of an RPC response in a simulated network.
pub type SimulatedRpcFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, RpcError>> + Send>>;

/// A simulated network. Its requests are handled by `MultiRaftHost::receive` on the other side.
pub trait SimulatedRaftNetwork: Send + Sync {
    /// Delivers a request to `to`. The response may come late or never.
    fn carry(
        &self,
        to: &VoterNodeAddress,
        method: &'static str,
        question: Vec<u8>,
    ) -> SimulatedRpcFuture;
}

/// The transport of a multi-Raft host's RPCs: real or simulated.
pub(crate) enum RaftTransport {
    Caller(Arc<RpcClient>),
    Simulated(Arc<dyn SimulatedRaftNetwork>),
}

impl RaftTransport {
    pub(crate) fn is_muted(&self) -> bool {
        matches!(self, RaftTransport::Caller(caller) if caller.is_muted())
    }

    /// As `RpcClient::call`.
    pub(crate) async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        to: &VoterNodeAddress,
        method: &'static str,
        question: &Q,
        timeout: Duration,
    ) -> Result<A, RpcError> {
        match self {
            RaftTransport::Caller(caller) => {
                caller
                    .call(&to.node, to.address, method, question, timeout)
                    .await
            }
            RaftTransport::Simulated(network) => {
                let no_answer = |why: String| RpcError::NoAnswer {
                    node: to.node.clone(),
                    why,
                };
                let question = postcard::to_vec(question).expect("questions are plain data");
                let answer = tokio::time::timeout(timeout, network.carry(to, method, question))
                    .await
                    .map_err(|_| no_answer(format!("no answer in {} ms", timeout.as_millis())))??;
                postcard::from_bytes(&answer)
                    .map_err(|e| no_answer(format!("unreadable answer: {e}")))
            }
        }
    }
}
