//! The records of a CSV file, by RFC 4180. Lines may also end with a line feed or a carriage return alone.
//!
//! The `csv` crate reads any text as some records: an open quote takes the rest of the file into one field. An import must
//! instead report that record, and go on with the next line.

use std::collections::VecDeque;
use std::io::{self, BufRead};

/// Maximum size of a quoted field. An item has at most 400 KB, so a longer field means an unclosed quote.
const QUOTED_BYTES_MAX: usize = 4 << 20;

const NOT_CLOSED: &str = "A quote is not closed";
const NOT_ESCAPED: &str =
    "Text follows a closing quote; write a quote inside a field as two quotes";

pub(crate) struct CsvRecord {
    /// The line on which the CSV record begins.
    pub(crate) line: u64,
    /// The CSV record's fields, or why it is malformed.
    pub(crate) fields: Result<Vec<Vec<u8>>, &'static str>,
    /// Whether this CSV record may really be a part of the malformed record before it.
    pub(crate) is_doubtful: bool,
}

pub(crate) struct CsvRecordReader<R> {
    from: R,
    delimiter: u8,
    /// Lines that a malformed record consumed, queued to be parsed again.
    again: VecDeque<Vec<u8>>,
    line: u64,
}

impl<R: BufRead> CsvRecordReader<R> {
    pub(crate) fn new(from: R, delimiter: u8) -> CsvRecordReader<R> {
        CsvRecordReader {
            from,
            delimiter,
            again: VecDeque::new(),
            line: 0,
        }
    }

    /// Reads the next CSV record; none at the file's end.
    pub(crate) fn next(&mut self) -> io::Result<Option<CsvRecord>> {
        let again = self.again.pop_front();
        let is_doubtful = again.is_some();
        let first = again.map_or_else(|| self.read_line(), Ok)?;
        if first.is_empty() {
            return Ok(None);
        }
        self.line += 1;
        let line = self.line;
        let mut record = PartialCsvRecord::new(self.delimiter);
        let mut is_complete = record.take(&first);
        let mut later = VecDeque::new();
        let mut bytes = 0;
        // Extend an unclosed quoted field only with lines that were not read before. So a file full of unclosed quotes is parsed in
        // linear time.
        while is_complete == Ok(false) && self.again.is_empty() && bytes < QUOTED_BYTES_MAX {
            let next = self.read_line()?;
            if next.is_empty() {
                break;
            }
            is_complete = record.take(&next);
            bytes += next.len();
            later.push_back(next);
        }
        let fields = match is_complete {
            Ok(true) => Ok(record.done),
            Err(why) if later.is_empty() => Err(why),
            _ => Err(NOT_CLOSED),
        };
        if fields.is_ok() {
            self.line += later.len() as u64;
        } else {
            self.again.append(&mut later);
        }
        Ok(Some(CsvRecord {
            line,
            fields,
            is_doubtful,
        }))
    }

    /// A line with its ending; empty at the file's end.
    fn read_line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        loop {
            let ahead = self.from.fill_buf()?;
            let end = ahead.iter().position(|byte| matches!(byte, b'\r' | b'\n'));
            let count = end.map_or(ahead.len(), |at| at + 1);
            line.extend(&ahead[..count]);
            self.from.consume(count);
            if end.is_some() || count == 0 {
                break;
            }
        }
        if line.ends_with(b"\r") && self.from.fill_buf()?.starts_with(b"\n") {
            self.from.consume(1);
            line.push(b'\n');
        }
        Ok(line)
    }
}

/// The CSV parser's state within a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CsvFieldState {
    Start,
    Plain,
    Quoted,
    /// Behind a quote that closes the field, unless another one follows.
    Quote,
    Closed,
}

/// A partly parsed CSV record.
struct PartialCsvRecord {
    delimiter: u8,
    done: Vec<Vec<u8>>,
    field: Vec<u8>,
    place: CsvFieldState,
}

impl PartialCsvRecord {
    fn new(delimiter: u8) -> PartialCsvRecord {
        PartialCsvRecord {
            delimiter,
            done: Vec::new(),
            field: Vec::new(),
            place: CsvFieldState::Start,
        }
    }

    /// Parses one line into the CSV record, and returns whether the record ends with it.
    fn take(&mut self, line: &[u8]) -> Result<bool, &'static str> {
        for &byte in line {
            self.place = match (self.place, byte) {
                (CsvFieldState::Quoted, b'"') => CsvFieldState::Quote,
                (CsvFieldState::Quoted, _) | (CsvFieldState::Quote, b'"') => {
                    self.field.push(byte);
                    CsvFieldState::Quoted
                }
                (_, b'\r' | b'\n') => break,
                _ if byte == self.delimiter => {
                    self.done.push(std::mem::take(&mut self.field));
                    CsvFieldState::Start
                }
                (CsvFieldState::Start, b'"') => CsvFieldState::Quoted,
                (CsvFieldState::Start | CsvFieldState::Plain, _) => {
                    self.field.push(byte);
                    CsvFieldState::Plain
                }
                (CsvFieldState::Quote | CsvFieldState::Closed, b' ' | b'\t') => {
                    CsvFieldState::Closed
                }
                (CsvFieldState::Quote | CsvFieldState::Closed, _) => return Err(NOT_ESCAPED),
            };
        }
        if self.place != CsvFieldState::Quoted {
            self.done.push(std::mem::take(&mut self.field));
        }
        Ok(self.place != CsvFieldState::Quoted)
    }
}
