//! Tests of the API against a catalog in memory.

mod access;
mod clusters;
mod groups;
mod recorded;
mod replication_groups;
mod serverless;
mod snapshots;
pub(crate) mod world;
