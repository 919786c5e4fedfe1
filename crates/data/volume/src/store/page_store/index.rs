//! The page store's index: page versions, and the segments and copy-on-write layers that they belong to.

use std::collections::HashSet;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use bytes::{Bytes, BytesMut};
use fjall::{Keyspace, KeyspaceCreateOptions, Readable, Snapshot};
use serde::{Deserialize, Serialize};

use quorate_journal::SyncedDatabase;

use super::batch::PageStoreBatch;
use super::files::{PageFileAppender, PageFileFolder, PageFileLiveBytes};
use super::index_rows::{
    FILE_USAGE, LAYER, LAYERS, META, MIGRATED, PageIndexValue, PageVersionKey, SUPERSEDED,
    StoredPageVersion, VERSION, checksummed_value, number_at, number_of, numbered_key, open_value,
    read_version, superseded_key, version_id, version_key,
};
use crate::protocol::{Lsn, PageId, SegmentId};
use crate::store::cow_layers::CowLayerStack;
use crate::store::error::SegmentStoreError;
use crate::store::options::SegmentStoreOptions;
use crate::store::readable_lsns::ReadableLsns;

/// The memtable size of the page index. It holds many of the small rows, and bounds the journal that a start replays.
const MEMTABLE_BYTES: u64 = 16 << 20;

/// Maximum index rows removed in one batch.
const REMOVED_ROWS_MAX: usize = 4_096;

/// The stored metadata of a segment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::store) struct SegmentMetadata {
    pub(in crate::store) id: SegmentId,
    pub(in crate::store) page_bytes: u32,
    pub(in crate::store) coalesced_to: Lsn,
    pub(in crate::store) oldest: Lsn,
    pub(in crate::store) stored_bytes: u64,
}

/// The key of a page index row that records the LSN at which a page version was superseded, for garbage collection.
#[derive(Clone, Copy)]
pub(in crate::store) struct SupersededVersionKey([u8; 29]);

impl SupersededVersionKey {
    /// The first possible index key for a copy-on-write layer's page versions that were superseded at the LSN `by` or later.
    pub(in crate::store) fn first(number: u32, by: Lsn) -> SupersededVersionKey {
        SupersededVersionKey(superseded_key(number, by, PageId(0), Lsn(0)))
    }
}

/// The result of one garbage collection scan for superseded page versions.
#[derive(Default)]
pub(in crate::store) struct VersionGcResult {
    pub(in crate::store) rows: usize,
    pub(in crate::store) bytes: u64,
    /// The key at which the next scan for superseded page versions resumes; none once the scan is complete.
    pub(in crate::store) next: Option<SupersededVersionKey>,
}

pub(in crate::store) struct PageStore {
    pub(super) db: SyncedDatabase,
    pub(super) rows: Keyspace,
    pub(super) folder: PageFileFolder,
    files: Mutex<PageFileAppender>,
    /// Write-locked while a write batch is applied to the page index, so that no read snapshot of the index sees half a batch.
    pub(super) applying: RwLock<()>,
    /// The cursor of the migration to storage format 2: the last page version known to be converted; none once all are. Locked
    /// while space is reclaimed.
    pub(super) migrated_to: Mutex<Option<PageVersionKey>>,
}

