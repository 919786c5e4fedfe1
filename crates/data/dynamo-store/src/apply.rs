//! Applies a partition's Raft log entries (effects) on every replica, in log order.
//!
//! Invariants: the outcome depends on the effects alone, so all replicas have the same rows; the rows and the applied log
//! position are written in one batch; an effect that cannot be read stops the partition, for skipping it would make replicas
//! differ.

use std::io;

use crate::derived_rows::{self, IndexedItemAttributes};
use crate::error::StoreError;
use crate::global_table::VersionPaxosMetadata;
use crate::key_layout::{self, TableRowKind};
use crate::partition::{Partition, PartitionSchemaMetadata};
use crate::partition_spec::position_of;
use crate::raft_log_entry::{
    ApplyOutcome, GsiOutboxEntry, ItemWriteLogEntry, PartitionRaftLogEntry,
};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding::{self, StoredItem};
use crate::write_batch::StagedWriteBatch;

impl Partition {
    /// Atomically applies effects and records `mark`, the applied log position. Returns each effect's encoded [`ApplyOutcome`]. Does
    /// not fsync: see [`crate::NodePartitionStore::flush`]. Does nothing if that mark is already recorded.
    ///
    /// # Errors
    /// When an effect is damaged or the database fails; the partition is stopped then.
    pub fn apply(&self, effects: &[&[u8]], mark: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let inner = &self.inner;
        let _one = inner.applying();
        inner.check_poison()?;
        let outcomes = inner.poison_on_error(self.apply_all(effects, mark))?;
        Ok(outcomes.iter().map(ApplyOutcome::encode).collect())
    }

    fn apply_all(&self, effects: &[&[u8]], mark: &[u8]) -> Result<Vec<ApplyOutcome>, StoreError> {
        let mut work = StagedWriteBatch::begin(&self.inner)?;
        if work.head.mark.as_ref().is_some_and(|noted| noted.0 == mark) {
            return Ok(vec![ApplyOutcome::Ignored; effects.len()]);
        }
        let mut outcomes = Vec::with_capacity(effects.len());
        for bytes in effects {
            outcomes.push(work.apply(PartitionRaftLogEntry::decode(bytes)?)?);
        }
        work.head.mark = Some(SerdeByteString(mark.to_vec()));
        work.commit()?;
        Ok(outcomes)
    }
}

