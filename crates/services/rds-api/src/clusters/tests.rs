//! Clusters and their members through the service, on a catalog in memory.

mod clusters;
mod endpoints;
mod fixture;
mod members;
mod modifications;
mod multi_az;
mod mysql;
mod parameter_groups_and_tags;
mod replicas;
mod snapshots;
mod upgrades;
