//! Follows InnoDB's redo log from its last checkpoint, as crash recovery does.
//!
//! MariaDB's layout is that of 10.8 and later (`log0log.h`, `log0recv.cc`). MySQL's is that of 8.0.30 and later (`log0constants.h`).

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::RecoverableLogEnd;
use crate::checkpoint_loss_check::absent_as_none;
use crate::recoverable_log_end::{big_endian, ends_with_checksum};

/// How far beyond a bad record intact ones are looked for.
const HOLE_BYTES_MAX: u64 = 256 << 10;
const CHUNK_BYTES: u64 = 1 << 20;

/// Scans the redo log in a data folder. None if it has another layout, or no readable checkpoint: the server then judges it. Blocks.
///
/// # Errors
/// If a file cannot be read.
pub fn scan_redo(data: &Path) -> io::Result<Option<RecoverableLogEnd>> {
    let folder = data.join("#innodb_redo");
    if folder.is_dir() {
        return scan_mysql(&folder);
    }
    match File::open(data.join("ib_logfile0")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => scan_mariadb(file?),
    }
}

/// A file that is read in chunks.
struct RedoLogFileReader {
    file: File,
    bytes: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
}

impl RedoLogFileReader {
    fn new(file: File) -> io::Result<RedoLogFileReader> {
        Ok(RedoLogFileReader {
            bytes: file.metadata()?.len(),
            file,
            chunk: Vec::new(),
            chunk_at: 0,
        })
    }

    /// Some bytes from an offset on, up to a chunk's end; none at the end of the file.
    fn from(&mut self, at: u64) -> io::Result<&[u8]> {
        if !(self.chunk_at..self.chunk_at + self.chunk.len() as u64).contains(&at) {
            self.chunk_at = at - at % CHUNK_BYTES;
            let bytes = self.bytes.saturating_sub(self.chunk_at).min(CHUNK_BYTES);
            self.chunk.resize(bytes as usize, 0);
            self.file.read_exact_at(&mut self.chunk, self.chunk_at)?;
        }
        let from = (at - self.chunk_at) as usize;
        Ok(self.chunk.get(from..).unwrap_or_default())
    }

    /// An aligned block that ends with its checksum.
    fn intact(&mut self, at: u64, bytes: usize) -> io::Result<Option<&[u8]>> {
        let block = self.from(at)?.get(..bytes);
        Ok(block.filter(|block| ends_with_checksum(block)))
    }
}

/// MariaDB's one file: a header, and a ring of mini-transactions that each end with a sequence bit and a checksum.
struct MariadbRedoRing {
    file: RedoLogFileReader,
    first_lsn: u64,
    capacity: u64,
}

const RING_AT: u64 = 12_288;
const WRITE_BYTES_MAX: u64 = 4_096;

fn scan_mariadb(file: File) -> io::Result<Option<RecoverableLogEnd>> {
    let mut file = RedoLogFileReader::new(file)?;
    let header = file.intact(0, 512)?.filter(|it| it.starts_with(b"Phys"));
    let Some(first_lsn) = header.map(|header| big_endian(&header[8..16])) else {
        return Ok(None);
    };
    let mut checkpoint = None;
    for at in [4_096, 8_192] {
        checkpoint = checkpoint.max(file.intact(at, 64)?.map(|block| big_endian(&block[..8])));
    }
    let capacity = file.bytes.saturating_sub(RING_AT);
    let Some(mut end) = checkpoint.filter(|lsn| *lsn >= first_lsn && capacity > 0) else {
        return Ok(None);
    };
    let mut ring = MariadbRedoRing {
        file,
        first_lsn,
        capacity,
    };
    while let Some(next) = ring.transaction(end, u64::MAX)? {
        end = next;
    }
    // The server writes whole blocks, and the rest of the last one has earlier records from its buffer, which are intact.
    let next_block = end + WRITE_BYTES_MAX - (end - first_lsn) % capacity % WRITE_BYTES_MAX;
    let mut has_hole = false;
    for lsn in next_block..end + HOLE_BYTES_MAX.min(capacity) {
        if let Some(next) = ring.transaction(lsn, 64)?
            && ring.transaction(next, u64::MAX)?.is_some()
        {
            has_hole = true;
            break;
        }
    }
    Ok(Some(RecoverableLogEnd { end, has_hole }))
}

