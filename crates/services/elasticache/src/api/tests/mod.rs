//! Tests of the API against a catalog in memory.

mod clusters;
pub(crate) mod fixture;
mod groups;
mod replication_groups;
mod serverless;
mod snapshots;
mod stored_options;
mod users;
