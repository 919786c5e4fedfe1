//! The temporary file of an incoming snapshot, which is deleted when dropped.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use quorate_cipher::{Cipher, DecryptingReader, EncryptingWriter};

/// The magic that precedes an encrypted stream. Older releases wrote snapshots unencrypted.
const MAGIC: &[u8] = b"quorate-sealed-snapshot 1\n";

/// Reads the snapshot in a file.
pub(crate) fn read_snapshot(path: &Path, cipher: &Cipher) -> io::Result<Box<dyn BufRead>> {
    let mut from = BufReader::new(File::open(path)?);
    if !from.fill_buf()?.starts_with(MAGIC) {
        return Ok(Box::new(from));
    }
    from.consume(MAGIC.len());
    Ok(Box::new(DecryptingReader::new(from, cipher.clone())))
}

/// The temporary file that holds a Raft snapshot's data. There is no file for openraft's own snapshots, which only mark how far the
/// state machine is flushed.
#[derive(Debug, Default)]
pub(crate) struct SnapshotFile {
    path: Option<PathBuf>,
}

impl SnapshotFile {
    /// Creates an empty file of this name, and returns it with its writer.
    pub(crate) fn create(
        path: &Path,
        cipher: &Cipher,
    ) -> io::Result<(SnapshotFile, EncryptingWriter<File>)> {
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .open(path)?;
        let snapshot = SnapshotFile {
            path: Some(path.to_owned()),
        };
        file.write_all(MAGIC)?;
        Ok((snapshot, EncryptingWriter::new(file, cipher.clone())))
    }

    /// Opens the snapshot's file without decrypting it.
    pub(crate) fn open(&self) -> io::Result<File> {
        match &self.path {
            Some(path) => File::open(path),
            None => Err(io::Error::other("the snapshot has no bytes")),
        }
    }

    /// Renames the snapshot file, so that it is no longer deleted when dropped.
    pub(crate) fn move_to(mut self, path: &Path) -> io::Result<()> {
        let from = self.path.take();
        let from = from.ok_or_else(|| io::Error::other("the snapshot has no bytes"))?;
        std::fs::rename(from, path)
    }
}

impl Drop for SnapshotFile {
    fn drop(&mut self) {
        if let Some(path) = &self.path
            && let Err(e) = std::fs::remove_file(path)
            && e.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(error = %e, path = %path.display(), "a snapshot file could not be removed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_is_given_up_leaves_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("1.snapshot");
        let (snapshot, _writing) = SnapshotFile::create(&path, &Cipher::ephemeral()).unwrap();
        assert!(snapshot.open().is_ok());
        drop(snapshot);
        assert!(!path.exists());
    }
}
