//! The model of RDS: the records of DB instances, clusters, proxies and deployments, and the decisions about them.
//!
//! Owns all rules about DB instances. Must not know AWS's requests (`quorate-rds-api`), nor start an engine (`quorate-rds-agent`).

pub mod blue_green;
pub mod clusters;
pub mod controller;
pub mod cross_region;
pub mod decide;
pub mod desired_parameters;
pub mod disk_rollback;
pub mod effective_parameters;
pub mod endpoint_inventory;
pub mod events;
pub mod fixture;
pub mod global;
pub mod log_file_rpc;
pub mod master_secret_owners;
pub mod model;
pub mod monitored_instances;
pub mod offerings;
pub mod proxies;
pub mod recovery;
mod request_field_mapping;
pub mod snapshot_pack_storage;
#[cfg(test)]
mod test_region;
pub mod withheld_parameters;
