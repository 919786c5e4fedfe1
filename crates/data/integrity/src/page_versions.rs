//! Finds the pages that one copy of a PostgreSQL database has lost, by their versions in another copy.
//!
//! No checksum shows a page that is missing, zeroed or old. But a checkpoint has written all changes before it. So a copy lacks a
//! page if the other copy has a later version of it that is still older than this copy's checkpoint.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::pages::{BadPage, PageFault, PageFormat, aligned_chunk, files_below, open};
use crate::postgres_pages::{PAGE_BYTES, PostgresPages};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PageVersion {
    /// The end of the WAL record that last changed the page.
    position: u64,
    /// Where its free space begins and ends.
    free_space: u32,
}

/// The versions of a file's pages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileVersions {
    /// The file, relative to its data folder.
    pub file: PathBuf,
    /// None for a page that fails its checksum, and so proves nothing.
    pages: Vec<Option<PageVersion>>,
}

impl FileVersions {
    /// Reads a file from the disk. A missing one has no pages. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(data: &Path, file: &Path) -> io::Result<FileVersions> {
        let mut found = FileVersions {
            file: file.to_owned(),
            pages: Vec::new(),
        };
        let Some(is_intact) = PostgresPages.check_of(file, &[]) else {
            return Ok(found);
        };
        let opened = match open(&data.join(file)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            opened => opened?,
        };
        let mut buffer = Vec::new();
        let buffer = aligned_chunk(&mut buffer);
        loop {
            let read = opened.read_at(buffer, found.bytes())?;
            if read < PAGE_BYTES {
                return Ok(found);
            }
            for page in buffer[..read].chunks_exact(PAGE_BYTES) {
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
        (self.pages.len() * PAGE_BYTES) as u64
    }

    /// The first page that this file lacks. `checkpoint` is where its copy's recovery would have begun before it was read.
    ///
    /// A table that was dropped or truncated looks alike, until the other copy has replayed that.
    #[must_use]
    pub fn first_lost(&self, other: &FileVersions, checkpoint: u64) -> Option<BadPage> {
        let is_lost = |(number, theirs): (usize, &Option<PageVersion>)| {
            let own = self
                .pages
                .get(number)
                .copied()
                .unwrap_or(Some(PageVersion::default()));
            // An image of a whole page in the WAL can raise its position on a standby alone, with no other change.
            own.zip(*theirs).is_some_and(|(own, theirs)| {
                own.position < theirs.position
                    && theirs.position <= checkpoint
                    && own.free_space != theirs.free_space
            })
        };
        let page = other.pages.iter().enumerate().position(is_lost)?;
        Some(BadPage {
            file: self.file.clone(),
            page: page as u64,
            fault: PageFault::Lost,
        })
    }
}

fn version_of(page: &[u8]) -> PageVersion {
    let (words, _) = page.as_chunks();
    let word = |at: usize| u32::from_ne_bytes(words[at]);
    PageVersion {
        position: u64::from(word(0)) << 32 | u64::from(word(1)),
        free_space: word(3),
    }
}

/// The files of pages that the WAL keeps alike on all copies, in order: those of unlogged tables are left out.
///
/// # Errors
/// If the folder cannot be listed.
pub fn logged_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = PostgresPages.files(data)?;
    let mut unlogged = BTreeSet::new();
    for folder in BTreeSet::from_iter(files.iter().filter_map(|file| file.parent())) {
        let names = files_below(data, folder, 0)?.into_iter();
        unlogged.extend(
            names.filter_map(|name| name.to_str()?.strip_suffix("_init").map(PathBuf::from)),
        );
    }
    files.retain(|file| !unlogged.contains(&file.with_extension("")));
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(pages: &[Option<(u64, u32)>]) -> FileVersions {
        let version = |(position, free_space)| PageVersion {
            position,
            free_space,
        };
        FileVersions {
            file: PathBuf::from("1"),
            pages: pages.iter().map(|page| page.map(version)).collect(),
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
                own.first_lost(&other, checkpoint).is_some(),
                is_lost,
                "{case}"
            );
        }
        assert_eq!(file(&[]).first_lost(&file(&[None]), 60), None);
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
