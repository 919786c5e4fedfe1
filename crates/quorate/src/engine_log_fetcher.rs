//! Log files of engines, fetched from the nodes that run them.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::NodeId;
use quorate_control::{BoxedFuture, Catalog, NodeRecord};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::log_file_rpc::{LOGS_METHOD, LogFileClient, LogFileRequest, LogFileResponse};
use quorate_region::transport::RpcClient;

/// The timeout for a node's response to a request for engine logs.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Fetches engine logs from a region's nodes.
pub(crate) struct EngineLogFetcher {
    catalog: Catalog,
    caller: Arc<RpcClient>,
}

impl EngineLogFetcher {
    pub(crate) fn new(region: &GatewayInternalRpcClients) -> EngineLogFetcher {
        EngineLogFetcher {
            catalog: region.remote.catalog(),
            caller: region.caller.clone(),
        }
    }
}

impl LogFileClient for EngineLogFetcher {
    fn ask<'a>(
        &'a self,
        node: &'a NodeId,
        question: LogFileRequest,
    ) -> BoxedFuture<'a, Result<LogFileResponse, String>> {
        Box::pin(async move {
            let known = self.catalog.view().read::<NodeRecord>(node.as_str());
            let known = known.map_err(|e| e.to_string())?;
            let address = known.ok_or("it is not registered")?.record.address;
            let requested = self
                .caller
                .call(node, address, LOGS_METHOD, &question, TIMEOUT);
            requested.await.map_err(|e| e.to_string())
        })
    }
}
