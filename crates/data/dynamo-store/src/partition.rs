//! A replica of a partition on this node: its state, and single reads.
//!
//! Invariants: the state in memory is that of the last batch in the database; one batch is applied at a time; after a
//! failure nothing is answered any more.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};

use quorate_dynamo_lang::{EncodedItem, Item, Projection};
use quorate_journal::encrypted::{EncryptedDatabase, EncryptedKeyspace};
use serde::{Deserialize, Serialize};

use crate::changes::ChangeLogMetadata;
use crate::configurable_limits::StoreLimits;
use crate::error::{ReadError, StoreError};
use crate::global_table::GlobalReplicationState;
use crate::key_layout::{self, TableRowKind};
use crate::latch::{Latch, LatchTable, LatchTimeout};
use crate::lsm_tombstone_compaction::TombstoneStatistics;
use crate::partition_spec::{GsiSenderId, HashedItemKey, PartitionId, PartitionSpec, TxnId};
use crate::pipelined_writes::{PendingItemImages, PipelinedWriteGuard};
use crate::serde_byte_string::SerdeByteString;
use crate::store::OpenPartitions;
use crate::value_encoding;
use crate::write::EvaluatedWrite;

/// The local key-value database that all DynamoDB partitions of a node share.
#[derive(Clone)]
pub(crate) struct NodeKeyValueDatabase {
    pub(crate) db: EncryptedDatabase,
    pub(crate) rows: EncryptedKeyspace,
    pub(crate) limits: StoreLimits,
    pub(crate) dead: Arc<TombstoneStatistics>,
}

/// The metadata of a DynamoDB partition that rarely changes, such as its schema and index definitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionSchemaMetadata {
    pub(crate) spec: PartitionSpec,
    /// The revision of the index definitions, incremented with each change.
    pub(crate) revision: u32,
    /// The partition's split generation, incremented with each split.
    pub(crate) generation: u32,
    /// The ids under which this partition sent GSI updates before a split. A GSI must refuse updates from those ids before it
    /// accepts this partition's.
    pub(crate) fences: Vec<GsiSenderId>,
}

/// Whether the partition's stored state is usable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PartitionLifecycleState {
    Serving,
    /// A Raft snapshot is being installed, and only some of its rows are stored.
    Loading,
    /// The partition is being deleted, or is being bulk loaded and will be deleted unless the load completes.
    Removing,
}

/// Partition metadata that changes with every batch of applied Raft log entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionApplyState {
    pub(crate) status: PartitionLifecycleState,
    pub(crate) mark: Option<SerdeByteString>,
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    pub(crate) outbox_next: u64,
    pub(crate) outbox_len: u64,
    /// The queue of GSI updates (outbox) has only tombstones below this sequence number, so reads skip them. The first trim after
    /// startup sets it.
    #[serde(skip)]
    pub(crate) outbox_floor: u64,
    /// The number of keys locked by prepared transactions.
    pub(crate) locks: u64,
    /// The change log's metadata. It is stored in its own row, which exists only once the table has had a stream or a backup.
    #[serde(skip)]
    pub(crate) log: ChangeLogMetadata,
    /// The partition's cross-region replication state. It has its own row, which exists only for a global table.
    #[serde(skip)]
    pub(crate) sharing: GlobalReplicationState,
}

impl PartitionApplyState {
    pub(crate) fn empty(status: PartitionLifecycleState) -> PartitionApplyState {
        PartitionApplyState {
            status,
            mark: None,
            items: 0,
            bytes: 0,
            outbox_next: 1,
            outbox_len: 0,
            outbox_floor: 0,
            locks: 0,
            log: ChangeLogMetadata::default(),
            sharing: GlobalReplicationState::default(),
        }
    }
}

/// The partition state visible to reads and write evaluation.
#[derive(Debug)]
pub(crate) struct VisiblePartitionState {
    pub(crate) described: Arc<PartitionSchemaMetadata>,
    pub(crate) head: PartitionApplyState,
}

