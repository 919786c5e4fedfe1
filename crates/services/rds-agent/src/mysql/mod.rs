//! MySQL or MariaDB as the engine of a DB instance.

mod aside;
mod delay;
mod engine;
mod follower;
mod installs;
mod instance;
mod log_mirror;
mod own_data;
mod seed;
mod snapshot;
mod standby;
mod table_versions;

pub(super) use engine::Mysql;
pub(super) use log_mirror::{Mirroring, route};
