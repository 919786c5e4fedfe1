//! The file `synced` beside the journals, which records the batch up to which they are fsynced.
//!
//! ```text
//! "QSYN" [version 4] [sequence number 8] [xxh3 of all before 8]
//! ```
//! The `synced` file is written after each journal sync, and synced itself only when the database is opened. So it never claims a
//! batch that is not durable, but after a power cut it may lack the last half minute.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

const NAME: &str = "synced";
const MAGIC: [u8; 4] = *b"QSYN";
const VERSION: u32 = 1;
const SUMMED_BYTES: usize = 16;
const BYTES: usize = SUMMED_BYTES + 8;

pub(crate) struct SyncMarkFile(File);

impl SyncMarkFile {
    pub(crate) fn open(folder: &Path) -> io::Result<SyncMarkFile> {
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).truncate(false);
        Ok(SyncMarkFile(options.open(folder.join(NAME))?))
    }

    /// Notes that all batches with a lower number are on disk.
    pub(crate) fn write(&self, below: u64) -> io::Result<()> {
        self.0.write_all_at(&encode(below), 0)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}

/// The sequence number below which all batches are synced; none if it was never recorded.
pub(crate) fn synced_below(folder: &Path) -> io::Result<Option<u64>> {
    match std::fs::read(folder.join(NAME)) {
        Ok(bytes) => Ok(decode(&bytes)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

fn encode(below: u64) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..4].copy_from_slice(&MAGIC);
    bytes[4..8].copy_from_slice(&VERSION.to_le_bytes());
    bytes[8..SUMMED_BYTES].copy_from_slice(&below.to_le_bytes());
    let sum = xxh3_64(&bytes[..SUMMED_BYTES]);
    bytes[SUMMED_BYTES..].copy_from_slice(&sum.to_le_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<u64> {
    let below = u64::from_le_bytes(bytes.get(8..SUMMED_BYTES)?.try_into().ok()?);
    (bytes == encode(below)).then_some(below)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_read_back_and_a_damaged_one_says_nothing() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(synced_below(folder.path()).unwrap(), None);
        let mark = SyncMarkFile::open(folder.path()).unwrap();
        assert_eq!(synced_below(folder.path()).unwrap(), None);
        for below in [7, u64::MAX, 8] {
            mark.write(below).unwrap();
            assert_eq!(synced_below(folder.path()).unwrap(), Some(below));
        }
        let mut bytes = encode(8);
        bytes[9] ^= 1;
        assert_eq!(decode(&bytes), None);
    }
}
