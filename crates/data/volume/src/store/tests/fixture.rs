//! A store in a temporary folder, and helpers that build its entries.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::protocol::{
    ChangedByteRange, GroupIndex, Lsn, PageChange, PageId, RedoRecord, RedoRecordHeader, SegmentId,
    VolumeEpoch, VolumeId,
};

use super::super::{
    LsnsToRetain, RecordsAfterLsn, SegmentAtStartup, SegmentStore, SegmentStoreOptions,
    StoreLogEntry,
};

pub(super) const PAGE_BYTES: u32 = 64;

pub(super) struct StoreFixture {
    pub(super) folder: tempfile::TempDir,
    pub(super) options: SegmentStoreOptions,
    store: Option<SegmentStore>,
}

impl StoreFixture {
    pub(super) fn new() -> StoreFixture {
        StoreFixture::with(SegmentStoreOptions::default())
    }

    /// A store with tiny log and page files, short log retention, and no record cache.
    pub(super) fn small() -> StoreFixture {
        StoreFixture::with(SegmentStoreOptions {
            log_file_bytes: 500,
            log_bytes_kept: 1_500,
            page_file_bytes: 500,
            record_cache_bytes_max: 0,
            ..SegmentStoreOptions::default()
        })
    }

    pub(super) fn with(options: SegmentStoreOptions) -> StoreFixture {
        let mut fixture = StoreFixture {
            folder: tempfile::tempdir().unwrap(),
            options,
            store: None,
        };
        assert_eq!(fixture.reopen(), []);
        fixture
    }

    pub(super) fn store(&self) -> &SegmentStore {
        self.store.as_ref().unwrap()
    }

    pub(super) fn close(&mut self) {
        self.store = None;
    }

    pub(super) fn reopen(&mut self) -> Vec<SegmentAtStartup> {
        self.close();
        self.options.faults = Arc::default();
        let (store, found) = open(self.folder.path(), &self.options);
        self.store = Some(store);
        found
    }

    /// Appends entries to the store's log, and waits until they are synced.
    pub(super) fn append(&self, entries: Vec<StoreLogEntry>) {
        let position = self.store().append(entries).unwrap();
        self.store().synced_blocking(position).unwrap();
    }

    pub(super) fn read(&self, copy: u32, page: u64, at: u64) -> Bytes {
        let store = self.store();
        store
            .read_page(&segment(copy), PageId(page), Lsn(at))
            .unwrap()
    }

    pub(super) fn coalesce(&self, copy: u32, up_to: u64, keep_from: u64) -> u64 {
        let store = self.store();
        let reached = store.coalesce(
            &segment(copy),
            Lsn(up_to),
            &super::fixture::keep_from(keep_from),
        );
        reached.unwrap().0
    }

    pub(super) fn lsns(&self, copy: u32, above: u64) -> Vec<u64> {
        let headers = self.store().headers(&segment(copy), Lsn(above)).unwrap();
        headers.iter().map(|header| header.lsn.0).collect()
    }

    pub(super) fn records(&self, copy: u32, after: u64) -> RecordsAfterLsn {
        self.store()
            .records(&segment(copy), Lsn(after), usize::MAX)
            .unwrap()
    }
}

pub(super) fn keep_from(from: u64) -> LsnsToRetain {
    LsnsToRetain {
        from: Lsn(from),
        points: Vec::new(),
    }
}

pub(super) fn open(
    folder: &Path,
    options: &SegmentStoreOptions,
) -> (SegmentStore, Vec<SegmentAtStartup>) {
    SegmentStore::open(folder, options.clone()).unwrap()
}

pub(super) fn segment(copy: u32) -> SegmentId {
    SegmentId {
        volume: VolumeId(String::from("vol-1")),
        group: GroupIndex(0),
        copy,
    }
}

pub(super) fn create(copy: u32) -> StoreLogEntry {
    StoreLogEntry::Create {
        segment: segment(copy),
        page_bytes: PAGE_BYTES,
    }
}

pub(super) fn state(copy: u32, bytes: &'static str) -> StoreLogEntry {
    StoreLogEntry::State {
        segment: segment(copy),
        bytes: Bytes::from(bytes),
    }
}

pub(super) fn discard(copy: u32, above: u64, below_epoch: u64) -> StoreLogEntry {
    StoreLogEntry::Discard {
        segment: segment(copy),
        above: Lsn(above),
        below_epoch: VolumeEpoch(below_epoch),
    }
}

/// Builds a log record of epoch 1 whose predecessor is `lsn - 1`.
pub(super) fn record(copy: u32, lsn: u64, page: u64, change: PageChange) -> StoreLogEntry {
    record_of_epoch(copy, lsn, 1, page, change)
}

pub(super) fn record_of_epoch(
    copy: u32,
    lsn: u64,
    epoch: u64,
    page: u64,
    change: PageChange,
) -> StoreLogEntry {
    StoreLogEntry::Record {
        segment: segment(copy),
        record: RedoRecord {
            header: RedoRecordHeader {
                lsn: Lsn(lsn),
                previous: Lsn(lsn - 1),
                epoch: VolumeEpoch(epoch),
                consistency_point: true,
            },
            page: PageId(page),
            change,
        },
    }
}

pub(super) fn bytes_at(offset: u32, bytes: &'static str) -> PageChange {
    PageChange::Spans(vec![ChangedByteRange {
        offset,
        bytes: Bytes::from(bytes),
    }])
}

pub(super) fn image(bytes: &'static str) -> PageChange {
    PageChange::Image(Bytes::from(bytes))
}

/// A page that begins with this text, padded with zeros.
pub(super) fn page(start: &str) -> Bytes {
    let mut page = start.as_bytes().to_vec();
    page.resize(PAGE_BYTES as usize, 0);
    Bytes::from(page)
}

pub(super) fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_folder(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// The log's files, oldest first.
pub(super) fn log_files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder.join("log")).unwrap();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}
