//! Pages on disk: compressed in files that only grow, and found through the rows of one fjall database.
//!
//! Invariants
//! - A page is synced in its file before an index row points to it. Rows are synced by [`PageStore::persist`]: the log is kept up
//!   to there.
//! - A page file is removed only after the index rows that stopped pointing to it are synced.
//! - A file's usage changes in the same batch as the rows that point to it.

mod batch;
mod files;
mod index;
mod index_rows;
mod reclaim;

pub(super) use batch::PageStoreBatch;
pub(super) use index::{PageStore, SegmentMetadata, SupersededVersionKey, with_zeros};
pub(super) use index_rows::StoredPageVersion;
