//! Evaluates a write against the current state, on the leader.
//!
//! Reads the partition's state and writes nothing. The caller holds the latch of the key, so that nothing changes
//! between here and the effect's application.

use std::borrow::Cow;

use quorate_dynamo_lang::{EncodedKey, Item, item_bytes, key_codec};

use crate::changes::EncodedItem;
use crate::derived_rows::{self, IndexedItemAttributes};
use crate::error::{ItemWriteRejection, ReadError, StoreError};
use crate::key_layout::{self, TableRowKind};
use crate::latch::Latch;
use crate::partition::{Partition, PartitionInner, VisiblePartitionState};
use crate::partition_spec::{HashedItemKey, PartitionOwnerKind, PartitionSpec, TxnId};
use crate::raft_log_entry::{IndexRowChange, ItemWriteLogEntry, PartitionRaftLogEntry};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding::{self, StoredItem};
use crate::write::{EvaluatedWrite, IndexCapacityUnits, ItemWriteResponse, WriteOp};

/// The bytes that one DynamoDB write capacity unit covers.
const UNIT_BYTES: usize = 1_024;

impl Partition {
    /// Evaluates a write at `now_ms` against the current state. Nothing is written: the effect is to be proposed, and the latch
    /// to be held until it is applied or known to be lost.
    ///
    /// # Errors
    /// When the write is refused, belongs to another partition, or the store failed.
    pub fn evaluate(
        &self,
        now_ms: u64,
        op: &WriteOp,
        latch: &Latch,
    ) -> Result<EvaluatedWrite, ItemWriteRejection> {
        self.evaluate_on(WriteBaseImage::Stored, now_ms, op, latch)
    }

    /// As `evaluate`, against the item's image after the in-flight writes of `epoch` (see `expect`). Even a rejection is then
    /// valid only if those writes commit.
    ///
    /// # Errors
    /// As `evaluate`; `OnTheirWay` when the indexes changed since the in-flight write was evaluated.
    pub fn evaluate_after(
        &self,
        epoch: u64,
        now_ms: u64,
        op: &WriteOp,
        latch: &Latch,
    ) -> Result<EvaluatedWrite, ItemWriteRejection> {
        self.evaluate_on(WriteBaseImage::Expected(epoch), now_ms, op, latch)
    }

    pub(crate) fn run(
        &self,
        basis: WriteBaseImage<'_>,
        now_ms: u64,
        op: &WriteOp,
        latch: &Latch,
    ) -> Result<ItemEvaluationResult, ItemWriteRejection> {
        let state = self.inner.serving()?;
        WriteEvalContext {
            inner: &self.inner,
            state: &state,
            now_ms,
            own: None,
            basis,
        }
        .run(op, latch)
    }

    fn evaluate_on(
        &self,
        basis: WriteBaseImage<'_>,
        now_ms: u64,
        op: &WriteOp,
        latch: &Latch,
    ) -> Result<EvaluatedWrite, ItemWriteRejection> {
        let one = self.run(basis, now_ms, op, latch)?;
        let image = one.write.as_ref().map(|w| (w.revision, w.image.clone()));
        Ok(EvaluatedWrite {
            effect: one
                .write
                .map(|write| PartitionRaftLogEntry::Write(write).encode()),
            answer: one.answer,
            image,
        })
    }
}

/// The context in which a write is evaluated.
pub(crate) struct WriteEvalContext<'a> {
    pub(crate) inner: &'a PartitionInner,
    pub(crate) state: &'a VisiblePartitionState,
    pub(crate) now_ms: u64,
    /// The transaction being prepared, if any. Its own locks do not conflict with the write.
    pub(crate) own: Option<TxnId>,
    pub(crate) basis: WriteBaseImage<'a>,
}

/// The item image against which a write is evaluated.
#[derive(Clone, Copy)]
pub(crate) enum WriteBaseImage<'a> {
    Stored,
    /// The item's image after the in-flight writes of this leader term.
    Expected(u64),
    Given(Option<&'a EncodedItem>),
}

