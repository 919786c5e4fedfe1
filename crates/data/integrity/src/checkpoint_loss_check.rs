//! Records what a checkpoint of PostgreSQL has made durable, so that a copy can tell by itself that it has lost some of it.
//!
//! No checksum shows a table that is missing or short, or a zeroed `pg_xact`, and the server starts on them as if all were well.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::lost_page_comparison::{
    CheckpointRedoAndXid, commits_in, is_status_file, logged_files, position_of,
};
use crate::page_scrubber::{FirstBadPage, PageDamageKind, files_below};
use crate::postgres_pages::PAGE_BYTES;

pub(crate) const PREPARED_FOLDER: &str = "pg_twophase";
const VERSION_FILE: &str = "PG_VERSION";
/// Names the files of a database's own catalogs, or of those that all databases share.
const MAP_FILE: &str = "pg_filenode.map";
const SHARED_FOLDER: &str = "global";

/// A page that the checkpoint has written, near the end of its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct CheckpointWitnessPage {
    number: u64,
    position: u64,
    /// The file's time of change when the page was read, in nanoseconds.
    changed_at: i64,
}

/// The durable extent of a data folder's files at one checkpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFolderCheckpointBaseline {
    /// Where the checkpoint's recovery would begin.
    pub redo: u64,
    oldest_running: u32,
    pages: BTreeMap<PathBuf, CheckpointWitnessPage>,
    /// The number of commits in each file of `pg_xact`.
    commits: BTreeMap<PathBuf, usize>,
    /// The folders of the databases.
    databases: BTreeSet<PathBuf>,
    /// The files of prepared transactions, which the server verifies itself if they are there.
    prepared: BTreeSet<PathBuf>,
}

/// How much a verification reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckpointLossCheckDepth {
    /// The lengths of the tables, and the newest commits. This is quick enough for a failover.
    Lengths,
    /// Also one page of each table, and all commits.
    Pages,
}

pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW)
        .open(path)
}

pub(crate) fn absent_as_none<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
            ) =>
        {
            Ok(None)
        }
        read => read.map(Some),
    }
}

fn read_position(file: &File, page: u64) -> io::Result<u64> {
    let mut head = [0; 8];
    file.read_exact_at(&mut head, page * PAGE_BYTES as u64)?;
    Ok(position_of(&head))
}

impl CheckpointWitnessPage {
    /// Searches back from the file's end in growing steps. Pages that were changed after `redo` need not be on the disk yet.
    fn find(
        path: &Path,
        redo: u64,
        known: Option<CheckpointWitnessPage>,
    ) -> io::Result<Option<CheckpointWitnessPage>> {
        let found = fs::symlink_metadata(path)?;
        let changed_at = found.mtime() * 1_000_000_000 + found.mtime_nsec();
        let pages = found.len() / PAGE_BYTES as u64;
        if known.is_some_and(|known| known.changed_at == changed_at && known.number + 1 == pages) {
            return Ok(known);
        }
        let (file, mut back) = (open(path)?, 1);
        while back < 2 * pages {
            let number = pages.saturating_sub(back);
            let position = read_position(&file, number)?;
            if (1..=redo).contains(&position) {
                return Ok(Some(CheckpointWitnessPage {
                    number,
                    position,
                    changed_at,
                }));
            }
            back *= 2;
        }
        Ok(None)
    }

    fn is_in(self, path: &Path, check: CheckpointLossCheckDepth) -> io::Result<bool> {
        Ok(match check {
            CheckpointLossCheckDepth::Lengths => {
                fs::symlink_metadata(path)?.len() / PAGE_BYTES as u64 > self.number
            }
            CheckpointLossCheckDepth::Pages => {
                read_position(&open(path)?, self.number)? >= self.position
            }
        })
    }
}

/// A missing file counts as empty.
fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    absent_as_none(open(path).and_then(|mut file| io::copy(&mut file, &mut bytes)))?;
    Ok(bytes)
}

