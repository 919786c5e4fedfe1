//! The segment store's log files: listing and reading them.
//!
//! A file is named after the log position that it starts at, and ends where the next one starts. Its creation is atomic: it is
//! written under another name, synced, then renamed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;

use super::codec::{FILE_HEADER_BYTES, FILE_VERSION, LogFileHeader};

const SUFFIX: &str = ".log";
const UNFINISHED: &str = ".tmp";

/// A sanity limit on the start position in a log file's name. No real log gets that long.
const POSITION_MAX: u64 = 1 << 62;

type LogFilesByPosition = BTreeMap<u64, Arc<File>>;

pub(super) struct LogFiles {
    folder: PathBuf,
    files: RwLock<LogFilesByPosition>,
}

impl LogFiles {
    /// Opens the folder of log files, and creates it if it is missing.
    pub(super) fn open(folder: &Path) -> io::Result<LogFiles> {
        fs::create_dir_all(folder)?;
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.ends_with(UNFINISHED) {
                fs::remove_file(&path)?;
            }
            if let Some(start) = start_of(&path) {
                let file = File::options().read(true).write(true).open(&path)?;
                files.insert(start, Arc::new(file));
            }
        }
        Ok(LogFiles {
            folder: folder.to_owned(),
            files: RwLock::new(files),
        })
    }

    fn read_files(&self) -> RwLockReadGuard<'_, LogFilesByPosition> {
        self.files.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_files(&self) -> RwLockWriteGuard<'_, LogFilesByPosition> {
        self.files.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, start: u64) -> PathBuf {
        self.folder.join(format!("{start:016x}{SUFFIX}"))
    }

    /// The log position at which each log file starts, oldest first.
    pub(super) fn starts(&self) -> Vec<u64> {
        self.read_files().keys().copied().collect()
    }

    /// The position of the oldest byte that the log still has.
    pub(super) fn start(&self) -> u64 {
        self.read_files().keys().next().copied().unwrap_or(0)
    }

    /// Reads the whole log file that starts at position `start`.
    pub(super) fn contents(&self, start: u64) -> io::Result<Bytes> {
        Ok(Bytes::from(fs::read(self.path(start))?))
    }

    /// Creates the newest log file, with these batches. Replaces any file with the same start position.
    pub(super) fn create(
        &self,
        start: u64,
        next_number: u32,
        batches: &[u8],
    ) -> io::Result<Arc<File>> {
        let header = LogFileHeader {
            version: FILE_VERSION,
            next_number,
            start,
        };
        let unfinished = self.folder.join(format!("{start:016x}{UNFINISHED}"));
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(&unfinished)?;
        file.write_all_at(&header.encode(), 0)?;
        file.write_all_at(batches, FILE_HEADER_BYTES as u64)?;
        file.sync_all()?;
        fs::rename(&unfinished, self.path(start))?;
        self.sync_folder()?;
        let file = Arc::new(file);
        self.write_files().insert(start, Arc::clone(&file));
        Ok(file)
    }

    /// Removes the log file that starts at position `start`.
    pub(super) fn remove(&self, start: u64) -> io::Result<()> {
        fs::remove_file(self.path(start))?;
        self.sync_folder()?;
        self.write_files().remove(&start);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    /// Reads the bytes at a log position; none if its log file was removed.
    pub(super) fn read(&self, position: u64, len: u32) -> io::Result<Option<Bytes>> {
        let found = {
            let files = self.read_files();
            let found = files.range(..=position).next_back();
            found.map(|(start, file)| (*start, Arc::clone(file)))
        };
        let Some((start, file)) = found else {
            return Ok(None);
        };
        let mut bytes = vec![0; len as usize];
        match file.read_exact_at(&mut bytes, offset(start, position)) {
            Ok(()) => Ok(Some(Bytes::from(bytes))),
            // A truncated file is not an I/O error here: the frame will fail its checksum.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(Bytes::new())),
            Err(error) => Err(error),
        }
    }
}

/// The position at which a log file starts; none for another file.
pub(super) fn start_of(path: &Path) -> Option<u64> {
    let hex = path.file_name()?.to_str()?.strip_suffix(SUFFIX)?;
    u64::from_str_radix(hex, 16)
        .ok()
        .filter(|start| *start < POSITION_MAX)
}

/// Converts a log position to an offset in the log file that starts at `start`.
pub(super) fn offset(start: u64, position: u64) -> u64 {
    FILE_HEADER_BYTES as u64 + (position - start)
}
