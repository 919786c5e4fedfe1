//! All partitions' replicas on one node, in one fjall database.
//!
//! Owns which partitions there are. Batches are not synced when they are applied: the replicated log is the truth, and after a
//! crash it is applied again from each partition's applied position. The log must be kept up to the last [`NodePartitionStore::flush`].
//!
//! Invariant: no two partitions of one table have a hash position in common.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fjall::KeyspaceCreateOptions;

use quorate_cipher::Cipher;
use quorate_journal::encrypted::EncryptedDatabase;

use crate::changes::ChangeLogMetadata;
use crate::configurable_limits::StoreLimits;
use crate::error::StoreError;
use crate::global_table::GlobalReplicationState;
use crate::hash_range_rows;
use crate::key_layout;
use crate::partition::{
    NodeKeyValueDatabase, Partition, PartitionApplyState, PartitionLifecycleState,
    PartitionSchemaMetadata,
};
use crate::partition_spec::{PartitionId, PartitionSpec};
use crate::value_encoding;

/// The DynamoDB partitions that are open in this node's store, by id.
#[derive(Default)]
pub(crate) struct OpenPartitions {
    partitions: Mutex<BTreeMap<PartitionId, Partition>>,
    /// Held while a partition is created, so that two partitions cannot claim the same hash range.
    creating: Mutex<()>,
}

impl OpenPartitions {
    pub(crate) fn partitions(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Partition>> {
        self.partitions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a partition as open in this node's store, and returns it. A partition that is already open is returned unchanged.
    pub(crate) fn add(
        self: &Arc<OpenPartitions>,
        shared: &NodeKeyValueDatabase,
        id: PartitionId,
        described: PartitionSchemaMetadata,
        head: PartitionApplyState,
    ) -> Partition {
        let registry = Arc::downgrade(self);
        let open = || Partition::assemble(id, shared, registry, Arc::new(described), head);
        self.partitions().entry(id).or_insert_with(open).clone()
    }
}

/// The store of one node. Cheap to clone.
#[derive(Clone)]
pub struct NodePartitionStore {
    pub(crate) shared: NodeKeyValueDatabase,
    pub(crate) registry: Arc<OpenPartitions>,
}

impl std::fmt::Debug for NodePartitionStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Store").field(&self.partitions()).finish()
    }
}

impl NodePartitionStore {
    /// Opens a store that only this process can read, for tests. `folder` is made when it is not there.
    ///
    /// # Errors
    /// When the database cannot be opened, or holds what this build does not read.
    pub fn open(folder: &Path) -> Result<NodePartitionStore, StoreError> {
        NodePartitionStore::open_with(folder, &Cipher::ephemeral(), StoreLimits::default())
    }

    /// Opens the node's item store as `open` does, with this encryption key and these limits.
    ///
    /// # Errors
    /// As `open`.
    pub fn open_with(
        folder: &Path,
        cipher: &Cipher,
        limits: StoreLimits,
    ) -> Result<NodePartitionStore, StoreError> {
        // Journal writes wait in memory for a flush: the Raft log replays whatever a crash loses.
        let db = EncryptedDatabase::open(folder, cipher, |builder| {
            builder.manual_journal_persist(true)
        })?;
        let rows = db.keyspace("rows", KeyspaceCreateOptions::default)?;
        let store = NodePartitionStore {
            shared: NodeKeyValueDatabase {
                db,
                rows,
                limits,
                dead: Arc::default(),
            },
            registry: Arc::default(),
        };
        store.load()?;
        Ok(store)
    }

    fn load(&self) -> Result<(), StoreError> {
        let mut ids = Vec::new();
        for row in self.shared.rows.prefix(key_layout::partitions()) {
            ids.extend(key_layout::is_spec_row(&row.key()?));
        }
        for id in ids {
            let read = |row: Vec<u8>| self.shared.rows.get(row);
            let spec = read(key_layout::spec_row(id))?.ok_or(StoreError::Damaged("partition"))?;
            let head = read(key_layout::head_row(id))?.ok_or(StoreError::Damaged("head"))?;
            let described: PartitionSchemaMetadata = value_encoding::decode(&spec, "partition")?;
            let mut head: PartitionApplyState = value_encoding::decode(&head, "head")?;
            head.log = ChangeLogMetadata::load(&self.shared, id)?;
            head.sharing = GlobalReplicationState::load(&self.shared, id)?;
            if head.status == PartitionLifecycleState::Removing {
                hash_range_rows::remove_partition(&self.shared, id, &described.spec)?;
                continue;
            }
            self.registry.add(&self.shared, id, described, head);
        }
        Ok(())
    }

