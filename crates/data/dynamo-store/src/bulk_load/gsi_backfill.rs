//! Builds the rows for bulk loading a new GSI from the items of a live table.
//!
//! Invariant: a partition supplies backfill rows only once its writes go to the index's outbox too. So the rows, followed by the
//! outbox, give the right index, whatever was written while they were read.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::bulk_load::SortedBulkLoadRows;
use crate::bulk_load::sorter::ExternalSorter;
use crate::derived_rows::{self, IndexedItemAttributes};
use crate::error::{ReadError, StoreError};
use crate::partition::Partition;
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;

/// The rows of a new GSI, derived from one page of the table's items.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GsiBackfillPage {
    rows: Vec<(SerdeByteString, SerdeByteString)>,
    /// The size of the items that were read, also of those that are not in the index.
    pub table_bytes: u64,
    /// The row key to resume at, which may be in the next partition.
    pub next: Option<Vec<u8>>,
}

impl Partition {
    /// Derives a global index's rows from a page of items, as [`Partition::copy_from`] reads it. None while the partition does not
    /// know the index.
    ///
    /// # Errors
    /// When the row belongs to another partition, or the store failed.
    pub fn index_rows(&self, index: u16, row: &[u8]) -> Result<Option<GsiBackfillPage>, ReadError> {
        let spec = self.spec();
        let Some(index) = spec.global_index(index) else {
            return Ok(None);
        };
        let view = IndexedItemAttributes::global(&spec, index);
        let mut page = GsiBackfillPage::default();
        page.next = self.page_from(row, |_, image| {
            let record = value_encoding::decode_record(image)?;
            page.table_bytes += u64::from(record.bytes);
            if let Some(key) = derived_rows::global_key(&spec, index, &record.item) {
                page.rows
                    .push((SerdeByteString(key), SerdeByteString(view.row(&record))));
            }
            Ok(())
        })?;
        Ok(Some(page))
    }
}

/// The rows of a new global index, while they are gathered on disk.
pub struct UnsortedGsiRows {
    index: u16,
    folder: PathBuf,
    rows: ExternalSorter,
    bytes: u64,
}

impl UnsortedGsiRows {
    /// Creates an empty collector of GSI rows. `folder` holds temporary files.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn new(index: u16, folder: &Path) -> Result<UnsortedGsiRows, StoreError> {
        Ok(UnsortedGsiRows {
            index,
            folder: folder.to_owned(),
            rows: ExternalSorter::new(folder)?,
            bytes: 0,
        })
    }

    /// Adds the GSI rows that were derived from one page of the table's items.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn add(&mut self, page: GsiBackfillPage) -> Result<(), StoreError> {
        for (SerdeByteString(key), SerdeByteString(row)) in page.rows {
            self.bytes += row.len() as u64;
            self.rows.add(super::key_of_index(self.index, &key), row)?;
        }
        Ok(())
    }

    /// Finishes collecting a new GSI's rows, and sorts them for bulk loading.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn sort(self) -> Result<SortedBulkLoadRows, StoreError> {
        let rows = self.rows.sorted()?;
        Ok(SortedBulkLoadRows::of_index(
            self.folder,
            self.index,
            rows,
            self.bytes,
        ))
    }
}
