//! Follows PostgreSQL's WAL as crash recovery does: by page addresses, links to the previous record, and checksums.
//!
//! The layouts are those of `xlog_internal.h` and `xlogrecord.h`, which are alike in versions 15 to 18.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::PathBuf;

use crate::{DroppedFileWalSearch, RecoverableLogEnd};

const PAGE_BYTES: u64 = 8_192;
const SHORT_HEADER_BYTES: u64 = 24;
const LONG_HEADER_BYTES: u64 = 40;
const RECORD_HEADER_BYTES: usize = 24;
const CHECKSUM_AT: usize = 20;
const CHUNK_BYTES: u64 = 32 * PAGE_BYTES;
/// The flag of a page that continues a record.
const CONTINUES: u8 = 1;
/// The `info` of the record after which the log goes on in the next segment.
const SWITCH: u8 = 0x40;

/// The segment files of one timeline.
pub struct TimelineWalReader<'a> {
    path_of: &'a dyn Fn(u64) -> PathBuf,
    segment_bytes: u64,
    /// The bytes that were read last, and their position.
    chunk: Vec<u8>,
    chunk_at: Option<u64>,
    search: Option<&'a mut DroppedFileWalSearch>,
}

struct WalRecordBounds {
    at: u64,
    previous: u64,
    /// Where the next record would begin.
    end: u64,
}

impl<'a> TimelineWalReader<'a> {
    /// `path_of` names the file of a segment, by its number.
    pub fn new(path_of: &'a dyn Fn(u64) -> PathBuf, segment_bytes: u64) -> TimelineWalReader<'a> {
        TimelineWalReader {
            path_of,
            segment_bytes,
            chunk: Vec::new(),
            chunk_at: None,
            search: None,
        }
    }

    /// Has the scan hand the intact records to a search, if there is one. It then looks for no hole.
    #[must_use]
    pub fn with_search(
        self,
        search: Option<&'a mut DroppedFileWalSearch>,
    ) -> TimelineWalReader<'a> {
        TimelineWalReader { search, ..self }
    }

    /// Scans from the record at `start`. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read. One that is missing or short only ends the log.
    pub fn scan(&mut self, start: u64) -> io::Result<RecoverableLogEnd> {
        let (mut end, mut last) = (start, None);
        while let Some(record) = self.record(end)? {
            if last.is_some_and(|last| record.previous != last) {
                break;
            }
            (end, last) = (record.end, Some(record.at));
        }
        Ok(RecoverableLogEnd {
            has_hole: self.search.is_none() && self.has_record_beyond(end)?,
            end: reported_end(end),
        })
    }

