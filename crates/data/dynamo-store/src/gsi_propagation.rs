//! GSI propagation: the base partition's outbox, and the batches that index partitions apply.
//!
//! A base partition sends its GSI updates in order. An index partition keeps, for each source, the last sequence that it applied
//! and the lowest split generation that it accepts. So a batch that comes twice, or from before a split, does nothing.

use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition::Partition;
use crate::partition_spec::{GsiSenderId, PartitionOwnerKind, position_of};
use crate::raft_log_entry::{ApplyOutcome, GsiOutboxEntry};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;
use crate::write_batch::StagedWriteBatch;

/// Maximum outbox entries that one trim deletes. The sender trims before that many accumulate.
const TRIM_MAX: usize = 65_536;

/// The state with which a GSI partition deduplicates the updates from one base table partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct GsiDedupState {
    generation: u32,
    last: u64,
}

impl Partition {
    /// Reads queued GSI updates from sequence `from` on, at most `limit`.
    ///
    /// # Errors
    /// When the store failed.
    pub fn outbox(&self, from: u64, limit: usize) -> Result<Vec<GsiOutboxEntry>, StoreError> {
        let floor = self.inner.serving()?.head.outbox_floor;
        let first = key_layout::outbox_row(self.inner.id, from.max(floor));
        let end = key_layout::after(&key_layout::outbox(self.inner.id));
        let rows = self.inner.shared.rows.range(first..end).take(limit);
        let read = rows.map(|row| value_encoding::decode(&row.value()?, "outbox entry"));
        self.inner.poison_on_error(read.collect())
    }

    /// The sequence number of the last GSI update ever queued in the outbox; 0 before the first.
    #[must_use]
    pub fn outbox_last(&self) -> u64 {
        self.inner.state().head.outbox_next.saturating_sub(1)
    }

    /// The number of queued GSI updates that are not yet trimmed.
    #[must_use]
    pub fn outbox_len(&self) -> u64 {
        self.inner.state().head.outbox_len
    }

    /// The sequence number of the last update that this GSI partition applied from this base partition; 0 before the first.
    ///
    /// # Errors
    /// When the store failed.
    pub fn last_applied_from(&self, source: GsiSenderId) -> Result<u64, StoreError> {
        self.inner.serving()?;
        let row = key_layout::source_row(self.inner.id, source.partition);
        let Some(bytes) = self.inner.found(self.inner.shared.rows.get(row))? else {
            return Ok(0);
        };
        let arrived: GsiDedupState = self
            .inner
            .poison_on_error(value_encoding::decode(&bytes, "source"))?;
        Ok(arrived.last)
    }
}

impl StagedWriteBatch<'_> {
    pub(crate) fn apply_trim(&mut self, upto: u64) -> Result<ApplyOutcome, StoreError> {
        let end = upto.saturating_add(1).min(self.head.outbox_next);
        if end <= self.head.outbox_floor {
            return Ok(ApplyOutcome::Ignored);
        }
        let first = key_layout::outbox_row(self.inner.id, self.head.outbox_floor);
        let rows = self.range(
            &first,
            &key_layout::outbox_row(self.inner.id, end),
            TRIM_MAX,
        )?;
        if rows.len() < TRIM_MAX {
            self.head.outbox_floor = end;
        }
        let gone = rows.len() as u64;
        for row in rows.into_keys() {
            self.remove(row);
        }
        self.head.outbox_len = self.head.outbox_len.saturating_sub(gone);
        Ok(if gone == 0 {
            ApplyOutcome::Ignored
        } else {
            ApplyOutcome::Applied
        })
    }

    fn last_applied_from(&self, source: GsiSenderId) -> Result<GsiDedupState, StoreError> {
        let row = key_layout::source_row(self.inner.id, source.partition);
        match self.get(&row)? {
            Some(bytes) => value_encoding::decode(&bytes, "source"),
            None => Ok(GsiDedupState::default()),
        }
    }

    pub(crate) fn apply_fence(&mut self, source: GsiSenderId) -> Result<ApplyOutcome, StoreError> {
        let mut arrived = self.last_applied_from(source)?;
        if source.generation <= arrived.generation {
            return Ok(ApplyOutcome::Ignored);
        }
        arrived.generation = source.generation;
        let row = key_layout::source_row(self.inner.id, source.partition);
        self.put_value(row, &arrived);
        Ok(ApplyOutcome::Applied)
    }

    pub(crate) fn apply_batch(
        &mut self,
        source: GsiSenderId,
        entries: Vec<GsiOutboxEntry>,
    ) -> Result<ApplyOutcome, StoreError> {
        let mut arrived = self.last_applied_from(source)?;
        let is_index = matches!(self.spec().kind, PartitionOwnerKind::IndexOf { .. });
        if !is_index || source.generation < arrived.generation {
            return Ok(ApplyOutcome::Refused);
        }
        let range = self.spec().range;
        let inside =
            |entry: &GsiOutboxEntry| position_of(&entry.row.0).is_some_and(|p| range.contains(p));
        if !entries.iter().all(inside) {
            return Ok(ApplyOutcome::WrongPartition);
        }
        let before = arrived;
        for entry in entries {
            if entry.sequence > arrived.last {
                arrived.last = entry.sequence;
                self.take(entry)?;
            }
        }
        if arrived == before {
            return Ok(ApplyOutcome::Ignored);
        }
        arrived.generation = source.generation;
        let row = key_layout::source_row(self.inner.id, source.partition);
        self.put_value(row, &arrived);
        Ok(ApplyOutcome::Applied)
    }

    /// Applies one queued update to the GSI, unless the row has a newer version. After a split, two base partitions may send the
    /// same update.
    fn take(&mut self, entry: GsiOutboxEntry) -> Result<(), StoreError> {
        let row = key_layout::row(self.spec().table, TableRowKind::Items, &entry.row.0);
        if let Some(bytes) = self.get(&row)? {
            let there = value_encoding::decode_record(&bytes)?;
            if there.version > entry.version {
                return Ok(());
            }
            self.head.items = self.head.items.saturating_sub(1);
            self.head.bytes = self.head.bytes.saturating_sub(u64::from(there.bytes));
            self.remove(row.clone());
        }
        if let Some(SerdeByteString(image)) = entry.image {
            self.head.items += 1;
            self.head.bytes += u64::from(value_encoding::decode_record(&image)?.bytes);
            self.put(row, image);
        }
        Ok(())
    }
}
