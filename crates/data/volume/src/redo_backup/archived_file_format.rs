//! The format of an archived redo log file.
//!
//! ```text
//! "QRTREDOL" [version 4] [bytes of a page 4] [pages of a group 8] [number 8] [after 8] [bytes 4] [volume]
//! [1] [bytes 4] [record]             each record, in the order of the log
//! [2] [LSN 8] [milliseconds 8]       a time mark: all earlier records were complete then
//! [0] [records 8] [end 8] [xxh3 8]   the end: how many records, the last moment's LSN, the sum over all before it
//! ```
//!
//! Numbers are little-endian. The last entry is a timestamp, so every record in a file has a completion time.

use std::io::{self, Read, Write};

use bytes::Bytes;
use quorate_base::UnixMillis;
use xxhash_rust::xxh3::Xxh3;

use crate::protocol::{Lsn, RedoRecord, VolumeId};
use crate::segment_rpc::LsnTimestamp;
use crate::store::{get_record, put_record};

const MAGIC: &[u8; 8] = b"QRTREDOL";
const PLAIN_VERSION: u32 = 1;
/// A file of this version may have compressed records.
const COMPRESSED_VERSION: u32 = 2;
const END: u8 = 0;
const RECORD: u8 = 1;
const TIME_MARK: u8 = 2;
/// Maximum size of an encoded record. The worst case changes every second byte of the largest page, at nine bytes for each span.
const RECORD_BYTES_MAX: u32 = 1 << 20;
/// Maximum length of a volume's id, in bytes.
const VOLUME_BYTES_MAX: u32 = 1 << 10;

/// Why an archived redo log file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ArchivedRedoFileError {
    /// The file cannot be read or written.
    #[error("a file of the log: {0}")]
    Io(#[from] io::Error),
    /// The archived redo log file is corrupt.
    #[error("a file of the log is damaged: {0}")]
    Damaged(&'static str),
    /// The file has a newer, unknown format version.
    #[error("a file of the log has the unknown version {0}")]
    Version(u32),
}

/// The header of an archived redo log file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedRedoFileHeader {
    /// The volume that the log belongs to.
    pub volume: VolumeId,
    /// Bytes of a page.
    pub page_bytes: u32,
    /// The number of pages in one of the volume's protection groups.
    pub pages_per_group: u64,
    /// The file's sequence number in the archived log.
    pub number: u64,
    /// The file holds the log records after this LSN.
    pub after: Lsn,
    /// Whether records stay compressed. Otherwise the file has version 1, which older nodes read.
    pub compresses: bool,
}

/// An entry of an archived redo log file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArchivedRedoEntry {
    /// The next record of the log.
    Record(RedoRecord),
    /// A timestamp by which all preceding records of the log were durable.
    TimeMark(LsnTimestamp),
}

/// Writes an archived redo log file.
pub struct ArchivedRedoFileWriter<W> {
    out: W,
    compresses: bool,
    sum: Xxh3,
    bytes: u64,
    records: u64,
    last: Lsn,
    time_mark: Option<LsnTimestamp>,
}

