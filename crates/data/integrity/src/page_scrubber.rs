//! Reads the pages of a data folder from the disk, at a bounded rate, while its server may be writing them.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::libc::{EINVAL, EIO, O_DIRECT, O_NOFOLLOW};
use serde::{Deserialize, Serialize};

const CHUNK_BYTES: usize = 1 << 20;
/// Direct reads need a buffer with this alignment.
const ALIGNMENT: usize = 4_096;
/// A page that is being written may be read half old and half new. So it is bad only if it stays bad through all these pauses.
const REREAD_AFTER_MS: [u64; 3] = [10, 100, 400];
/// A scrub ends once it has found this many damaged files.
pub const BAD_PAGES_MAX: usize = 16;

/// Tells whether a page, given with its number in its file, is intact.
pub(crate) type PageValidator = Box<dyn Fn(u64, &[u8]) -> bool>;

/// An engine's files of pages.
pub trait PageFormat: Sync {
    /// The size of a page.
    fn page_bytes(&self) -> usize;

    /// The files of pages in a data folder, relative to it.
    ///
    /// # Errors
    /// If the folder cannot be listed.
    fn files(&self, data: &Path) -> io::Result<Vec<PathBuf>>;

    /// The check for a file's pages; none if they carry no checksum that we know.
    fn check_of(&self, file: &Path, first_page: &[u8]) -> Option<PageValidator>;

    /// How many pages a file must have at least, by its first one.
    fn pages_min(&self, _file: &Path, _first_page: &[u8]) -> u64 {
        0
    }

    /// Clears damaged pages that hold only hints, which the engine works out again. It may be running. Returns their number. Blocks.
    ///
    /// # Errors
    /// If such a page cannot be written.
    fn clear_bad_hints(&self, _data: &Path) -> io::Result<u64> {
        Ok(0)
    }
}

/// The kind of damage in a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PageDamageKind {
    /// It fails its checksum, or the disk cannot read it.
    Checksum,
    /// It is missing, zeroed, or older than the last checkpoint allows.
    Lost,
    /// The engine cannot open its table, whose name then stands for the file.
    Unopenable,
}

/// The first bad page of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstBadPage {
    /// The file, relative to its data folder.
    pub file: PathBuf,
    /// The page's number in the file.
    pub page: u64,
    /// The kind of its damage.
    pub fault: PageDamageKind,
}

impl std::fmt::Display for FirstBadPage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (page, file) = (self.page, self.file.display());
        match self.fault {
            PageDamageKind::Checksum => write!(f, "page {page} of {file} fails its checksum"),
            PageDamageKind::Lost => write!(f, "page {page} of {file} is missing or outdated"),
            PageDamageKind::Unopenable => write!(f, "the table {file} cannot be opened"),
        }
    }
}

/// The extent and the findings of a scrub.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The bytes whose checksums were verified.
    pub bytes: u64,
    /// The number of files that were passed over, because their format has no checksum that we know.
    pub unchecked_files: u64,
    /// Why the copy was not searched for lost pages, if that has failed.
    pub omission: Option<String>,
    /// The damaged files.
    pub bad: Vec<FirstBadPage>,
}

/// One pass over the pages of a data folder.
pub struct PageScrubPass<'a> {
    /// The engine's format.
    pub format: &'a dyn PageFormat,
    /// The data folder.
    pub data: &'a Path,
    /// The most bytes to read in a second.
    pub bytes_per_s: u64,
    /// Ends the pass early, with the error `Interrupted`.
    pub is_cancelled: &'a dyn Fn() -> bool,
}

