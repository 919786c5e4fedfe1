//! The records of DB clusters, and the logic that depends only on those records.
//!
//! Owns the records of clusters and of their members, which are DB instances too. Must not know how a cluster's volume is created
//! or mounted: `quorate-aurora` carries out what the records say.
//!
//! An agent changes a cluster only through the functions of [`record_changes`], so that its endpoints always match its state.

pub mod backup_roles;
pub mod fixture;
pub mod member_parameters;
pub mod model;
pub mod multi_az_endpoints;
pub mod record_changes;
