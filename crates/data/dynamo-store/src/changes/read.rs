//! Reads a partition's change log, and exports its items as insert changes.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::change::{ChangeLogEntry, EncodedItem, ItemChange};
use super::consumers::{ChangeLogMetadata, ChangeSequence};
use crate::error::{ReadError, StoreError};
use crate::key_layout::{self, TableRowKind};
use crate::partition::{NodeKeyValueDatabase, Partition};
use crate::partition_spec::{HashRange, PartitionId, position_of};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;

/// The maximum size of one page read from a partition's change log, as in AWS's `GetRecords`.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// A page of consecutive changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    /// The changes with their sequence numbers.
    pub changes: Vec<(ChangeSequence, ItemChange)>,
    /// Where the next page begins.
    pub next: ChangeSequence,
}

/// A consistent snapshot of a partition's hash range and change log metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLogReadView {
    /// The partition's id.
    pub partition: PartitionId,
    /// The partition's hash range.
    pub range: HashRange,
    /// The metadata of the partition's change log.
    pub log: ChangeLogMetadata,
    /// No future change of the partition will have a timestamp below this. It lags the partition's clock while a transaction is
    /// prepared.
    pub settled_ms: u64,
    /// The number of queued GSI updates that are not yet acknowledged.
    pub outbox: u64,
}

impl ChangeLogMetadata {
    pub(crate) fn load(
        shared: &NodeKeyValueDatabase,
        id: PartitionId,
    ) -> Result<ChangeLogMetadata, StoreError> {
        let stored = shared.rows.get(key_layout::change_log_row(id))?;
        stored.map_or(Ok(ChangeLogMetadata::default()), |bytes| {
            value_encoding::decode(&bytes, "log of changes")
        })
    }
}

impl Partition {
    /// The current metadata of the change log.
    #[must_use]
    pub fn change_log(&self) -> ChangeLogMetadata {
        self.inner.state().head.log.clone()
    }

    /// A snapshot of the partition's hash range and change log metadata.
    ///
    /// # Errors
    /// When the store failed.
    pub fn extent(&self) -> Result<ChangeLogReadView, StoreError> {
        let _one = self.inner.applying();
        let state = self.inner.serving()?;
        let locks = if state.head.locks == 0 {
            Vec::new()
        } else {
            self.locks(u64::MAX)?
        };
        let log = state.head.log.clone();
        Ok(ChangeLogReadView {
            partition: self.inner.id,
            range: state.spec().range,
            outbox: state.head.outbox_len,
            settled_ms: locks
                .iter()
                .map(|lock| lock.at_ms)
                .fold(log.clock_ms, u64::min),
            log,
        })
    }

    /// Reads the first page of changes in a range that ends within the log. None if the range's start was already trimmed.
    ///
    /// # Errors
    /// When the store failed.
    pub fn changes(
        &self,
        range: Range<ChangeSequence>,
        limit: usize,
    ) -> Result<Option<ChangePage>, StoreError> {
        self.inner.serving()?;
        let mut page = ChangePage {
            changes: Vec::new(),
            next: range.start,
        };
        let mut bytes = 0;
        while page.next < range.end && page.changes.len() < limit {
            let Some(entry) = self.entry(page.next)? else {
                return Ok(None);
            };
            bytes += entry.change.as_ref().map_or(0, ItemChange::bytes);
            if bytes > PAGE_BYTES_MAX && !page.changes.is_empty() {
                break;
            }
            page.changes
                .extend(entry.change.map(|change| (page.next, change)));
            page.next = page.next.next();
        }
        Ok(Some(page))
    }

    /// The first sequence number of the range that was written at or after a given time, else the range's end.
    ///
    /// # Errors
    /// When the store failed.
    pub fn first_change_since(
        &self,
        range: Range<ChangeSequence>,
        at_ms: u64,
    ) -> Result<ChangeSequence, StoreError> {
        let mut low = range.start.0;
        let mut high = range.end.0;
        while low < high {
            let middle = low.midpoint(high);
            if self
                .entry(ChangeSequence(middle))?
                .is_none_or(|entry| entry.at_ms < at_ms)
            {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(ChangeSequence(low))
    }

    fn entry(&self, sequence: ChangeSequence) -> Result<Option<ChangeLogEntry>, StoreError> {
        let inner = &self.inner;
        let stored = inner.found(
            inner
                .shared
                .rows
                .get(key_layout::change_row(inner.id, sequence)),
        )?;
        stored
            .map(|bytes| inner.poison_on_error(value_encoding::decode(&bytes, "change")))
            .transpose()
    }

    /// Exports a page of items as insert changes, starting at a row key. Also returns the key to resume at, which may be in the
    /// next partition. A table's first key is eight zero bytes.
    ///
    /// # Errors
    /// When the row belongs to another partition, or the store failed.
    pub fn copy_from(&self, row: &[u8]) -> Result<(Vec<ItemChange>, Option<Vec<u8>>), ReadError> {
        let mut items = Vec::new();
        let next = self.page_from(row, |key, image| {
            items.push(ItemChange {
                stamp_ms: 0,
                key: SerdeByteString(key.to_vec()),
                old: None,
                new: Some(EncodedItem(SerdeByteString(image.to_vec()))),
                by_service: false,
            });
            Ok(())
        })?;
        Ok((items, next))
    }

    /// Passes the key and image of each item in a page to a callback. Returns the row key to resume at.
    pub(crate) fn page_from(
        &self,
        row: &[u8],
        mut take: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
    ) -> Result<Option<Vec<u8>>, ReadError> {
        let (state, db_snapshot) = {
            let _one = self.inner.applying();
            (self.inner.serving()?, self.inner.shared.db.snapshot())
        };
        let spec = state.spec();
        if !position_of(row).is_some_and(|position| spec.range.contains(position)) {
            return Err(ReadError::WrongPartition);
        }
        let (_, to) = key_layout::positions(spec.table, TableRowKind::Items, spec.range);
        let prefix = key_layout::space(spec.table, TableRowKind::Items).len();
        let mut bytes = 0;
        for found in db_snapshot.range(
            &self.inner.shared.rows,
            key_layout::row(spec.table, TableRowKind::Items, row)..to,
        ) {
            let (key, image) = self
                .inner
                .poison_on_error(found.into_inner().map_err(StoreError::from))?;
            let key = &key[prefix..];
            if bytes >= PAGE_BYTES_MAX {
                return Ok(Some(key.to_vec()));
            }
            bytes += key.len() + image.len();
            self.inner.poison_on_error(take(key, &image))?;
        }
        let next = spec.range.last.checked_add(1);
        Ok(next.map(|next| next.to_be_bytes().to_vec()))
    }
}