impl MariadbRedoRing {
    fn from(&mut self, lsn: u64) -> io::Result<&[u8]> {
        self.file
            .from(RING_AT + (lsn - self.first_lsn) % self.capacity)
    }

    fn number(&mut self, lsn: u64, bytes: u64) -> io::Result<u64> {
        (lsn..lsn + bytes).try_fold(0, |number, lsn| {
            Ok(number << 8 | u64::from(self.from(lsn)?[0]))
        })
    }

    /// The end of the intact mini-transaction at `start`, if it has at most `records_max` records.
    fn transaction(&mut self, start: u64, records_max: u64) -> io::Result<Option<u64>> {
        let (mut lsn, mut records) = (start, 0);
        let sequence = loop {
            let first = self.number(lsn, 1)?;
            if first <= 1 {
                break first;
            }
            // The low bits are the length of the rest. If zero, a variable-length integer has the length beyond 15.
            lsn += 1 + match (first & 15, self.number(lsn + 1, 1)?) {
                (0, short @ ..0x80) => 15 + short,
                (0, ..0xC0) => 15 + 0x80 + (self.number(lsn + 1, 2)? & 0x3FFF),
                (0, ..0xE0) => 15 + 0x4080 + (self.number(lsn + 1, 3)? & 0x1F_FFFF),
                (0, _) => return Ok(None),
                (bytes, _) => bytes,
            };
            records += 1;
            // No record is longer than the largest page and its header.
            if records > records_max || lsn - start > self.capacity.min(records * 66_000) {
                return Ok(None);
            }
        };
        let lap = (lsn - self.first_lsn) / self.capacity;
        if records == 0 || sequence == lap % 2 {
            return Ok(None);
        }
        let (mut at, mut sum) = (start, 0);
        while at < lsn {
            let part = self.from(at)?;
            let part = &part[..part.len().min((lsn - at) as usize)];
            sum = crc32c::crc32c_append(sum, part);
            at += part.len() as u64;
        }
        Ok((self.number(lsn + 1, 4)? == u64::from(sum)).then_some(lsn + 5))
    }
}

const BLOCK_BYTES: u64 = 512;
const BLOCKS_AT: u64 = 2_048;

/// The LSN of MySQL's last checkpoint; none for MariaDB. Blocks.
pub(crate) fn mysql_checkpoint(data: &Path) -> io::Result<Option<u64>> {
    // A running server renames these files.
    let read = absent_as_none(read_headers(&data.join("#innodb_redo")))?;
    Ok(read.and_then(|(_, checkpoint)| checkpoint))
}

/// MySQL's redo files, each with its first LSN.
type RedoFiles = Vec<(u64, RedoLogFileReader)>;

/// Also returns the last checkpoint.
fn read_headers(folder: &Path) -> io::Result<(RedoFiles, Option<u64>)> {
    const FORMAT: u64 = 6;
    let (mut files, mut checkpoint) = (Vec::new(), None);
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with("_tmp") {
            continue;
        }
        let mut file = RedoLogFileReader::new(File::open(&path)?)?;
        let header = file.intact(0, 512)?;
        let Some(header) = header.filter(|header| big_endian(&header[..4]) == FORMAT) else {
            continue;
        };
        let first_lsn = big_endian(&header[8..16]);
        for at in [512, 1_536] {
            let block = file.intact(at, 512)?;
            checkpoint = checkpoint.max(block.map(|block| big_endian(&block[8..16])));
        }
        files.push((first_lsn, file));
    }
    Ok((files, checkpoint.filter(|lsn| *lsn > 0)))
}

