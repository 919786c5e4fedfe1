//! Backups of tables, restores, exports, imports and bulk loads (seeds) of new GSIs (`docs/design/dynamodb.md`).
//!
//! These jobs run on the catalog's leader. Each job can be begun anew at any step, also beside one that still runs on an earlier
//! leader. Must not know what a request looked like.

mod archiver;
mod bulk_load;
mod error;
mod export;
mod export_import;
mod file_format;
mod import;
mod job_context;
mod live_gsi_seeding;
mod raft_loader;
mod reader;
mod record_updates;
pub(crate) mod remote_restore_source;
mod restore;
mod scheduler;
mod table_fill;

pub use job_context::BackupJobContext;
pub(crate) use record_updates::{close, fix_point, is_read, present};
pub use scheduler::run_backups;
