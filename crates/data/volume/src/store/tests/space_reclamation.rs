//! Tests that page files release the disk space of obsolete pages.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::super::{SegmentStoreOptions, StoreLogEntry};
use super::fixture::*;
use crate::protocol::PageChange;

const PAGES: u64 = 1_000;
const BYTES: u64 = 2_048;
const FILE_BYTES: u64 = 32 << 10;

/// A page that does not compress.
fn noise(lsn: u64) -> Bytes {
    let word = |index: u64| xxh3_128(&(lsn * BYTES + index).to_le_bytes()).to_le_bytes();
    (0..BYTES / 16).flat_map(word).collect()
}

fn reclaimed_to(fixture: &StoreFixture) -> u64 {
    while fixture.store().reclaim().unwrap() {}
    let files = std::fs::read_dir(fixture.folder.path().join("page-files")).unwrap();
    files
        .map(|file| file.unwrap().metadata().unwrap().len())
        .sum()
}

#[test]
fn files_stay_near_the_size_of_their_pages_and_go_with_them() {
    let mut fixture = StoreFixture::with(SegmentStoreOptions {
        page_file_bytes: FILE_BYTES,
        ..SegmentStoreOptions::default()
    });
    fixture.append(vec![StoreLogEntry::Create {
        segment: segment(0),
        page_bytes: BYTES as u32,
    }]);
    let mut newest = vec![0; PAGES as usize];
    let mut lsn = 0;
    for step in [1, 3, 4, 5] {
        for pages in (0..PAGES).step_by(step).collect::<Vec<_>>().chunks(50) {
            let write = |page: &u64| {
                lsn += 1;
                newest[*page as usize] = lsn;
                record(0, lsn, *page, PageChange::Image(noise(lsn)).compressed())
            };
            fixture.append(pages.iter().map(write).collect());
            fixture.coalesce(0, lsn, lsn);
        }
        fixture.reopen();
        assert!(reclaimed_to(&fixture) <= PAGES * BYTES * 12 / 10);
    }
    for (page, written) in (0..).zip(newest) {
        assert_eq!(fixture.read(0, page, lsn), noise(written));
    }
    fixture.append(
        (0..PAGES)
            .map(|page| record(0, lsn + 1 + page, page, PageChange::Discard))
            .collect(),
    );
    fixture.coalesce(0, lsn + PAGES, lsn + PAGES);
    assert!(reclaimed_to(&fixture) < FILE_BYTES);
}
