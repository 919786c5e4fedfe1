//! Notices a journal that is cut short, or put back to an older version, while its database is open.
//!
//! fjall appends to a journal that it has recovered. Later batches then follow the cut without a hole, and sequence numbers have gaps
//! anyway. So nothing in the file would show the loss, and the database would open without those rows.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Covers the checksum with which a batch ends.
const BYTES: usize = 16;

/// The last bytes of a journal at a sync. They never change.
pub(crate) struct TruncationCheckSample {
    pub(crate) journal: u64,
    at: u64,
    bytes: [u8; BYTES],
}

impl TruncationCheckSample {
    /// None if the file ends in a zero, as a preallocated one does. That one is not appended to, so a loss leaves a hole.
    pub(crate) fn read(
        journal: u64,
        file: &File,
        length: u64,
    ) -> io::Result<Option<TruncationCheckSample>> {
        let Some(at) = length.checked_sub(BYTES as u64) else {
            return Ok(None);
        };
        let bytes = bytes_at(file, at)?.filter(|bytes| bytes[BYTES - 1] != 0);
        Ok(bytes.map(|bytes| TruncationCheckSample { journal, at, bytes }))
    }

    pub(crate) fn is_still_in(&self, file: &File) -> io::Result<bool> {
        Ok(bytes_at(file, self.at)? == Some(self.bytes))
    }
}

fn bytes_at(file: &File, at: u64) -> io::Result<Option<[u8; BYTES]>> {
    let mut bytes = [0; BYTES];
    match file.read_exact_at(&mut bytes, at) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        read => read.map(|()| Some(bytes)),
    }
}
