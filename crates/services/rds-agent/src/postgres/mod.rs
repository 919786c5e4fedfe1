//! PostgreSQL as the engine of a DB instance.

mod checkpoint_file_sizes;
mod delayed_replica;
mod engine;
mod follower;
mod installs;
mod logical_slots;
mod lost_pages;
mod primary;
mod recopy;
mod replica_upgrade;
mod snapshot;
mod start;
mod temporary_server;
mod wal_repair;

pub(super) use engine::PostgresEngine;
pub(super) use lost_pages::route as route_page_versions;
pub(super) use recopy::{FollowerRecopyTask, RecopyBackoff};