/// The result of evaluating one item's put, update, delete or condition check.
pub(crate) struct ItemEvaluationResult {
    pub(crate) key: HashedItemKey,
    pub(crate) write: Option<ItemWriteLogEntry>,
    pub(crate) answer: ItemWriteResponse,
}

/// An item's state after a write.
struct ItemAfterWrite<'a> {
    item: Option<Cow<'a, Item>>,
    updated_old: Option<Item>,
    updated_new: Option<Item>,
    is_update: bool,
}

impl<'a> ItemAfterWrite<'a> {
    fn to(item: Option<Cow<'a, Item>>) -> ItemAfterWrite<'a> {
        ItemAfterWrite {
            item,
            updated_old: None,
            updated_new: None,
            is_update: false,
        }
    }
}

impl WriteEvalContext<'_> {
    pub(crate) fn run(
        &self,
        op: &WriteOp,
        latch: &Latch,
    ) -> Result<ItemEvaluationResult, ItemWriteRejection> {
        let (key, parts) = self.key(op)?;
        if !latch.covers(&key) {
            return Err(StoreError::NotLatched.into());
        }
        self.check_lock(&key)?;
        let old = self.old(&key)?;
        let old_item = old.as_ref().map(|record| &record.item);
        if op.condition().is_some_and(|c| !c.eval(old_item)) {
            return Err(ItemWriteRejection::ConditionFailed {
                old: old.map(|record| record.item),
            });
        }
        let change = self.change(op, old_item)?;
        let new_item = change.item.as_deref();
        let new_bytes = new_item.map_or(0, item_bytes);
        if let Some(item) = new_item
            && !matches!(op, WriteOp::Restore { .. })
        {
            self.spec().check_item(item, new_bytes, change.is_update)?;
        }
        let mut answer = ItemWriteResponse {
            old_bytes: old.as_ref().map_or(0, |record| record.bytes as usize),
            new_bytes,
            ..ItemWriteResponse::default()
        };
        // In a global table, even a write that changes nothing gets a timestamp: it must win over older writes in other regions.
        let is_stamped = !self.state.head.sharing.peers.is_empty()
            && !matches!(op, WriteOp::Check { .. } | WriteOp::Expire { .. });
        let write = if new_item == old_item && !is_stamped {
            self.answer_collection(op, &key, &parts, 0, &mut answer)?;
            None
        } else {
            let mut write = self.write(op, &key, &parts, old.as_ref(), new_item, &mut answer);
            write.new_bytes = u32::try_from(new_bytes).unwrap_or(u32::MAX);
            self.answer_collection(op, &key, &parts, write.collection_delta, &mut answer)?;
            Some(write)
        };
        answer.updated_old = change.updated_old;
        answer.updated_new = change.updated_new;
        if change.is_update {
            answer.new = change.item.map(Cow::into_owned);
        }
        answer.old = old.map(|record| record.item);
        Ok(ItemEvaluationResult { key, write, answer })
    }

    fn spec(&self) -> &PartitionSpec {
        self.state.spec()
    }

    fn key(&self, op: &WriteOp) -> Result<(HashedItemKey, EncodedKey), ItemWriteRejection> {
        let spec = self.spec();
        if spec.kind != PartitionOwnerKind::Base {
            return Err(ItemWriteRejection::WrongPartition);
        }
        match op {
            WriteOp::Put { item, .. } | WriteOp::Restore { item } => {
                spec.schema.check_item(item)?
            }
            other => spec.schema.check_key(other.key())?,
        }
        let parts = spec.schema.encode(op.key());
        let parts = parts.ok_or(ItemWriteRejection::WrongPartition)?;
        let position = key_codec::hash_position(&parts.hash);
        if !spec.range.contains(position) {
            return Err(ItemWriteRejection::WrongPartition);
        }
        let mut key = Vec::with_capacity(8 + parts.hash.len() + parts.range.len());
        key.extend_from_slice(&position.to_be_bytes());
        key.extend_from_slice(&parts.hash);
        key.extend_from_slice(&parts.range);
        Ok((HashedItemKey(key), parts))
    }

