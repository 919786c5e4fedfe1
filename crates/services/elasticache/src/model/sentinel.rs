//! The Sentinels of a region.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

/// The Sentinels on one node. Id in the catalog: the node's id. Written by its agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSentinelAddresses {
    /// The address of the Sentinel for caches without transit encryption.
    pub plain: Option<SocketAddr>,
    /// The address of the Sentinel for caches with transit encryption.
    pub tls: Option<SocketAddr>,
    /// The password of the account `client`, which may ask where primaries and replicas are.
    pub client_password: String,
}

impl NodeSentinelAddresses {
    /// The address of the Sentinel for caches with, or without, transit encryption.
    #[must_use]
    pub fn place(&self, encrypted: bool) -> Option<SocketAddr> {
        if encrypted { self.tls } else { self.plain }
    }
}

impl Record for NodeSentinelAddresses {
    const TABLE: &'static str = "elasticache/sentinel";
    const VERSION: u32 = 1;
}

/// The passwords that all Sentinels of the region share. Id in the catalog: `region`. Written once, by the first agent
/// that needs them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionSentinelPasswords {
    /// The password with which Quorate's agents log in to Sentinels, and Sentinels log in to each other.
    pub inner: String,
    /// The password of clients that ask where primaries and replicas are.
    pub client: String,
}

impl Record for RegionSentinelPasswords {
    const TABLE: &'static str = "elasticache/sentinel-passwords";
    const VERSION: u32 = 1;
}
