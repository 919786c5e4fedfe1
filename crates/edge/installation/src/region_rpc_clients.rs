//! This host's clients for a region's catalog and nodes.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;

use quorate_base::RegionName;
use quorate_consensus::VoterNodeAddress;
use quorate_control::RemoteCatalog;
use quorate_dynamodb::operator_table_status::TableStatusCollector;
use quorate_region::transport::RpcClient;
use quorate_region::{InitialRegionLayout, ProcessTlsIdentity};

use crate::layout::DataFolder;

/// A gateway's identity and clients for one region.
#[derive(Clone)]
pub struct GatewayInternalRpcClients {
    /// This host's identity in the region.
    pub identity: ProcessTlsIdentity,
    /// The client for the region's catalog.
    pub remote: Arc<RemoteCatalog>,
    /// The RPC client for the region's nodes.
    pub caller: Arc<RpcClient>,
}

impl GatewayInternalRpcClients {
    /// Starts watching a region's catalog, with the identity of this host's gateway, or else of its node.
    pub fn follow(
        layout: &DataFolder,
        region: &RegionName,
    ) -> anyhow::Result<GatewayInternalRpcClients> {
        let path = layout.own_identity(region)?;
        let folder = path.parent().expect("an identity lies in a folder");
        GatewayInternalRpcClients::follow_as(ProcessTlsIdentity::load(&path)?, folder)
    }

    /// Starts watching a region's catalog with this identity, using the node addresses that are cached in `folder`.
    pub fn follow_as(
        identity: ProcessTlsIdentity,
        folder: &Path,
    ) -> anyhow::Result<GatewayInternalRpcClients> {
        let caller = Arc::new(RpcClient::new(&identity)?);
        keep_directory(&caller, folder)?;
        let remote = RemoteCatalog::follow(voters(&identity.map), caller.clone());
        Ok(GatewayInternalRpcClients {
            identity,
            remote,
            caller,
        })
    }

    /// Starts watching the catalog of every region in a data folder.
    pub fn follow_all(layout: &DataFolder) -> anyhow::Result<Vec<GatewayInternalRpcClients>> {
        let follow = |region| GatewayInternalRpcClients::follow(layout, &region);
        layout.regions().into_iter().map(follow).collect()
    }

    /// A client that queries the nodes for the status of their DynamoDB partitions.
    pub fn partition_status_client(&self) -> TableStatusCollector {
        TableStatusCollector::new(self.remote.catalog(), self.caller.clone())
    }

    /// The region's name, as in `us-east-1`.
    pub fn name(&self) -> &RegionName {
        &self.identity.map.region
    }
}

/// The voters of a region.
pub fn voters(map: &InitialRegionLayout) -> Vec<VoterNodeAddress> {
    map.voters()
        .map(|n| VoterNodeAddress {
            node: n.id.clone(),
            address: n.address,
        })
        .collect()
}

/// Makes the RPC client cache the region's directory of nodes in `folder`, beside the process's identity.
pub fn keep_directory(caller: &RpcClient, folder: &Path) -> anyhow::Result<()> {
    let file = folder.join("directory");
    caller
        .directory()
        .keep_in(file.clone())
        .with_context(|| format!("cannot use {}", file.display()))
}
