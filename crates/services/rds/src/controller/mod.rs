//! The controller of DB instances. It runs on the catalog's leader, makes decisions and writes them to the catalog.
//!
//! Owns placement, failover, statuses and the removal of deleted instances. Must not touch an engine. Each write is conditional on
//! the record that it was decided on, so a deposed controller does no harm.

mod archive;
mod backup;
mod config;
mod departure;
mod key_lock;
mod modify;
mod patch;
mod plan;
mod rollback;
mod run;
mod second;
mod storage;
mod succession;
mod trial;
mod upgrade;
mod upkeep;
mod world;

pub use backup::plan_orphans;
pub use config::ControllerConfig;
pub use key_lock::KeyLockController;
pub use modify::plan_modification;
pub use plan::plan_instance;
pub use run::RdsController;
pub use upkeep::{ArchivedLog, UpkeepError, remove_old_log, run_snapshot_upkeep};
pub use world::World;
