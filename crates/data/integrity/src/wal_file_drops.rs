//! Tells which files a record of PostgreSQL's WAL drops or truncates.
//!
//! The records' layouts differ between versions, so their bytes are only searched for a file's numbers. A chance match takes a
//! lost file for a dropped one, and never the reverse.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::checkpoint_loss_check::PREPARED_FOLDER;
use crate::lost_page_comparison::is_status_file;

// The resource managers of `rmgrlist.h`.
const TRANSACTION: u8 = 1;
const STORAGE: u8 = 2;
const COMMIT_LOG: u8 = 3;
const DATABASE: u8 = 4;
const ENDS_PREPARED: [u8; 2] = [0x30, 0x40];
const TRUNCATES_COMMIT_LOG: u8 = 0x10;

const DEFAULT_TABLESPACE: u32 = 1663;
const GLOBAL_TABLESPACE: u32 = 1664;

/// A search of the WAL for the removal of some files.
#[derive(Debug, Default)]
pub struct DroppedFileWalSearch {
    by_relation: BTreeMap<[u8; 12], Vec<PathBuf>>,
    by_database: BTreeMap<[u8; 4], Vec<PathBuf>>,
    by_transaction: BTreeMap<[u8; 4], PathBuf>,
    statuses: Vec<PathBuf>,
    /// The files that a record has named so far.
    pub removed: BTreeSet<PathBuf>,
}

/// The tablespace, database and relation of a file. A database's own files have no relation.
fn numbers_of(file: &Path) -> Option<(u32, u32, Option<u32>)> {
    let parts = Vec::from_iter(file.to_str()?.split('/'));
    let (tablespace, database, name) = match parts[..] {
        ["global", name] => (GLOBAL_TABLESPACE, 0, name),
        ["base", database, name] => (DEFAULT_TABLESPACE, database.parse().ok()?, name),
        ["pg_tblspc", tablespace, _, database, name] => {
            (tablespace.parse().ok()?, database.parse().ok()?, name)
        }
        _ => return None,
    };
    Some((tablespace, database, name.split('.').next()?.parse().ok()))
}

impl DroppedFileWalSearch {
    /// A search for these files, which are relative to the data folder.
    #[must_use]
    pub fn of(files: &[PathBuf]) -> DroppedFileWalSearch {
        let mut search = DroppedFileWalSearch::default();
        for file in files {
            if is_status_file(file) {
                search.statuses.push(file.clone());
            }
            let prepared = file
                .strip_prefix(PREPARED_FOLDER)
                .ok()
                .and_then(Path::to_str);
            if let Some(number) = prepared.and_then(|name| u64::from_str_radix(name, 16).ok()) {
                search
                    .by_transaction
                    .insert((number as u32).to_ne_bytes(), file.clone());
            }
            let Some((tablespace, database, relation)) = numbers_of(file) else {
                continue;
            };
            search
                .by_database
                .entry(database.to_ne_bytes())
                .or_default()
                .push(file.clone());
            if let Some(relation) = relation {
                let mut key = [0; 12];
                key.copy_from_slice(
                    [tablespace, database, relation]
                        .map(u32::to_ne_bytes)
                        .as_flattened(),
                );
                search
                    .by_relation
                    .entry(key)
                    .or_default()
                    .push(file.clone());
            }
        }
        search
    }

    pub(crate) fn is_relevant(manager: u8) -> bool {
        (TRANSACTION..=DATABASE).contains(&manager)
    }

    pub(crate) fn take_record(&mut self, manager: u8, info: u8, body: &[u8]) {
        match manager {
            TRANSACTION
                if ENDS_PREPARED.contains(&(info & 0x70)) && !self.by_transaction.is_empty() =>
            {
                let named = body
                    .windows(4)
                    .filter_map(|key| self.by_transaction.remove(key));
                self.removed.extend(named);
                self.take_record(STORAGE, 0, body);
            }
            TRANSACTION | STORAGE => {
                let named = body
                    .windows(12)
                    .filter_map(|key| self.by_relation.remove(key));
                self.removed.extend(named.flatten());
            }
            DATABASE => {
                let named = body
                    .windows(4)
                    .filter_map(|key| self.by_database.remove(key));
                self.removed.extend(named.flatten());
            }
            COMMIT_LOG if info & 0xF0 == TRUNCATES_COMMIT_LOG => {
                self.removed.extend(self.statuses.drain(..))
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_accounts_only_for_the_files_that_it_names() {
        let files = [
            "base/5/70.1",
            "base/5/71",
            "base/6/PG_VERSION",
            "pg_xact/0000",
            "pg_twophase/000002F0",
        ]
        .map(PathBuf::from);
        for (manager, info, numbers, removed) in [
            (TRANSACTION, 0, &[1663_u32, 5, 70][..], &files[..1]),
            (STORAGE, 0, &[9, 1663, 5, 71], &files[1..2]),
            (TRANSACTION, 0, &[5, 71, 6], &[]),
            (DATABASE, 0, &[6], &files[2..3]),
            (COMMIT_LOG, 0, &[], &[]),
            (COMMIT_LOG, TRUNCATES_COMMIT_LOG, &[], &files[3..4]),
            (TRANSACTION, 0xB0, &[0x2F0], &files[4..]),
        ] {
            let mut search = DroppedFileWalSearch::of(&files);
            let body = [255]
                .into_iter()
                .chain(numbers.iter().flat_map(|it| it.to_ne_bytes()));
            search.take_record(manager, info, &Vec::from_iter(body));
            assert_eq!(
                Vec::from_iter(search.removed),
                removed,
                "{manager} {numbers:?}"
            );
        }
    }
}