    fn check_lock(&self, key: &HashedItemKey) -> Result<(), ItemWriteRejection> {
        if self.state.head.locks == 0 {
            return Ok(());
        }
        let row = key_layout::row(self.spec().table, TableRowKind::Locks, &key.0);
        let Some(bytes) = self.inner.found(self.inner.shared.rows.get(row))? else {
            return Ok(());
        };
        let txn: TxnId = self
            .inner
            .poison_on_error(value_encoding::decode(&bytes, "lock"))?;
        if Some(txn) == self.own {
            return Ok(());
        }
        Err(ItemWriteRejection::Conflict(txn))
    }

    fn old(&self, key: &HashedItemKey) -> Result<Option<StoredItem>, ItemWriteRejection> {
        let expected = match self.basis {
            WriteBaseImage::Stored => None,
            WriteBaseImage::Expected(epoch) => self
                .inner
                .images
                .of(key)
                .filter(|image| image.epoch == epoch),
            WriteBaseImage::Given(image) => {
                return Ok(image
                    .map(|image| value_encoding::decode_record(&image.0.0))
                    .transpose()?);
            }
        };
        let Some(image) = expected else {
            return Ok(self.stored(key)?);
        };
        if image.revision != self.state.described.revision {
            return Err(ItemWriteRejection::OnTheirWay);
        }
        let record = image.stored.map(|bytes| {
            self.inner
                .poison_on_error(value_encoding::decode_record(&bytes.0))
        });
        Ok(record.transpose()?)
    }

    fn stored(&self, key: &HashedItemKey) -> Result<Option<StoredItem>, StoreError> {
        let row = key_layout::row(self.spec().table, TableRowKind::Items, &key.0);
        let stored = self.inner.found(self.inner.shared.rows.get(row))?;
        let record = stored.map(|bytes| {
            self.inner
                .poison_on_error(value_encoding::decode_record(&bytes))
        });
        record.transpose()
    }

    fn change<'o>(
        &self,
        op: &'o WriteOp,
        old: Option<&Item>,
    ) -> Result<ItemAfterWrite<'o>, ItemWriteRejection> {
        Ok(match op {
            WriteOp::Put { item, .. } | WriteOp::Restore { item } => {
                ItemAfterWrite::to(Some(Cow::Borrowed(item)))
            }
            WriteOp::Delete { .. } => ItemAfterWrite::to(None),
            WriteOp::Check { .. } => ItemAfterWrite::to(old.cloned().map(Cow::Owned)),
            WriteOp::Expire { now_s, .. } => {
                let expired = |item: &&Item| {
                    derived_rows::expiry(self.spec(), item).is_some_and(|expiry| expiry < *now_s)
                };
                let kept = old.filter(|item| !expired(item));
                ItemAfterWrite::to(kept.cloned().map(Cow::Owned))
            }
            WriteOp::Update { key, update, .. } => {
                update.check_keys(self.spec().schema.attributes().map(|(name, _)| name))?;
                let updated = update.apply(old, key)?;
                ItemAfterWrite {
                    item: updated.stored.then_some(Cow::Owned(updated.item)),
                    updated_old: updated.updated_old,
                    updated_new: updated.updated_new,
                    is_update: true,
                }
            }
        })
    }

    fn write(
        &self,
        op: &WriteOp,
        key: &HashedItemKey,
        parts: &EncodedKey,
        old: Option<&StoredItem>,
        new: Option<&Item>,
        answer: &mut ItemWriteResponse,
    ) -> ItemWriteLogEntry {
        let spec = self.spec();
        let old_item = old.map(|record| &record.item);
        // Keep the item's new version above the stored one, even if this node's clock is behind that of the last writer.
        let version = (self.now_ms << 16).max(old.map_or(0, |record| record.version + 1));
        let mut rows = IndexChangeBuilder {
            old: old_item,
            new,
            units: &mut answer.index_units,
            delta: 0,
        };
        let mut local = Vec::new();
        for index in &spec.local_indexes {
            let view = IndexedItemAttributes::local(spec, index);
            let position = key.position();
            let row = |item: &Item| derived_rows::local_key(index, position, parts, item);
            local.extend(rows.change(index.id, true, &view, row));
        }
        let local_delta = rows.delta;
        let mut global = Vec::new();
        for index in &spec.global_indexes {
            let view = IndexedItemAttributes::global(spec, index);
            let row = |item: &Item| derived_rows::global_key(spec, index, item);
            global.extend(rows.change(index.id, false, &view, row));
        }
        let old_bytes = answer.old_bytes;
        let new_bytes = answer.new_bytes;
        ItemWriteLogEntry {
            image: new.map(|item| {
                SerdeByteString(value_encoding::encode_record(version, new_bytes, item))
            }),
            key: SerdeByteString(key.0.clone()),
            version,
            revision: self.state.described.revision,
            old_bytes: old.map(|record| record.bytes),
            new_bytes: 0,
            collection_delta: signed(new_bytes) - signed(old_bytes) + local_delta,
            local,
            global,
            old_expiry: old_item.and_then(|item| derived_rows::expiry(spec, item)),
            by_service: matches!(op, WriteOp::Expire { .. }),
        }
    }

    /// Adds the item collection's new size to the write's result, and refuses a write that grows it past its limit.
    fn answer_collection(
        &self,
        op: &WriteOp,
        key: &HashedItemKey,
        parts: &EncodedKey,
        delta: i64,
        answer: &mut ItemWriteResponse,
    ) -> Result<(), ItemWriteRejection> {
        if self.spec().local_indexes.is_empty() {
            return Ok(());
        }
        let collection = &key.0[..8 + parts.hash.len()];
        let before = self.inner.collection_bytes(self.state, collection)?;
        let after = before.saturating_add_signed(delta);
        let is_checked = !matches!(op, WriteOp::Restore { .. });
        if is_checked && delta > 0 && after > self.inner.shared.limits.collection_bytes_max {
            return Err(ItemWriteRejection::CollectionFull);
        }
        answer.collection_bytes = Some(after);
        Ok(())
    }
}

