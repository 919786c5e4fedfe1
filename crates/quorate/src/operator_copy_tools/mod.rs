//! The operator's tools for the copies of a resource, which the command line and the console share (`docs/how-to/disasters.md`).

mod instance;
mod node_client;
mod operator_cache_copies;
mod operator_tool_dispatch;
mod output_rows;
mod quorum_resource_copies;

pub(crate) use node_client::CopyRepairRegionContext;
pub(crate) use operator_tool_dispatch::{ReplicatedResource, evidence_for};
pub(crate) use output_rows::{CopyRow, ScrubRow};
