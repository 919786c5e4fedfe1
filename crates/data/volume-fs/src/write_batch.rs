//! A unit: the data and metadata writes of one operation, added to the log atomically.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_volume::protocol::PageId;
use quorate_volume::{PageWrite, PageWriteContent};

use crate::metadata_heap::{MetadataRowId, SLOT_BYTES};

/// Changed byte ranges closer than this are merged into one write. It is about the overhead of a log record.
const GAP_BYTES: usize = 32;

static ZEROS: [u8; 65_536] = [0; 65_536];

/// Returns `len` zero bytes from a shared buffer, without allocating. `len` is at most a page's length.
pub(crate) fn zeros(len: usize) -> Bytes {
    Bytes::from_static(&ZEROS[..len])
}

/// An atomic batch: the page writes of one file system operation, and the inodes whose fsync must wait for them.
#[derive(Debug, Default)]
pub(crate) struct AtomicWriteBatch {
    writes: Vec<PageWrite>,
    touched: Vec<u64>,
}

impl AtomicWriteBatch {
    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(crate) fn touch(&mut self, ino: u64) {
        if !self.touched.contains(&ino) {
            self.touched.push(ino);
        }
    }

    pub(crate) fn bytes(&mut self, page: u64, offset: usize, data: Bytes) {
        self.writes.push(PageWrite {
            page: PageId(page),
            content: PageWriteContent::Bytes { offset, data },
        });
    }

    pub(crate) fn discard(&mut self, page: u64) {
        self.writes.push(PageWrite {
            page: PageId(page),
            content: PageWriteContent::Discard,
        });
    }

    pub(crate) fn row_new(&mut self, row: MetadataRowId, framed: Vec<u8>) {
        self.bytes(row.page, row.offset(), framed.into());
    }

    /// Writes only the bytes of a metadata row that differ between `old` and `new`. Both have the same length.
    pub(crate) fn row_changed(&mut self, row: MetadataRowId, old: &[u8], new: &[u8]) {
        debug_assert_eq!(old.len(), new.len(), "a row keeps its length");
        let mut pieces: Vec<(usize, usize)> = Vec::new();
        for at in (0..new.len()).filter(|&at| old[at] != new[at]) {
            match pieces.last_mut() {
                Some((_, end)) if at < *end + GAP_BYTES => *end = at + 1,
                _ => pieces.push((at, at + 1)),
            }
        }
        for (from, to) in pieces {
            let data = Bytes::copy_from_slice(&new[from..to]);
            self.bytes(row.page, row.offset() + from, data);
        }
    }

    /// Frees a metadata row, by zeroing the tag byte of each of its slots.
    pub(crate) fn row_freed(&mut self, row: MetadataRowId, slots: usize) {
        self.bytes(row.page, row.offset(), zeros((slots - 1) * SLOT_BYTES + 1));
    }

    /// Merges the writes into whole-page images on a background of zeros, so that the volume need not fetch those pages first.
    pub(crate) fn over_zeros(self, page_bytes: usize) -> Vec<PageWrite> {
        let mut pages: BTreeMap<PageId, Vec<u8>> = BTreeMap::new();
        for write in self.writes {
            let page = pages
                .entry(write.page)
                .or_insert_with(|| vec![0; page_bytes]);
            match write.content {
                PageWriteContent::Bytes { offset, data } => {
                    page[offset..offset + data.len()].copy_from_slice(&data)
                }
                PageWriteContent::Discard => page.fill(0),
            }
        }
        let mut whole = AtomicWriteBatch::default();
        for (page, bytes) in pages {
            whole.bytes(page.0, 0, bytes.into());
        }
        whole.writes
    }

    pub(crate) fn finish(self) -> (Vec<PageWrite>, Vec<u64>) {
        (self.writes, self.touched)
    }
}

/// A directory entry's file name. It is reference-counted, because several maps hold it.
pub(crate) type DirEntryName = Arc<[u8]>;