    /// The position of the first bad record that begins in a range, or earlier in the range's first page. The range may begin inside
    /// a record. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn first_bad_record(&mut self, range: Range<u64>) -> io::Result<Option<u64>> {
        let mut at = range.start - range.start % PAGE_BYTES;
        // Each page says how much is left of a record that began before it.
        while at < range.end {
            let header = if at.is_multiple_of(self.segment_bytes) {
                LONG_HEADER_BYTES
            } else {
                SHORT_HEADER_BYTES
            };
            let Some(page) = self.page(at)? else {
                return Ok((at + header < range.end).then_some(at));
            };
            if native(&page[2..4]) as u8 & CONTINUES == 0 {
                break;
            }
            let taken = (header + native(&page[16..20])).next_multiple_of(8);
            at += taken.min(PAGE_BYTES);
            if taken < PAGE_BYTES {
                break;
            }
        }
        while reported_end(at) < range.end {
            match self.record(at)? {
                Some(record) => at = record.end,
                None => return Ok(Some(at)),
            }
        }
        Ok(None)
    }

    /// Whether the rest of this segment, or the next one, has an intact record that was written after the one at `end`.
    fn has_record_beyond(&mut self, end: u64) -> io::Result<bool> {
        let limit = (end / self.segment_bytes + 2) * self.segment_bytes;
        let mut at = end + 8;
        while at < limit {
            let offset = (at % PAGE_BYTES) as usize;
            let Some(page) = self.page(at - offset as u64)? else {
                at = (at + 1).next_multiple_of(PAGE_BYTES);
                continue;
            };
            // A reused file holds stale records, which link to positions long before.
            let previous = page.get(offset + 8..offset + 16).map(native);
            if previous.is_some_and(|previous| (end..at).contains(&previous))
                && self.record(at)?.is_some()
            {
                return Ok(true);
            }
            at += 8;
        }
        Ok(false)
    }

    /// The record at a position, if it is whole and its checksum is right.
    fn record(&mut self, mut at: u64) -> io::Result<Option<WalRecordBounds>> {
        let segment_bytes = self.segment_bytes;
        let mut header = [0; RECORD_HEADER_BYTES];
        let (mut begins, mut length, mut read, mut sum) = (at, 0, 0, 0);
        let (is_searched, mut kept) = (self.search.is_some(), Vec::new());
        while read == 0 || read < length {
            let start = at - at % PAGE_BYTES;
            let Some(page) = self.page(start)? else {
                return Ok(None);
            };
            if at == start {
                at += match start % segment_bytes {
                    0 => LONG_HEADER_BYTES,
                    _ => SHORT_HEADER_BYTES,
                };
                // A crash cut the record short, and the restarted server wrote a new one here.
                if native(&page[2..4]) as u8 & CONTINUES == 0 {
                    read = 0;
                }
            }
            let rest = &page[(at - start) as usize..];
            if read == 0 {
                (begins, length, sum) = (at, native(&rest[..4]) as usize, 0);
                kept.clear();
                if length < RECORD_HEADER_BYTES {
                    return Ok(None);
                }
            }
            let part = &rest[..rest.len().min(length - read)];
            let unread_header = &mut header[read.min(RECORD_HEADER_BYTES)..];
            let (of_header, body) = part.split_at(unread_header.len().min(part.len()));
            unread_header[..of_header.len()].copy_from_slice(of_header);
            sum = crc32c::crc32c_append(sum, body);
            if is_searched && DroppedFileWalSearch::is_relevant(header[17]) {
                kept.extend_from_slice(body);
            }
            read += part.len();
            at += part.len() as u64;
        }
        let (summed, stored) = header.split_at(CHECKSUM_AT);
        let is_intact = u64::from(crc32c::crc32c_append(sum, summed)) == native(stored);
        if let Some(search) = self.search.as_mut().filter(|_| is_intact) {
            search.take_record(header[17], header[16], &kept);
        }
        let switches = header[16] & 0xF0 == SWITCH && header[17] == 0;
        Ok(is_intact.then(|| WalRecordBounds {
            at: begins,
            previous: native(&header[8..16]),
            end: at.next_multiple_of(if switches { segment_bytes } else { 8 }),
        }))
    }

    /// The page that begins at a position; none if it was never written there.
    fn page(&mut self, start: u64) -> io::Result<Option<&[u8]>> {
        let chunk_at = start - start % CHUNK_BYTES;
        if self.chunk_at != Some(chunk_at) {
            self.chunk.clear();
            self.chunk_at = Some(chunk_at);
            match File::open((self.path_of)(start / self.segment_bytes)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => {
                    let mut file = file?;
                    file.seek(SeekFrom::Start(chunk_at % self.segment_bytes))?;
                    file.take(CHUNK_BYTES).read_to_end(&mut self.chunk)?;
                }
            }
        }
        let from = (start - chunk_at) as usize;
        let page = self.chunk.get(from..from + PAGE_BYTES as usize);
        Ok(page.filter(|page| native(&page[8..16]) == start))
    }
}

/// The furthest position that PostgreSQL reports for a log that ends at `end`. At a page's boundary that is after the next header.
#[must_use]
pub fn reported_end(end: u64) -> u64 {
    end + u64::from(end.is_multiple_of(PAGE_BYTES)) * LONG_HEADER_BYTES
}

