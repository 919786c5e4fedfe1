//! The controller of DB instances. It runs on the catalog's leader, makes decisions and writes them to the catalog.
//!
//! Owns placement, failover, statuses and the removal of deleted instances. Must not touch an engine. Each write is conditional on
//! the record that it was decided on, so a deposed controller does no harm.

mod archive_notices;
mod async_standby;
mod auto_minor_upgrade;
mod backup;
mod commit_loss_recovery;
mod config;
mod decommission;
mod inputs;
mod kms_key_lock;
mod major_upgrade_start;
mod modify;
mod name_reuse_endpoint;
mod next_instance_change;
mod reconcile;
mod snapshot_cleanup;
mod storage;
mod trial_restore;

pub use backup::plan_orphans;
pub use config::ControllerConfig;
pub use inputs::ControllerInputs;
pub use kms_key_lock::KmsKeyLockController;
pub use modify::plan_modification;
pub use next_instance_change::plan_instance;
pub use reconcile::DbInstanceController;
pub use snapshot_cleanup::{
    LogFolderCleanupRecord, SnapshotCleanupError, remove_old_log, run_snapshot_upkeep,
};
