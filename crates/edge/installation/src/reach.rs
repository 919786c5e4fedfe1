//! This host's clients for a region's catalog and nodes.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;

use quorate_base::RegionName;
use quorate_consensus::Voter;
use quorate_control::Remote;
use quorate_dynamodb::survey::Surveyor;
use quorate_region::transport::Caller;
use quorate_region::{Identity, RegionMap};

use crate::layout::Layout;

/// A gateway's identity and clients for one region.
#[derive(Clone)]
pub struct GatewayRegion {
    /// This host's identity in the region.
    pub identity: Identity,
    /// The client for the region's catalog.
    pub remote: Arc<Remote>,
    /// The RPC client for the region's nodes.
    pub caller: Arc<Caller>,
}

impl GatewayRegion {
    /// Starts watching a region's catalog, with the identity of this host's gateway, or else of its node.
    pub fn follow(layout: &Layout, region: &RegionName) -> anyhow::Result<GatewayRegion> {
        let path = layout.own_identity(region)?;
        let folder = path.parent().expect("an identity lies in a folder");
        GatewayRegion::follow_as(Identity::load(&path)?, folder)
    }

    /// Starts watching a region's catalog with this identity, using the node addresses that are cached in `folder`.
    pub fn follow_as(identity: Identity, folder: &Path) -> anyhow::Result<GatewayRegion> {
        let caller = Arc::new(Caller::new(&identity)?);
        keep_directory(&caller, folder)?;
        let remote = Remote::follow(voters(&identity.map), caller.clone());
        Ok(GatewayRegion {
            identity,
            remote,
            caller,
        })
    }

    /// Starts watching the catalog of every region in a data folder.
    pub fn follow_all(layout: &Layout) -> anyhow::Result<Vec<GatewayRegion>> {
        let follow = |region| GatewayRegion::follow(layout, &region);
        layout.regions().into_iter().map(follow).collect()
    }

    /// A client that queries the nodes for the status of their DynamoDB partitions.
    pub fn surveyor(&self) -> Surveyor {
        Surveyor::new(self.remote.catalog(), self.caller.clone())
    }

    /// The region's name, as in `us-east-1`.
    pub fn name(&self) -> &RegionName {
        &self.identity.map.region
    }
}

/// The voters of a region.
pub fn voters(map: &RegionMap) -> Vec<Voter> {
    map.voters()
        .map(|n| Voter {
            node: n.id.clone(),
            address: n.address,
        })
        .collect()
}

/// Makes the RPC client cache the region's directory of nodes in `folder`, beside the process's identity.
pub fn keep_directory(caller: &Caller, folder: &Path) -> anyhow::Result<()> {
    let file = folder.join("directory");
    caller
        .directory()
        .keep_in(file.clone())
        .with_context(|| format!("cannot use {}", file.display()))
}
