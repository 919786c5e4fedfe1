//! Deleted rows stay in the database's files as tombstones, and every read of their range walks over them.
//!
//! Two things bound the cost of tombstones. A result page ends after a fixed number of them. And the files are compacted once
//! tombstones are a large share of all rows, or have ended a page. By itself, fjall drops them only when later writes push them
//! to its last level.

use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use fjall::{AbstractTree, Slice};

use crate::error::StoreError;
use crate::partition::NodeKeyValueDatabase;

/// A count of tombstones (deleted rows) below this is ignored, because so few hardly slow a read.
const FEW: u64 = 1_000;
/// A large store is compacted to reclaim space once at least one in `DEAD_SHARE` rows is a tombstone.
const DEAD_SHARE: u64 = 4;
const DEAD_MIN: u64 = 20_000;
const BYTES_MIN: u64 = 64 << 20;
/// A key that no row has. Deleting it serves as a no-op write.
const NO_ROW: [u8; 1] = [u8::MAX];

/// In-memory tombstone statistics, which the database's files do not record.
#[derive(Debug, Default)]
pub(crate) struct TombstoneStatistics {
    /// Rows removed since the last major compaction. Some of their tombstones are still in memory.
    removed: AtomicU64,
    /// Whether tombstones have slowed a read since the last compaction.
    are_in_the_way: AtomicBool,
}

impl TombstoneStatistics {
    pub(crate) fn note_removed(&self, rows: u64) {
        self.removed.fetch_add(rows, Ordering::Relaxed);
    }

    pub(crate) fn note_in_the_way(&self) {
        self.are_in_the_way.store(true, Ordering::Relaxed);
    }
}

impl NodeKeyValueDatabase {
    /// Limits the work of a scan over tombstones, by returning the key at which the scan of `rows` must stop.
    ///
    /// Up to that key, the scan meets at most `count` entries of each tombstone-heavy SSTable. None if the whole range is within
    /// that limit. The key belongs to a row or a tombstone, so a client can resume from it.
    pub(crate) fn scan_limit_key(
        &self,
        rows: &Range<Vec<u8>>,
        forward: bool,
        count: usize,
    ) -> Result<Option<Slice>, StoreError> {
        let mut bounds = (
            Bound::Included(Slice::new(&rows.start)),
            Bound::Excluded(Slice::new(&rows.end)),
        );
        let mut fence = None;
        let files = self.rows.raw().tree.current_version();
        for file in files
            .iter_tables()
            .filter(|file| file.tombstone_count() >= FEW)
        {
            let mut entries = file.range(bounds.clone());
            let last = if forward {
                entries.nth(count)
            } else {
                entries.nth_back(count)
            };
            if let Some(last) = last {
                let key = last.map_err(fjall::Error::from)?.key.user_key;
                *(if forward {
                    &mut bounds.1
                } else {
                    &mut bounds.0
                }) = Bound::Included(key.clone());
                fence = Some(key);
            }
        }
        Ok(fence)
    }

    /// Whether the item store has enough tombstones (deleted rows) that a major compaction is worth its cost.
    pub(crate) fn has_much_waste(&self) -> bool {
        let tree = &self.rows.raw().tree;
        let in_memory = self
            .dead
            .removed
            .load(Ordering::Relaxed)
            .min(tree.active_memtable().len() as u64);
        let dead = tree.tombstone_count() + in_memory;
        let is_large =
            dead >= DEAD_MIN || tree.disk_space() + tree.active_memtable().size() >= BYTES_MIN;
        let is_much = is_large && dead * DEAD_SHARE >= tree.approximate_len() as u64;
        is_much || self.dead.are_in_the_way.load(Ordering::Relaxed)
    }

    /// Compacts all files to drop tombstones. False if the disk may lack the space.
    pub(crate) fn drop_dead_rows(&self) -> Result<bool, StoreError> {
        self.dead.removed.store(0, Ordering::Relaxed);
        self.rows.raw().rotate_memtable_and_wait()?;
        let tree = &self.rows.raw().tree;
        let all = (tree.approximate_len() as u64).max(1);
        // Estimate the share of live rows: each tombstone counts as one entry, and shadows about one more.
        let live_percent = all.saturating_sub(2 * tree.tombstone_count()) * 100 / all;
        let needed = tree.disk_space() / 100 * live_percent * 2;
        if quorate_journal::free_bytes(self.rows.raw().path()).map_err(fjall::Error::from)? < needed
        {
            return Ok(false);
        }
        self.rows.raw().major_compact()?;
        // fjall deletes the compacted files only at a flush after later writes. So make no-op writes, and flush.
        self.rows.raw().remove(NO_ROW)?;
        self.rows.raw().remove(NO_ROW)?;
        self.rows.raw().rotate_memtable_and_wait()?;
        self.dead.are_in_the_way.store(false, Ordering::Relaxed);
        Ok(true)
    }
}
