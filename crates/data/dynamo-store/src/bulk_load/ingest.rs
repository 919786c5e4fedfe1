//! Bulk loads a partition from sorted rows (its seed).
//!
//! Invariant: until all rows are durable the partition's stored status says that it is being removed. So a crash leaves nothing
//! of it.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::time::Instant;

use crate::bulk_load::{BulkLoadBatch, BulkLoadTotals, check_space};
use crate::error::StoreError;
use crate::hash_range_rows;
use crate::partition::{
    NodeKeyValueDatabase, Partition, PartitionApplyState, PartitionInner, PartitionLifecycleState,
    PartitionSchemaMetadata,
};
use crate::partition_spec::{PartitionId, PartitionSpec};
use crate::store::NodePartitionStore;

/// A bulk load fsyncs after this many bytes. A larger fsync would delay those of the Raft log, and so clients' writes.
const SYNC_EVERY_BYTES: usize = 2 << 20;

/// While clients write, a bulk load sleeps for this multiple of its working time.
const REST_FACTOR: u32 = 2;

impl NodePartitionStore {
    /// Bulk loads a partition from sorted rows (a seed), atomically and durably. Like the right half of a split, it has no
    /// applied log position and a generation above 0. A seed has no TTL index: `SetIndexes` builds it. Blocks.
    ///
    /// # Errors
    /// As `create`; when batches are missing or do not belong to this partition; when the database fails.
    pub fn bulk_load(
        &self,
        id: PartitionId,
        mut spec: PartitionSpec,
        parts: impl Iterator<Item = BulkLoadBatch>,
    ) -> Result<(), StoreError> {
        spec.ttl_attribute = None;
        let partition = self.create_as(id, spec.clone(), PartitionLifecycleState::Removing)?;
        let planted = partition.inner.bulk_load(parts);
        if planted.is_err() {
            // Delete the rows before unregistering the partition, so that no other partition takes its range meanwhile.
            hash_range_rows::remove_partition(&self.shared, id, &spec)?;
            self.registry.partitions().remove(&id);
        }
        planted
    }
}

impl Partition {
    /// Whether the partition is still being bulk loaded.
    #[must_use]
    pub fn is_bulk_loading(&self) -> bool {
        self.inner.state().head.status == PartitionLifecycleState::Removing
    }
}

impl PartitionInner {
    fn bulk_load(&self, parts: impl Iterator<Item = BulkLoadBatch>) -> Result<(), StoreError> {
        let described = PartitionSchemaMetadata {
            generation: 1,
            ..PartitionSchemaMetadata::clone(&self.state().described)
        };
        let mut files = self.shared.rows.raw().start_ingestion()?;
        let totals = self.take_rows(&described.spec, parts, |key, value| {
            files.write(key, self.shared.rows.encrypt(key, value))
        });
        if let Err(error @ StoreError::Engine(_)) = totals {
            // The last file may be torn. The database removes files that it has not ingested at its next start.
            return Err(error);
        }
        // Ingest the intact files even if the bulk load is incomplete. Their disk space can then be freed without a restart.
        self.shared.sync_ahead()?;
        files.finish()?;
        let totals = totals?;
        let head = PartitionApplyState {
            items: totals.items,
            bytes: totals.bytes,
            ..PartitionApplyState::empty(PartitionLifecycleState::Serving)
        };
        self.note(&described, &head, true)
    }

    fn take_rows(
        &self,
        spec: &PartitionSpec,
        parts: impl Iterator<Item = BulkLoadBatch>,
        mut write: impl FnMut(&[u8], &[u8]) -> fjall::Result<()>,
    ) -> Result<BulkLoadTotals, StoreError> {
        let bounds = hash_range_rows::bounds(spec, spec.range);
        let mut last = Vec::new();
        let mut rows = 0;
        let mut unsynced_bytes = 0;
        let mut last_write = self.shared.last_write();
        for part in parts {
            let begun = Instant::now();
            check_space(self.shared.rows.raw().path())?;
            for (key, value) in part.rows {
                let belongs = bounds.iter().any(|(from, to)| (from..to).contains(&&key.0));
                if !belongs || key.0 <= last {
                    return Err(StoreError::Damaged("seed's row"));
                }
                write(&key.0, &value.0)?;
                unsynced_bytes += key.0.len() + value.0.len();
                (last, rows) = (key.0, rows + 1);
            }
            if unsynced_bytes >= SYNC_EVERY_BYTES {
                self.shared.sync_new_files()?;
                unsynced_bytes = 0;
            }
            if std::mem::replace(&mut last_write, self.shared.last_write()) != last_write {
                std::thread::sleep(begun.elapsed() * REST_FACTOR);
            }
            match part.totals {
                Some(totals) if totals.rows == rows => return Ok(totals),
                Some(_) => break,
                None => {}
            }
        }
        Err(StoreError::Damaged("a seed that lacks parts"))
    }
}

impl NodeKeyValueDatabase {
    /// A value that changes with each write to any partition of the node, used to detect client activity.
    fn last_write(&self) -> Option<u64> {
        fjall::AbstractTree::get_highest_memtable_seqno(&self.rows.raw().tree)
    }

    /// Flushes and syncs ahead of a file ingestion, to keep its write stall short. While it ingests, the database blocks all
    /// writes of the node to flush its memtable and sync the last file.
    fn sync_ahead(&self) -> Result<(), StoreError> {
        self.sync_new_files()?;
        Ok(self.rows.raw().rotate_memtable_and_wait()?)
    }

    fn sync_new_files(&self) -> io::Result<()> {
        let taken = fjall::AbstractTree::current_version(&self.rows.raw().tree);
        for entry in std::fs::read_dir(self.rows.raw().path().join("tables"))? {
            let path = entry?.path();
            if !taken.iter_tables().any(|table| *table.path == path) {
                sync_if_there(&path)?;
            }
        }
        Ok(())
    }
}

fn sync_if_there(path: &std::path::Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        opened => opened?.sync_data(),
    }
}