/// The one of a database's two fixed files that is damaged.
fn bad_file_of(data: &Path, database: &Path) -> io::Result<Option<PathBuf>> {
    let version = database.join(VERSION_FILE);
    if read_small(&data.join(&version))? != read_small(&data.join(VERSION_FILE))? {
        return Ok(Some(version));
    }
    bad_map_of(data, database)
}

/// A running server refuses every new session for a damaged map, and says so only to them.
fn bad_map_of(data: &Path, folder: &Path) -> io::Result<Option<PathBuf>> {
    let file = folder.join(MAP_FILE);
    let map = read_small(&data.join(&file))?;
    // Its checksum comes last, and up to version 15 before four bytes of padding.
    let is_summed_at = |from_end: usize| {
        let parts = map.len().checked_sub(from_end).map(|at| map.split_at(at));
        parts.is_some_and(|(summed, rest)| {
            !summed.is_empty() && rest[..4] == crc32c::crc32c(summed).to_ne_bytes()
        })
    };
    Ok((!is_summed_at(4) && !is_summed_at(8)).then_some(file))
}

impl DataFolderCheckpointBaseline {
    /// The extent at a later checkpoint, which is complete. Blocks.
    ///
    /// Every transaction from before the checkpoint must be ended or prepared. It could else have files that are not synced yet, or
    /// remove some without a further record in the WAL.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn advanced(
        &self,
        data: &Path,
        checkpoint: CheckpointRedoAndXid,
    ) -> io::Result<DataFolderCheckpointBaseline> {
        let mut next = DataFolderCheckpointBaseline {
            redo: checkpoint.redo,
            oldest_running: checkpoint.oldest_running,
            prepared: files_below(data, Path::new(PREPARED_FOLDER), 0)?
                .into_iter()
                .collect(),
            ..DataFolderCheckpointBaseline::default()
        };
        let mut folders = BTreeSet::new();
        for file in logged_files(data)? {
            if is_status_file(&file) {
                let commits = absent_as_none(commits_in(data, &file, checkpoint.oldest_running))?;
                next.commits.extend(commits.map(|commits| (file, commits)));
                continue;
            }
            let page = CheckpointWitnessPage::find(
                &data.join(&file),
                checkpoint.redo,
                self.pages.get(&file).copied(),
            );
            if let Some(page) = absent_as_none(page)?.flatten() {
                folders.extend(
                    file.parent()
                        .filter(|it| it.starts_with("base"))
                        .map(Path::to_owned),
                );
                next.pages.insert(file, page);
            }
        }
        for folder in folders {
            if self.databases.contains(&folder) || bad_file_of(data, &folder)?.is_none() {
                next.databases.insert(folder);
            }
        }
        Ok(next)
    }

    /// The files that lack something of this extent. The WAL since may account for that: see
    /// [`DroppedFileWalSearch`](crate::DroppedFileWalSearch).
    /// Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn losses(
        &self,
        data: &Path,
        check: CheckpointLossCheckDepth,
    ) -> io::Result<Vec<FirstBadPage>> {
        let mut lost = BTreeMap::new();
        let newest = self.commits.iter().rev();
        for (file, commits) in newest.take(if check == CheckpointLossCheckDepth::Lengths {
            1
        } else {
            usize::MAX
        }) {
            if absent_as_none(commits_in(data, file, self.oldest_running))?.unwrap_or(0) < *commits
            {
                lost.insert(file.clone(), 0);
            }
        }
        lost.extend(bad_map_of(data, Path::new(SHARED_FOLDER))?.map(|file| (file, 0)));
        for database in &self.databases {
            lost.extend(bad_file_of(data, database)?.map(|file| (file, 0)));
        }
        let gone = self
            .prepared
            .iter()
            .filter(|file| !data.join(file).exists());
        lost.extend(gone.map(|file| (file.clone(), 0)));
        for (file, page) in &self.pages {
            if absent_as_none(page.is_in(&data.join(file), check))? != Some(true) {
                lost.insert(file.clone(), page.number);
            }
        }
        let bad = |(file, page)| FirstBadPage {
            file,
            page,
            fault: PageDamageKind::Lost,
        };
        Ok(lost.into_iter().map(bad).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "base/5/16400";
    const CHECKPOINT: CheckpointRedoAndXid = CheckpointRedoAndXid {
        redo: 100,
        oldest_running: 6,
    };

    fn write_table(data: &Path, positions: &[u32]) {
        let page =
            |position: &u32| [&[0; 4][..], &position.to_ne_bytes(), &[0; PAGE_BYTES - 8]].concat();
        fs::write(
            data.join(TABLE),
            Vec::from_iter(positions.iter().flat_map(page)),
        )
        .unwrap();
    }

    /// A table whose last two pages are not durable yet, and eight commits of which six count.
    fn folder() -> (tempfile::TempDir, DataFolderCheckpointBaseline) {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        fs::create_dir_all(data.join("base/5")).unwrap();
        fs::create_dir(data.join("pg_xact")).unwrap();
        fs::write(data.join("pg_xact/0000"), [0x55; 2]).unwrap();
        fs::write(data.join(VERSION_FILE), "15").unwrap();
        fs::write(data.join("base/5").join(VERSION_FILE), "15").unwrap();
        fs::create_dir(data.join(SHARED_FOLDER)).unwrap();
        let map = [*b"maps", crc32c::crc32c(b"maps").to_ne_bytes()].concat();
        for folder in ["base/5", SHARED_FOLDER] {
            fs::write(data.join(folder).join(MAP_FILE), &map).unwrap();
        }
        write_table(data, &[10, 20, 30, 110, 0]);
        let extent = DataFolderCheckpointBaseline::default()
            .advanced(data, CHECKPOINT)
            .unwrap();
        (folder, extent)
    }

    fn lost(
        extent: &DataFolderCheckpointBaseline,
        data: &Path,
        check: CheckpointLossCheckDepth,
    ) -> Vec<PathBuf> {
        let lost = extent.losses(data, check).unwrap();
        lost.into_iter().map(|bad| bad.file).collect()
    }

    #[test]
    fn a_table_may_lose_only_what_came_after_the_checkpoint() {
        let (folder, extent) = folder();
        for (positions, by_length, by_page) in [
            (&[10, 20][..], false, false),
            (&[10, 120, 30], false, false),
            (&[10], true, true),
            (&[10, 0, 30], false, true),
            (&[10, 15, 30], false, true),
        ] {
            write_table(folder.path(), positions);
            let found = [
                CheckpointLossCheckDepth::Lengths,
                CheckpointLossCheckDepth::Pages,
            ]
            .map(|check| !lost(&extent, folder.path(), check).is_empty());
            assert_eq!(found, [by_length, by_page], "{positions:?}");
        }
    }

    #[test]
    fn a_missing_table_is_lost() {
        let (folder, extent) = folder();
        fs::remove_file(folder.path().join(TABLE)).unwrap();
        assert_eq!(
            lost(&extent, folder.path(), CheckpointLossCheckDepth::Lengths),
            [Path::new(TABLE)]
        );
    }

    #[test]
    fn commits_and_a_databases_own_files_are_verified() {
        for (file, content, is_lost) in [
            ("pg_xact/0000", &[0x55, 0x05][..], false),
            ("pg_xact/0000", &[0x54, 0x55], true),
            ("base/5/PG_VERSION", b"1", true),
            ("base/5/pg_filenode.map", &[0; 8], true),
            ("global/pg_filenode.map", &[0; 8], true),
        ] {
            let (folder, extent) = folder();
            fs::write(folder.path().join(file), content).unwrap();
            let expected = Vec::from_iter(is_lost.then(|| PathBuf::from(file)));
            assert_eq!(
                lost(&extent, folder.path(), CheckpointLossCheckDepth::Lengths),
                expected,
                "{content:?}"
            );
        }
    }
}
