//! Forwards a client's query cancel request to the node that runs its engine.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use quorate_base::RegionName;
use quorate_control::{BoxedFuture, Catalog, NodeRecord};
use quorate_gateway::relay::PostgresCancelRouter;
use quorate_rds::clusters::multi_az_endpoints::primary_behind;
use quorate_rds_agent::{CANCEL_METHOD, CancelQueryRequest};
use quorate_region::transport::RpcClient;

/// The timeout for a node's reply to a forwarded query cancel request. Database clients give up sooner.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Sends clients' query cancel requests to the nodes that run their engines.
pub(crate) struct QueryCancelForwarder {
    pub(crate) regions: BTreeMap<RegionName, (Catalog, Arc<RpcClient>)>,
}

impl QueryCancelForwarder {
    async fn ask(
        &self,
        endpoint_id: &str,
        region: &RegionName,
        target: SocketAddr,
        packet: Vec<u8>,
    ) -> anyhow::Result<()> {
        let (catalog, caller) = self
            .regions
            .get(region)
            .ok_or_else(|| anyhow::anyhow!("an unknown region"))?;
        let Some(stored) = primary_behind(catalog.view(), endpoint_id, target)? else {
            // The target is a reader or a cluster's member. A cancel cannot make it acknowledge an unreplicated commit, so
            // forward it directly.
            return pass_on(target, &packet).await;
        };
        let node = stored
            .record
            .topology
            .primary
            .ok_or_else(|| anyhow::anyhow!("the instance has no primary"))?;
        let address = catalog
            .view()
            .read::<NodeRecord>(node.as_str())?
            .ok_or_else(|| anyhow::anyhow!("{node} is not registered"))?
            .record
            .address;
        let question = CancelQueryRequest {
            instance: stored.id,
            packet,
        };
        let delivered: bool = caller
            .call(&node, address, CANCEL_METHOD, &question, TIMEOUT)
            .await?;
        tracing::debug!(endpoint_id, delivered, "a cancel request");
        Ok(())
    }
}

/// Forwards a cancel request to a server, which closes the connection once it has processed it.
async fn pass_on(target: SocketAddr, packet: &[u8]) -> anyhow::Result<()> {
    let exchange = async {
        let mut stream = TcpStream::connect(target).await?;
        stream.write_all(packet).await?;
        stream.read(&mut [0]).await
    };
    tokio::time::timeout(TIMEOUT, exchange).await??;
    Ok(())
}

impl PostgresCancelRouter for QueryCancelForwarder {
    fn deliver<'a>(
        &'a self,
        endpoint_id: &'a str,
        region: &'a RegionName,
        target: SocketAddr,
        packet: Vec<u8>,
    ) -> BoxedFuture<'a, ()> {
        Box::pin(async move {
            // A lost cancel request is equivalent to a late one: clients expect no reply.
            if let Err(e) = self.ask(endpoint_id, region, target, packet).await {
                tracing::info!(endpoint_id, error = %e, "a cancel request was not delivered");
            }
        })
    }
}
