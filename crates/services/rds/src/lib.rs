//! The model of RDS: the records of DB instances, clusters, proxies and deployments, and the decisions about them.
//!
//! Owns all rules about DB instances. Must not know AWS's requests (`quorate-rds-api`), nor start an engine (`quorate-rds-agent`).

pub mod blue_green;
pub mod clusters;
pub mod controller;
pub mod decide;
pub mod effective;
pub mod events;
pub mod exposure;
pub mod fixture;
pub mod global;
pub mod logs;
pub mod model;
pub mod monitored;
pub mod offerings;
pub mod older_copies;
pub mod packs;
pub mod parameters;
pub mod proxies;
pub mod recovery;
pub mod regions;
mod request_fields;
pub mod secrets;
#[cfg(test)]
mod test_region;
pub mod withheld;
