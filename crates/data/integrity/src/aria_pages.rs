//! The checksums of the Aria tables in which MariaDB keeps accounts, grants and stored programs.
//!
//! The server repairs such a table by dropping the rows of a bad page, and then looks healthy.

use std::fs;
use std::path::Path;

use crate::page_scrubber::{FirstBadPage, PageDamageKind, is_zero};

const PAGE_BYTES: usize = 8_192;
const TABLES: [&str; 9] = [
    "columns_priv",
    "db",
    "event",
    "global_priv",
    "proc",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
    "tables_priv",
];
/// From this value on, a page's last word says that it has no checksum.
const NO_CHECKSUM: u32 = 0xFFFF_FFFE;

/// The first bad page of each such table. MySQL has none of these files. Blocks.
#[must_use]
pub fn bad_system_tables(data: &Path) -> Vec<FirstBadPage> {
    let check = |table| {
        let file = Path::new("mysql").join(format!("{table}.MAD"));
        // The server does not start without a file that it needs.
        let first_bad = || first_bad_page(&fs::read(data.join(&file)).ok()?);
        // A running server may have been writing the page.
        let page = first_bad().filter(|page| first_bad() == Some(*page))?;
        let fault = PageDamageKind::Checksum;
        Some(FirstBadPage { file, page, fault })
    };
    TABLES.into_iter().filter_map(check).collect()
}

fn first_bad_page(content: &[u8]) -> Option<u64> {
    let mut pages = (0..).zip(content.chunks(PAGE_BYTES));
    let bad = pages.find(|(number, page)| !is_intact(*number, page));
    bad.map(|(number, _)| u64::from(number))
}

/// A page of zeros is one that the server has not written yet.
fn is_intact(number: u32, page: &[u8]) -> bool {
    let Some((body, stored)) = page.split_last_chunk() else {
        return false;
    };
    let stored = u32::from_le_bytes(*stored);
    page.len() == PAGE_BYTES
        && (stored >= NO_CHECKSUM || stored == checksum(number, body) || is_zero(page))
}

fn checksum(number: u32, body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(number);
    hasher.update(body);
    hasher.finalize().min(NO_CHECKSUM - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_moved_or_short_page_is_bad() {
        let body = [7; PAGE_BYTES - 4];
        let page = |number| [&body[..], &checksum(number, &body).to_le_bytes()].concat();
        let mut content = [page(0), vec![0; PAGE_BYTES], page(2)].concat();
        assert_eq!(first_bad_page(&content), None);
        assert_eq!(first_bad_page(&content[..PAGE_BYTES + 10]), Some(1));
        assert_eq!(first_bad_page(&page(2)), Some(0));
        content[2 * PAGE_BYTES + 9] = 0;
        assert_eq!(first_bad_page(&content), Some(2));
    }
}
