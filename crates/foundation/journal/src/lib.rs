//! fjall databases with trustworthy durability: this crate adds its own fsyncs and journal checks.
//!
//! Owns when a database counts as synced, and what becomes of a journal that a power cut tore. Must not know what rows mean.
//!
//! Invariants
//! - [`SyncedDatabase::sync`] succeeds only when everything that was committed before is on disk. After one that failed none succeeds.
//! - A torn end that was never synced is cut off when the database is opened. A journal that is damaged below is refused.
//! - A database with a missing or truncated file is refused. [`damage_in`] tells damage from other failures.

mod batch_format;
mod damage;
mod database;
pub mod encrypted;
mod erase;
mod fsync_failure_detection;
mod live_truncation_check;
mod metadata_file_check;
mod oldest_needed_journal;
mod redirty_pages;
mod scrub;
mod startup_check;
mod sync_mark;
mod synced_extent;

pub use damage::{damage_in, note_damage};
pub use database::{SyncedDatabase, free_bytes};
pub use scrub::scrub;
