//! Bounds a growing log by discarding its oldest text.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};

/// Minimum bytes that trimming keeps at the end of an engine's log file. The maximum is twice this, plus the writes between two
/// checks.
const KEPT_BYTES: u64 = 64 << 20;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;
/// Alignment of holes punched into a log. It is a multiple of every file system's block size, since a partial block would only be
/// zeroed.
const HOLE_STEP: u64 = 64 << 10;

/// Cuts off the beginning of a log that has grown too large.
pub(crate) fn bound(log: &File) -> io::Result<()> {
    bound_to(log, KEPT_BYTES)
}

fn bound_to(log: &File, kept_bytes: u64) -> io::Result<()> {
    let found = log.metadata()?;
    if found.blocks() * BLOCK_BYTES <= 2 * kept_bytes {
        return Ok(());
    }
    cut(log, found.size().saturating_sub(kept_bytes))
}

/// Frees nearly all disk space before offset `to`, by punching a hole.
pub(super) fn cut(log: &File, to: u64) -> io::Result<()> {
    let to = to / HOLE_STEP * HOLE_STEP;
    if to <= first(log)? {
        return Ok(());
    }
    let hole = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    match fallocate(log, hole, 0, offset(to)?) {
        // The file system cannot punch holes, so truncate the log. That is safe, because the engine writes in append mode.
        Err(Errno::EOPNOTSUPP | Errno::ENOSYS) => log.set_len(0),
        done => Ok(done?),
    }
}

/// The offset of the log's first remaining byte, after the hole that trimming punched.
pub(super) fn first(log: &File) -> io::Result<u64> {
    match lseek(log, 0, Whence::SeekData) {
        Ok(at) => u64::try_from(at).map_err(io::Error::other),
        // The file has no data.
        Err(Errno::ENXIO) => Ok(log.metadata()?.size()),
        Err(e) => Err(e.into()),
    }
}

fn offset(at: u64) -> io::Result<i64> {
    i64::try_from(at).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write;
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn a_log_that_grows_keeps_its_end_where_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("slow.log");
        let mut engine = OpenOptions::new()
            .append(true)
            .create(true)
            .open(&path)
            .unwrap();
        let log = OpenOptions::new()
            .read(true)
            .write(true)
            .open(&path)
            .unwrap();
        let kept = 4 * HOLE_STEP;
        let lines = |number: u8| vec![b'a' + number; usize::try_from(HOLE_STEP).unwrap()];
        for number in 0..8 {
            engine.write_all(&lines(number)).unwrap();
            bound_to(&log, kept).unwrap();
        }
        assert_eq!(first(&log).unwrap(), 0, "twice as much may be there");
        engine.write_all(&lines(8)).unwrap();
        bound_to(&log, kept).unwrap();
        assert_eq!(first(&log).unwrap(), 5 * HOLE_STEP);
        let found = log.metadata().unwrap();
        assert_eq!(found.size(), 9 * HOLE_STEP);
        assert!(found.blocks() * BLOCK_BYTES <= kept + HOLE_STEP);
        let mut there = [0];
        log.read_exact_at(&mut there, 5 * HOLE_STEP).unwrap();
        assert_eq!(there, [b'f']);
    }
}
