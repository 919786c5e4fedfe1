//! The batches of a journal, as fjall 3 writes them.
//!
//! ```text
//! batch  1 [items 4] [sequence number 8]  item…  3 [xxh3 of the items 8] "FJL" 3
//! item   2 [kind 1] [compression 1] [keyspace 8] [key length 2] [length 4] [stored length 4] [key] [value]
//! or     4 [keyspace 8]
//! ```

use std::fs::File;
use std::io::{self, BufReader, Read, Seek};

use xxhash_rust::xxh3::Xxh3;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const TRAILER: [u8; 4] = [b'F', b'J', b'L', 3];

/// Bytes of the header of an item in fjall's journal, between its tag byte and its key.
const ITEM_HEADER_BYTES: usize = 20;
/// The size of a batch's header in fjall's journal, which precedes the batch's first item.
const START_BYTES: usize = 13;

/// The read buffer size for a journal.
pub(crate) const BUFFER_BYTES: usize = 256 << 10;

/// The largest plausible difference between two batch sequence numbers in one fjall journal.
const SEQNOS_MAX: u64 = 1 << 32;

/// The result of parsing at a batch boundary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BatchParseResult {
    /// A batch with a valid checksum.
    Batch { seqno: u64, bytes: u64 },
    /// No complete journal batch is here. Holds the sequence number if a torn batch begins here.
    Nothing { seqno: Option<u64> },
}

/// Reports the offset and sequence number of each complete batch. Returns the end of the last one, and the sequence number of a
/// following torn batch, if readable.
///
/// # Errors
/// When the journal cannot be read.
pub(crate) fn complete_batches(
    journal: &File,
    mut each: impl FnMut(u64, u64),
) -> io::Result<(u64, Option<u64>)> {
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, journal);
    reader.rewind()?;
    let mut at = 0;
    loop {
        match read_batch(&mut reader)? {
            BatchParseResult::Batch { seqno, bytes } => {
                each(at, seqno);
                at += bytes;
            }
            BatchParseResult::Nothing { seqno } => return Ok((at, seqno)),
        }
    }
}

/// Reads one batch.
///
/// # Errors
/// When the journal cannot be read. Reaching its end is not an error.
fn read_batch(journal: &mut impl Read) -> io::Result<BatchParseResult> {
    let mut start = [0; START_BYTES];
    if !fill(journal, &mut start)? || start == [0; START_BYTES] {
        return Ok(BatchParseResult::Nothing { seqno: None });
    }
    let items = u32::from_le_bytes([start[1], start[2], start[3], start[4]]);
    let seqno = number(&start[5..]);
    let torn = Ok(BatchParseResult::Nothing { seqno: Some(seqno) });
    if start[0] != START {
        return torn;
    }
    let mut bytes = START_BYTES as u64;
    let mut sum = Xxh3::new();
    let mut item = Vec::new();
    for _ in 0..items {
        if !read_item(journal, &mut item)? {
            return torn;
        }
        sum.update(&item);
        bytes += item.len() as u64;
    }
    let mut end = [0; 13];
    let is_complete = fill(journal, &mut end)?
        && end[0] == END
        && number(&end[1..]) == sum.digest()
        && end[9..] == TRAILER;
    if !is_complete {
        return torn;
    }
    bytes += end.len() as u64;
    Ok(BatchParseResult::Batch { seqno, bytes })
}

/// Reads the raw bytes of the next item of a journal batch into `item`. Returns false if no complete item follows.
fn read_item(journal: &mut impl Read, item: &mut Vec<u8>) -> io::Result<bool> {
    item.clear();
    if !extend(journal, item, 1)? {
        return Ok(false);
    }
    match item[0] {
        CLEAR => extend(journal, item, 8),
        ITEM => {
            if !extend(journal, item, ITEM_HEADER_BYTES as u64)? {
                return Ok(false);
            }
            let key = u16::from_le_bytes([item[11], item[12]]);
            let value = u32::from_le_bytes([item[17], item[18], item[19], item[20]]);
            extend(journal, item, u64::from(key) + u64::from(value))
        }
        _ => Ok(false),
    }
}

/// Reads `bytes` more bytes of a journal item; false if the journal ends first. A corrupt length cannot allocate more than the
/// journal has.
fn extend(journal: &mut impl Read, item: &mut Vec<u8>, bytes: u64) -> io::Result<bool> {
    Ok(journal.by_ref().take(bytes).read_to_end(item)? as u64 == bytes)
}

fn fill(journal: &mut impl Read, bytes: &mut [u8]) -> io::Result<bool> {
    match journal.read_exact(bytes) {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(e) => Err(e),
    }
}

fn number(bytes: &[u8]) -> u64 {
    let first = bytes.first_chunk().expect("eight bytes were read");
    u64::from_le_bytes(*first)
}

/// Scans `bytes` for complete batches at any offset, and returns their lowest sequence number above `after`.
pub(crate) fn first_batch_in(bytes: &[u8], after: u64) -> Option<u64> {
    let mut lowest: Option<u64> = None;
    let mut at = 0;
    while at + START_BYTES <= bytes.len() {
        let rest = &bytes[at..];
        at += 1;
        let seqno = number(&rest[5..]);
        // An implausible sequence number rules out most false matches.
        if rest[0] != START || !(after..after.saturating_add(SEQNOS_MAX)).contains(&seqno) {
            continue;
        }
        let found = read_batch(&mut &*rest).expect("memory can be read");
        if let BatchParseResult::Batch { seqno, bytes } = found {
            lowest = Some(lowest.map_or(seqno, |lowest| lowest.min(seqno)));
            at += usize::try_from(bytes).expect("it lies in memory") - 1;
        }
    }
    lowest
}
