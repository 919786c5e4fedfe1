//! The controller of DB instances. It runs on the catalog's leader, makes decisions and writes them to the catalog.
//!
//! Owns placement, failover, statuses and the removal of deleted instances. Must not touch an engine. Each write is conditional on
//! the record that it was decided on, so a deposed controller does no harm.

mod archive_notices;
mod backup;
mod config;
mod decommission;
mod endpoint_takeover;
mod inputs;
mod kms_key_lock;
mod lost_commits;
mod major_upgrade;
mod minor_upgrade;
mod modify;
mod plan;
mod reconcile;
mod second_standby;
mod snapshot_cleanup;
mod storage;
mod trial_restore;

pub use backup::plan_orphans;
pub use config::ControllerConfig;
pub use inputs::ControllerInputs;
pub use kms_key_lock::KmsKeyLockController;
pub use modify::plan_modification;
pub use plan::plan_instance;
pub use reconcile::DbInstanceController;
pub use snapshot_cleanup::{
    ArchivedLogRecord, SnapshotCleanupError, remove_old_log, run_snapshot_upkeep,
};