/// An integer of two, four or eight bytes, in this machine's byte order.
fn native(bytes: &[u8]) -> u64 {
    match *bytes {
        [a, b] => u16::from_ne_bytes([a, b]).into(),
        [a, b, c, d] => u32::from_ne_bytes([a, b, c, d]).into(),
        _ => bytes.try_into().map_or(0, u64::from_ne_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT_BYTES: u64 = 1 << 20;
    const START: u64 = SEGMENT_BYTES + LONG_HEADER_BYTES;

    /// A segment with records of these lengths, and where each ends.
    fn segment(lengths: &[usize]) -> (Vec<u8>, Vec<u64>) {
        let (mut file, mut ends, mut previous) = (Vec::new(), Vec::new(), 0);
        let position = |file: &Vec<u8>| SEGMENT_BYTES + file.len() as u64;
        for length in lengths {
            let mut record = vec![7; *length];
            record[..4].copy_from_slice(&(*length as u32).to_ne_bytes());
            record[8..16].copy_from_slice(&u64::to_ne_bytes(previous));
            let sum = crc32c::crc32c_append(crc32c::crc32c(&record[24..]), &record[..20]);
            record[20..24].copy_from_slice(&sum.to_ne_bytes());
            for (index, byte) in record.into_iter().enumerate() {
                if position(&file).is_multiple_of(PAGE_BYTES) {
                    let mut header = vec![0; if file.is_empty() { 40 } else { 24 }];
                    header[2..4].copy_from_slice(&u16::from(index > 0).to_ne_bytes());
                    header[8..16].copy_from_slice(&position(&file).to_ne_bytes());
                    header[16..20].copy_from_slice(&((length - index) as u32).to_ne_bytes());
                    file.extend(header);
                }
                if index == 0 {
                    previous = position(&file);
                }
                file.push(byte);
            }
            file.resize(file.len().next_multiple_of(8), 0);
            ends.push(position(&file));
        }
        file.resize(SEGMENT_BYTES as usize, 0);
        (file, ends)
    }

    fn scan(segment: &[u8]) -> (u64, bool) {
        let folder = tempfile::tempdir().unwrap();
        let path_of = |number: u64| folder.path().join(number.to_string());
        std::fs::write(path_of(1), segment).unwrap();
        let scan = TimelineWalReader::new(&path_of, SEGMENT_BYTES)
            .scan(START)
            .unwrap();
        (scan.end, scan.has_hole)
    }

    /// The second record's header lies in two pages, and the third spans three.
    const LENGTHS: [usize; 5] = [8_144, 100, 20_000, 33, 50];

    #[test]
    fn an_intact_log_is_read_to_its_end() {
        let (file, ends) = segment(&LENGTHS);
        assert_eq!(scan(&file), (ends[4], false));
    }

    #[test]
    fn a_bad_byte_ends_the_log_and_only_later_records_make_it_a_hole() {
        let (file, ends) = segment(&LENGTHS);
        for (record, has_hole) in [(1, true), (2, true), (3, true), (4, false)] {
            for at in [ends[record - 1], ends[record] - 8] {
                let mut file = file.clone();
                file[(at - SEGMENT_BYTES) as usize] ^= 0xFF;
                assert_eq!(scan(&file), (ends[record - 1], has_hole), "{record} {at}");
            }
        }
    }

    #[test]
    fn a_range_is_verified_from_any_position() {
        let (mut file, ends) = segment(&LENGTHS);
        let first_bad = |file: &[u8], from| {
            let folder = tempfile::tempdir().unwrap();
            let path_of = |number: u64| folder.path().join(number.to_string());
            std::fs::write(path_of(1), file).unwrap();
            TimelineWalReader::new(&path_of, SEGMENT_BYTES)
                .first_bad_record(from..ends[4])
                .unwrap()
        };
        let starts = [SEGMENT_BYTES, ends[0], ends[1] + 9_000, ends[2]];
        assert_eq!(starts.map(|from| first_bad(&file, from)), [None; 4]);
        file[(ends[3] - 8 - SEGMENT_BYTES) as usize] ^= 1;
        assert_eq!(
            starts.map(|from| first_bad(&file, from)),
            [Some(ends[2]); 4]
        );
    }

    #[test]
    fn a_zeroed_page_is_a_hole_and_a_short_file_is_not() {
        let (mut file, ends) = segment(&LENGTHS);
        assert_eq!(scan(&file[..20_000]), (ends[1], false));
        file[16_384..24_576].fill(0);
        assert_eq!(scan(&file), (ends[1], true));
    }
}
