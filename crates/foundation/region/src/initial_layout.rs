//! A region's name and its initial list of nodes.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, RegionName, ZoneName};

/// One node: its name, and where other processes of the region call it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeContactInfo {
    /// The node's name, which tells its zone.
    pub id: NodeId,
    /// The address on which the node listens for RPCs. Its engines listen on the same IP address.
    pub address: SocketAddr,
    /// Whether the node is a Raft voter of the region's catalog. The first node of each zone is.
    pub voter: bool,
}

/// A region's name and its initial nodes. Nodes that joined later are in the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitialRegionLayout {
    /// The region's name.
    pub region: RegionName,
    /// The region's initial nodes.
    pub nodes: Vec<NodeContactInfo>,
}

impl InitialRegionLayout {
    /// The nodes that vote in the catalog, in the order of their names.
    pub fn voters(&self) -> impl Iterator<Item = &NodeContactInfo> {
        self.nodes.iter().filter(|node| node.voter)
    }

    /// The node of that name.
    #[must_use]
    pub fn node(&self, id: &NodeId) -> Option<&NodeContactInfo> {
        self.nodes.iter().find(|node| node.id == *id)
    }

    /// The zones, each once, in order.
    #[must_use]
    pub fn zones(&self) -> Vec<ZoneName> {
        let mut zones: Vec<ZoneName> = self.nodes.iter().map(|node| node.id.zone()).collect();
        zones.sort();
        zones.dedup();
        zones
    }
}
