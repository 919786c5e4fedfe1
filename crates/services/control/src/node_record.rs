//! The region's nodes, as they registered themselves.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::record::Record;

/// A node of the region. Id in the catalog: the node's id. Written by the node at each start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The node's RPC address.
    pub address: SocketAddr,
    /// Whether the node is a voter in the catalog's Raft group.
    pub voter: bool,
    /// When the node last started.
    pub started_at: UnixMillis,
    /// The version of Quorate that the node runs.
    pub version: String,
    /// Whether the node's engines support a separate replication certificate for each resource.
    #[serde(default)]
    pub separates_replication: bool,
    /// Whether the node must encrypt the files of encrypted resources, and cannot.
    #[serde(default)]
    pub refuses_encrypted: bool,
    /// The newest format of Aurora volumes' records that the node reads; 0 from a release that knows only the first.
    #[serde(default)]
    pub volume_format: u32,
    /// Whether the node reads encrypted objects of the archive.
    #[serde(default)]
    pub reads_sealed: bool,
}

impl Record for NodeRecord {
    const TABLE: &'static str = "region/node";
    const VERSION: u32 = 1;
}