impl<W: Write> ArchivedRedoFileWriter<W> {
    /// Writes the header of an archived redo log file.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn new(
        out: W,
        header: &ArchivedRedoFileHeader,
    ) -> Result<ArchivedRedoFileWriter<W>, ArchivedRedoFileError> {
        let mut file = ArchivedRedoFileWriter {
            out,
            compresses: header.compresses,
            sum: Xxh3::new(),
            bytes: 0,
            records: 0,
            last: header.after,
            time_mark: None,
        };
        let volume = header.volume.0.as_bytes();
        let volume_bytes = u32::try_from(volume.len()).expect("names are short");
        file.add(MAGIC)?;
        let version = if header.compresses {
            COMPRESSED_VERSION
        } else {
            PLAIN_VERSION
        };
        file.add(&version.to_le_bytes())?;
        file.add(&header.page_bytes.to_le_bytes())?;
        file.add(&header.pages_per_group.to_le_bytes())?;
        file.add(&header.number.to_le_bytes())?;
        file.add(&header.after.0.to_le_bytes())?;
        file.add(&volume_bytes.to_le_bytes())?;
        file.add(volume)?;
        Ok(file)
    }

    fn add(&mut self, bytes: &[u8]) -> Result<(), ArchivedRedoFileError> {
        self.sum.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(self.out.write_all(bytes)?)
    }

    /// Appends the log's next record or timestamp to the file.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn put(&mut self, entry: &ArchivedRedoEntry) -> Result<(), ArchivedRedoFileError> {
        match entry {
            ArchivedRedoEntry::Record(record) => {
                assert!(record.header.lsn > self.last, "records rise");
                let mut bytes = Vec::new();
                if self.compresses {
                    put_record(&mut bytes, record);
                } else {
                    put_record(&mut bytes, &plain(record.clone())?);
                }
                let length = u32::try_from(bytes.len()).expect("records are small");
                self.add(&[RECORD])?;
                self.add(&length.to_le_bytes())?;
                self.add(&bytes)?;
                self.records += 1;
                self.last = record.header.lsn;
            }
            ArchivedRedoEntry::TimeMark(time_mark) => {
                assert_eq!(
                    time_mark.lsn, self.last,
                    "a time mark follows complete records"
                );
                self.add(&[TIME_MARK])?;
                self.add(&time_mark.lsn.0.to_le_bytes())?;
                self.add(&time_mark.at.0.to_le_bytes())?;
                self.time_mark = Some(*time_mark);
            }
        }
        Ok(())
    }

    /// The number of bytes written to the file so far.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of log records written to the file so far.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.records
    }

    /// The last timestamp, if no record follows it. Only then may the file end.
    #[must_use]
    pub fn end(&self) -> Option<LsnTimestamp> {
        self.time_mark
            .filter(|time_mark| time_mark.lsn == self.last)
    }

    /// Writes the file's trailer, and returns the underlying writer for the caller to sync.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn finish(mut self) -> Result<W, ArchivedRedoFileError> {
        let end = self.end().expect("a file ends with a time mark");
        self.add(&[END])?;
        self.add(&self.records.to_le_bytes())?;
        self.add(&end.lsn.0.to_le_bytes())?;
        let sum = self.sum.digest();
        self.out.write_all(&sum.to_le_bytes())?;
        self.out.flush()?;
        Ok(self.out)
    }
}

fn plain(record: RedoRecord) -> Result<RedoRecord, ArchivedRedoFileError> {
    let change = record.change.plain();
    let change = change.ok_or(ArchivedRedoFileError::Damaged(
        "a record cannot be decompressed",
    ))?;
    Ok(RedoRecord { change, ..record })
}

/// Reads an archived redo log file. It returns no compressed records.
pub struct RedoFileReader<R> {
    from: R,
    sum: Xxh3,
    header: ArchivedRedoFileHeader,
    records: u64,
    last: Lsn,
    time_mark: Option<LsnTimestamp>,
    ended: bool,
}

