//! A partition gives the upper part of its range to another.
//!
//! Items are keyed by table and position, so none moves. Queued GSI updates and prepared transactions go to the half that owns
//! their items. Both halves get a GSI's deduplication state.

use quorate_journal::encrypted::EncryptedRow;

use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition::{
    Partition, PartitionApplyState, PartitionLifecycleState, PartitionSchemaMetadata,
};
use crate::partition_spec::{GsiSenderId, HashRange, PartitionId, position_of};
use crate::raft_log_entry::{ApplyOutcome, GsiOutboxEntry, StoredPreparedTransaction};
use crate::serde_byte_string::SerdeByteString;
use crate::transaction::txn_of;
use crate::value_encoding;
use crate::write_batch::StagedWriteBatch;

/// The point at which to split a partition into halves of about the same size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSplitPoint {
    /// The first hash position of the split's new (upper) partition.
    pub at: u64,
    /// The item count of the split's new (upper) partition.
    pub right_items: u64,
    /// The size in bytes of the split's new (upper) partition.
    pub right_bytes: u64,
}

impl Partition {
    /// Reads the whole partition and says where to split it; nothing when all items have the same hash position. Blocks for as
    /// long as a scan does. Writes during the call are not counted.
    ///
    /// # Errors
    /// When the store failed.
    pub fn plan_split(&self) -> Result<Option<PartitionSplitPoint>, StoreError> {
        let state = self.inner.serving()?;
        let spec = state.spec();
        let db_snapshot = self.inner.shared.db.snapshot();
        let (from, to) = key_layout::positions(spec.table, TableRowKind::Items, spec.range);
        let prefix = key_layout::space(spec.table, TableRowKind::Items).len();
        let rows = || db_snapshot.range(&self.inner.shared.rows, from.clone()..to.clone());
        let read = |row: EncryptedRow<'_>| -> Result<(u64, u64), StoreError> {
            let (key, value) = row.into_inner()?;
            let position = position_of(key.get(prefix..).unwrap_or_default());
            let record = value_encoding::decode_record(&value)?;
            let position = position.ok_or(StoreError::Damaged("row key"))?;
            Ok((position, u64::from(record.bytes)))
        };
        let mut items = 0_u64;
        let mut bytes = 0_u64;
        for row in rows() {
            items += 1;
            bytes += self.inner.poison_on_error(read(row))?.1;
        }
        let mut left_bytes = 0_u64;
        let mut last = None;
        for (left_items, row) in (0_u64..).zip(rows()) {
            let (position, item_bytes) = self.inner.poison_on_error(read(row))?;
            if left_bytes * 2 >= bytes && last.is_some_and(|last| last < position) {
                return Ok(Some(PartitionSplitPoint {
                    at: position,
                    right_items: items - left_items,
                    right_bytes: bytes - left_bytes,
                }));
            }
            left_bytes += item_bytes;
            last = Some(position);
        }
        Ok(None)
    }
}

impl Partition {
    /// Reads the upper part of the partition, from `at` on, and counts its items and bytes. Blocks for as long as a scan does.
    ///
    /// # Errors
    /// When the store failed.
    pub fn measure_split(&self, at: u64) -> Result<PartitionSplitPoint, StoreError> {
        let state = self.inner.serving()?;
        let spec = state.spec();
        let db_snapshot = self.inner.shared.db.snapshot();
        let upper = HashRange {
            first: at,
            last: spec.range.last,
        };
        let (from, to) = key_layout::positions(spec.table, TableRowKind::Items, upper);
        let mut right_items = 0_u64;
        let mut right_bytes = 0_u64;
        for row in db_snapshot.range(&self.inner.shared.rows, from..to) {
            let (_, value) = row.into_inner()?;
            let record = self
                .inner
                .poison_on_error(value_encoding::decode_record(&value))?;
            right_items += 1;
            right_bytes += u64::from(record.bytes);
        }
        Ok(PartitionSplitPoint {
            at,
            right_items,
            right_bytes,
        })
    }
}

impl StagedWriteBatch<'_> {
    pub(crate) fn apply_split(
        &mut self,
        at: u64,
        right: PartitionId,
        right_items: u64,
        right_bytes: u64,
    ) -> Result<ApplyOutcome, StoreError> {
        let range = self.spec().range;
        if at <= range.first || at > range.last || right == self.inner.id {
            return Ok(ApplyOutcome::Refused);
        }
        if self.get(&key_layout::spec_row(right))?.is_some() {
            // The split's new partition exists already. Ids are never reused, so this store disagrees with the Raft log.
            return Err(StoreError::Exists);
        }
        let mut left = PartitionSchemaMetadata::clone(&self.described);
        left.generation += 1;
        left.spec.range.last = at - 1;
        let mut born = left.clone();
        born.spec.range = HashRange {
            first: at,
            last: range.last,
        };
        born.fences.push(GsiSenderId {
            partition: self.inner.id,
            generation: left.generation,
        });
        let mut head = PartitionApplyState::empty(PartitionLifecycleState::Serving);
        head.outbox_next = self.head.outbox_next;
        head.items = right_items.min(self.head.items);
        head.bytes = right_bytes.min(self.head.bytes);
        self.head.items -= head.items;
        self.head.bytes -= head.bytes;
        head.sharing = self.head.sharing.split(left.spec.range, born.spec.range);
        self.describe(left);
        head.log = self.split_changes(right);
        self.move_outbox(at, right, &mut head)?;
        self.move_transactions(at, right, &mut head)?;
        for (row, value) in self.prefix(&key_layout::sources(self.inner.id))? {
            let source = row.last_chunk().ok_or(StoreError::Damaged("source"))?;
            let source = PartitionId(u64::from_be_bytes(*source));
            self.put(key_layout::source_row(right, source), value);
        }
        self.born.push((right, born, head));
        Ok(ApplyOutcome::Applied)
    }

    fn move_outbox(
        &mut self,
        at: u64,
        right: PartitionId,
        head: &mut PartitionApplyState,
    ) -> Result<(), StoreError> {
        for (row, value) in self.prefix(&key_layout::outbox(self.inner.id))? {
            let entry: GsiOutboxEntry = value_encoding::decode(&value, "outbox entry")?;
            if entry.base_position >= at {
                self.remove(row);
                self.head.outbox_len = self.head.outbox_len.saturating_sub(1);
                head.outbox_len += 1;
                self.put(key_layout::outbox_row(right, entry.sequence), value);
            }
        }
        Ok(())
    }

    fn move_transactions(
        &mut self,
        at: u64,
        right: PartitionId,
        head: &mut PartitionApplyState,
    ) -> Result<(), StoreError> {
        let upper =
            |key: &SerdeByteString| position_of(&key.0).is_some_and(|position| position >= at);
        for (row, value) in self.prefix(&key_layout::transactions(self.inner.id))? {
            let txn = txn_of(&row)?;
            let mut lower: StoredPreparedTransaction =
                value_encoding::decode(&value, "transaction")?;
            let mut moved = lower.clone();
            lower.keys.retain(|key| !upper(key));
            lower.writes.retain(|write| !upper(&write.key));
            moved.keys.retain(upper);
            moved.writes.retain(|write| upper(&write.key));
            if moved.keys.is_empty() {
                continue;
            }
            let count = moved.keys.len() as u64;
            self.head.locks = self.head.locks.saturating_sub(count);
            head.locks += count;
            self.put_value(key_layout::transaction_row(right, txn), &moved);
            if lower.keys.is_empty() {
                self.remove(row);
            } else {
                self.put_value(row, &lower);
            }
        }
        Ok(())
    }
}
