//! Applies the Raft log entries that append to a partition's change log, and trim it.

use super::change::{ChangeLogEntry, EncodedItem, ItemChange};
use super::consumers::{ChangeConsumerId, ChangeConsumers, ChangeLogMetadata, ChangeSequence};
use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition_spec::{GsiSenderId, PartitionId};
use crate::raft_log_entry::{ApplyOutcome, ItemWriteLogEntry};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;
use crate::write_batch::StagedWriteBatch;

/// Maximum change log rows that one Raft log entry deletes, since client writes wait behind it.
const SWEPT_MAX: u64 = 2_048;

/// Appends a row to the change log.
fn append(
    log: &mut ChangeLogMetadata,
    partition: PartitionId,
    change: Option<ItemChange>,
) -> (Vec<u8>, Vec<u8>) {
    let row = key_layout::change_row(partition, log.next);
    log.next = log.next.next();
    (
        row,
        value_encoding::encode(&ChangeLogEntry {
            at_ms: log.clock_ms,
            change,
        }),
    )
}

impl StagedWriteBatch<'_> {
    fn append(&mut self, change: Option<ItemChange>) {
        let (row, entry) = append(&mut self.head.log, self.inner.id, change);
        self.put(row, entry);
    }

    fn source(&self, partition: PartitionId) -> GsiSenderId {
        GsiSenderId {
            partition,
            generation: self.described.generation,
        }
    }

    /// Whether a write leaves the item's content unchanged. In a global table, such a write may still update the item's timestamp.
    fn changes_nothing(&self, write: &ItemWriteLogEntry) -> Result<bool, StoreError> {
        Ok(match (&write.image, write.old_bytes) {
            (None, None) => true,
            (Some(new), Some(bytes)) if bytes == write.new_bytes && self.head.sharing.is_used() => {
                let old = self.get(&key_layout::row(
                    self.spec().table,
                    TableRowKind::Items,
                    &write.key.0,
                ))?;
                old.is_some_and(|old| value_encoding::is_same_item(&old, &new.0))
            }
            _ => false,
        })
    }

    /// Records a write in the change log, before the item is replaced. A transaction supplies its own timestamp.
    pub(crate) fn note_change(
        &mut self,
        write: &ItemWriteLogEntry,
        stamp_ms: Option<u64>,
    ) -> Result<(), StoreError> {
        let open = || self.head.log.taps.list.iter().filter(|tap| tap.is_open);
        if open().next().is_none() || self.changes_nothing(write)? {
            return Ok(());
        }
        let wants_old = open().any(|tap| tap.old_images);
        let wants_new = open().any(|tap| tap.new_images);
        let log = &mut self.head.log;
        let stamp_ms = stamp_ms.unwrap_or(log.clock_ms.max(write.version >> 16));
        log.clock_ms = log.clock_ms.max(stamp_ms);
        let old = match write.old_bytes {
            Some(_) if wants_old => self.get(&key_layout::row(
                self.spec().table,
                TableRowKind::Items,
                &write.key.0,
            ))?,
            there => there.map(|_| Vec::new()),
        };
        let new = write.image.as_ref().map(|image| {
            if wants_new {
                image.clone()
            } else {
                SerdeByteString::default()
            }
        });
        self.append(Some(ItemChange {
            stamp_ms,
            key: write.key.clone(),
            old: old.map(SerdeByteString).map(EncodedItem),
            new: new.map(EncodedItem),
            by_service: write.by_service,
        }));
        Ok(())
    }

    pub(crate) fn apply_taps(&mut self, taps: ChangeConsumers, clock_ms: u64) -> ApplyOutcome {
        let own = self.source(self.inner.id);
        let log = &mut self.head.log;
        let is_newer = taps.revision > log.taps.revision;
        if is_newer || log.is_used() {
            log.clock_ms = log.clock_ms.max(clock_ms);
        }
        if is_newer {
            log.set_consumers(taps, own);
            self.append(None);
        }
        ApplyOutcome::Applied
    }

    pub(crate) fn apply_release(
        &mut self,
        taps: &[(ChangeConsumerId, ChangeSequence)],
    ) -> ApplyOutcome {
        let log = &mut self.head.log;
        for (tap, before) in taps {
            log.release(*tap, *before);
        }
        let swept = log.first.0..log.needed().0.min(log.first.0 + SWEPT_MAX);
        log.first = ChangeSequence(swept.end);
        for sequence in swept {
            self.remove(key_layout::change_row(
                self.inner.id,
                ChangeSequence(sequence),
            ));
        }
        ApplyOutcome::Applied
    }

    /// On a partition split, closes the open stream shards, and opens a child of each in both halves. Returns the upper half's
    /// change log.
    pub(crate) fn split_changes(&mut self, right: PartitionId) -> ChangeLogMetadata {
        if !self.head.log.is_used() {
            return ChangeLogMetadata::default();
        }
        let parents = self.head.log.close_all();
        self.append(None);
        let lower = self.source(self.inner.id);
        let upper = self.source(right);
        let log = &mut self.head.log;
        let mut born = ChangeLogMetadata {
            shards: Vec::new(),
            first: log.next,
            ..log.clone()
        };
        for parent in parents {
            log.open(parent.tap, lower, Some(parent.id));
            born.open(parent.tap, upper, Some(parent.id));
        }
        self.append(None);
        let (row, entry) = append(&mut born, right, None);
        self.put(row, entry);
        born
    }
}