impl PageScrubPass<'_> {
    /// Verifies all files. Blocks.
    ///
    /// # Errors
    /// As [`PageScrubPass::scrub_files`].
    pub fn scrub(&self) -> io::Result<ScrubReport> {
        self.scrub_files(&self.format.files(self.data)?)
    }

    /// Verifies these files. One that is gone counts as intact. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read, for another reason than a bad sector.
    pub fn scrub_files(&self, files: &[PathBuf]) -> io::Result<ScrubReport> {
        let began = Instant::now();
        let mut report = ScrubReport::default();
        let mut buffer = Vec::new();
        let buffer = aligned_chunk(&mut buffer);
        for name in files {
            let bad = match open(&self.data.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                file => self.scrub_file(name, &file?, buffer, began, &mut report)?,
            };
            report.bad.extend(bad.map(|(page, fault)| FirstBadPage {
                file: name.clone(),
                page,
                fault,
            }));
            if report.bad.len() == BAD_PAGES_MAX {
                break;
            }
        }
        Ok(report)
    }

    /// Returns the number of the file's first bad page.
    fn scrub_file(
        &self,
        name: &Path,
        file: &File,
        buffer: &mut [u8],
        began: Instant,
        report: &mut ScrubReport,
    ) -> io::Result<Option<(u64, PageDamageKind)>> {
        let page_bytes = self.format.page_bytes();
        let (mut page, mut rereads, mut check, mut pages_min) = (0, 0, None, 0);
        loop {
            if (self.is_cancelled)() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let read = match file.read_at(buffer, page * page_bytes as u64) {
                Err(error) if error.raw_os_error() == Some(EIO) => {
                    return Ok(Some((page, PageDamageKind::Checksum)));
                }
                read => read?,
            };
            // A part of a page at the end is being appended.
            let pages = buffer[..read].chunks_exact(page_bytes);
            let Some(first) = pages.clone().next() else {
                // InnoDB cuts a file that it drops.
                let is_short = page < pages_min && file.metadata()?.nlink() > 0;
                return Ok(is_short.then_some((page, PageDamageKind::Lost)));
            };
            if page == 0 {
                pages_min = self.format.pages_min(name, first);
                check = self.format.check_of(name, first);
            }
            let Some(is_intact) = &check else {
                report.unchecked_files += 1;
                return Ok(None);
            };
            let count = pages.len();
            let good = (page..)
                .zip(pages)
                .take_while(|(number, bytes)| is_intact(*number, bytes))
                .count();
            page += good as u64;
            report.bytes += (good * page_bytes) as u64;
            if good > 0 {
                rereads = 0;
            }
            if good < count {
                let Some(pause_ms) = REREAD_AFTER_MS.get(rereads) else {
                    return Ok(Some((page, PageDamageKind::Checksum)));
                };
                rereads += 1;
                std::thread::sleep(Duration::from_millis(*pause_ms));
            }
            let due = Duration::from_secs_f64(report.bytes as f64 / self.bytes_per_s as f64);
            std::thread::sleep(due.saturating_sub(began.elapsed()));
        }
    }
}

/// A buffer for direct reads, inside `space`.
pub(crate) fn aligned_chunk(space: &mut Vec<u8>) -> &mut [u8] {
    space.resize(CHUNK_BYTES + ALIGNMENT, 0);
    let skipped = space.as_ptr().align_offset(ALIGNMENT);
    &mut space[skipped..][..CHUNK_BYTES]
}

/// Opens a file past the page cache where the file system allows it: the disk is in question, and the cache belongs to the engine.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let open = |flags| {
        File::options()
            .read(true)
            .custom_flags(O_NOFOLLOW | flags)
            .open(path)
    };
    match open(O_DIRECT) {
        Err(error) if error.raw_os_error() == Some(EINVAL) => open(0),
        file => file,
    }
}

/// The regular files in a folder of `data`, and with `depth` in those below it, relative to `data`.
pub(crate) fn files_below(data: &Path, folder: &Path, depth: u32) -> io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(data.join(folder)) {
        // A database has just been dropped.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry?;
        let (path, kind) = (folder.join(entry.file_name()), entry.file_type()?);
        if kind.is_file() {
            files.push(path);
        } else if kind.is_dir() && depth > 0 {
            files.extend(files_below(data, &path, depth - 1)?);
        }
    }
    files.sort();
    Ok(files)
}

pub(crate) fn is_zero(page: &[u8]) -> bool {
    page.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pages whose bytes all are their number.
    struct TestPageFormat;

    impl PageFormat for TestPageFormat {
        fn page_bytes(&self) -> usize {
            8_192
        }

        fn files(&self, data: &Path) -> io::Result<Vec<PathBuf>> {
            files_below(data, Path::new(""), 0)
        }

        fn check_of(&self, _: &Path, _: &[u8]) -> Option<PageValidator> {
            Some(Box::new(|number, page| page == [number as u8; 8_192]))
        }

        fn pages_min(&self, _: &Path, _: &[u8]) -> u64 {
            200
        }
    }

    fn scrub(file: &[u8], bytes_per_s: u64) -> ScrubReport {
        let data = tempfile::tempdir().unwrap();
        std::fs::write(data.path().join("t"), file).unwrap();
        let scrubber = PageScrubPass {
            format: &TestPageFormat,
            data: data.path(),
            bytes_per_s,
            is_cancelled: &|| false,
        };
        scrubber.scrub().unwrap()
    }

    fn pages() -> Vec<u8> {
        (0..200).flat_map(|number| [number; 8_192]).collect()
    }

    #[test]
    fn all_pages_are_read_no_faster_than_allowed() {
        let began = Instant::now();
        let report = scrub(&pages(), 5 * 200 * 8_192);
        assert_eq!((report.bytes, report.bad), (200 * 8_192, Vec::new()));
        assert!(began.elapsed() >= Duration::from_millis(200));
    }

    #[test]
    fn a_file_with_fewer_pages_than_it_says_is_short() {
        let bad = scrub(&pages()[..199 * 8_192], u64::MAX).bad;
        assert_eq!(bad[0].to_string(), "page 199 of t is missing or outdated");
    }

    #[test]
    fn a_bad_page_beyond_the_first_chunk_is_named() {
        let mut file = pages();
        file[150 * 8_192 + 5] ^= 1;
        let bad = scrub(&file, u64::MAX).bad;
        assert_eq!(bad[0].to_string(), "page 150 of t fails its checksum");
    }
}
