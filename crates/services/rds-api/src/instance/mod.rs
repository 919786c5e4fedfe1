//! DB instances: made, described, changed, stopped, replicated, deleted.

pub(crate) mod create;
mod delete;
mod describe;
pub(crate) mod iam_auth;
mod lifecycle;
mod modify;
mod modify_plan;
pub(crate) mod preloaded_records;
mod replica;
mod storage;
pub(crate) mod time_windows;
pub(crate) mod upgrade_preconditions;
pub(crate) mod validation;
pub(crate) mod xml;

pub(crate) use create::create;
pub(crate) use delete::{check as check_deletion, delete};
pub(crate) use describe::describe;
pub(crate) use lifecycle::{change, promote, reboot, require_available, start, stop};
pub(crate) use modify::modify;
pub(crate) use preloaded_records::RegionDatabaseRecords;
pub(crate) use replica::{create as create_replica, derived_settings};
pub(crate) use storage::{StorageSettings, StorageType, throughput_mibps};
