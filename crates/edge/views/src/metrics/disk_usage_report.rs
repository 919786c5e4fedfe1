//! The disk under each node's folder: the node measures it, and reports it in its session.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_control::{NodeLeaseHandle, NodeSessionStatus};

const KEY: &str = "node/disk";
const RETIRED_KEY: &str = "node/retired";
const MEASURE_EVERY: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
pub(super) struct NodeDiskUsage {
    /// Free bytes, without those reserved for root.
    pub(super) free_bytes: u64,
    pub(super) size_bytes: u64,
}

impl NodeDiskUsage {
    /// The disk usage that a node's session reports. None if the node is down, or its release does not report it.
    pub(super) fn of(session: &NodeSessionStatus) -> Option<NodeDiskUsage> {
        let report = session.observed.get(KEY).filter(|_| session.alive)?;
        serde_json::from_slice(report).ok()
    }
}

/// Periodically reports the disk usage of `folder` in the node's session, until the future is dropped.
pub async fn report_disk(folder: PathBuf, lease: NodeLeaseHandle) {
    loop {
        let report = match nix::sys::statvfs::statvfs(&folder) {
            Ok(found) => Some(NodeDiskUsage {
                free_bytes: found.blocks_available() * found.fragment_size(),
                size_bytes: found.blocks() * found.fragment_size(),
            }),
            Err(error) => {
                tracing::warn!(%error, "the node's disk cannot be measured");
                None
            }
        };
        let encode = |disk| serde_json::to_vec(&disk).expect("a report is plain data");
        lease.observe(KEY, report.map(encode));
        tokio::time::sleep(MEASURE_EVERY).await;
    }
}

/// Reports in the node's session how many retired copies its disk holds.
pub fn report_retired(lease: &NodeLeaseHandle, count: usize) {
    lease.observe(RETIRED_KEY, Some(count.to_string().into_bytes()));
}

/// The number of a node's retired copies. None if the node is down, or its release does not report it.
pub(super) fn retired_copies(session: &NodeSessionStatus) -> Option<u64> {
    let report = session
        .observed
        .get(RETIRED_KEY)
        .filter(|_| session.alive)?;
    serde_json::from_slice(report).ok()
}

/// The number of copies that a node warns of as damaged. None if it is down.
pub(super) fn damaged_copies(session: &NodeSessionStatus) -> Option<u64> {
    let subjects = session.warnings().into_keys();
    let count = subjects
        .filter(|it| it.starts_with("damage") || it == "set aside")
        .count();
    session.alive.then_some(count as u64)
}