/// MySQL's files: each has a header, and blocks that carry their number, their used length and a checksum.
fn scan_mysql(folder: &Path) -> io::Result<Option<RecoverableLogEnd>> {
    let (mut files, Some(checkpoint)) = read_headers(folder)? else {
        return Ok(None);
    };
    // The used bytes of the intact block that begins at an LSN.
    let mut used = |lsn: u64| -> io::Result<Option<u64>> {
        let holds = |(first, file): &&mut (u64, RedoLogFileReader)| {
            (*first..first + file.bytes.saturating_sub(BLOCKS_AT)).contains(&lsn)
        };
        let Some((first, file)) = files.iter_mut().find(holds) else {
            return Ok(None);
        };
        let number = (lsn / BLOCK_BYTES) % (1 << 30) + 1;
        let block = file.intact(BLOCKS_AT + lsn - *first, 512)?;
        let block = block.filter(|block| big_endian(&block[..4]) & 0x7FFF_FFFF == number);
        Ok(block.map(|block| big_endian(&block[4..6]) & 0x7FFF))
    };
    let mut block = checkpoint - checkpoint % BLOCK_BYTES;
    let last = loop {
        match used(block)? {
            Some(BLOCK_BYTES) => block += BLOCK_BYTES,
            last => break last,
        }
    };
    let mut has_hole = false;
    for later in (block..block + HOLE_BYTES_MAX).step_by(512).skip(1) {
        has_hole |= last.is_none() && used(later)?.is_some();
    }
    // At a block's boundary, the server reports the position after the next header.
    let end = block + last.unwrap_or(0).max(12);
    Ok(Some(RecoverableLogEnd { end, has_hole }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_checksum(mut block: Vec<u8>, bytes: usize) -> Vec<u8> {
        block.resize(bytes - 4, 0);
        block.extend(crc32c::crc32c(&block).to_be_bytes());
        block
    }

    fn scan(name: &str, file: &[u8]) -> Option<(u64, bool)> {
        let data = tempfile::tempdir().unwrap();
        let path = data.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, file).unwrap();
        let scan = scan_redo(data.path()).unwrap();
        scan.map(|scan| (scan.end, scan.has_hole))
    }

    /// A ring of 8,200 bytes whose checkpoint is at 9,170, with mini-transactions of 10 bytes: three in this lap, and more in the next.
    fn ring(in_next_lap: usize) -> Vec<u8> {
        let mut file = with_checksum([*b"Phys\0\0\0\0", 1_000_u64.to_be_bytes()].concat(), 512);
        file.resize(4_096, 0);
        file.extend(with_checksum(9_170_u64.to_be_bytes().into(), 64));
        file.resize(12_288 + 8_200, 0);
        let next_lap = (0..in_next_lap).map(|number| (number * 10, 0));
        for (at, sequence) in [(8_170, 1), (8_180, 1), (8_190, 1)]
            .into_iter()
            .chain(next_lap)
        {
            let record = [0x34, 1, 2, 3, 4];
            let sum = crc32c::crc32c(&record).to_be_bytes();
            file[12_288 + at..][..10].copy_from_slice(&[&record[..], &[sequence], &sum].concat());
        }
        file
    }

    #[test]
    fn mariadbs_log_is_followed_round_its_ring_up_to_a_bad_byte() {
        let mut file = ring(500);
        assert_eq!(scan("ib_logfile0", &file).map(|it| it.0), Some(14_200));
        file[12_288 + 13] ^= 0xFF;
        assert_eq!(scan("ib_logfile0", &file), Some((9_210, true)));
        file[0] = b'X';
        assert_eq!(scan("ib_logfile0", &file), None);
    }

    #[test]
    fn records_in_the_rest_of_mariadbs_last_block_are_no_hole() {
        let mut file = ring(400);
        file[12_288 + 10] = 0;
        assert_eq!(scan("ib_logfile0", &file), Some((9_210, false)));
    }

    #[test]
    fn mysqls_log_is_followed_block_by_block() {
        const NAME: &str = "#innodb_redo/#ib_redo7";
        let header = [[0, 0, 0, 6, 0, 0, 0, 0], 8_192_u64.to_be_bytes()];
        let mut file = with_checksum(header.concat(), 512);
        let checkpoint = [[0; 8], 8_300_u64.to_be_bytes()];
        file.extend(with_checksum(checkpoint.concat(), 512));
        file.resize(2_048, 0);
        for (number, used) in [(17_u32, 512_u16), (18, 512), (19, 100)] {
            let header = [&number.to_be_bytes()[..], &used.to_be_bytes()].concat();
            file.extend(with_checksum(header, 512));
        }
        assert_eq!(scan(NAME, &file), Some((9_316, false)));
        file[2_048 + 600] ^= 0xFF;
        assert_eq!(scan(NAME, &file), Some((8_716, true)));
    }
}
