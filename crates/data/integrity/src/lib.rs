//! Verifies the checksums in an engine's files, without a server: how far its log can be replayed, and which pages are bad.
//!
//! Every byte of a copy goes through this crate, so it is optimised in all builds. Must not know who should lead, or what becomes
//! of a damaged copy.

mod append_only;
mod binlog;
mod innodb_pages;
mod log_scan;
mod page_versions;
mod pages;
mod postgres_pages;
mod redo;
mod wal;

pub use append_only::AppendOnlyExtent;
pub use binlog::first_bad_event;
pub use innodb_pages::InnodbPages;
pub use log_scan::LogScan;
pub use page_versions::{Checkpoint, FileVersions, logged_files};
pub use pages::{BAD_PAGES_MAX, BadPage, PageFault, PageFormat, ScrubReport, Scrubber};
pub use postgres_pages::PostgresPages;
pub use redo::scan_redo;
pub use wal::WalFiles;
