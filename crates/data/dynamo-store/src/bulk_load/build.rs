//! Bulk loading: converts a new table's items into the stored rows of the table's partitions and of its GSIs' partitions.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_dynamo_lang::{Item, item_bytes};

use crate::bulk_load::sorter::{BulkLoadRow, BulkLoadRunMerger, ExternalSorter};
use crate::bulk_load::{BulkLoadBatch, BulkLoadTotals};
use crate::derived_rows::{self, IndexedItemAttributes};
use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition_spec::{PartitionSpec, position_of};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding::{self, StoredItem};

const PART_BYTES: usize = 512 << 10;

/// The items of a new table, while they are gathered on disk.
pub struct UnsortedBulkLoadItems {
    table: PartitionSpec,
    folder: PathBuf,
    version: u64,
    items: ExternalSorter,
    bytes: u64,
}

impl UnsortedBulkLoadItems {
    /// Creates an empty collector of items. `table` is the specification of any of the table's partitions. `folder` holds
    /// temporary files.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn new(
        table: PartitionSpec,
        folder: &Path,
        now_ms: u64,
    ) -> Result<UnsortedBulkLoadItems, StoreError> {
        Ok(UnsortedBulkLoadItems {
            table,
            folder: folder.to_owned(),
            version: now_ms << 16,
            items: ExternalSorter::new(folder)?,
            bytes: 0,
        })
    }

    /// Adds an item, in place of an earlier one with its key.
    ///
    /// # Errors
    /// When it lacks the table's key, or the disk fails.
    pub fn add(&mut self, item: &Item) -> Result<(), StoreError> {
        let key = self.table.item_key(item);
        let key = key.ok_or(StoreError::Damaged("an item's key"))?;
        let bytes = item_bytes(item);
        self.bytes += bytes as u64;
        let value = value_encoding::encode_record(self.version, bytes, item);
        Ok(self.items.add(key.0, value)?)
    }

    /// Finishes collecting items, and sorts them for bulk loading.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn sort(self) -> Result<SortedBulkLoadRows, StoreError> {
        Ok(SortedBulkLoadRows {
            items: self.items.sorted()?,
            derived: Some(ExternalSorter::new(&self.folder)?),
            of_indexes: BulkLoadRunMerger::default(),
            bytes: BTreeMap::from([(None, self.bytes)]),
            folder: self.folder,
        })
    }
}

/// The sorted rows for bulk loading a table. Read them for the table's partitions first, then for each GSI's in order of index
/// number. Within each, go by ascending hash range.
pub struct SortedBulkLoadRows {
    folder: PathBuf,
    items: BulkLoadRunMerger,
    /// The GSI rows derived so far from the table's items, each prefixed with its GSI's number. Once all items are read, these rows
    /// are sorted and moved to the field `of_indexes`.
    derived: Option<ExternalSorter>,
    of_indexes: BulkLoadRunMerger,
    bytes: BTreeMap<Option<u16>, u64>,
}

impl SortedBulkLoadRows {
    /// Prepares the bulk load of a single GSI from its sorted rows.
    pub(super) fn of_index(
        folder: PathBuf,
        index: u16,
        rows: BulkLoadRunMerger,
        bytes: u64,
    ) -> SortedBulkLoadRows {
        SortedBulkLoadRows {
            folder,
            items: BulkLoadRunMerger::default(),
            derived: None,
            of_indexes: rows,
            bytes: BTreeMap::from([(Some(index), bytes)]),
        }
    }

    /// The approximate size of the table, or of a GSI. A GSI's size is known only after the table has been read.
    #[must_use]
    pub fn bytes(&self, index: Option<u16>) -> u64 {
        self.bytes.get(&index).copied().unwrap_or(0)
    }

