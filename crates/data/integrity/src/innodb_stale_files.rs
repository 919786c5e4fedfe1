//! Records the LSNs of a few pages of each InnoDB table, so that a copy can tell by itself that a file has gone back in time.
//!
//! InnoDB accepts such a file. Within one tablespace a page's LSN only rises, and a table that is truncated or rebuilt gets a new one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::checkpoint_loss_check::{absent_as_none, open};
use crate::doublewrite_page_versions::checkpointed_pages;
use crate::innodb_pages::{InnodbPageFormat, PAGE_BYTES};
use crate::page_scrubber::{FirstBadPage, PageDamageKind, PageFormat};
use crate::recoverable_log_end::big_endian;

/// This many pages are sampled at a file's start, at its end, and in between.
const SAMPLED_PAGES: u64 = 16;

/// The header of a page that has been written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InnodbPageHeader {
    pub(crate) position: u64,
    number: u64,
    space: u64,
}

impl InnodbPageHeader {
    pub(crate) fn of(page: &[u8]) -> InnodbPageHeader {
        InnodbPageHeader {
            position: big_endian(&page[16..24]),
            number: big_endian(&page[4..8]),
            space: big_endian(&page[34..38]),
        }
    }

    /// None for a page that is blank, or lies beyond the file's end.
    fn read(file: &File, number: u64) -> io::Result<Option<InnodbPageHeader>> {
        let mut bytes = [0; 38];
        let read = absent_as_none(file.read_exact_at(&mut bytes, number * PAGE_BYTES as u64))?;
        Ok(read
            .and(Some(InnodbPageHeader::of(&bytes)))
            .filter(|it| it.position > 0 && it.number == number))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct InnodbTablespaceVersion {
    /// It changes whenever a page is allocated or freed.
    first: InnodbPageHeader,
    newest: InnodbPageHeader,
    /// The file's time of change when it was read, in nanoseconds.
    changed_at: i64,
}

impl InnodbTablespaceVersion {
    fn read(
        path: &Path,
        known: Option<InnodbTablespaceVersion>,
    ) -> io::Result<Option<InnodbTablespaceVersion>> {
        let found = fs::symlink_metadata(path)?;
        let changed_at = found.mtime() * 1_000_000_000 + found.mtime_nsec();
        if known.is_some_and(|known| known.changed_at == changed_at) {
            return Ok(known);
        }
        let file = open(path)?;
        if known
            .map(|known| known.lost_page(&file, &[]))
            .transpose()?
            .flatten()
            .is_some()
        {
            return Ok(known);
        }
        let Some(first) = InnodbPageHeader::read(&file, 0)? else {
            return Ok(None);
        };
        let (pages, mut newest) = (found.len() / PAGE_BYTES as u64, first);
        for step in 1..=SAMPLED_PAGES.min(pages) {
            for number in [step, pages - step, pages * step / (SAMPLED_PAGES + 1)] {
                let later = InnodbPageHeader::read(&file, number)?
                    .filter(|it| it.position > newest.position);
                newest = later.unwrap_or(newest);
            }
        }
        // The server may not have synced these pages yet.
        file.sync_data()?;
        Ok(Some(InnodbTablespaceVersion {
            first,
            newest,
            changed_at,
        }))
    }

    /// `written` are further pages, of any table. A blank page proves nothing: the server may wipe one that it has freed.
    fn lost_page(self, file: &File, written: &[InnodbPageHeader]) -> io::Result<Option<u64>> {
        if InnodbPageHeader::read(file, 0)?.is_none_or(|first| first.space != self.first.space) {
            return Ok(None);
        }
        let own = written.iter().filter(|it| it.space == self.first.space);
        for known in [&self.first, &self.newest].into_iter().chain(own) {
            if InnodbPageHeader::read(file, known.number)?
                .is_some_and(|now| now.position < known.position)
            {
                return Ok(Some(known.number));
            }
        }
        Ok(None)
    }
}

/// The durable versions of a data folder's tables.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFolderTablespaceVersions {
    /// The folder's inode. Another copy of the database has the same tablespaces, with other LSNs.
    folder: u64,
    tables: BTreeMap<PathBuf, InnodbTablespaceVersion>,
}

impl DataFolderTablespaceVersions {
    /// The versions now. A table that has gone back keeps its record. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn advanced(&self, data: &Path) -> io::Result<DataFolderTablespaceVersions> {
        let (folder, mut tables) = (fs::metadata(data)?.ino(), BTreeMap::new());
        for file in InnodbPageFormat.files(data)? {
            if file.extension().is_some_and(|it| it == "ibd") {
                let known = self.tables.get(&file).filter(|_| folder == self.folder);
                let version = absent_as_none(InnodbTablespaceVersion::read(
                    &data.join(&file),
                    known.copied(),
                ))?;
                tables.extend(version.flatten().map(|version| (file, version)));
            }
        }
        Ok(DataFolderTablespaceVersions { folder, tables })
    }

    /// The tables that are older than their record. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn losses(&self, data: &Path) -> io::Result<Vec<FirstBadPage>> {
        let mut lost = Vec::new();
        if fs::metadata(data)?.ino() == self.folder {
            let written = checkpointed_pages(data)?;
            for (file, version) in &self.tables {
                let page = absent_as_none(
                    open(&data.join(file)).and_then(|it| version.lost_page(&it, &written)),
                )?;
                lost.extend(page.flatten().map(|page| FirstBadPage {
                    file: file.clone(),
                    page,
                    fault: PageDamageKind::Lost,
                }));
            }
        }
        Ok(lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_table(data: &Path, space: u32, positions: &[u64]) {
        let mut bytes = vec![0; positions.len() * PAGE_BYTES];
        for ((number, position), page) in (0_u32..).zip(positions).zip(bytes.chunks_mut(PAGE_BYTES))
        {
            page[4..8].copy_from_slice(&number.to_be_bytes());
            page[16..24].copy_from_slice(&position.to_be_bytes());
            page[34..38].copy_from_slice(&space.to_be_bytes());
        }
        fs::write(data.join("t.ibd"), bytes).unwrap();
    }

    #[test]
    fn a_table_is_lost_if_a_page_goes_back_within_its_tablespace() {
        for (space, positions, lost) in [
            (7, &[20, 10, 40][..], None),
            (7, &[20, 10, 0], None),
            (8, &[5, 5], None),
            (7, &[20, 10, 25], Some(2)),
            (7, &[15, 10], Some(0)),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path();
            write_table(data, 7, &[20, 10, 30]);
            let versions = DataFolderTablespaceVersions::default()
                .advanced(data)
                .unwrap();
            write_table(data, space, positions);
            for versions in [versions.advanced(data).unwrap(), versions] {
                assert_eq!(
                    versions.losses(data).unwrap().first().map(|it| it.page),
                    lost,
                    "{positions:?}"
                );
            }
        }
    }
}
