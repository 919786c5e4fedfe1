//! Verifies the checksums in an engine's files, without a server: how far its log can be replayed, and which pages are bad.
//!
//! Every byte of a copy goes through this crate, so it is optimised in all builds. Must not know who should lead, or what becomes
//! of a damaged copy.

mod aof_checksums;
mod aria_pages;
mod binlog;
mod checkpoint_extent;
mod doublewrite;
mod dropped_files;
mod innodb_page_lsns;
mod innodb_pages;
mod log_scan;
mod lost_pages;
mod page_scrubber;
mod postgres_pages;
mod rdb_file;
mod redo;
mod wal;

pub use aof_checksums::AofDurableExtent;
pub use aria_pages::bad_system_tables;
pub use binlog::{first_bad_event, first_bad_event_in};
pub use checkpoint_extent::{CheckpointDataExtent, ExtentCheckDepth};
pub use dropped_files::DroppedFileWalSearch;
pub use innodb_page_lsns::InnodbTableLsns;
pub use innodb_pages::InnodbPageFormat;
pub use log_scan::RecoverableLogEnd;
pub use lost_pages::{FilePageVersions, PostgresCheckpoint, logged_files};
pub use page_scrubber::{
    BAD_PAGES_MAX, BadPage, PageDamageKind, PageFormat, PageScrubPass, ScrubReport,
};
pub use postgres_pages::PostgresPageFormat;
pub use rdb_file::{damage_in_save, has_checksum, saved_at};
pub use redo::scan_redo;
pub use wal::{TimelineWalReader, reported_end};
