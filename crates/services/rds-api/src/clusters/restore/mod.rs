//! Clusters that are created from existing data: restores, clones and replicas.

mod from_instance;
mod from_snapshot;
mod point_in_time;
mod replica;
mod settings;

pub(crate) use from_snapshot::restore_from_snapshot;
pub(crate) use point_in_time::{cloned, of_volume, restore_to_point_in_time};
pub(crate) use replica::{create_replica, cross_region_replica, promote, replicas_of};
