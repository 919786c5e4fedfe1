//! The format of a file of pages.
//!
//! ```text
//! "QRTPAGES" [version 4] [bytes of a page 4]
//! [page 8] [length 4] [bytes]          for each page, ascending; zeros at a page's end are left out
//! [2^64-1] [0] [pages 8] [xxh3 8]      the end: how many there are, and the sum over all before it
//! ```
//!
//! In version 2, each page's bytes are one LZ4 block. Numbers are little-endian.
//! A page that the file omits stays as earlier files left it, or else is all zeros.

use std::io::{self, Read, Write};

use bytes::{Bytes, BytesMut};
use lz4_flex::block::{compress, decompress_into, get_maximum_output_size};
use xxhash_rust::xxh3::Xxh3;

use crate::protocol::{PageId, without_zeros};
use crate::segment_layout::FORMAT_3;

const MAGIC: &[u8; 8] = b"QRTPAGES";
const PLAIN_VERSION: u32 = 1;
const COMPRESSED_VERSION: u32 = 2;
/// End-of-file marker, in place of a page number.
const END: u64 = u64::MAX;
/// Largest page that any volume has.
const PAGE_BYTES_MAX: u32 = 64 << 10;

/// Why a file of pages cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotPageFileError {
    /// The file cannot be read or written.
    #[error("a file of pages: {0}")]
    Io(#[from] io::Error),
    /// The file is corrupt.
    #[error("a file of pages is damaged: {0}")]
    Damaged(&'static str),
    /// The file has a newer, unknown format version.
    #[error("a file of pages has the unknown version {0}")]
    Version(u32),
}

/// Writes a file of pages.
pub struct SnapshotPageFileWriter<W> {
    out: W,
    is_compressed: bool,
    sum: Xxh3,
    pages: u64,
    bytes: u64,
}

impl<W: Write> SnapshotPageFileWriter<W> {
    /// Writes the header of a file of pages, which nodes that know `volume_format` can read.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn new(
        out: W,
        page_bytes: u32,
        volume_format: u32,
    ) -> Result<SnapshotPageFileWriter<W>, SnapshotPageFileError> {
        let is_compressed = volume_format >= FORMAT_3;
        let version = if is_compressed {
            COMPRESSED_VERSION
        } else {
            PLAIN_VERSION
        };
        let mut part = SnapshotPageFileWriter {
            out,
            is_compressed,
            sum: Xxh3::new(),
            pages: 0,
            bytes: 0,
        };
        part.add(MAGIC)?;
        part.add(&version.to_le_bytes())?;
        part.add(&page_bytes.to_le_bytes())?;
        Ok(part)
    }

    fn add(&mut self, bytes: &[u8]) -> Result<(), SnapshotPageFileError> {
        self.sum.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(self.out.write_all(bytes)?)
    }

    /// Adds a page. Pages come in ascending order.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn put(&mut self, page: PageId, bytes: &[u8]) -> Result<(), SnapshotPageFileError> {
        let plain = without_zeros(bytes);
        let compressed = self.is_compressed.then(|| compress(plain));
        let content = compressed.as_deref().unwrap_or(plain);
        let length = u32::try_from(content.len()).expect("pages are small");
        self.add(&page.0.to_le_bytes())?;
        self.add(&length.to_le_bytes())?;
        self.add(content)?;
        self.pages += 1;
        Ok(())
    }

    /// The number of pages written to the file so far.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.pages
    }

    /// The number of bytes written to the file so far.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Writes the file's trailer, and returns the underlying writer for the caller to sync.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn finish(mut self) -> Result<W, SnapshotPageFileError> {
        self.add(&END.to_le_bytes())?;
        self.add(&0_u32.to_le_bytes())?;
        self.add(&self.pages.to_le_bytes())?;
        let sum = self.sum.digest();
        self.out.write_all(&sum.to_le_bytes())?;
        self.out.flush()?;
        Ok(self.out)
    }
}

/// Reads a file of pages.
pub struct PageImageFileReader<R> {
    from: R,
    is_compressed: bool,
    sum: Xxh3,
    page_bytes: u32,
    pages: u64,
    last: Option<u64>,
}