impl StagedWriteBatch<'_> {
    fn apply(&mut self, effect: PartitionRaftLogEntry) -> Result<ApplyOutcome, StoreError> {
        match effect {
            PartitionRaftLogEntry::Write(write) => self.apply_write(write),
            PartitionRaftLogEntry::Prepare(prepare) => self.apply_prepare(prepare),
            PartitionRaftLogEntry::Commit { txn } => self.apply_commit(txn, None),
            PartitionRaftLogEntry::CommitAt { txn, stamp_ms } => {
                self.apply_commit(txn, Some(stamp_ms))
            }
            PartitionRaftLogEntry::SetTaps { taps, clock_ms } => {
                Ok(self.apply_taps(taps, clock_ms))
            }
            PartitionRaftLogEntry::Release { taps } => Ok(self.apply_release(&taps)),
            PartitionRaftLogEntry::Share(effect) => self.apply_share(effect),
            PartitionRaftLogEntry::Abort { txn } => self.apply_abort(txn),
            PartitionRaftLogEntry::TrimOutbox { upto } => self.apply_trim(upto),
            PartitionRaftLogEntry::IndexBatch { source, entries } => {
                self.apply_batch(source, entries)
            }
            PartitionRaftLogEntry::Fence { source } => self.apply_fence(source),
            PartitionRaftLogEntry::Split {
                at,
                right,
                right_items,
                right_bytes,
            } => self.apply_split(at, right, right_items, right_bytes),
            PartitionRaftLogEntry::SetIndexes {
                global_indexes,
                ttl_attribute,
            } => {
                if self.head.locks > 0 {
                    return Ok(ApplyOutcome::Refused);
                }
                let mut described = PartitionSchemaMetadata::clone(&self.described);
                let is_ttl_changed = described.spec.ttl_attribute != ttl_attribute;
                described.spec.global_indexes = global_indexes;
                described.spec.ttl_attribute = ttl_attribute;
                described.revision += 1;
                self.describe(described);
                if is_ttl_changed {
                    self.index_ttl()?;
                }
                Ok(ApplyOutcome::Applied)
            }
            PartitionRaftLogEntry::Backfill {
                index,
                after,
                limit,
            } => self.apply_backfill(index, after, limit),
        }
    }

    /// Why a write can no longer be applied, if so: the partition has split, or its indexes have changed, since it was evaluated.
    pub(crate) fn outdated(&self, write: &ItemWriteLogEntry) -> Option<ApplyOutcome> {
        if !self.spec().range.contains(write.position()) {
            return Some(ApplyOutcome::WrongPartition);
        }
        (write.revision != self.described.revision).then_some(ApplyOutcome::Stale)
    }

    fn apply_write(&mut self, write: ItemWriteLogEntry) -> Result<ApplyOutcome, StoreError> {
        if let Some(outcome) = self.outdated(&write) {
            return Ok(outcome);
        }
        if !self.head.sharing.takes_writes() {
            return Ok(ApplyOutcome::Refused);
        }
        self.stamp_own(&write, VersionPaxosMetadata::default());
        self.note_change(&write, None)?;
        self.write(write)?;
        Ok(ApplyOutcome::Applied)
    }

    /// Writes an item and its derived rows.
    pub(crate) fn write(&mut self, write: ItemWriteLogEntry) -> Result<(), StoreError> {
        self.count(&write);
        self.write_collection(&write)?;
        let table = self.spec().table;
        if let Some(expiry) = write.old_expiry {
            self.remove(key_layout::ttl_row(table, expiry, &write.key.0));
        }
        if !self.spec().local_indexes.is_empty()
            || !write.global.is_empty()
            || self.spec().ttl_attribute.is_some()
        {
            self.write_derived(&write)?;
        }
        let row = key_layout::row(table, TableRowKind::Items, &write.key.0);
        match write.image {
            Some(image) => self.put(row, image.0),
            None => self.remove(row),
        }
        Ok(())
    }

    fn count(&mut self, write: &ItemWriteLogEntry) {
        let head = &mut self.head;
        if let Some(old) = write.old_bytes {
            head.items = head.items.saturating_sub(1);
            head.bytes = head.bytes.saturating_sub(u64::from(old));
        }
        if write.image.is_some() {
            head.items += 1;
            head.bytes += u64::from(write.new_bytes);
        }
    }

    fn write_collection(&mut self, write: &ItemWriteLogEntry) -> Result<(), StoreError> {
        if self.spec().local_indexes.is_empty() || write.collection_delta == 0 {
            return Ok(());
        }
        // An item collection is identified by the hash part of its items' keys.
        let hash_end = self.hash_end(&write.key.0)?;
        let collection = &write.key.0[..hash_end];
        let row = key_layout::row(self.spec().table, TableRowKind::Collections, collection);
        let before: u64 = match self.get(&row)? {
            Some(bytes) => value_encoding::decode(&bytes, "item collection")?,
            None => 0,
        };
        match before.saturating_add_signed(write.collection_delta) {
            0 => self.remove(row),
            after => self.put_value(row, &after),
        }
        Ok(())
    }

    /// The offset at which the partition key ends within a row's storage key.
    fn hash_end(&self, key: &[u8]) -> Result<usize, StoreError> {
        let mut rest = key.get(8..).ok_or(StoreError::Damaged("effect"))?;
        for (_, kind) in &self.spec().schema.hash {
            quorate_dynamo_lang::key_codec::decode(*kind, &mut rest)
                .map_err(|_| StoreError::Damaged("effect"))?;
        }
        Ok(key.len() - rest.len())
    }

    /// Writes index rows, outbox entries and the TTL entry of an item.
    fn write_derived(&mut self, write: &ItemWriteLogEntry) -> Result<(), StoreError> {
        let record = match &write.image {
            Some(image) => Some(value_encoding::decode_record(&image.0)?),
            None => None,
        };
        self.write_local(write, record.as_ref())?;
        for change in &write.global {
            if let Some(gone) = &change.gone {
                let place = (change.index, write.version, write.position());
                self.send(place, gone.clone(), None);
            }
            if change.put
                && let Some(record) = &record
            {
                self.send_item(change.index, write.position(), record);
            }
        }
        if let Some(expiry) = record
            .as_ref()
            .and_then(|record| derived_rows::expiry(self.spec(), &record.item))
        {
            let row = key_layout::ttl_row(self.spec().table, expiry, &write.key.0);
            self.put(row, Vec::new());
        }
        Ok(())
    }

    fn write_local(
        &mut self,
        write: &ItemWriteLogEntry,
        record: Option<&StoredItem>,
    ) -> Result<(), StoreError> {
        let described = std::sync::Arc::clone(&self.described);
        let spec = &described.spec;
        for change in &write.local {
            let space = TableRowKind::Local(change.index);
            if let Some(gone) = &change.gone {
                self.remove(key_layout::row(spec.table, space, &gone.0));
            }
            let Some(record) = record.filter(|_| change.put) else {
                continue;
            };
            let index = spec.local_index(change.index);
            let parts = spec.schema.encode(&record.item);
            let (Some(index), Some(parts)) = (index, parts) else {
                return Err(StoreError::Damaged("effect"));
            };
            let Some(key) = derived_rows::local_key(index, write.position(), &parts, &record.item)
            else {
                return Err(StoreError::Damaged("effect"));
            };
            let row = IndexedItemAttributes::local(spec, index).row(record);
            self.put(key_layout::row(spec.table, space, &key), row);
        }
        Ok(())
    }

    /// Queues the item's GSI row in the outbox, if the item belongs in that index.
    pub(crate) fn send_item(&mut self, index: u16, base_position: u64, record: &StoredItem) {
        let described = std::sync::Arc::clone(&self.described);
        let Some(index) = described.spec.global_index(index) else {
            return;
        };
        if let Some(row) = derived_rows::global_key(&described.spec, index, &record.item) {
            let image = IndexedItemAttributes::global(&described.spec, index).row(record);
            let place = (index.id, record.version, base_position);
            self.send(place, SerdeByteString(row), Some(SerdeByteString(image)));
        }
    }

    fn send(
        &mut self,
        (index, version, base_position): (u16, u64, u64),
        row: SerdeByteString,
        image: Option<SerdeByteString>,
    ) {
        let sequence = self.head.outbox_next;
        self.head.outbox_next += 1;
        self.head.outbox_len += 1;
        let entry = GsiOutboxEntry {
            sequence,
            index,
            version,
            base_position,
            row,
            image,
        };
        self.put_value(key_layout::outbox_row(self.inner.id, sequence), &entry);
    }

    fn apply_backfill(
        &mut self,
        index: u16,
        after: Option<Vec<u8>>,
        limit: u32,
    ) -> Result<ApplyOutcome, StoreError> {
        if self.spec().global_index(index).is_none() {
            return Ok(ApplyOutcome::Refused);
        }
        let table = self.spec().table;
        let (mut from, to) = key_layout::positions(table, TableRowKind::Items, self.spec().range);
        if let Some(after) = after {
            let mut behind = key_layout::row(table, TableRowKind::Items, &after);
            behind.push(0);
            from = from.max(behind);
        }
        if from >= to {
            return Ok(ApplyOutcome::Next(None));
        }
        let prefix = key_layout::space(table, TableRowKind::Items).len();
        let rows = self.range(&from, &to, limit.max(1) as usize)?;
        let full = rows.len() == limit.max(1) as usize;
        let mut last = None;
        for (row, value) in rows {
            let key = row.get(prefix..).unwrap_or_default();
            let position = position_of(key).ok_or(StoreError::Damaged("row key"))?;
            self.send_item(index, position, &value_encoding::decode_record(&value)?);
            last = Some(key.to_vec());
        }
        Ok(ApplyOutcome::Next(last.filter(|_| full)))
    }
}