impl VisiblePartitionState {
    pub(crate) fn spec(&self) -> &PartitionSpec {
        &self.described.spec
    }
}

/// A replica of a partition. Cheap to clone.
#[derive(Clone)]
pub struct Partition {
    pub(crate) inner: Arc<PartitionInner>,
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Partition").field(&self.inner.id.0).finish()
    }
}

pub(crate) struct PartitionInner {
    pub(crate) id: PartitionId,
    pub(crate) shared: NodeKeyValueDatabase,
    pub(crate) registry: Weak<OpenPartitions>,
    state: RwLock<Arc<VisiblePartitionState>>,
    applying: Mutex<()>,
    latches: LatchTable,
    turns: LatchTable,
    pub(crate) images: Arc<PendingItemImages>,
    poisoned: AtomicBool,
}

/// The size of a DynamoDB partition: its items, bytes, queued GSI updates and locked keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSizeStats {
    /// The number of items or index rows. Approximate after a split, since each half starts from an earlier measurement.
    pub items: u64,
    /// The size of the partition's items or index rows in bytes, by DynamoDB's rules.
    pub bytes: u64,
    /// The number of queued GSI updates that are not yet acknowledged.
    pub outbox: u64,
    /// The number of keys locked by prepared transactions.
    pub locks: u64,
}

/// A consistent read of one key.
#[derive(Debug, Clone, PartialEq)]
pub struct ItemReadResult {
    /// The item that was read; none if the key has no item.
    pub item: Option<EncodedItem>,
    /// The item's version; 0 if there is no item. The upper 48 bits are the writer's clock in milliseconds.
    pub version: u64,
    /// The item's size by DynamoDB's rules.
    pub bytes: usize,
    /// The transaction that has locked the item.
    pub locked: Option<TxnId>,
}

impl Partition {
    pub(crate) fn assemble(
        id: PartitionId,
        shared: &NodeKeyValueDatabase,
        registry: Weak<OpenPartitions>,
        described: Arc<PartitionSchemaMetadata>,
        head: PartitionApplyState,
    ) -> Partition {
        Partition {
            inner: Arc::new(PartitionInner {
                id,
                shared: shared.clone(),
                registry,
                state: RwLock::new(Arc::new(VisiblePartitionState { described, head })),
                applying: Mutex::new(()),
                latches: LatchTable::default(),
                turns: LatchTable::default(),
                images: Arc::default(),
                poisoned: AtomicBool::new(false),
            }),
        }
    }

