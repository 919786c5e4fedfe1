//! The operator's tools for the copies of a resource, which the command line and the console share (`docs/how-to/disasters.md`).

mod cache_copy_repair;
mod instance;
mod node_client;
mod output_rows;
mod quorum_stores;
mod repair_dispatch;

pub(crate) use node_client::RegionNodeLiveness;
pub(crate) use output_rows::{CopyRow, ScrubRow};
pub(crate) use repair_dispatch::{ReplicatedResource, evidence_for};