impl<R: Read> RedoFileReader<R> {
    /// Reads the header of an archived redo log file.
    ///
    /// # Errors
    /// When the input is not such a file, or has a newer format version.
    pub fn new(from: R) -> Result<RedoFileReader<R>, ArchivedRedoFileError> {
        let mut file = RedoFileReader {
            from,
            sum: Xxh3::new(),
            header: ArchivedRedoFileHeader {
                volume: VolumeId(String::new()),
                page_bytes: 0,
                pages_per_group: 0,
                number: 0,
                after: Lsn(0),
                compresses: false,
            },
            records: 0,
            last: Lsn(0),
            time_mark: None,
            ended: false,
        };
        if file.take::<8>()? != *MAGIC {
            return Err(ArchivedRedoFileError::Damaged("its header is invalid"));
        }
        let version = u32::from_le_bytes(file.take()?);
        file.header.compresses = match version {
            PLAIN_VERSION => false,
            COMPRESSED_VERSION => true,
            _ => return Err(ArchivedRedoFileError::Version(version)),
        };
        file.header.page_bytes = u32::from_le_bytes(file.take()?);
        file.header.pages_per_group = u64::from_le_bytes(file.take()?);
        file.header.number = u64::from_le_bytes(file.take()?);
        file.header.after = Lsn(u64::from_le_bytes(file.take()?));
        let volume = file.take_many(VOLUME_BYTES_MAX)?;
        let volume = String::from_utf8(volume);
        let volume =
            volume.map_err(|_| ArchivedRedoFileError::Damaged("its volume has no name"))?;
        file.header.volume = VolumeId(volume);
        file.last = file.header.after;
        Ok(file)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], ArchivedRedoFileError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn take_many(&mut self, max: u32) -> Result<Vec<u8>, ArchivedRedoFileError> {
        let length = u32::from_le_bytes(self.take()?);
        if length > max {
            return Err(ArchivedRedoFileError::Damaged("a field is too long"));
        }
        let mut bytes = vec![0; length as usize];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), ArchivedRedoFileError> {
        match self.from.read_exact(bytes) {
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                Err(ArchivedRedoFileError::Damaged("it ends too early"))
            }
            other => {
                other?;
                self.sum.update(bytes);
                Ok(())
            }
        }
    }

    /// The file's header.
    #[must_use]
    pub fn header(&self) -> &ArchivedRedoFileHeader {
        &self.header
    }

    /// The next entry; none at the end. Entries are verified only once the end is reached.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn next_entry(&mut self) -> Result<Option<ArchivedRedoEntry>, ArchivedRedoFileError> {
        if self.ended {
            return Ok(None);
        }
        match self.take::<1>()?[0] {
            RECORD => {
                let bytes = self.take_many(RECORD_BYTES_MAX)?;
                let record = get_record(Bytes::from(bytes));
                let record =
                    record.ok_or(ArchivedRedoFileError::Damaged("a record cannot be read"))?;
                if record.header.lsn <= self.last {
                    return Err(ArchivedRedoFileError::Damaged(
                        "its records are not in ascending order",
                    ));
                }
                self.last = record.header.lsn;
                self.records += 1;
                Ok(Some(ArchivedRedoEntry::Record(plain(record)?)))
            }
            TIME_MARK => {
                let lsn = Lsn(u64::from_le_bytes(self.take()?));
                let at = UnixMillis(u64::from_le_bytes(self.take()?));
                if lsn != self.last || self.time_mark.is_some_and(|before| before.at > at) {
                    return Err(ArchivedRedoFileError::Damaged(
                        "a time mark is out of order",
                    ));
                }
                let time_mark = LsnTimestamp { lsn, at };
                self.time_mark = Some(time_mark);
                Ok(Some(ArchivedRedoEntry::TimeMark(time_mark)))
            }
            END => self.end().map(|()| None),
            _ => Err(ArchivedRedoFileError::Damaged("it has an unknown entry")),
        }
    }

    fn end(&mut self) -> Result<(), ArchivedRedoFileError> {
        let records = u64::from_le_bytes(self.take()?);
        let end = Lsn(u64::from_le_bytes(self.take()?));
        let sum = self.sum.digest();
        if u64::from_le_bytes(self.take()?) != sum {
            return Err(ArchivedRedoFileError::Damaged(
                "its checksum does not match",
            ));
        }
        let reported = self.time_mark.map(|time_mark| time_mark.lsn);
        if records != self.records || end != self.last || reported != Some(end) {
            return Err(ArchivedRedoFileError::Damaged(
                "its content does not match its trailer",
            ));
        }
        let mut more = [0; 1];
        if self.from.read(&mut more)? != 0 {
            return Err(ArchivedRedoFileError::Damaged("it has data after its end"));
        }
        self.ended = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{ChangedByteRange, PageChange, PageId, RedoRecordHeader, VolumeEpoch};

    fn header() -> ArchivedRedoFileHeader {
        ArchivedRedoFileHeader {
            compresses: false,
            volume: VolumeId(String::from("cluster-TEST")),
            page_bytes: 8_192,
            pages_per_group: 64,
            number: 7,
            after: Lsn(10),
        }
    }

    fn record(lsn: u64, change: PageChange) -> ArchivedRedoEntry {
        ArchivedRedoEntry::Record(RedoRecord {
            header: RedoRecordHeader {
                lsn: Lsn(lsn),
                previous: Lsn(lsn - 1),
                epoch: VolumeEpoch(1),
                consistency_point: true,
            },
            page: PageId(lsn),
            change,
        })
    }

    fn time_mark(lsn: u64, at: u64) -> ArchivedRedoEntry {
        ArchivedRedoEntry::TimeMark(LsnTimestamp {
            lsn: Lsn(lsn),
            at: UnixMillis(at),
        })
    }

    fn entries() -> Vec<ArchivedRedoEntry> {
        let span = ChangedByteRange {
            offset: 3,
            bytes: Bytes::from_static(b"abc"),
        };
        vec![
            time_mark(10, 500),
            record(11, PageChange::Spans(vec![span])),
            record(12, PageChange::Image(Bytes::from_static(b"page"))),
            time_mark(12, 1_000),
            record(113, PageChange::Discard),
            record(114, PageChange::Mark),
            time_mark(114, 1_250),
        ]
    }

    fn written(entries: &[ArchivedRedoEntry]) -> Vec<u8> {
        let mut file = ArchivedRedoFileWriter::new(Vec::new(), &header()).unwrap();
        for entry in entries {
            file.put(entry).unwrap();
        }
        file.finish().unwrap()
    }

    fn read(bytes: &[u8]) -> Result<Vec<ArchivedRedoEntry>, ArchivedRedoFileError> {
        let mut file = RedoFileReader::new(bytes)?;
        assert_eq!(file.header(), &header());
        let mut entries = Vec::new();
        while let Some(entry) = file.next_entry()? {
            entries.push(entry);
        }
        assert_eq!(file.next_entry()?, None);
        Ok(entries)
    }

    #[test]
    fn a_record_stays_compressed_only_in_a_file_of_version_2() {
        let change = PageChange::Image(Bytes::from(vec![7; 4_000]));
        let entry = |change| {
            let header = RedoRecordHeader {
                lsn: Lsn(99),
                previous: Lsn(0),
                epoch: VolumeEpoch(1),
                consistency_point: true,
            };
            ArchivedRedoEntry::Record(RedoRecord {
                header,
                page: PageId(0),
                change,
            })
        };
        for (compresses, version) in [(false, 1), (true, 2)] {
            let mut bytes = Vec::new();
            let header = ArchivedRedoFileHeader {
                compresses,
                after: Lsn(0),
                ..header()
            };
            ArchivedRedoFileWriter::new(&mut bytes, &header)
                .unwrap()
                .put(&entry(change.clone().compressed()))
                .unwrap();
            assert_eq!((bytes[8], bytes.len() < 4_000), (version, compresses));
            assert_eq!(
                RedoFileReader::new(&bytes[..])
                    .unwrap()
                    .next_entry()
                    .unwrap(),
                Some(entry(change.clone()))
            );
        }
    }

    #[test]
    fn what_was_written_is_read() {
        assert_eq!(read(&written(&entries())).unwrap(), entries());
        let idle = [time_mark(10, 500)];
        assert_eq!(read(&written(&idle)).unwrap(), idle);
    }

    /// Existing archives must stay readable.
    #[test]
    fn version_1_is_written_and_read() {
        let mut wanted = b"QRTREDOL\x01\0\0\0\0\x20\0\0\x40\0\0\0\0\0\0\0".to_vec();
        wanted.extend(b"\x07\0\0\0\0\0\0\0\x0a\0\0\0\0\0\0\0\x0c\0\0\0cluster-TEST");
        wanted.extend(b"\x01\x22\0\0\0\x0b\0\0\0\0\0\0\0\x0a\0\0\0\0\0\0\0");
        wanted.extend(b"\x01\0\0\0\0\0\0\0\x01\x0b\0\0\0\0\0\0\0\x03");
        wanted.extend(b"\x02\x0b\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0");
        wanted.extend(b"\0\x01\0\0\0\0\0\0\0\x0b\0\0\0\0\0\0\0");
        let bytes = written(&[record(11, PageChange::Discard), time_mark(11, 9)]);
        assert_eq!(bytes[..wanted.len()], wanted);
        let sum = u64::from_le_bytes(bytes[wanted.len()..].try_into().unwrap());
        assert_eq!(sum, xxhash_rust::xxh3::xxh3_64(&wanted));
    }

    #[test]
    fn a_changed_cut_or_lengthened_file_is_found() {
        let intact = written(&entries());
        let all = |bytes: &[u8]| -> Result<(), ArchivedRedoFileError> {
            let mut file = RedoFileReader::new(bytes)?;
            while file.next_entry()?.is_some() {}
            Ok(())
        };
        for at in 0..intact.len() {
            for bit in 0..8 {
                let mut changed = intact.clone();
                changed[at] ^= 1 << bit;
                assert!(all(&changed).is_err(), "byte {at} bit {bit}");
            }
            assert!(all(&intact[..at]).is_err(), "cut at {at}");
        }
        assert!(all(&[&intact[..], &[0]].concat()).is_err());
    }
}