    /// The partition's id.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.inner.id
    }

    /// The partition's current specification.
    #[must_use]
    pub fn spec(&self) -> PartitionSpec {
        self.inner.state().described.spec.clone()
    }

    /// The sender id with which this partition sends updates to global secondary indexes (GSIs).
    #[must_use]
    pub fn source(&self) -> GsiSenderId {
        GsiSenderId {
            partition: self.inner.id,
            generation: self.inner.state().described.generation,
        }
    }

    /// The ids under which this partition sent GSI updates before a split. Such batches may still be in flight. So each GSI
    /// partition must refuse those ids before it accepts this partition's updates.
    #[must_use]
    pub fn fences(&self) -> Vec<GsiSenderId> {
        self.inner.state().described.fences.clone()
    }

    /// Whether the key is currently in the partition's range.
    #[must_use]
    pub fn holds(&self, key: &HashedItemKey) -> bool {
        self.inner.state().spec().range.contains(key.position())
    }

    /// The revision of the index definitions, incremented whenever they change.
    #[must_use]
    pub fn revision(&self) -> u32 {
        self.inner.state().described.revision
    }

    /// The applied Raft log position; none before the first batch, and while a snapshot install is incomplete.
    ///
    /// # Errors
    /// When the partition was stopped.
    pub fn mark(&self) -> std::io::Result<Option<Vec<u8>>> {
        self.inner.check_poison()?;
        Ok(self.inner.state().head.mark.clone().map(|mark| mark.0))
    }

    /// Whether a snapshot install is incomplete. The partition has no state until one completes.
    #[must_use]
    pub fn is_loading(&self) -> bool {
        self.inner.state().head.status == PartitionLifecycleState::Loading
    }

    /// The partition's item count, size, outbox length and lock count.
    #[must_use]
    pub fn stats(&self) -> PartitionSizeStats {
        let state = self.inner.state();
        PartitionSizeStats {
            items: state.head.items,
            bytes: state.head.bytes,
            outbox: state.head.outbox_len,
            locks: state.head.locks,
        }
    }

    /// Encodes the primary key of an item, for latching.
    ///
    /// # Errors
    /// When the key does not match the schema, with AWS's message for a whole item.
    pub fn key(&self, item: &Item) -> Result<HashedItemKey, ReadError> {
        let state = self.inner.state();
        let spec = state.spec();
        spec.schema.check_item(item)?;
        spec.item_key(item).ok_or(ReadError::WrongPartition)
    }

    /// Latches these keys for writing, in a global order and with a timeout.
    ///
    /// # Errors
    /// When others hold a key for too long.
    pub async fn latch(&self, keys: &[HashedItemKey]) -> Result<Latch, LatchTimeout> {
        self.inner.latches.lock(keys).await
    }

    /// Serializes this region's Paxos proposals for an item. Versions from other regions are still applied meanwhile.
    ///
    /// # Errors
    /// As `latch`.
    pub async fn latch_proposals(&self, key: &HashedItemKey) -> Result<Latch, LatchTimeout> {
        self.inner.turns.lock(std::slice::from_ref(key)).await
    }

    /// Pipelines writes of `key`: while the returned guard lives, later writes in the same Raft term (`epoch`) are evaluated
    /// against the result of `evaluated`. Call it under the key's latch, before proposing the write to Raft.
    #[must_use]
    pub fn expect(
        &self,
        key: &HashedItemKey,
        epoch: u64,
        evaluated: &mut EvaluatedWrite,
    ) -> Option<PipelinedWriteGuard> {
        let (revision, stored) = evaluated.image.take()?;
        Some(self.inner.images.expect(key, epoch, revision, stored))
    }

    /// Whether writes of one of the keys are in flight.
    #[must_use]
    pub fn expects(&self, keys: &[HashedItemKey]) -> bool {
        keys.iter().any(|key| self.inner.images.of(key).is_some())
    }

    /// The item of a key.
    ///
    /// # Errors
    /// When the key does not match the schema, belongs to another partition, or the store failed.
    pub fn get(&self, key: &Item) -> Result<Option<Item>, ReadError> {
        let item = self.read(key, None)?.item;
        Ok(item.map(|item| self.inner.decode(&item)).transpose()?)
    }

    /// The item of a key or its projection, its version, and whether a transaction holds it: all from one snapshot.
    ///
    /// # Errors
    /// As `get`.
    pub fn read(
        &self,
        key: &Item,
        projection: Option<&Projection>,
    ) -> Result<ItemReadResult, ReadError> {
        let inner = &self.inner;
        let state = inner.serving()?;
        state.spec().schema.check_key(key)?;
        let key = inner.own_key(&state, key)?;
        let table = state.spec().table;
        let rows = &inner.shared.rows;
        let db_snapshot = inner.shared.db.snapshot();
        let stored = db_snapshot.get(rows, key_layout::row(table, TableRowKind::Items, &key.0));
        let locked = db_snapshot.get(rows, key_layout::row(table, TableRowKind::Locks, &key.0));
        let record = inner.found(stored)?;
        let record =
            record.map(|bytes| inner.poison_on_error(value_encoding::split_record(&bytes)));
        let locked = inner.found(locked)?;
        let locked =
            locked.map(|bytes| inner.poison_on_error(value_encoding::decode(&bytes, "lock")));
        let mut record = record.transpose()?;
        if let (Some(record), Some(projection)) = (&mut record, projection) {
            record.item = EncodedItem::from(&projection.project(&inner.decode(&record.item)?));
        }
        let locked = locked.transpose()?;
        Ok(ItemReadResult {
            version: record.as_ref().map_or(0, |r| r.version),
            bytes: record.as_ref().map_or(0, |r| r.bytes as usize),
            item: record.map(|r| r.item),
            locked,
        })
    }

    /// How many bytes the item collection of a hash key has: its items and their rows in local indexes. 0 for a table
    /// without local indexes, which does not count them.
    ///
    /// # Errors
    /// As `get`.
    pub fn collection_bytes(&self, key: &Item) -> Result<u64, ReadError> {
        let state = self.inner.serving()?;
        let encoded = state.spec().schema.encode(key);
        let Some(key) = state.spec().item_key(key).zip(encoded) else {
            return Err(ReadError::WrongPartition);
        };
        let (item, parts) = key;
        Ok(self
            .inner
            .collection_bytes(&state, &item.0[..8 + parts.hash.len()])?)
    }
}

