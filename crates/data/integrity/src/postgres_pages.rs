//! The checksums of PostgreSQL's pages, as `storage/checksum_impl.h` defines them.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::checkpoint_loss_check::absent_as_none;
use crate::page_scrubber::{PageFormat, PageValidator, files_below, is_zero};

pub(crate) const PAGE_BYTES: usize = 8_192;
const PAGES_PER_FILE: u64 = 131_072;
/// Each session starts from this cache of the catalogs, and makes it anew if it is gone.
const CATALOG_CACHE: &str = "pg_internal.init";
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
pub struct PostgresPageFormat;

/// The main files of all relations.
pub(crate) fn relation_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = files_of_tablespaces(data)?;
    files.retain(|file| first_block(file).is_some());
    Ok(files)
}

fn files_of_tablespaces(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = files_below(data, Path::new("global"), 0)?;
    files.extend(files_below(data, Path::new("base"), 1)?);
    files.extend(files_below(data, Path::new("pg_tblspc"), 3)?);
    Ok(files)
}

impl PageFormat for PostgresPageFormat {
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

    fn check_of(&self, file: &Path, _: &[u8]) -> Option<PageValidator> {
        let has_relations = ["global", "base", "pg_tblspc"]
            .iter()
            .any(|it| file.starts_with(it));
        let Some(first) = first_block(file).filter(|_| has_relations) else {
            return Some(Box::new(|_, _| true));
        };
        Some(Box::new(move |number, page| {
            is_intact(page, first + number)
        }))
    }

    /// The server takes a bad page of a map for an empty one, but does not write that back. So every base backup would fail on it.
    fn clear_bad_hints(&self, data: &Path) -> io::Result<u64> {
        let mut cleared = 0;
        for path in files_of_tablespaces(data)? {
            // It has no checksum, so it goes whether it is damaged or not.
            if path.ends_with(CATALOG_CACHE) {
                absent_as_none(std::fs::remove_file(data.join(&path)))?;
            }
            let Some(first) = first_block_of_map(&path) else {
                continue;
            };
            let mut options = File::options();
            options
                .read(true)
                .write(true)
                .custom_flags(nix::libc::O_NOFOLLOW);
            // A map that was just dropped needs nothing, and the scrub reports one that cannot be read.
            if let Ok(map) = options.open(data.join(path)) {
                cleared += clear_bad_pages(&map, first)?;
            }
        }
        Ok(cleared)
    }
}

/// A relation grows by pages of zeros, which a crash may leave unused.
fn is_intact(page: &[u8], block: u64) -> bool {
    page[8..10] == checksum(page, block as u32).to_ne_bytes() || is_zero(page)
}

/// Zeros are right for any page of a map, also if the server has written it meanwhile: they promise no space, and no visible rows.
fn clear_bad_pages(map: &File, first: u64) -> io::Result<u64> {
    let (mut page, mut cleared) = ([0; PAGE_BYTES], 0);
    for number in 0.. {
        let at = number * PAGE_BYTES as u64;
        if map.read_exact_at(&mut page, at).is_err() {
            break;
        }
        if !is_intact(&page, first + number) {
            map.write_all_at(&[0; PAGE_BYTES], at)?;
            cleared += 1;
        }
    }
    Ok(cleared)
}

/// As [`first_block`], for the maps of free space and visibility only.
fn first_block_of_map(file: &Path) -> Option<u64> {
    let name = file.file_name()?.to_str()?;
    let (relation, segment) = name.split_once("_fsm").or(name.split_once("_vm"))?;
    first_block(Path::new(&format!("{relation}{segment}")))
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
    fn only_bad_pages_of_maps_are_cleared() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("base/5");
        std::fs::create_dir_all(&folder).unwrap();
        let mut pages = [[7; PAGE_BYTES]; 2];
        let sum = checksum(&pages[1], 1);
        pages[1][8..10].copy_from_slice(&sum.to_ne_bytes());
        let names = ["9", "9_init", "9_fsm", "9_vm"];
        for name in names {
            std::fs::write(folder.join(name), pages.concat()).unwrap();
        }
        std::fs::write(folder.join(CATALOG_CACHE), "cached").unwrap();
        assert_eq!(PostgresPageFormat.clear_bad_hints(data.path()).unwrap(), 2);
        assert!(!folder.join(CATALOG_CACHE).exists());
        let (kept, cleared) = (pages.concat(), [[0; PAGE_BYTES], pages[1]].concat());
        let found = names.map(|name| std::fs::read(folder.join(name)).unwrap());
        assert!(found == [kept.clone(), kept, cleared.clone(), cleared]);
    }

    #[test]
    fn a_page_is_intact_only_as_it_was_and_where_it_was() {
        let mut page = [7; PAGE_BYTES];
        let sum = checksum(&page, 3);
        page[8..10].copy_from_slice(&sum.to_ne_bytes());
        let is_intact = PostgresPageFormat
            .check_of(Path::new("base/5/1"), &page)
            .unwrap();
        assert!(is_intact(3, &page) && is_intact(3, &[0; PAGE_BYTES]));
        assert!(!is_intact(4, &page));
        page[8_000] ^= 1;
        assert!(!is_intact(3, &page));
    }
}
