//! The checksums of PostgreSQL's pages, as `storage/checksum_impl.h` defines them.

use std::io;
use std::path::{Path, PathBuf};

use crate::pages::{PageCheck, PageFormat, files_below, is_zero};

pub(crate) const PAGE_BYTES: usize = 8_192;
const PAGES_PER_FILE: u64 = 131_072;
const LANES: usize = 32;
/// The initial value of each lane.
#[rustfmt::skip]
const SEEDS: [u32; LANES] = [
    0x5B1F_36E9, 0xB852_5960, 0x02AB_50AA, 0x1DE6_6D2A, 0x79FF_467A, 0x9BB9_F8A3, 0x217E_7CD2, 0x83E1_3D2C,
    0xF8D4_474F, 0xE39E_B970, 0x42C6_AE16, 0x9932_16FA, 0x7B09_3B5D, 0x98DA_FF3C, 0xF718_902A, 0x0B1C_9CDB,
    0xE58F_764B, 0x1876_36BC, 0x5D7B_3BB1, 0xE73D_E7DE, 0x92BE_C979, 0xCCA6_C0B2, 0x304A_0979, 0x85AA_43D4,
    0x7831_25BB, 0x6CA8_EAA2, 0xE407_EAC6, 0x4B5C_FC3E, 0x9FBF_8C76, 0x15CA_20BE, 0xF2CA_9FD3, 0x959B_D756,
];

/// The tables and indexes of a PostgreSQL that has data checksums.
pub struct PostgresPages;

/// The main files of all relations.
pub(crate) fn relation_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = files_below(data, Path::new("global"), 0)?;
    files.extend(files_below(data, Path::new("base"), 1)?);
    files.extend(files_below(data, Path::new("pg_tblspc"), 3)?);
    files.retain(|file| first_block(file).is_some());
    Ok(files)
}

impl PageFormat for PostgresPages {
    fn page_bytes(&self) -> usize {
        PAGE_BYTES
    }

    fn files(&self, data: &Path) -> io::Result<Vec<PathBuf>> {
        // A base backup fails on any file that it cannot read.
        let mut files = files_below(data, Path::new(""), 4)?;
        files
            .retain(|file| !file.starts_with("pg_wal") && !file.iter().any(|it| it == "pgsql_tmp"));
        Ok(files)
    }

    fn check_of(&self, file: &Path, _: &[u8]) -> Option<PageCheck> {
        let has_relations = ["global", "base", "pg_tblspc"]
            .iter()
            .any(|it| file.starts_with(it));
        let Some(first) = first_block(file).filter(|_| has_relations) else {
            return Some(Box::new(|_, _| true));
        };
        // A relation grows by pages of zeros, which a crash may leave unused.
        Some(Box::new(move |number, page| {
            page[8..10] == checksum(page, (first + number) as u32).to_ne_bytes() || is_zero(page)
        }))
    }
}

/// The number of a file's first block in its relation. None for other files, and for the maps of free space and visibility, which
/// a crash may tear and the server then rebuilds.
fn first_block(file: &Path) -> Option<u64> {
    let name = file.file_name()?.to_str()?;
    let (relation, segment) = name.split_once('.').unwrap_or((name, "0"));
    relation.parse::<u32>().ok()?;
    Some(u64::from(segment.parse::<u16>().ok()?) * PAGES_PER_FILE)
}

fn checksum(page: &[u8], block: u32) -> u16 {
    let mut words = [0; PAGE_BYTES + 2 * 4 * LANES];
    words[..PAGE_BYTES].copy_from_slice(page);
    words[8..10].fill(0);
    let mut lanes = SEEDS;
    for row in words.as_chunks::<{ 4 * LANES }>().0 {
        for (lane, word) in lanes.iter_mut().zip(row.as_chunks().0) {
            let mixed = *lane ^ u32::from_ne_bytes(*word);
            *lane = mixed.wrapping_mul(16_777_619) ^ (mixed >> 17);
        }
    }
    let folded = lanes.iter().fold(block, |all, lane| all ^ lane);
    (folded % 65_535 + 1) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_main_files_of_relations_are_read() {
        for (name, first) in [
            ("base/5/16384", Some(0)),
            ("base/5/16384.2", Some(262_144)),
            ("base/5/16384_fsm", None),
            ("base/5/t3_16384", None),
            ("global/pg_control", None),
        ] {
            assert_eq!(first_block(Path::new(name)), first, "{name}");
        }
    }

    #[test]
    fn a_page_is_intact_only_as_it_was_and_where_it_was() {
        let mut page = [7; PAGE_BYTES];
        let sum = checksum(&page, 3);
        page[8..10].copy_from_slice(&sum.to_ne_bytes());
        let is_intact = PostgresPages
            .check_of(Path::new("base/5/1"), &page)
            .unwrap();
        assert!(is_intact(3, &page) && is_intact(3, &[0; PAGE_BYTES]));
        assert!(!is_intact(4, &page));
        page[8_000] ^= 1;
        assert!(!is_intact(3, &page));
    }
}