impl PartitionInner {
    pub(crate) fn state(&self) -> Arc<VisiblePartitionState> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&state)
    }

    pub(crate) fn set_state(
        &self,
        described: Arc<PartitionSchemaMetadata>,
        head: PartitionApplyState,
    ) {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        *state = Arc::new(VisiblePartitionState { described, head });
    }

    /// Takes the lock that serializes write batches.
    pub(crate) fn applying(&self) -> MutexGuard<'_, ()> {
        self.applying.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn check_poison(&self) -> Result<(), StoreError> {
        if self.poisoned.load(Ordering::Acquire) {
            return Err(StoreError::Poisoned);
        }
        Ok(())
    }

    /// The partition's state, or an error if it cannot serve reads.
    pub(crate) fn serving(&self) -> Result<Arc<VisiblePartitionState>, StoreError> {
        self.check_poison()?;
        let state = self.state();
        match state.head.status {
            PartitionLifecycleState::Serving => Ok(state),
            PartitionLifecycleState::Loading | PartitionLifecycleState::Removing => {
                Err(StoreError::Loading)
            }
        }
    }

    /// Passes `result` through, and stops the partition for good if it is an error.
    pub(crate) fn poison_on_error<T>(
        &self,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        result.inspect_err(|error| {
            tracing::error!(partition = self.id.0, %error, "the partition stops");
            self.poisoned.store(true, Ordering::Release);
        })
    }

    /// Decodes a stored item. An error stops the partition for good.
    pub(crate) fn decode(&self, item: &EncodedItem) -> Result<Item, StoreError> {
        self.poison_on_error(item.decode().map_err(|_| StoreError::Damaged("item")))
    }

    /// Passes on the result of a lookup in the key-value database. An error stops the partition for good.
    pub(crate) fn found(
        &self,
        answer: fjall::Result<Option<Vec<u8>>>,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        self.poison_on_error(answer.map_err(StoreError::Engine))
    }

    /// Encodes a primary key, and checks that it is in this partition's hash range.
    pub(crate) fn own_key(
        &self,
        state: &VisiblePartitionState,
        key: &Item,
    ) -> Result<HashedItemKey, ReadError> {
        let spec = state.spec();
        let key = spec.item_key(key).ok_or(ReadError::WrongPartition)?;
        if spec.range.contains(key.position()) {
            Ok(key)
        } else {
            Err(ReadError::WrongPartition)
        }
    }

    pub(crate) fn collection_bytes(
        &self,
        state: &VisiblePartitionState,
        collection: &[u8],
    ) -> Result<u64, StoreError> {
        let row = key_layout::row(state.spec().table, TableRowKind::Collections, collection);
        let Some(bytes) = self.found(self.shared.rows.get(row))? else {
            return Ok(0);
        };
        self.poison_on_error(value_encoding::decode(&bytes, "item collection"))
    }
}
