//! Tests of the API against a catalog in memory.

mod auxiliary_resources;
mod cache_clusters;
pub(crate) mod fixture;
mod replication_groups;
mod serverless;
mod snapshots;
mod stored_options;
mod users;
