//! Space reclamation: moves live pages out of mostly dead files, and out of the index rows in which format 1 stored them.
//!
//! Each step is one batch, and a page is readable before and after it. So a crash may come at any point.

use std::ops::Bound;
use std::sync::PoisonError;

use super::files::{NewPageFileEntry, PageFileAppender, PageFileUsage};
use super::index::PageStore;
use super::index_rows::{
    MIGRATED, PageIndexValue, PageVersionKey, SUPERSEDED, VERSION, checksummed_value, read_version,
};
use crate::protocol::Lz4Bytes;
use crate::store::error::SegmentStoreError;

/// The limit on the page files' total size, as a percentage of the live pages' uncompressed size.
const SPACE_PERCENT_MAX: u64 = 115;
/// A page file with a lower percentage of live data is always rewritten: that frees more than it writes.
const SPARSE_PERCENT: u64 = 40;
/// A page file with a higher percentage of live data is never rewritten.
const DENSE_PERCENT: u64 = 90;
/// Maximum page versions that space reclamation moves in one batch.
const MOVED_ROWS_MAX: usize = 256;

impl PageStore {
    /// Runs one step of space reclamation, and calls `rest` between its batches. False if there was nothing to do.
    pub(in crate::store) fn reclaim(
        &self,
        rest: &mut dyn FnMut(),
    ) -> Result<bool, SegmentStoreError> {
        let mut migrated_to = self
            .migrated_to
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let sparsest = sparsest(&self.files());
        if let Some(file) = sparsest {
            self.empty_file(file, rest)?;
        } else if let Some(after) = *migrated_to {
            *migrated_to = self.migrate(after)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Moves some unencrypted pages into encrypted files. False if none is left that can move.
    pub(in crate::store) fn encrypt_step(&self) -> Result<bool, SegmentStoreError> {
        let mut migrated_to = self
            .migrated_to
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let unencrypted = self.files().unencrypted(false)?;
        match (unencrypted, *migrated_to) {
            (Some(file), _) => self.empty_file(file, &mut || ())?,
            (None, Some(after)) => *migrated_to = self.migrate(after)?,
            (None, None) => return Ok(false),
        }
        Ok(true)
    }

    /// Ends the migration to encryption, by erasing unencrypted pages of format 1 from the index database's files.
    pub(in crate::store) fn erase_old_pages(&self) -> Result<(), SegmentStoreError> {
        if self.files().unencrypted(true)?.is_some() {
            return Err(SegmentStoreError::Refused(
                "a damaged page file cannot be rewritten",
            ));
        }
        if self.rows.is_kv_separated() {
            self.drop_old_values()?;
            self.db
                .erase_old_values(&self.folder.path.with_file_name("pages"))?;
        }
        Ok(())
    }

    /// Fails if the disk lacks this many free bytes. Only work that can be postponed checks this.
    pub(in crate::store) fn check_space(&self, bytes: u64) -> Result<(), SegmentStoreError> {
        if quorate_journal::free_bytes(&self.folder.path)? < bytes {
            return Err(SegmentStoreError::Refused("the disk is too full"));
        }
        Ok(())
    }

    fn empty_file(&self, file: u32, rest: &mut dyn FnMut()) -> Result<(), SegmentStoreError> {
        let is_live = |files: &PageFileAppender| files.usage[&file].live.stored_bytes > 0;
        if is_live(&self.files()) {
            self.move_live_pages(file, rest)?;
        }
        let mut files = self.files();
        if is_live(&files) {
            tracing::warn!(
                file,
                "a page file is damaged, and stays until its pages are replaced"
            );
            files.usage.entry(file).or_default().is_stuck = true;
            return Ok(());
        }
        self.persist()?;
        Ok(files.remove(file)?)
    }

    fn move_live_pages(&self, file: u32, rest: &mut dyn FnMut()) -> Result<(), SegmentStoreError> {
        for entries in self.folder.entries(file)?.chunks(MOVED_ROWS_MAX) {
            rest();
            let mut files = self.files();
            let mut batch = self.batch();
            for (key, offset, bytes) in entries {
                if let Some(PageIndexValue::At(at)) =
                    self.version(*key)?.map(|version| version.stored)
                    && (at.file, at.offset, at.stored_bytes) == (file, *offset, bytes.len())
                {
                    let page = NewPageFileEntry {
                        bytes: bytes.clone(),
                        plain_bytes: at.plain_bytes,
                        moved_from: Some(at),
                    };
                    batch.versions.insert(*key, Some(page));
                }
            }
            self.commit_to(&mut files, batch)?;
        }
        Ok(())
    }

    /// Moves a batch of format 1's inline pages, after the key `after`, into page files. Returns the last key processed; none at
    /// the end.
    fn migrate(&self, after: PageVersionKey) -> Result<Option<PageVersionKey>, SegmentStoreError> {
        let mut files = self.files();
        let mut batch = self.batch();
        let from = Bound::Excluded(after.to_vec().max(vec![VERSION]));
        let mut last = None;
        for row in self
            .rows
            .range((from, Bound::Excluded(vec![SUPERSEDED])))
            .take(MOVED_ROWS_MAX)
        {
            let version = read_version(row)?;
            last = Some(version.key);
            if let PageIndexValue::Inline(bytes) = version.stored {
                batch
                    .versions
                    .insert(version.key, Some(Lz4Bytes::of(&bytes).into()));
            }
        }
        self.commit_to(&mut files, batch)?;
        drop(files);
        if last.is_none() {
            self.drop_old_values()?;
            self.rows
                .insert([MIGRATED], checksummed_value(&[MIGRATED], &[]))?;
        }
        Ok(last)
    }

    /// Forces a compaction to free the inline pages of format 1. The small rows of later formats seldom trigger one.
    fn drop_old_values(&self) -> Result<(), SegmentStoreError> {
        self.rows.rotate_memtable_and_wait()?;
        // Compact twice: the first compaction finds the separately stored values stale, and the second deletes their files.
        self.rows.major_compact()?;
        self.rows.major_compact()?;
        Ok(())
    }
}

/// The page file to compact next, if one is due.
fn sparsest(files: &PageFileAppender) -> Option<u32> {
    let closed = || {
        files
            .usage
            .iter()
            .filter(|(file, _)| Some(**file) != files.newest())
    };
    let taken: u64 = closed().map(|(_, usage)| usage.file_bytes).sum();
    let data: u64 = closed().map(|(_, usage)| usage.live.plain_bytes).sum();
    let due_below = if taken * 100 > data * SPACE_PERCENT_MAX {
        DENSE_PERCENT
    } else {
        SPARSE_PERCENT
    };
    let live_percent =
        |usage: &PageFileUsage| usage.live.stored_bytes * 100 / usage.file_bytes.max(1);
    let (percent, file) = closed()
        .filter(|(_, usage)| !usage.is_stuck || usage.live.stored_bytes == 0)
        .map(|(file, usage)| (live_percent(usage), *file))
        .min()?;
    (percent < due_below).then_some(file)
}

#[cfg(test)]
mod tests {
    use fjall::{KeyspaceCreateOptions, KvSeparationOptions};

    use super::super::index_rows::version_key;
    use super::*;
    use crate::protocol::{GroupIndex, Lsn, PageId, SegmentId, VolumeId};
    use crate::store::SegmentStoreOptions;

    #[test]
    fn a_migration_that_is_interrupted_after_any_step_keeps_every_page() {
        const PAGES: u64 = 2 * MOVED_ROWS_MAX as u64 + 5;
        let content = |page: u64| (page + 1).to_be_bytes().repeat(200);
        let folder = tempfile::tempdir().unwrap();
        {
            let db =
                quorate_journal::SyncedDatabase::open(&folder.path().join("pages"), |builder| {
                    builder
                })
                .unwrap();
            let separated = || {
                KeyspaceCreateOptions::default()
                    .with_kv_separation(Some(KvSeparationOptions::default()))
            };
            let rows = db.keyspace("pages", separated).unwrap();
            for page in 0..PAGES {
                let key = version_key(1, PageId(page), Lsn(7));
                rows.insert(key, checksummed_value(&key, &content(page)))
                    .unwrap();
            }
            rows.rotate_memtable_and_wait().unwrap();
            db.sync().unwrap();
        }
        let segment = SegmentId {
            volume: VolumeId(String::new()),
            group: GroupIndex(0),
            copy: 0,
        };
        for steps in 0..=4 {
            let store = PageStore::open(folder.path(), &SegmentStoreOptions::default()).unwrap();
            assert!((0..steps).all(|_| store.reclaim(&mut || ()).unwrap()));
            let read = |version| store.content(&segment, &version).unwrap();
            assert!(
                store
                    .versions(1, PageId(0))
                    .map(Result::unwrap)
                    .map(read)
                    .eq((0..PAGES).map(content))
            );
            store.persist().unwrap();
        }
        let store = PageStore::open(folder.path(), &SegmentStoreOptions::default()).unwrap();
        assert!(!store.reclaim(&mut || ()).unwrap());
        assert_eq!(store.rows.blob_file_count(), 0);
    }
}
