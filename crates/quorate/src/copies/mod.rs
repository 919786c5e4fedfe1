//! The operator's tools for the copies of a resource, which the command line and the console share (`docs/how-to/disasters.md`).

mod cache;
mod instance;
mod nodes;
mod quorum_stores;
mod resource;
mod rows;

pub(crate) use nodes::RegionWithLiveNodes;
pub(crate) use resource::{ReplicatedResource, evidence_for};
pub(crate) use rows::{CopyRow, ScrubRow};
