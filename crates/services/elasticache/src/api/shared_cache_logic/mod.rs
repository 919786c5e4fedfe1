//! The API code that replication groups and cache clusters share. Internally a replication group is a cache, and a cache cluster is
//! a cache or one of its members.

mod create_parameters;
mod log_delivery;
mod lookup;
mod modify;
mod new_record;

pub(crate) use create_parameters::{default_port, new_settings, restore_source, zones_of};
pub(crate) use log_delivery::to_element as log_delivery_element;
pub(crate) use lookup::{CacheClusterRef, CacheInventory, member_id};
pub(crate) use modify::{
    change_settings, change_version, change_waiting, finish, requested_engine,
};
pub(crate) use new_record::{
    NewCachePlan, NewCacheShardPlan, reserve, write_new, write_new_with_events,
};
