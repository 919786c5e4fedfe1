//! Finds the pages that one copy of a PostgreSQL database has lost, by their versions in another copy.
//!
//! No checksum shows a page that is missing, zeroed or old. But a checkpoint has written all changes before it. So a copy lacks a
//! page if the other copy has a later version of it that is still older than this copy's checkpoint. Likewise, `pg_xact`
//! must have every commit that the other copy has of the transactions that had ended by then. It has no checksums at all.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::page_scrubber::{
    FirstBadPage, PageDamageKind, PageFormat, aligned_chunk, files_below, open,
};
use crate::postgres_pages::{PAGE_BYTES, PostgresPageFormat, relation_files};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PageVersion {
    /// The end of the WAL record that last changed the page.
    position: u64,
    /// Where its free space begins and ends.
    free_space: u32,
}

const STATUS_FOLDER: &str = "pg_xact";
const STATUSES_PER_FILE: u32 = 1 << 20;
const COMMITTED: u8 = 1;

/// A copy's last checkpoint.
#[derive(Debug, Clone, Copy)]
pub struct CheckpointRedoAndXid {
    /// Where its recovery would begin.
    pub redo: u64,
    /// All transactions before this one had ended.
    pub oldest_running: u32,
}

/// The versions of a file's pages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePageVersions {
    /// The file, relative to its data folder.
    pub file: PathBuf,
    /// None for a page that fails its checksum, and so proves nothing.
    pages: Vec<Option<PageVersion>>,
    /// Of a file in `pg_xact`, its content instead: two bits for each transaction.
    statuses: Vec<u8>,
}

impl FilePageVersions {
    /// Reads a file from the disk. A missing one has no pages. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(data: &Path, file: &Path) -> io::Result<FilePageVersions> {
        let mut found = FilePageVersions {
            file: file.to_owned(),
            pages: Vec::new(),
            statuses: Vec::new(),
        };
        let opened = match open(&data.join(file)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            opened => opened?,
        };
        let mut buffer = Vec::new();
        let buffer = aligned_chunk(&mut buffer);
        if is_status_file(file) {
            let read = opened.read_at(buffer, 0)?;
            found.statuses = buffer[..read].to_vec();
            return Ok(found);
        }
        let Some(is_intact) = PostgresPageFormat.check_of(file, &[]) else {
            return Ok(found);
        };
        loop {
            let read = opened.read_at(buffer, found.bytes())?;
            if read < PAGE_BYTES {
                return Ok(found);
            }
            for page in buffer[..read].as_chunks::<PAGE_BYTES>().0 {
                let number = found.pages.len() as u64;
                found
                    .pages
                    .push(is_intact(number, page).then(|| version_of(page)));
            }
        }
    }

    /// The size of the file's whole pages.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        (self.pages.len() * PAGE_BYTES + self.statuses.len()) as u64
    }

    /// The first page that this file lacks. `checkpoint` is its copy's last one before it was read.
    ///
    /// A table that was dropped or truncated looks alike, until the other copy has replayed that.
    #[must_use]
    pub fn first_lost(
        &self,
        other: &FilePageVersions,
        checkpoint: CheckpointRedoAndXid,
    ) -> Option<FirstBadPage> {
        let is_lost = |(number, theirs): (usize, &Option<PageVersion>)| {
            let own = self
                .pages
                .get(number)
                .copied()
                .unwrap_or(Some(PageVersion::default()));
            // An image of a whole page in the WAL can raise its position on a standby alone, with no other change.
            own.zip(*theirs).is_some_and(|(own, theirs)| {
                own.position < theirs.position
                    && theirs.position <= checkpoint.redo
                    && own.free_space != theirs.free_space
            })
        };
        let page = other
            .pages
            .iter()
            .enumerate()
            .position(is_lost)
            .or_else(|| self.first_lost_commit(other, checkpoint))?;
        Some(FirstBadPage {
            file: self.file.clone(),
            page: page as u64,
            fault: PageDamageKind::Lost,
        })
    }

    /// The page of `pg_xact` with the first commit that this file lacks.
    fn first_lost_commit(
        &self,
        other: &FilePageVersions,
        checkpoint: CheckpointRedoAndXid,
    ) -> Option<usize> {
        let first = first_transaction(&self.file)?;
        let mut commits = commits_before(&other.statuses, first, checkpoint.oldest_running);
        let lost = commits.find(|at| !is_committed(&self.statuses, *at))?;
        Some(lost / 4 / PAGE_BYTES)
    }
}

fn is_committed(statuses: &[u8], at: usize) -> bool {
    statuses
        .get(at / 4)
        .is_some_and(|byte| byte >> (at % 4 * 2) & 3 == COMMITTED)
}