impl From<ReadError> for ItemWriteRejection {
    fn from(error: ReadError) -> ItemWriteRejection {
        match error {
            ReadError::Validation(error) => ItemWriteRejection::Validation(error),
            ReadError::WrongPartition => ItemWriteRejection::WrongPartition,
            ReadError::Store(error) => ItemWriteRejection::Store(error),
        }
    }
}

/// Casts an item size to `i64`. Item sizes are far too small to overflow.
fn signed(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Computes how a write changes an item's rows in the secondary indexes.
struct IndexChangeBuilder<'a> {
    old: Option<&'a Item>,
    new: Option<&'a Item>,
    units: &'a mut Vec<IndexCapacityUnits>,
    /// The total change in the index rows' size.
    delta: i64,
}

impl IndexChangeBuilder<'_> {
    fn change(
        &mut self,
        index: u16,
        local: bool,
        view: &IndexedItemAttributes<'_>,
        row: impl Fn(&Item) -> Option<Vec<u8>>,
    ) -> Option<IndexRowChange> {
        let old = self.old.and_then(|item| row(item).zip(Some(item)));
        let new = self.new.and_then(|item| row(item).zip(Some(item)));
        let bytes = |side: &Option<(Vec<u8>, &Item)>| side.as_ref().map_or(0, |s| view.bytes(s.1));
        let old_bytes = bytes(&old);
        let new_bytes = bytes(&new);
        let moved = match (&old, &new) {
            (None, None) => return None,
            (Some(a), Some(b)) if a.0 == b.0 && view.same(a.1, b.1) => return None,
            (Some(a), Some(b)) => a.0 != b.0,
            _ => true,
        };
        let units = |bytes: usize| bytes.div_ceil(UNIT_BYTES).max(1) as u64;
        let cost = if moved {
            old.iter().map(|_| units(old_bytes)).sum::<u64>()
                + new.iter().map(|_| units(new_bytes)).sum::<u64>()
        } else {
            units(old_bytes.max(new_bytes))
        };
        self.units.push(IndexCapacityUnits {
            index,
            local,
            units: cost,
        });
        self.delta += signed(new_bytes) - signed(old_bytes);
        Some(IndexRowChange {
            index,
            gone: old.filter(|_| moved).map(|(row, _)| SerdeByteString(row)),
            put: new.is_some(),
        })
    }
}