    /// Pops the next item, for a table that is filled by ordinary writes instead of a bulk load.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn next_item(&mut self) -> Result<Option<Item>, StoreError> {
        let row = self.items.next_if(|_| true)?;
        row.map(|(_, value)| Ok(value_encoding::decode_record(&value)?.item))
            .transpose()
    }

    /// Streams the bulk load rows of the next table or GSI partition to `send`.
    ///
    /// # Errors
    /// When the disk or `send` fails.
    pub async fn read<E: From<StoreError>>(
        &mut self,
        spec: &PartitionSpec,
        index: Option<u16>,
        mut send: impl AsyncFnMut(BulkLoadBatch) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut parts = BulkLoadBatcher::default();
        let mut local = BulkLoadLsiRows::new(&self.folder)?;
        while let Some((key, value)) = match index {
            None => self.next_of_table(spec, &mut local)?,
            Some(index) => self.next_of_index(spec, index)?,
        } {
            parts.totals.items += 1;
            parts.totals.bytes += u64::from(value_encoding::size_of_item(&value)?);
            if let Some(full) = parts.add((
                key_layout::row(spec.table, TableRowKind::Items, &key),
                value,
            )) {
                send(full).await?;
            }
        }
        let mut local = local.rows.sorted().map_err(StoreError::Io)?;
        while let Some(row) = local.next_if(|_| true).map_err(StoreError::Io)? {
            if let Some(full) = parts.add(row) {
                send(full).await?;
            }
        }
        parts.next.totals = Some(parts.totals);
        send(parts.next).await
    }

    /// Ends a bulk load, and checks that every sorted row was given to some partition.
    ///
    /// # Errors
    /// When partitions were left out, or read in another order.
    pub fn end(mut self) -> Result<(), StoreError> {
        self.sort_indexes()?;
        let is_complete = self.items.is_empty() && self.of_indexes.is_empty();
        is_complete
            .then_some(())
            .ok_or(StoreError::Damaged("rows that belong to no partition"))
    }

    fn next_of_table(
        &mut self,
        spec: &PartitionSpec,
        local: &mut BulkLoadLsiRows,
    ) -> Result<Option<BulkLoadRow>, StoreError> {
        let Some(derived) = &mut self.derived else {
            return Err(StoreError::Damaged("the order of seeds"));
        };
        let Some((key, value)) = self.items.next_if(|key| is_in(spec, key))? else {
            return Ok(None);
        };
        if !spec.local_indexes.is_empty() || !spec.global_indexes.is_empty() {
            let record = value_encoding::decode_record(&value)?;
            local.add(spec, &key, &record)?;
            for index in &spec.global_indexes {
                if let Some(key) = derived_rows::global_key(spec, index, &record.item) {
                    let row = IndexedItemAttributes::global(spec, index).row(&record);
                    *self.bytes.entry(Some(index.id)).or_default() += row.len() as u64;
                    derived.add(super::key_of_index(index.id, &key), row)?;
                }
            }
        }
        Ok(Some((key, value)))
    }

    fn next_of_index(
        &mut self,
        spec: &PartitionSpec,
        index: u16,
    ) -> Result<Option<BulkLoadRow>, StoreError> {
        self.sort_indexes()?;
        let number = index.to_be_bytes();
        let wanted = |key: &[u8]| {
            key.strip_prefix(&number)
                .is_some_and(|key| is_in(spec, key))
        };
        let row = self.of_indexes.next_if(wanted)?;
        Ok(row.map(|(mut key, value)| (key.split_off(number.len()), value)))
    }

    fn sort_indexes(&mut self) -> Result<(), StoreError> {
        if let Some(derived) = self.derived.take() {
            self.of_indexes = derived.sorted()?;
        }
        Ok(())
    }
}

fn is_in(spec: &PartitionSpec, key: &[u8]) -> bool {
    position_of(key).is_some_and(|position| spec.range.contains(position))
}

/// The LSI rows and item collection sizes of one partition that is being bulk loaded. They sort after all its items.
struct BulkLoadLsiRows {
    rows: ExternalSorter,
    /// The key of the current item collection's size row, and the collection's bytes so far.
    collection: (Vec<u8>, u64),
}

impl BulkLoadLsiRows {
    fn new(folder: &Path) -> Result<BulkLoadLsiRows, StoreError> {
        Ok(BulkLoadLsiRows {
            rows: ExternalSorter::new(folder)?,
            collection: Default::default(),
        })
    }

    fn add(
        &mut self,
        spec: &PartitionSpec,
        key: &[u8],
        record: &StoredItem,
    ) -> Result<(), StoreError> {
        if spec.local_indexes.is_empty() {
            return Ok(());
        }
        let parts = position_of(key).zip(spec.schema.encode(&record.item));
        let (position, parts) = parts.ok_or(StoreError::Damaged("an item's key"))?;
        let collection = key_layout::row(
            spec.table,
            TableRowKind::Collections,
            &key[..8 + parts.hash.len()],
        );
        if self.collection.0 != collection {
            self.collection = (collection.clone(), 0);
        }
        self.collection.1 += u64::from(record.bytes);
        for index in &spec.local_indexes {
            if let Some(key) = derived_rows::local_key(index, position, &parts, &record.item) {
                let view = IndexedItemAttributes::local(spec, index);
                self.collection.1 += view.bytes(&record.item) as u64;
                let row = key_layout::row(spec.table, TableRowKind::Local(index.id), &key);
                self.rows.add(row, view.row(record))?;
            }
        }
        // Write the item collection's size row after every item, with the size so far. The sorter keeps only the last row of each
        // key, so the total remains.
        let sum = value_encoding::encode(&self.collection.1);
        Ok(self.rows.add(collection, sum)?)
    }
}

#[derive(Default)]
struct BulkLoadBatcher {
    next: BulkLoadBatch,
    bytes: usize,
    totals: BulkLoadTotals,
}

impl BulkLoadBatcher {
    /// Appends a row to the current bulk load batch, and returns the batch once it is full.
    fn add(&mut self, (key, value): BulkLoadRow) -> Option<BulkLoadBatch> {
        self.totals.rows += 1;
        self.bytes += key.len() + value.len();
        self.next
            .rows
            .push((SerdeByteString(key), SerdeByteString(value)));
        (self.bytes >= PART_BYTES).then(|| {
            self.bytes = 0;
            std::mem::take(&mut self.next)
        })
    }
}
