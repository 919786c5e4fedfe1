//! Validates requests about DB clusters, and writes them to the catalog as desired state.
//!
//! Owns the request parameters and response shapes of clusters and their members. Handlers start nothing.

mod backup_records;
pub(crate) mod cluster;
pub(crate) mod endpoint;
mod host_check;
pub(crate) mod member;
pub(crate) mod multi_az;
pub(crate) mod parameter_group;
pub(crate) mod restore;
pub(crate) mod serverless;
pub(crate) mod snapshot;

#[cfg(test)]
mod tests;
