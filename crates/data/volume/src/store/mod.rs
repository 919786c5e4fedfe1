//! The segments of one node: their records in one log, their pages in files with one index.
//!
//! ```text
//!  append ─┐                                   ┌─ records, headers (gossip)
//!  append ─┼─► queue ─► batch, one sync ─► log ┤
//!  append ─┘      (one thread)                 └─ coalesce ─► page files    ─► read_page, pages
//!                                                    └─► log files that nothing needs are removed
//! ```
//!
//! How it is used
//! - [`SegmentStore::open`] says what was found. [`SegmentStore::append`] adds [`StoreLogEntry`]s in the order of the calls, for any
//!   segments together, and returns at once with a [`AppendedLogEnd`]; [`SegmentStore::synced`] waits for it. Appended entries are
//!   readable at once, before they are on disk.
//! - [`SegmentStore::read_page`] reads a page at an LSN. [`SegmentStore::records`] and [`SegmentStore::headers`] serve peers.
//! - [`SegmentStore::list_pages`] says which pages there are.
//! - [`SegmentStore::coalesce`] applies records to pages and truncates the log. Nothing of this happens by itself: the caller
//!   calls it for each segment every now and then.
//! - A segment that cannot catch up from a peer's log is rebuilt from the peer's pages: [`SegmentStore::clear_pages`], then
//!   [`SegmentStore::fill`] with what the peer's [`SegmentStore::pages`] gives, then [`SegmentStore::set_base`] with the peer's
//!   coalesced LSN from when the copy began, then records from there on.
//! - `append`, `synced`, `headers`, `extent` and `usage` do not block on disks. All else does: from a task, call it through
//!   `tokio::task::spawn_blocking`.
//!
//! Owns the folder: `log/`, `durable-end`, `page-files/` and their index `pages/`. Must not know quorums, completeness, epochs
//! beyond comparing them: the caller says which records are void, what may be coalesced, and who reads where.
//!
//! Invariants
//! - After a write or a sync that failed every call fails: nothing is tried again. The process should end and open anew.
//! - A record is in the log until it is in pages that are on disk. A version of a page stays while somebody may read it.
//! - A torn end of the log is cut off, since it was never confirmed; any other damage is reported, see [`SegmentDataLoss`]. Damage to
//!   the last second's batches looks like a torn end.
//! - Memory: the headers of all records in the log, [`SegmentStoreOptions::record_cache_bytes_max`] of their contents, and what waits to
//!   be written, up to [`QUEUE_BYTES_MAX`].

mod append;
mod background_throttle;
mod coalesce;
mod codec;
mod copy_and_scrub;
mod cow_layers;
mod durable_end;
mod error;
mod faults;
mod list_pages;
mod log;
mod log_entry;
mod log_file_parser;
mod log_files;
mod log_reclamation;
mod open;
mod options;
mod page_store;
mod read;
mod readable_lsns;
mod record_cache;
mod replay;
mod scrub_log;
mod segment_clone;
mod segment_index;
mod segment_store;
mod sync_progress;

#[cfg(test)]
mod tests;

pub use background_throttle::BackgroundThrottleSuspension;
pub(crate) use codec::{get_record, put_record};
pub use copy_and_scrub::{PageCopyBatch, ScrubBatchResult};
pub use error::SegmentStoreError;
pub use faults::InjectedFaults;
pub use list_pages::PageListing;
pub use log_entry::{
    AppendedLogEnd, RecordsAfterLsn, SegmentAtStartup, SegmentDataLoss, SegmentLsnBounds,
    SegmentUsage, StoreLogEntry,
};
pub use options::{QUEUE_BYTES_MAX, SegmentStoreOptions};
pub use readable_lsns::LsnsToRetain;
pub use scrub_log::scrub_log;
pub use segment_store::SegmentStore;
