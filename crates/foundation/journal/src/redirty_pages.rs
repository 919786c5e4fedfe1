//! Rewrites a file's existing bytes, to make its cached pages dirty again.
//!
//! After a failed writeback, Linux reports the error once and marks the pages clean. They stay readable though the disk lacks
//! them. Rewriting makes them dirty, so the next fsync covers them.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::batch_format::BUFFER_BYTES;

/// Writes the bytes in `range` again. Nobody else may change them meanwhile; others may append.
pub(crate) fn rewrite(file: &File, range: Range<u64>) -> io::Result<()> {
    let mut chunk = vec![0; BUFFER_BYTES];
    let mut at = range.start;
    while at < range.end {
        let bytes = (range.end - at).min(BUFFER_BYTES as u64);
        let part = &mut chunk[..usize::try_from(bytes).expect("no longer than the chunk")];
        file.read_exact_at(part, at)?;
        file.write_all_at(part, at)?;
        at += bytes;
    }
    Ok(())
}
