//! The handlers for replication groups, which record the desired state in the catalog.

mod auth;
mod create;
mod describe_failover_delete;
mod modify;
mod replicas;
mod shards;
mod tls_and_durability;
mod xml;

pub(crate) use auth::check_groups;
pub(crate) use create::create;
pub(crate) use describe_failover_delete::{commit, deleted};
pub(crate) use describe_failover_delete::{delete, describe, test_failover};
pub(crate) use modify::modify;
pub(crate) use replicas::{add_replica, decrease_replicas, increase_replicas, remove_replica};
pub(crate) use shards::reshard;
pub(crate) use xml::{enabled, endpoint, slots_text};
