//! Verifies the checksums in an SQL engine's files, without a server: how far its log can be replayed, and which pages are bad.
//!
//! Every byte of a copy goes through this crate, so it is optimised in all builds. Must not know who should lead, or what becomes
//! of a damaged copy.

mod binlog;
mod innodb_pages;
mod log_scan;
mod pages;
mod postgres_pages;
mod redo;
mod wal;

pub use binlog::first_bad_event;
pub use innodb_pages::InnodbPages;
pub use log_scan::LogScan;
pub use pages::{BadPage, PageFormat, ScrubReport, Scrubber};
pub use postgres_pages::PostgresPages;
pub use redo::scan_redo;
pub use wal::WalFiles;
