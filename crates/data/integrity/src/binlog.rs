//! Verifies the events of a binary log of MySQL or MariaDB by their CRC-32.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

const MAGIC_BYTES: u64 = 4;
const HEADER_BYTES: usize = 19;
const LENGTH_AT: usize = 9;
const FLAGS_AT: usize = 17;
const IN_USE: u8 = 1;

/// The offset of the first event whose checksum is wrong, in a file that its server has not closed. Crash recovery would cut the file
/// there. An event that the end of the file cuts short is not reported, as a crash leaves such events. Blocks.
///
/// # Errors
/// If the file cannot be read.
pub fn first_bad_event(path: &Path) -> io::Result<Option<u64>> {
    let file = File::open(path)?;
    let mut flags = [0];
    file.read_at(&mut flags, MAGIC_BYTES + FLAGS_AT as u64)?;
    if flags[0] & IN_USE == 0 {
        return Ok(None);
    }
    first_bad_event_in(path, 0..file.metadata()?.len(), true)
}

/// Likewise in a range that begins with an event, of any file. Its end may be torn only if `may_be_torn`. Blocks.
///
/// # Errors
/// If the file cannot be read.
pub fn first_bad_event_in(
    path: &Path,
    range: Range<u64>,
    may_be_torn: bool,
) -> io::Result<Option<u64>> {
    let (mut at, bytes) = (range.start.max(MAGIC_BYTES), range.end);
    let mut file = BufReader::with_capacity(1 << 18, File::open(path)?);
    file.seek_relative(at.cast_signed())?;
    while at + HEADER_BYTES as u64 <= bytes {
        let mut header = [0; HEADER_BYTES];
        file.read_exact(&mut header)?;
        if at == MAGIC_BYTES {
            // The first event's checksum was computed without the flag.
            header[FLAGS_AT] &= !IN_USE;
        }
        let length = u64::from(u32::from_le_bytes(
            [0, 1, 2, 3].map(|byte| header[LENGTH_AT + byte]),
        ));
        let Some(body_bytes) = length.checked_sub(HEADER_BYTES as u64 + 4) else {
            // Some file systems leave zeros at the end of a file after a power cut.
            let later = file.bytes().find(|byte| !matches!(byte, Ok(0)));
            return Ok((later.transpose()?.is_some() || !may_be_torn).then_some(at));
        };
        if at + length > bytes {
            return Ok((!may_be_torn).then_some(at));
        }
        let mut sum = crc32fast::Hasher::new();
        sum.update(&header);
        let mut body = (&mut file).take(body_bytes);
        while let part @ [_, ..] = body.fill_buf()? {
            let bytes = part.len();
            sum.update(part);
            body.consume(bytes);
        }
        let mut stored = [0; 4];
        file.read_exact(&mut stored)?;
        if sum.finalize() != u32::from_le_bytes(stored) {
            return Ok(Some(at));
        }
        at += length;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An open file with three events of 30 bytes.
    fn log() -> Vec<u8> {
        let mut event = vec![0; 26];
        (event[LENGTH_AT], event[25]) = (30, 7);
        event.extend(crc32fast::hash(&event).to_le_bytes());
        let mut file = [b"\xfebin".to_vec(), event.repeat(3)].concat();
        file[4 + FLAGS_AT] = IN_USE;
        file
    }

    fn check(bytes: &[u8]) -> Option<u64> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        first_bad_event(file.path()).unwrap()
    }

    #[test]
    fn what_a_crash_leaves_is_no_damage() {
        assert_eq!(check(&log()), None);
        assert_eq!(check(&log()[..90]), None);
        assert_eq!(check(&[log(), vec![0; 100]].concat()), None);
    }

    #[test]
    fn a_flipped_byte_and_a_zeroed_event_are_found() {
        let mut flipped = log();
        flipped[58] ^= 0xFF;
        assert_eq!(check(&flipped), Some(34));
        let mut zeroed = log();
        zeroed[34..64].fill(0);
        assert_eq!(check(&zeroed), Some(34));
    }
}