    /// Looks up this node's replica of a partition; none if the node has none.
    ///
    /// # Errors
    /// Never fails.
    pub fn partition(&self, id: PartitionId) -> Result<Option<Partition>, StoreError> {
        Ok(self.registry.partitions().get(&id).cloned())
    }

    /// Makes an empty partition. It is on disk after the next flush.
    ///
    /// # Errors
    /// When a partition with this id exists, or one of the same table overlaps the range.
    pub fn create(&self, id: PartitionId, spec: PartitionSpec) -> Result<Partition, StoreError> {
        self.create_as(id, spec, PartitionLifecycleState::Serving)
    }

    pub(crate) fn create_as(
        &self,
        id: PartitionId,
        spec: PartitionSpec,
        status: PartitionLifecycleState,
    ) -> Result<Partition, StoreError> {
        let creating = &self.registry.creating;
        let _one = creating.lock().unwrap_or_else(PoisonError::into_inner);
        {
            let partitions = self.registry.partitions();
            if partitions.contains_key(&id) {
                return Err(StoreError::Exists);
            }
            let overlaps = partitions.values().any(|other| {
                let other = other.spec();
                other.table == spec.table && other.range.overlaps(&spec.range)
            });
            if overlaps {
                return Err(StoreError::Overlap);
            }
        }
        // Rows that an older replica left behind must not reappear.
        hash_range_rows::remove_range(&self.shared, &spec, spec.range)?;
        let described = PartitionSchemaMetadata {
            spec,
            revision: 0,
            generation: 0,
            fences: Vec::new(),
        };
        let head = PartitionApplyState::empty(status);
        let mut batch = self.shared.db.batch();
        let rows = &self.shared.rows;
        batch.insert(
            rows,
            key_layout::spec_row(id),
            value_encoding::encode(&described),
        );
        batch.insert(
            rows,
            key_layout::head_row(id),
            value_encoding::encode(&head),
        );
        batch.commit()?;
        Ok(self.registry.add(&self.shared, id, described, head))
    }

    /// Removes the partition and all its rows. After a crash in the middle it is gone too.
    ///
    /// # Errors
    /// When the database fails.
    pub fn remove(&self, id: PartitionId) -> Result<(), StoreError> {
        let Some(partition) = self.registry.partitions().remove(&id) else {
            return Ok(());
        };
        let inner = &partition.inner;
        let _one = inner.applying();
        let state = inner.state();
        let head = PartitionApplyState::empty(PartitionLifecycleState::Removing);
        inner.set_state(Arc::clone(&state.described), head.clone());
        let row = key_layout::head_row(id);
        self.shared
            .rows
            .insert(row, value_encoding::encode(&head))?;
        hash_range_rows::remove_partition(&self.shared, id, state.spec())
    }

    /// Syncs all that is applied to disk. Blocks; the log may be purged up to the applied positions from before the call.
    ///
    /// # Errors
    /// When the sync fails: the database then takes no more writes.
    pub fn flush(&self) -> Result<(), StoreError> {
        Ok(self.shared.db.sync()?)
    }

    /// Whether deleted rows take so much space or time that [`NodePartitionStore::drop_dead_rows`] is worth its cost.
    #[must_use]
    pub fn has_much_waste(&self) -> bool {
        self.shared.has_much_waste()
    }

    /// Rewrites the files without deleted rows. Blocks, while reads and writes go on. False if the disk may have no space for it.
    ///
    /// # Errors
    /// When the database fails.
    pub fn drop_dead_rows(&self) -> Result<bool, StoreError> {
        self.shared.drop_dead_rows()
    }

    /// The partitions that this node has replicas of.
    #[must_use]
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.registry.partitions().keys().copied().collect()
    }
}
