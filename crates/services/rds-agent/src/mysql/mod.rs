//! MySQL or MariaDB as the engine of a DB instance.

mod binlog_mirror;
mod delayed_replica;
mod engine;
mod follower;
mod installs;
mod member_operations;
mod replica_seed;
mod replica_unique_data;
mod snapshot;
mod standby_monitor;
mod table_staleness_check;
mod temporary_server;

pub(super) use binlog_mirror::{BinlogMirrorTasks, route};
pub(super) use engine::MysqlEngine;
