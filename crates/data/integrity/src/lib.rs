//! Verifies the checksums in an engine's files, without a server: how far its log can be replayed, and which pages are bad.
//!
//! Every byte of a copy goes through this crate, so it is optimised in all builds. Must not know who should lead, or what becomes
//! of a damaged copy.

mod aof_checksums;
mod aria_pages;
mod binlog;
mod checkpoint_loss_check;
mod doublewrite_page_versions;
mod innodb_pages;
mod innodb_stale_files;
mod lost_page_comparison;
mod page_scrubber;
mod postgres_pages;
mod rdb_file;
mod recoverable_log_end;
mod redo;
mod wal_file_drops;
mod wal_reader;

pub use aof_checksums::AofDurableExtent;
pub use aria_pages::bad_system_tables;
pub use binlog::{first_bad_event, first_bad_event_in};
pub use checkpoint_loss_check::{CheckpointLossCheckDepth, DataFolderCheckpointBaseline};
pub use innodb_pages::InnodbPageFormat;
pub use innodb_stale_files::DataFolderTablespaceVersions;
pub use lost_page_comparison::{CheckpointRedoAndXid, FilePageVersions, logged_files};
pub use page_scrubber::{
    BAD_PAGES_MAX, FirstBadPage, PageDamageKind, PageFormat, PageScrubPass, ScrubReport,
};
pub use postgres_pages::PostgresPageFormat;
pub use rdb_file::{damage_in_save, has_checksum, saved_at};
pub use recoverable_log_end::RecoverableLogEnd;
pub use redo::scan_redo;
pub use wal_file_drops::DroppedFileWalSearch;
pub use wal_reader::{TimelineWalReader, reported_end};
