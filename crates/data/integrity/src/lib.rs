//! Verifies the checksums in an engine's files, without a server: how far its log can be replayed, and which pages are bad.
//!
//! Every byte of a copy goes through this crate, so it is optimised in all builds. Must not know who should lead, or what becomes
//! of a damaged copy.

mod append_only;
mod aria_pages;
mod binlog;
mod checkpoint_extent;
mod doublewrite;
mod innodb_pages;
mod innodb_versions;
mod log_scan;
mod page_scrubber;
mod page_versions;
mod postgres_pages;
mod rdb_file;
mod redo;
mod wal;
mod wal_removals;

pub use append_only::AppendOnlyExtent;
pub use aria_pages::bad_system_tables;
pub use binlog::{first_bad_event, first_bad_event_in};
pub use checkpoint_extent::{CheckpointExtent, ExtentCheckDepth};
pub use innodb_pages::InnodbPages;
pub use innodb_versions::InnodbTableLsns;
pub use log_scan::LogScanResult;
pub use page_scrubber::{BAD_PAGES_MAX, BadPage, PageFault, PageFormat, ScrubReport, Scrubber};
pub use page_versions::{Checkpoint, FileVersions, logged_files};
pub use postgres_pages::PostgresPages;
pub use rdb_file::{damage_in_save, has_checksum, saved_at};
pub use redo::scan_redo;
pub use wal::{WalFiles, reported_end};
pub use wal_removals::WalRemovalSearch;