impl PageStore {
    /// Opens `pages` and `page-files` in the store's folder.
    pub(in crate::store) fn open(
        folder: &Path,
        options: &SegmentStoreOptions,
    ) -> Result<PageStore, SegmentStoreError> {
        let db = SyncedDatabase::open(&folder.join("pages"), |builder| {
            builder
                .manual_journal_persist(true)
                .cache_size(options.page_cache_bytes)
        })?;
        let rows = db.keyspace("pages", || {
            KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES)
        })?;
        let mut live = Vec::new();
        for row in rows.prefix([FILE_USAGE]) {
            let (key, value) = row.into_inner()?;
            let count =
                open_value(&key, &value)?.and_then(|bytes| postcard::from_bytes(bytes).ok());
            live.push((number_of(&key), count.unwrap_or(PageFileLiveBytes::UNKNOWN)));
        }
        let folder = PageFileFolder::open(&folder.join("page-files"), options.cipher.clone())?;
        let files = PageFileAppender::open(folder.clone(), options.page_file_bytes, live)?;
        // Detect a page store that must still be migrated from storage format 1. Only that format used fjall's key-value
        // separation.
        let migrates = rows.is_kv_separated() && !rows.contains_key([MIGRATED])?;
        Ok(PageStore {
            db,
            rows,
            folder,
            files: Mutex::new(files),
            applying: RwLock::default(),
            migrated_to: Mutex::new(migrates.then(PageVersionKey::default)),
        })
    }

    /// A consistent snapshot between two batches. A direct read could see half a batch, in which a page may have no version.
    fn snapshot(&self) -> Snapshot {
        let _between = self.applying.read().unwrap_or_else(PoisonError::into_inner);
        self.db.snapshot()
    }

    /// Takes the lock for changing page versions.
    pub(super) fn files(&self) -> MutexGuard<'_, PageFileAppender> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn version(
        &self,
        key: PageVersionKey,
    ) -> Result<Option<StoredPageVersion>, SegmentStoreError> {
        let value = self
            .rows
            .get(key)
            .map_err(SegmentStoreError::from)
            .transpose();
        or_damaged(
            key,
            value.map(|value| StoredPageVersion::decode(key, &value?)),
        )
    }

    /// Reads a page version's bytes, without trailing zeros. Fails with `BadPage` if they are corrupt, and `TooOld` if the version
    /// was removed meanwhile.
    pub(in crate::store) fn content(
        &self,
        segment: &SegmentId,
        version: &StoredPageVersion,
    ) -> Result<Bytes, SegmentStoreError> {
        let bytes = match &version.stored {
            PageIndexValue::Inline(bytes) => Some(bytes.clone()),
            PageIndexValue::Damaged => None,
            PageIndexValue::At(address) => match self.folder.read(&version.key, *address)? {
                Some(bytes) => Some(bytes),
                None => match self.version(version.key)? {
                    Some(same) if same == *version => None,
                    Some(moved) => return self.content(segment, &moved),
                    None => {
                        return Err(SegmentStoreError::TooOld {
                            at: version.lsn,
                            oldest: version.lsn.next(),
                        });
                    }
                },
            },
        };
        bytes.ok_or_else(|| SegmentStoreError::BadPage {
            segment: segment.clone(),
            page: version.page,
            version: version.lsn,
        })
    }

    /// Syncs the page index's committed batches to disk.
    pub(in crate::store) fn persist(&self) -> Result<(), SegmentStoreError> {
        Ok(self.db.sync()?)
    }

    /// The stored metadata of every segment, by segment number; none where its row is corrupt.
    pub(in crate::store) fn metas(
        &self,
    ) -> Result<Vec<(u32, Option<SegmentMetadata>)>, SegmentStoreError> {
        let mut metas = Vec::new();
        for row in self.rows.prefix([META]) {
            let (key, value) = row.into_inner()?;
            let number = key.get(1..5).and_then(|bytes| bytes.try_into().ok());
            let content = open_value(&key, &value)?;
            let meta = content.and_then(|bytes| postcard::from_bytes(bytes).ok());
            if let Some(number) = number.map(u32::from_be_bytes) {
                metas.push((number, meta));
            }
        }
        Ok(metas)
    }

    pub(in crate::store) fn put_meta(
        &self,
        batch: &mut PageStoreBatch,
        number: u32,
        meta: &SegmentMetadata,
    ) {
        let key = numbered_key(META, number);
        let content = postcard::to_vec(meta).expect("a row of numbers and names encodes");
        let value = checksummed_value(&key, &content);
        batch.rows.insert(&self.rows, key, value);
    }

    /// The newest version of a page at or below `at`.
    pub(in crate::store) fn newest(
        &self,
        number: u32,
        page: PageId,
        at: Lsn,
    ) -> Result<Option<StoredPageVersion>, SegmentStoreError> {
        let from = version_key(number, page, at);
        let to = version_key(number, page, Lsn(0));
        or_damaged(
            from,
            self.snapshot()
                .range(&self.rows, from..=to)
                .next()
                .map(read_version),
        )
    }

    /// Iterates over all page versions stored under the segment or layer `number`, from the page `from` on. They are ordered by
    /// page, and newest first within a page.
    pub(in crate::store) fn versions(
        &self,
        number: u32,
        from: PageId,
    ) -> impl Iterator<Item = Result<StoredPageVersion, SegmentStoreError>> {
        let from = version_key(number, from, Lsn(u64::MAX));
        let to = version_key(number, PageId(u64::MAX), Lsn(0));
        self.snapshot()
            .range(&self.rows, from..=to)
            .map(read_version)
    }

    /// As [`PageStore::versions`], but only each version's page and LSN, which its key holds.
    pub(in crate::store) fn version_ids(
        &self,
        number: u32,
        from: PageId,
    ) -> impl Iterator<Item = Result<(PageId, Lsn), SegmentStoreError>> {
        let from = version_key(number, from, Lsn(u64::MAX));
        let to = version_key(number, PageId(u64::MAX), Lsn(0));
        let rows = self.snapshot().range(&self.rows, from..=to);
        rows.map(|row| Ok(version_id(&row.key()?)))
    }

    /// Records that a page version was superseded at `by`, and can be removed once nobody reads below that LSN.
    pub(in crate::store) fn supersede(
        &self,
        batch: &mut PageStoreBatch,
        number: u32,
        by: Lsn,
        page: PageId,
        version: Lsn,
        len: u64,
    ) {
        let key = superseded_key(number, by, page, version);
        let value = checksummed_value(&key, &len.to_le_bytes());
        batch.rows.insert(&self.rows, key, value);
    }

    /// Garbage-collects page versions that were superseded at or below the LSN `kept.oldest`. Scans at most `rows_max` of them,
    /// starting at the key `from`, and removes those that no reader can see.
    pub(in crate::store) fn remove_superseded(
        &self,
        batch: &mut PageStoreBatch,
        from: SupersededVersionKey,
        kept: &ReadableLsns,
        rows_max: usize,
    ) -> Result<VersionGcResult, SegmentStoreError> {
        let number = number_of(&from.0);
        let to = superseded_key(number, kept.oldest, PageId(u64::MAX), Lsn(u64::MAX));
        let mut removed = VersionGcResult::default();
        let mut seen = HashSet::new();
        for (rows, row) in self.rows.range(from.0..=to).enumerate() {
            let key = row.key()?;
            if rows == rows_max {
                let next = key
                    .as_ref()
                    .try_into()
                    .expect("keys of one kind have one length");
                removed.next = Some(SupersededVersionKey(next));
                break;
            }
            let by = Lsn(number_at(&key, 5));
            let page = PageId(number_at(&key, 13));
            let version = Lsn(number_at(&key, 21));
            // An all-zero page version is recorded as superseded at its own LSN. It must stay only while the page has older
            // versions, which would otherwise become visible.
            let is_seen = match by == version {
                true => self.is_hiding(number, page, version, &seen)?,
                false => kept.needs(version, by),
            };
            if is_seen {
                continue;
            }
            let version_key = version_key(number, page, version);
            if seen.insert(version_key)
                && let Some(found) = self.version(version_key)?
            {
                removed.bytes += found.len;
                batch.remove(number, page, version);
            }
            batch.rows.remove(&self.rows, key);
            removed.rows += 1;
        }
        Ok(removed)
    }

    /// Whether the page has a stored version older than the LSN `version`, ignoring those whose keys are in `but`.
    fn is_hiding(
        &self,
        number: u32,
        page: PageId,
        version: Lsn,
        but: &HashSet<[u8; 21]>,
    ) -> Result<bool, SegmentStoreError> {
        let older = version_key(number, page, Lsn(version.0.saturating_sub(1)));
        for row in self.rows.range(older..=version_key(number, page, Lsn(0))) {
            if !but.contains(row.key()?.as_ref()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A segment's stack of copy-on-write layers; none if its index row is corrupt.
    pub(in crate::store) fn layers_of(
        &self,
        number: u32,
    ) -> Result<Option<CowLayerStack>, SegmentStoreError> {
        let key = numbered_key(LAYERS, number);
        let Some(value) = self.rows.get(&key)? else {
            return Ok(Some(CowLayerStack::own(number)));
        };
        let content = open_value(&key, &value)?;
        Ok(content.and_then(|bytes| postcard::from_bytes(bytes).ok()))
    }

    /// Stores a segment's stack of copy-on-write layers, and registers each layer's number.
    pub(in crate::store) fn put_layers(
        &self,
        batch: &mut PageStoreBatch,
        number: u32,
        layers: &CowLayerStack,
    ) {
        let key = numbered_key(LAYERS, number);
        let content = postcard::to_vec(layers).expect("a row of numbers encodes");
        batch
            .rows
            .insert(&self.rows, key.clone(), checksummed_value(&key, &content));
        for layer in layers.all() {
            let key = numbered_key(LAYER, layer);
            batch
                .rows
                .insert(&self.rows, key.clone(), checksummed_value(&key, &[]));
        }
    }

    /// The numbers of all copy-on-write layers, including unused ones.
    pub(in crate::store) fn layers(&self) -> Result<Vec<u32>, SegmentStoreError> {
        let keys = self.rows.prefix([LAYER]).map(|row| row.key());
        Ok(keys
            .map(|key| Ok(number_of(&key?)))
            .collect::<Result<_, fjall::Error>>()?)
    }

    /// Whether a number is registered as a copy-on-write layer.
    pub(in crate::store) fn is_layer(&self, number: u32) -> Result<bool, SegmentStoreError> {
        Ok(self.rows.contains_key(numbered_key(LAYER, number))?)
    }

    pub(in crate::store) fn remove_meta(&self, batch: &mut PageStoreBatch, number: u32) {
        batch.rows.remove(&self.rows, numbered_key(META, number));
    }

    pub(in crate::store) fn remove_layers(&self, batch: &mut PageStoreBatch, number: u32) {
        batch.rows.remove(&self.rows, numbered_key(LAYERS, number));
    }

    /// Removes a segment's metadata, and the pages stored under its number, unless they became a copy-on-write layer. Layers
    /// stay.
    pub(in crate::store) fn remove_segment(&self, number: u32) -> Result<(), SegmentStoreError> {
        if !self.is_layer(number)? {
            self.remove_pages(number)?;
        }
        let mut batch = self.batch();
        self.remove_meta(&mut batch, number);
        self.remove_layers(&mut batch, number);
        self.commit(batch)
    }

    /// Removes a copy-on-write layer's pages, and then the layer's own index row.
    pub(in crate::store) fn remove_layer(&self, layer: u32) -> Result<(), SegmentStoreError> {
        self.remove_pages(layer)?;
        Ok(self.rows.remove(numbered_key(LAYER, layer))?)
    }

    pub(in crate::store) fn remove_pages(&self, number: u32) -> Result<(), SegmentStoreError> {
        for kind in [VERSION, SUPERSEDED] {
            let mut rows = self.rows.prefix(numbered_key(kind, number)).peekable();
            while rows.peek().is_some() {
                let mut batch = self.batch();
                for row in rows.by_ref().take(REMOVED_ROWS_MAX) {
                    let key = row.key()?;
                    match PageVersionKey::try_from(&key[..]) {
                        Ok(version) => drop(batch.versions.insert(version, None)),
                        Err(_) => batch.rows.remove(&self.rows, key),
                    }
                }
                self.commit(batch)?;
            }
        }
        Ok(())
    }

    /// Corrupts a stored page version by flipping a bit, without updating its checksum.
    #[cfg(test)]
    pub(in crate::store) fn damage(&self, number: u32, page: PageId, lsn: Lsn) {
        let key = version_key(number, page, lsn);
        let PageIndexValue::At(address) = self.version(key).unwrap().unwrap().stored else {
            return self.damage_row(&key);
        };
        let path = self.folder.path(address.file);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[address.offset as usize + address.stored_bytes - 1] ^= 1;
        std::fs::write(path, bytes).unwrap();
    }

    /// Flips a bit in a segment's stored metadata.
    #[cfg(test)]
    pub(in crate::store) fn damage_meta(&self, number: u32) {
        self.damage_row(&numbered_key(META, number));
    }

    /// Corrupts a segment's stored list of copy-on-write layers by flipping a bit.
    #[cfg(test)]
    pub(in crate::store) fn damage_layers(&self, number: u32) {
        self.damage_row(&numbered_key(LAYERS, number));
    }

    #[cfg(test)]
    fn damage_row(&self, key: &[u8]) {
        let mut value = self.rows.get(key).unwrap().unwrap().to_vec();
        *value.last_mut().unwrap() ^= 1;
        self.rows.insert(key, value).unwrap();
    }
}

/// Reports an index row that fails the database's own checksum as a corrupt page version.
fn or_damaged(
    key: PageVersionKey,
    found: Option<Result<StoredPageVersion, SegmentStoreError>>,
) -> Result<Option<StoredPageVersion>, SegmentStoreError> {
    match found {
        Some(Err(SegmentStoreError::Pages(fjall::Error::Storage(
            fjall::LsmError::ChecksumMismatch { .. },
        )))) => Ok(Some(StoredPageVersion::new(key, PageIndexValue::Damaged))),
        found => found.transpose(),
    }
}

/// Pads these bytes with zeros to a full page.
pub(in crate::store) fn with_zeros(bytes: &[u8], page_bytes: u32) -> BytesMut {
    let mut page = BytesMut::zeroed(page_bytes as usize);
    let len = bytes.len().min(page.len());
    page[..len].copy_from_slice(&bytes[..len]);
    page
}
