//! The API code that replication groups and cache clusters share. Internally a replication group is a cache, and a cache cluster is
//! a cache or one of its members.

mod create;
mod found;
mod log_delivery;
mod modify;
mod request;

pub(crate) use create::{Plan, ShardPlan, reserve, write_new, write_new_telling};
pub(crate) use found::{Caches, ClusterRef, member_id};
pub(crate) use log_delivery::to_element as log_delivery_element;
pub(crate) use modify::{
    change_settings, change_version, change_waiting, finish, requested_engine,
};
pub(crate) use request::{default_port, new_settings, restore_source, zones_of};
