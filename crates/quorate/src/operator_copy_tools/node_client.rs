//! Calls the nodes of a region about their copies.

use std::time::Duration;

use anyhow::{Context, anyhow};
use serde::Serialize;
use serde::de::DeserializeOwned;

use quorate_base::{AccountId, NodeId};
use quorate_control::{Catalog, NodeRecord};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_region::transport::RpcError;

/// For a question that a node answers from what it knows.
pub(super) const ANSWER_WAIT: Duration = Duration::from_secs(10);
/// For an order that reads a whole copy.
pub(super) const READ_WAIT: Duration = Duration::from_secs(24 * 3_600);

/// A region, with its nodes that hold their leases.
#[derive(Clone)]
pub(crate) struct CopyRepairRegionContext {
    pub(super) region: GatewayInternalRpcClients,
    pub(super) account: AccountId,
    pub(super) alive: Vec<NodeId>,
}

impl CopyRepairRegionContext {
    pub(crate) async fn read(
        region: &GatewayInternalRpcClients,
        account: &AccountId,
    ) -> anyhow::Result<CopyRepairRegionContext> {
        region.remote.catalog().current_view().await?;
        let sessions = region.remote.sessions().await?.sessions.into_iter();
        Ok(CopyRepairRegionContext {
            region: region.clone(),
            account: account.clone(),
            alive: sessions.filter(|it| it.alive).map(|it| it.node).collect(),
        })
    }

    pub(super) fn catalog(&self) -> Catalog {
        self.region.remote.catalog()
    }

    pub(super) async fn call<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        node: &NodeId,
        method: &'static str,
        question: &Q,
        within: Duration,
    ) -> anyhow::Result<A> {
        let known = self.catalog().view().read::<NodeRecord>(node.as_str())?;
        let known = known.filter(|_| self.alive.contains(node));
        let address = known
            .with_context(|| format!("the node {node} is down"))?
            .record
            .address;
        let answer = self
            .region
            .caller
            .call(node, address, method, question, within)
            .await;
        answer.map_err(|error| match error {
            RpcError::Unreachable { .. } | RpcError::NoAnswer { .. } => {
                anyhow!("the node {node} does not answer")
            }
            other => other.into(),
        })
    }
}