/// The places of the commits before `oldest_running`, in a file that begins with the transaction `first`.
fn commits_before(statuses: &[u8], first: u32, oldest_running: u32) -> impl Iterator<Item = usize> {
    // The numbers wrap around.
    let ended = usize::try_from(oldest_running.wrapping_sub(first).cast_signed()).unwrap_or(0);
    (0..ended.min(statuses.len() * 4)).filter(|at| is_committed(statuses, *at))
}

pub(crate) fn is_status_file(file: &Path) -> bool {
    first_transaction(file).is_some()
}

/// The number of commits before `oldest_running` in a file of `pg_xact`.
pub(crate) fn commits_in(data: &Path, file: &Path, oldest_running: u32) -> io::Result<usize> {
    let statuses = FilePageVersions::read(data, file)?.statuses;
    let first = first_transaction(file).unwrap_or(oldest_running);
    Ok(commits_before(&statuses, first, oldest_running).count())
}

/// The position in the WAL with which a page begins.
pub(crate) fn position_of(page: &[u8]) -> u64 {
    let (words, _) = page.as_chunks();
    u64::from(u32::from_ne_bytes(words[0])) << 32 | u64::from(u32::from_ne_bytes(words[1]))
}

/// The number of the first transaction in a file of `pg_xact`; none for another file.
fn first_transaction(file: &Path) -> Option<u32> {
    let name = file.strip_prefix(STATUS_FOLDER).ok()?.to_str()?;
    u32::from_str_radix(name, 16)
        .ok()?
        .checked_mul(STATUSES_PER_FILE)
}

fn version_of(page: &[u8]) -> PageVersion {
    PageVersion {
        position: position_of(page),
        free_space: u32::from_ne_bytes(page.as_chunks().0[3]),
    }
}

/// The files of pages that the WAL keeps alike on all copies, in order: those of unlogged tables are left out.
///
/// # Errors
/// If the folder cannot be listed.
pub fn logged_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = relation_files(data)?;
    let mut unlogged = BTreeSet::new();
    for folder in BTreeSet::from_iter(files.iter().filter_map(|file| file.parent())) {
        let names = files_below(data, folder, 0)?.into_iter();
        unlogged.extend(
            names.filter_map(|name| name.to_str()?.strip_suffix("_init").map(PathBuf::from)),
        );
    }
    files.retain(|file| !unlogged.contains(&file.with_extension("")));
    files.extend(files_below(data, Path::new(STATUS_FOLDER), 0)?);
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(pages: &[Option<(u64, u32)>]) -> FilePageVersions {
        let version = |(position, free_space)| PageVersion {
            position,
            free_space,
        };
        FilePageVersions {
            file: PathBuf::from("1"),
            pages: pages.iter().map(|page| page.map(version)).collect(),
            statuses: Vec::new(),
        }
    }

    fn at(redo: u64, oldest_running: u32) -> CheckpointRedoAndXid {
        CheckpointRedoAndXid {
            redo,
            oldest_running,
        }
    }

    #[test]
    fn a_commit_is_lost_only_if_it_came_before_the_checkpoint() {
        let statuses = |byte: u8| FilePageVersions {
            file: PathBuf::from("pg_xact/0001"),
            pages: Vec::new(),
            statuses: vec![byte],
        };
        // The second transaction is aborted, and the third is committed.
        let other = statuses(0b01_10_00);
        for (own, oldest_running, is_lost) in [(0b01_00_00, 3, false), (0, 3, true), (0, 2, false)]
        {
            let lost = statuses(own).first_lost(&other, at(0, STATUSES_PER_FILE + oldest_running));
            assert_eq!(lost.is_some(), is_lost, "{own:b} {oldest_running}");
        }
    }

    #[test]
    fn a_page_is_lost_only_if_the_checkpoint_must_have_written_a_later_version() {
        let other = file(&[Some((50, 7))]);
        for (case, own, checkpoint, is_lost) in [
            ("the same", file(&[Some((50, 7))]), 60, false),
            ("missing", file(&[]), 60, true),
            ("zeroed", file(&[Some((0, 0))]), 60, true),
            ("older", file(&[Some((40, 8))]), 60, true),
            ("not written yet", file(&[]), 49, false),
            ("newer", file(&[Some((55, 6))]), 60, false),
            (
                "only an image was logged",
                file(&[Some((40, 7))]),
                60,
                false,
            ),
            ("being written", file(&[None]), 60, false),
        ] {
            assert_eq!(
                own.first_lost(&other, at(checkpoint, 0)).is_some(),
                is_lost,
                "{case}"
            );
        }
        assert_eq!(file(&[]).first_lost(&file(&[None]), at(60, 0)), None);
    }

    #[test]
    fn unlogged_tables_are_not_compared() {
        let data = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(data.path().join("base/5")).unwrap();
        for name in ["7", "7.1", "7_init", "8", "8_fsm"] {
            std::fs::write(data.path().join("base/5").join(name), "").unwrap();
        }
        assert_eq!(logged_files(data.path()).unwrap(), [Path::new("base/5/8")]);
    }
}
