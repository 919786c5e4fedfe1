//! DB instances: made, described, changed, stopped, replicated, deleted.

pub(crate) mod check;
pub(crate) mod create;
mod delete;
mod describe;
pub(crate) mod fleet;
mod lifecycle;
mod modify;
mod plan;
mod replica;
pub(crate) mod shape;
mod storage;
pub(crate) mod tokens;
pub(crate) mod upgrade;
pub(crate) mod window;

pub(crate) use create::create;
pub(crate) use delete::{check as check_deletion, delete};
pub(crate) use describe::describe;
pub(crate) use fleet::Fleet;
pub(crate) use lifecycle::{change, promote, reboot, require_available, start, stop};
pub(crate) use modify::modify;
pub(crate) use replica::{create as create_replica, derived_settings};
pub(crate) use storage::{Storage, StorageType, throughput_mibps};