impl<R: Read> PageImageFileReader<R> {
    /// Reads the header of a file of pages.
    ///
    /// # Errors
    /// When the input is not such a file, or has a newer format version.
    pub fn new(from: R) -> Result<PageImageFileReader<R>, SnapshotPageFileError> {
        let mut part = PageImageFileReader {
            from,
            is_compressed: false,
            sum: Xxh3::new(),
            page_bytes: 0,
            pages: 0,
            last: None,
        };
        if part.take::<8>()? != *MAGIC {
            return Err(SnapshotPageFileError::Damaged("its header is invalid"));
        }
        part.is_compressed = match u32::from_le_bytes(part.take()?) {
            PLAIN_VERSION => false,
            COMPRESSED_VERSION => true,
            version => return Err(SnapshotPageFileError::Version(version)),
        };
        part.page_bytes = u32::from_le_bytes(part.take()?);
        if part.page_bytes > PAGE_BYTES_MAX {
            return Err(SnapshotPageFileError::Damaged("its pages are too large"));
        }
        Ok(part)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], SnapshotPageFileError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), SnapshotPageFileError> {
        match self.from.read_exact(bytes) {
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(SnapshotPageFileError::Damaged("its end is missing"));
            }
            read => read?,
        }
        self.sum.update(bytes);
        Ok(())
    }

    /// Bytes of a page.
    #[must_use]
    pub fn page_bytes(&self) -> u32 {
        self.page_bytes
    }

    /// The next page, at full length; none at the end. Only then is the file known to be intact.
    ///
    /// # Errors
    /// When the file cannot be read, or is not what was written.
    pub fn next_page(&mut self) -> Result<Option<(PageId, Bytes)>, SnapshotPageFileError> {
        let page = u64::from_le_bytes(self.take()?);
        let length = u32::from_le_bytes(self.take()?);
        if page == END {
            self.check_end(length)?;
            return Ok(None);
        }
        let (length, page_bytes) = (length as usize, self.page_bytes as usize);
        let length_max = match self.is_compressed {
            true => get_maximum_output_size(page_bytes),
            false => page_bytes,
        };
        if length > length_max || self.last.is_some_and(|last| last >= page) {
            return Err(SnapshotPageFileError::Damaged("a page is out of place"));
        }
        let mut bytes = BytesMut::zeroed(page_bytes);
        if self.is_compressed {
            let mut block = vec![0; length];
            self.fill(&mut block)?;
            let plain_bytes = decompress_into(&block, &mut bytes)
                .map_err(|_| SnapshotPageFileError::Damaged("a page cannot be decompressed"))?;
            // The decompressor may use the space behind its output.
            bytes[plain_bytes..].fill(0);
        } else {
            self.fill(&mut bytes[..length])?;
        }
        self.last = Some(page);
        self.pages += 1;
        Ok(Some((PageId(page), bytes.freeze())))
    }

    fn check_end(&mut self, length: u32) -> Result<(), SnapshotPageFileError> {
        let pages = u64::from_le_bytes(self.take()?);
        let sum = self.sum.digest();
        if length != 0 || pages != self.pages || u64::from_le_bytes(self.take()?) != sum {
            return Err(SnapshotPageFileError::Damaged(
                "its checksum does not match",
            ));
        }
        if self.from.read(&mut [0])? != 0 {
            return Err(SnapshotPageFileError::Damaged("it has data after its end"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::segment_layout::FORMAT_2;

    fn written(volume_format: u32) -> Vec<u8> {
        let mut part = SnapshotPageFileWriter::new(Vec::new(), 8, volume_format).unwrap();
        part.put(PageId(3), &[1, 2, 0, 0, 0, 0, 0, 0]).unwrap();
        part.put(PageId(4), &[0; 8]).unwrap();
        part.put(PageId(700), &[9; 8]).unwrap();
        assert_eq!(part.pages(), 3);
        part.finish().unwrap()
    }

    fn read(bytes: &[u8]) -> Result<Vec<(u64, Bytes)>, SnapshotPageFileError> {
        let mut part = PageImageFileReader::new(bytes)?;
        let mut pages = Vec::new();
        while let Some((page, bytes)) = part.next_page()? {
            pages.push((page.0, bytes));
        }
        Ok(pages)
    }

    proptest! {
        /// Few different bytes compress well, and many grow.
        #[test]
        fn pages_are_read_as_they_were_written(
            contents in prop::collection::vec(
                (0..=u8::MAX).prop_flat_map(|highest| prop::collection::vec(0..=highest, 0..=512)),
                0..5,
            ),
            volume_format in FORMAT_2..=FORMAT_3,
        ) {
            let mut part = SnapshotPageFileWriter::new(Vec::new(), 512, volume_format).unwrap();
            let mut wanted = Vec::new();
            for (page, mut bytes) in (0..).step_by(7).zip(contents) {
                bytes.resize(512, 0);
                part.put(PageId(page), &bytes).unwrap();
                wanted.push((page, Bytes::from(bytes)));
            }
            prop_assert_eq!(read(&part.finish().unwrap()).unwrap(), wanted);
        }
    }

    #[test]
    fn version_2_has_a_block_for_each_page() {
        let mut page = [0; 8192];
        page[8191] = 7;
        let mut part = SnapshotPageFileWriter::new(Vec::new(), 8192, FORMAT_3).unwrap();
        part.put(PageId(1), &page).unwrap();
        let bytes = part.finish().unwrap();
        assert!(bytes.starts_with(b"QRTPAGES\x02\0\0\0\0\x20\0\0\x01\0\0\0\0\0\0\0"));
        assert!(bytes.len() < 128, "{}", bytes.len());
        let block = &bytes[28..bytes.len() - 28];
        assert_eq!(lz4_flex::block::decompress(block, 8192).unwrap(), page);
    }

    /// Existing archives must stay readable.
    #[test]
    fn version_1_is_written_for_older_nodes_and_read() {
        let mut part = SnapshotPageFileWriter::new(Vec::new(), 8, FORMAT_2).unwrap();
        part.put(PageId(1), &[7, 0, 0, 0, 0, 0, 0, 0]).unwrap();
        let bytes = part.finish().unwrap();
        let mut wanted = b"QRTPAGES\x01\0\0\0\x08\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0\0\x07".to_vec();
        wanted.extend([0xff; 8]);
        wanted.extend([0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes[..wanted.len()], wanted);
        let sum = u64::from_le_bytes(bytes[wanted.len()..].try_into().unwrap());
        assert_eq!(sum, xxhash_rust::xxh3::xxh3_64(&wanted));
        assert_eq!(read(&bytes).unwrap().len(), 1);
    }

    #[test]
    fn a_changed_cut_or_lengthened_file_is_found() {
        for intact in [FORMAT_2, FORMAT_3].map(written) {
            for at in 0..intact.len() {
                let mut changed = intact.clone();
                changed[at] ^= 1;
                assert!(read(&changed).is_err(), "byte {at}");
                assert!(read(&intact[..at]).is_err(), "cut at {at}");
            }
            assert!(read(&[&intact[..], &[0]].concat()).is_err());
        }
    }
}
