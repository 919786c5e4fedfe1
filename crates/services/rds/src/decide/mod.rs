//! The decisions about instances: pure functions of what was observed.
//!
//! Owns who becomes primary, where members go, what a member does next, and which status follows. Must not do
//! any of it: `controller` and `agent` do, and decide nothing.

pub mod apply_backlog;
pub mod backup;
pub mod cluster_async_standby;
pub mod failover;
pub mod follower_recopy;
pub mod hang_detection;
pub(crate) mod kms_key_lock;
pub mod log_completeness_check;
pub mod low_disk_thresholds;
pub mod major_upgrade;
pub mod member;
pub mod minor_upgrade_target;
pub mod placement;
pub mod rolling_restart;
pub mod status_transitions;
pub mod storage;
pub mod sync_replication;
pub mod temp_file_quota;
pub mod trial_restore;
