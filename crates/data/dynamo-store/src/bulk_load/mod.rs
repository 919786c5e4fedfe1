//! Bulk loading. A **seed** is a new partition's initial content: its sorted rows, written straight into the database's files.
//!
//! ```text
//!  UnsortedBulkLoadItems ── sort ──▶ SortedBulkLoadRows ──▶ BulkLoadBatch, … ──▶ NodePartitionStore::bulk_load, on each replica
//! ```

mod build;
mod gsi_backfill;
mod ingest;
mod sorter;

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::serde_byte_string::SerdeByteString;

pub use build::{SortedBulkLoadRows, UnsortedBulkLoadItems};
pub use gsi_backfill::{GsiBackfillPage, UnsortedGsiRows};

/// Disk space that bulk loads leave free: a full disk would stop all partitions of the node.
const FREE_BYTES_MIN: u64 = 512 << 20;

/// The next batch of rows in a partition's bulk load.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct BulkLoadBatch {
    rows: Vec<(SerdeByteString, SerdeByteString)>,
    /// The totals of the partition's whole bulk load. Only its last batch has them.
    totals: Option<BulkLoadTotals>,
}

impl BulkLoadBatch {
    /// Whether this is the bulk load's last batch.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.totals.is_some()
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct BulkLoadTotals {
    /// The total number of rows in a partition's bulk load, used to detect a missing batch.
    rows: u64,
    items: u64,
    bytes: u64,
}

/// The sort key of a GSI row during a bulk load: the index's number, then the row's key.
fn key_of_index(index: u16, key: &[u8]) -> Vec<u8> {
    [&index.to_be_bytes()[..], key].concat()
}

fn check_space(folder: &Path) -> io::Result<()> {
    if quorate_journal::free_bytes(folder)? < FREE_BYTES_MIN {
        let why = "the node's disk has too little space for the table";
        return Err(io::Error::new(io::ErrorKind::StorageFull, why));
    }
    Ok(())
}
