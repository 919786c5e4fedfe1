//! Copies Aurora volumes. A snapshot copies one into the archive, and a restore fills one from the archive or from another volume.
//! Each volume's log is archived continuously.
//!
//! Invariants
//! - An agent process claims a copy attempt in the catalog before it touches anything. No other process continues that attempt.
//! - A copy takes effect with one final transaction, which a superseded attempt cannot commit.

mod catalog_retry;
mod clone;
mod error;
mod incremental_snapshot;
mod log_replay;
mod manifest;
mod open_volumes;
mod page_rebuild;
mod progress;
mod restore;
mod snapshot;
mod task_loop;

pub(super) use error::VolumeCopyError;
pub(super) use log_replay::RestoreLogRange;
pub use manifest::move_manifest;
pub(crate) use manifest::parts_of;
pub(super) use page_rebuild::{ArchivePageRestorer, RebuiltPageSink, blocking};
pub(super) use task_loop::run;
