//! The checksums of InnoDB's pages of 16 KiB: MariaDB's `full_crc32`, and the `crc32` of MySQL and of older MariaDB files.
//!
//! Compressed and encrypted tablespaces have other checksums, and are passed over.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::page_scrubber::{PageFormat, PageValidator, files_below, is_zero};
use crate::recoverable_log_end::{big_endian, ends_with_checksum};

pub(crate) const PAGE_BYTES: usize = 16_384;
/// Where each page has its own number. The checksum does not depend on the page's place.
const NUMBER: Range<usize> = 4..8;
/// Where a tablespace's first page has its number of pages.
const SIZE: Range<usize> = 46..50;
/// Where it has its flags.
const FLAGS: Range<usize> = 54..58;
/// The flags of a `full_crc32` tablespace with plain pages of 16 KiB.
const FULL_CRC32: u64 = 0x15;
/// The flags of other tablespaces for compressed rows, another page size, encryption and compressed pages.
const NOT_PLAIN: u64 = 0x1E | 0x3C0 | 1 << 13 | 1 << 16;
/// The system tablespace's doublewrite buffer, which holds pages of other files.
const DOUBLEWRITE: Range<u64> = 64..192;

/// The tablespaces of a MySQL or MariaDB.
pub struct InnodbPageFormat;

impl PageFormat for InnodbPageFormat {
    fn page_bytes(&self) -> usize {
        PAGE_BYTES
    }

    fn files(&self, data: &Path) -> io::Result<Vec<PathBuf>> {
        let mut files = files_below(data, Path::new(""), 1)?;
        files.retain(|file| {
            let name = file.to_string_lossy();
            let is_own = name.starts_with("ibdata") || name.starts_with("undo");
            name.ends_with(".ibd") || (is_own && !name.contains(['/', '.']))
        });
        Ok(files)
    }

    fn check_of(&self, file: &Path, first_page: &[u8]) -> Option<PageValidator> {
        let flags = big_endian(&first_page[FLAGS]);
        // A new file's first page is written late.
        if is_zero(first_page) || (flags != FULL_CRC32 && flags & NOT_PLAIN != 0) {
            return None;
        }
        let is_system = file == Path::new("ibdata1");
        // The system tablespace's further files go on with its numbers.
        let is_numbered = is_system || !file.to_string_lossy().starts_with("ibdata");
        Some(Box::new(move |number, page| {
            let is_summed = ends_with_checksum(page) || (flags != FULL_CRC32 && passes_crc32(page));
            (is_summed && (!is_numbered || big_endian(&page[NUMBER]) == number))
                || is_zero(page)
                || (is_system && DOUBLEWRITE.contains(&number))
        }))
    }

    fn pages_min(&self, file: &Path, first_page: &[u8]) -> u64 {
        // The system's and the undo tablespaces may shrink. A table's file only grows, and does so before its header says so.
        let is_table = file.extension().is_some_and(|it| it == "ibd");
        if is_table {
            big_endian(&first_page[SIZE])
        } else {
            0
        }
    }
}

pub(crate) fn passes_crc32(page: &[u8]) -> bool {
    /// The types of the pages that MySQL compresses or encrypts as it writes them.
    const TRANSFORMED: Range<u64> = 14..18;
    const NO_CHECKSUM: u64 = 0xDEAD_BEEF;
    let (body, trailer) = page.split_at(PAGE_BYTES - 8);
    let stored = big_endian(&body[..4]);
    let sum = crc32c::crc32c(&body[4..26]) ^ crc32c::crc32c(&body[38..]);
    // The legacy algorithm stores two different sums, where `crc32` stores one twice.
    let is_legacy = body[..4] != trailer[..4];
    let is_whole = body[20..24] == trailer[4..];
    TRANSFORMED.contains(&big_endian(&body[24..26]))
        || (is_whole && (stored == u64::from(sum) || stored == NO_CHECKSUM || is_legacy))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_page(flags: u32) -> Vec<u8> {
        let mut page = vec![7; PAGE_BYTES];
        page[NUMBER].fill(0);
        page[FLAGS].copy_from_slice(&flags.to_be_bytes());
        page
    }

    fn assert_damage_is_found(mut page: Vec<u8>) {
        let is_intact = InnodbPageFormat
            .check_of(Path::new("a/t.ibd"), &page)
            .unwrap();
        assert!(is_intact(0, &page) && !is_intact(1, &page));
        page[9_000] ^= 1;
        assert!(!is_intact(0, &page));
    }

    #[test]
    fn mariadbs_checksum_covers_the_page() {
        let mut page = first_page(0x15);
        page.truncate(PAGE_BYTES - 4);
        page.extend(crc32c::crc32c(&page).to_be_bytes());
        assert_damage_is_found(page);
    }

    #[test]
    fn mysqls_checksum_covers_the_page() {
        let mut page = first_page(0x4021);
        let sum = crc32c::crc32c(&page[4..26]) ^ crc32c::crc32c(&page[38..PAGE_BYTES - 8]);
        for at in [0, PAGE_BYTES - 8] {
            page[at..at + 4].copy_from_slice(&sum.to_be_bytes());
        }
        assert_damage_is_found(page);
    }

    #[test]
    fn compressed_tablespaces_are_passed_over() {
        for flags in [0x35, 0x29, 0x4029] {
            let check = InnodbPageFormat.check_of(Path::new("a/t.ibd"), &first_page(flags));
            assert!(check.is_none(), "{flags:x}");
        }
    }
}
