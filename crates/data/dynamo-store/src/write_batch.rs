//! A write batch under construction. Reads see its staged writes over the database's rows.
//!
//! Ensures that a batch has each row once. Nothing is written before `commit`, and then all of it or nothing.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use serde::Serialize;

use crate::error::StoreError;
use crate::key_layout;
use crate::partition::{PartitionApplyState, PartitionInner, PartitionSchemaMetadata};
use crate::partition_spec::{PartitionId, PartitionSpec};
use crate::value_encoding;

pub(crate) struct StagedWriteBatch<'a> {
    pub(crate) inner: &'a PartitionInner,
    pub(crate) described: Arc<PartitionSchemaMetadata>,
    pub(crate) head: PartitionApplyState,
    rows: HashMap<Vec<u8>, Option<Vec<u8>>>,
    /// The partitions that splits in this write batch have created.
    pub(crate) born: Vec<(PartitionId, PartitionSchemaMetadata, PartitionApplyState)>,
    described_changed: bool,
}

impl<'a> StagedWriteBatch<'a> {
    pub(crate) fn begin(inner: &'a PartitionInner) -> Result<StagedWriteBatch<'a>, StoreError> {
        let state = inner.serving()?;
        Ok(StagedWriteBatch {
            inner,
            described: Arc::clone(&state.described),
            head: state.head.clone(),
            rows: HashMap::new(),
            born: Vec::new(),
            described_changed: false,
        })
    }

    pub(crate) fn spec(&self) -> &PartitionSpec {
        &self.described.spec
    }

    pub(crate) fn describe(&mut self, described: PartitionSchemaMetadata) {
        self.described = Arc::new(described);
        self.described_changed = true;
    }

    pub(crate) fn get(&self, row: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if let Some(staged) = self.rows.get(row) {
            return Ok(staged.clone());
        }
        Ok(self.inner.shared.rows.get(row)?)
    }

    pub(crate) fn put(&mut self, row: Vec<u8>, value: Vec<u8>) {
        self.rows.insert(row, Some(value));
    }

    pub(crate) fn put_value<T: Serialize>(&mut self, row: Vec<u8>, value: &T) {
        self.put(row, value_encoding::encode(value));
    }

    pub(crate) fn remove(&mut self, row: Vec<u8>) {
        self.rows.insert(row, None);
    }

    /// Reads the first `limit` rows from the key `from` up to `to`, exclusive. The result includes this write batch's staged
    /// writes.
    pub(crate) fn range(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
        let inside = |row: &[u8]| from <= row && row < to;
        let staged: Vec<_> = self.rows.iter().filter(|(row, _)| inside(row)).collect();
        let mut found = BTreeMap::new();
        // Read extra rows: each uncommitted write of this batch may shadow one row of the database.
        let enough = limit.saturating_add(staged.len());
        for row in self.inner.shared.rows.range(from..to).take(enough) {
            let (key, value) = row.into_inner()?;
            found.insert(key.to_vec(), value);
        }
        for (row, value) in staged {
            match value {
                Some(value) => found.insert(row.clone(), value.clone()),
                None => found.remove(row),
            };
        }
        if let Some(cut) = found.keys().nth(limit).cloned() {
            found.split_off(&cut);
        }
        Ok(found)
    }

    /// Reads all rows whose keys start with `prefix`, including this write batch's staged writes.
    pub(crate) fn prefix(&self, prefix: &[u8]) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
        self.range(prefix, &key_layout::after(prefix), usize::MAX)
    }

    /// Commits the write batch, and then publishes the partition's new state to readers.
    pub(crate) fn commit(self) -> Result<(), StoreError> {
        let rows = &self.inner.shared.rows;
        let mut batch = self.inner.shared.db.batch();
        let removed = self.rows.values().filter(|value| value.is_none()).count();
        self.inner.shared.dead.note_removed(removed as u64);
        for (row, value) in self.rows {
            match value {
                Some(value) => batch.insert(rows, row, value),
                None => batch.remove(rows, row),
            }
        }
        let id = self.inner.id;
        let born = self.born.iter().map(|(id, _, head)| (*id, head));
        for (id, head) in born.chain([(id, &self.head)]) {
            batch.insert(rows, key_layout::head_row(id), value_encoding::encode(head));
            if head.log.is_used() {
                batch.insert(
                    rows,
                    key_layout::change_log_row(id),
                    value_encoding::encode(&head.log),
                );
            }
            if head.sharing.is_used() {
                batch.insert(
                    rows,
                    key_layout::sharing_row(id),
                    value_encoding::encode(&head.sharing),
                );
            }
        }
        if self.described_changed {
            let row = key_layout::spec_row(id);
            batch.insert(rows, row, value_encoding::encode(&*self.described));
        }
        for (id, described, _) in &self.born {
            batch.insert(
                rows,
                key_layout::spec_row(*id),
                value_encoding::encode(described),
            );
        }
        batch.commit()?;
        self.inner.set_state(self.described, self.head);
        for (id, described, head) in self.born {
            if let Some(registry) = self.inner.registry.upgrade() {
                registry.add(&self.inner.shared, id, described, head);
            }
        }
        Ok(())
    }
}
