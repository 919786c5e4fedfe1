//! A node's part in Aurora: keeps the segments that are placed on it, mounts volumes, runs the engines of members.
//!
//! Does not choose the writer: the catalog's record does, and the volume's segments fence all others.

mod alternate_mount_slots;
mod backup;
mod catalog_snapshot;
mod checkpoints;
mod crash_injection;
mod dependencies;
mod engine;
mod global_primary_demotion;
mod main_loop;
mod major_upgrade;
mod member_folder_encryption;
mod member_state;
mod mount_process;
mod opened_epoch;
mod promotion;
mod reader;
mod reader_engine_swap;
mod reader_lag_cache;
mod reader_view_refresh;
mod reconcile_loop;
mod reconcile_steps;
mod replica_cluster;
mod segment_locations;
mod segment_reconciler;
mod serverless;
mod snapshot_import;
mod start_failures;
mod trial_restore;
mod upgraded_data_folder;
mod volume_copy;
mod volume_stall;
mod writer_engine;

pub use dependencies::{AuroraAgentConfig, AuroraAgentContext};
pub use main_loop::{run_agent, run_segments};
pub use volume_copy::move_manifest;
pub(crate) use volume_copy::parts_of;
