//! How many pages are preallocated for a growing file.
//!
//! Files that grow concurrently get one extent for each preallocated run, and a mount holds all extents in memory. So the runs
//! grow with the volume. Preallocated pages take page numbers, but no space on any disk.

use crate::metadata::FsMetadata;

/// A growing file preallocates at least its size divided by this number, up to `SHORT_PAGES_MAX` pages.
const SHORT_SHARE: u64 = 8;
const SHORT_PAGES_MAX: u64 = 64;
/// A large preallocation is this multiple of the file's size, capped at the volume's used pages divided by `LONG_SHARE`.
const LONG_FACTOR: u64 = 31;
const LONG_SHARE: u64 = 1_024;
/// Large preallocations stop once the preallocated pages reach the volume's used pages divided by this.
const READY_SHARE: u64 = 8;
/// Preallocation stops at this file size. PostgreSQL splits tables into 1 GiB files, so further pages would never be used.
const BOUNDARY_BYTES: u64 = 1 << 30;

impl FsMetadata {
    /// The number of pages to preallocate for a file that has `pages` pages, and is about to end at block `end`.
    pub(crate) fn pages_ahead(&self, pages: u64, end: u64) -> u64 {
        let mut ahead = (pages / SHORT_SHARE).min(SHORT_PAGES_MAX);
        if self.ready_pages < self.used() / READY_SHARE {
            ahead = ahead.max((pages * LONG_FACTOR).min(self.used() / LONG_SHARE));
        }
        ahead.min(end.next_multiple_of(BOUNDARY_BYTES / self.page_bytes) - end)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Instant;

    use super::*;
    use crate::testing::InMemoryVolume;
    use crate::{FallocateMode, FileSystem, Ino, NewFileOwner};

    const PAGE_BYTES: u64 = 8_192;
    const SIDE_BY_SIDE: u64 = 8;

    /// Grows a file as writes of single pages would, up to the end of its next preallocated run. False once it is full.
    fn grow(files: &FileSystem, file: Ino) -> bool {
        let size = files.attributes(file).unwrap().size;
        if size == BOUNDARY_BYTES {
            return false;
        }
        let ready = files
            .shared
            .lock()
            .ready
            .get(&file.0)
            .map_or(1, |run| run.len);
        files
            .allocate(file, size, ready * PAGE_BYTES, FallocateMode::Grow)
            .unwrap();
        true
    }

    /// Set the environment variable `GIB=131072` to get the figures for the largest volume.
    #[test]
    fn tables_that_grow_side_by_side_take_few_extents() {
        let gib: u64 = std::env::var("GIB").map_or(2_048, |gib| gib.parse().unwrap());
        let pages = Arc::new(InMemoryVolume::without_history(
            PAGE_BYTES as usize,
            1 << 35,
        ));
        let files = FileSystem::open_or_format(pages.clone()).unwrap();
        for round in 0..gib / SIDE_BY_SIDE {
            let make = |table| {
                let name = format!("{table}.{round}");
                let owner = NewFileOwner { uid: 0, gid: 0 };
                files
                    .make(Ino::ROOT, name.as_bytes(), 0o100_600, 0, owner)
                    .unwrap()
                    .ino
            };
            let mut growing: Vec<Ino> = (0..SIDE_BY_SIDE).map(make).collect();
            while !growing.is_empty() {
                growing.retain(|file| grow(&files, *file));
            }
        }
        assert_eq!(files.shared.lock().ready_pages, 0);
        drop(files);
        let begun = Instant::now();
        let files = FileSystem::open(pages).unwrap();
        let took = begun.elapsed();
        let state = files.shared.lock();
        let extents: usize = state
            .inodes
            .values()
            .map(|inode| inode.extents.iter().count())
            .sum();
        eprintln!(
            "{extents} extents in {} bytes of rows, loaded in {took:?}",
            state.rows.pages() * PAGE_BYTES
        );
        assert!((extents as u64) < 10_000 + 6 * gib, "{extents}");
    }
}
