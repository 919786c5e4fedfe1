//! Temporary files whose key ends with the process, so that nothing readable stays on the disk.

use std::fs::File;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use crate::cipher::{Cipher, CiphertextTrailer};
use crate::key::EncryptionError;
use crate::stream::{DecryptingReader, EncryptingWriter};

/// An encrypted, append-only temporary file without a name. Buffer small writes to it.
#[derive(Debug)]
pub struct ScratchFile(EncryptingWriter<Arc<File>>);

/// Reads a [`ScratchFile`], and keeps it alive.
pub type ScratchReader = DecryptingReader<ScratchRangeReader>;

/// A reader's remaining byte range of a temporary file that several readers share.
pub struct ScratchRangeReader {
    file: Arc<File>,
    left: Range<u64>,
}

impl ScratchFile {
    /// An empty file on the disk of a folder.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn new_in(folder: &Path) -> io::Result<ScratchFile> {
        Ok(ScratchFile(EncryptingWriter::new(
            Arc::new(tempfile::tempfile_in(folder)?),
            Cipher::ephemeral(),
        )))
    }

    /// The file offset at which the next write will begin.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.0.offset
    }

    /// Reads all that was written so far.
    #[must_use]
    pub fn reader(&self) -> ScratchReader {
        self.reader_from(0)
    }

    /// Reads all that was written since [`ScratchFile::end`] returned `start`.
    #[must_use]
    pub fn reader_from(&self, start: u64) -> ScratchReader {
        let stretch = ScratchRangeReader {
            file: self.0.to.clone(),
            left: start..self.end(),
        };
        let mut reader = DecryptingReader::new(stretch, Cipher::ephemeral());
        reader.offset = start;
        reader
    }
}

impl Write for ScratchFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Read for ScratchRangeReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let length = usize::try_from(self.left.end - self.left.start)
            .unwrap_or(usize::MAX)
            .min(into.len());
        self.file
            .read_exact_at(&mut into[..length], self.left.start)?;
        self.left.start += length as u64;
        Ok(length)
    }
}

/// Encrypted fixed-size pages in numbered slots of a file. Their nonces and tags stay in memory, so that pages keep the disk's
/// alignment.
pub struct EncryptedPageSlots {
    file: File,
    cipher: Cipher,
    trailers: Vec<CiphertextTrailer>,
}

impl EncryptedPageSlots {
    /// Creates an encrypted page store in an empty file.
    #[must_use]
    pub fn new(file: File) -> EncryptedPageSlots {
        EncryptedPageSlots {
            file,
            cipher: Cipher::ephemeral(),
            trailers: Vec::new(),
        }
    }

    /// The underlying file, so that the caller can free the disk space of unused slots.
    #[must_use]
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Writes a whole page.
    ///
    /// # Errors
    /// If the disk fails or is full.
    pub fn write(&mut self, place: u64, mut page: Vec<u8>) -> io::Result<()> {
        let trailer = self.cipher.encrypt_in_place(&[], &mut page);
        self.file.write_all_at(&page, place * page.len() as u64)?;
        self.trailers.resize(
            self.trailers.len().max(place as usize + 1),
            CiphertextTrailer::default(),
        );
        self.trailers[place as usize] = trailer;
        Ok(())
    }

    /// Reads a whole page.
    ///
    /// # Errors
    /// If it was never written, or the disk fails.
    pub fn read(&self, place: u64, page: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(page, place * page.len() as u64)?;
        let trailer = self
            .trailers
            .get(place as usize)
            .ok_or(EncryptionError::DoesNotOpen)?;
        Ok(self.cipher.decrypt_in_place(&[], trailer, page)?)
    }
}
