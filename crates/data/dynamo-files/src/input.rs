//! Decompresses and buffers a file for the item parsers.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read};
use std::rc::Rc;

use flate2::read::MultiGzDecoder;

use quorate_dynamo_lang::{ITEM_BYTES_MAX, Item, ScalarType, item_bytes};

use crate::format::{Compression, FileFormat, TypedItemEncoding};
use crate::{csv_items, ion, json};

/// Maximum text size of one item. An item of 400 KB takes less, even with every character escaped.
const TEXT_BYTES_MAX: usize = 8 << 20;

/// A longer line is read in parts: some programs write all items of a file on one line.
const PART_BYTES: u64 = 64 << 10;
/// The parsers' lookahead within a line. Only a string token can be longer.
const AHEAD_BYTES: usize = 1 << 10;

/// The line on which an item begins, and the item or its parse error.
pub(crate) type ItemParseResult = (u64, Result<Item, String>);

/// A parser that yields the items of one file format.
pub(crate) trait ItemParser {
    /// Parses the next item; none at the file's end. After an I/O error nothing more can be read.
    fn next(&mut self) -> io::Result<Option<ItemParseResult>>;
}

/// Iterates over a file's items or their parse errors, each with its first line number. An unreadable file ends with one last
/// error. `typed` names the key columns of a CSV file.
///
/// # Errors
/// When there is no memory to unpack it.
pub fn read_items(
    file: impl Read + 'static,
    compression: Compression,
    format: &FileFormat,
    typed: &[(String, ScalarType)],
) -> io::Result<impl Iterator<Item = (u64, Result<Item, String>)>> {
    let from: Box<dyn Read> = match compression {
        Compression::None => Box::new(file),
        Compression::Gzip => Box::new(MultiGzDecoder::new(file)),
        Compression::Zstd => Box::new(zstd::Decoder::new(file)?),
    };
    let taken = Rc::new(Cell::new(0));
    let mut text = BufReader::new(ItemSizeLimitedReader {
        from,
        taken: taken.clone(),
    });
    let mut failure = begin(&mut text).err();
    let mut items: Option<Box<dyn ItemParser>> = Some(match format {
        FileFormat::Typed(TypedItemEncoding::Json) => {
            Box::new(json::JsonItemParser::new(LookaheadReader::new(text)))
        }
        FileFormat::Typed(TypedItemEncoding::Ion) => {
            Box::new(ion::IonItemParser::new(LookaheadReader::new(text)))
        }
        FileFormat::Csv { delimiter, header } => Box::new(csv_items::CsvItemParser::new(
            text,
            *delimiter,
            header.clone(),
            typed,
        )),
    });
    let mut last_line = 0;
    Ok(std::iter::from_fn(move || {
        taken.set(0);
        let reader = items.as_mut()?;
        let (line, item) = failure
            .take()
            .map_or_else(|| reader.next(), Err)
            .unwrap_or_else(|error| {
                items = None;
                Some((
                    last_line + 1,
                    Err(format!("The rest of the file cannot be read: {error}")),
                ))
            })?;
        last_line = line;
        let is_large = item
            .as_ref()
            .is_ok_and(|item| item_bytes(item) > ITEM_BYTES_MAX);
        Some((
            line,
            if is_large {
                Err(String::from(
                    "Item size has exceeded the maximum allowed size",
                ))
            } else {
                item
            },
        ))
    }))
}

/// Skips a byte-order mark, and rejects input that is clearly not UTF-8.
fn begin(text: &mut impl BufRead) -> io::Result<()> {
    let why = match text.fill_buf()? {
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            "it is compressed; set InputCompressionType"
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "it is UTF-16; save it as UTF-8",
        [0xe0, 1, _, 0xea, ..] => "it is binary Ion; write it as text",
        first => {
            let mark = if first.starts_with("\u{feff}".as_bytes()) {
                3
            } else {
                0
            };
            text.consume(mark);
            return Ok(());
        }
    };
    Err(io::Error::other(why))
}

/// A reader limited to the maximum text size of one item.
pub(crate) struct ItemSizeLimitedReader {
    from: Box<dyn Read>,
    taken: Rc<Cell<usize>>,
}

impl Read for ItemSizeLimitedReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.taken.get() > TEXT_BYTES_MAX {
            return Err(io::Error::other("an item has more than 8 MB of text"));
        }
        self.from
            .read(into)
            .inspect(|read| self.taken.set(self.taken.get() + read))
    }
}

/// A line-buffered reader with lookahead from any position in the current line.
pub(crate) struct LookaheadReader {
    from: BufReader<ItemSizeLimitedReader>,
    bytes: Vec<u8>,
    at: usize,
    pub(crate) line: u64,
}

impl LookaheadReader {
    fn new(from: BufReader<ItemSizeLimitedReader>) -> LookaheadReader {
        LookaheadReader {
            from,
            bytes: Vec::new(),
            at: 0,
            line: 1,
        }
    }

    /// The unconsumed rest of the current line, or at least [`AHEAD_BYTES`] of it. Reads the next line if this one is used up.
    /// Empty at the end of the file.
    pub(crate) fn rest(&mut self) -> io::Result<&[u8]> {
        let left = self.bytes.len() - self.at;
        let ends = self.bytes.ends_with(b"\n");
        if left == 0 || (left < AHEAD_BYTES && !ends) {
            self.line += u64::from(ends);
            self.bytes.drain(..self.at);
            self.at = 0;
            let mut part = self.from.by_ref().take(PART_BYTES);
            part.read_until(b'\n', &mut self.bytes)?;
        }
        Ok(&self.bytes[self.at..])
    }

    /// The consumed bytes of the current line that are still in the buffer.
    pub(crate) fn passed(&self) -> &[u8] {
        &self.bytes[..self.at]
    }

    /// Consumes and returns one byte.
    pub(crate) fn byte(&mut self) -> io::Result<Option<u8>> {
        let next = self.rest()?.first().copied();
        self.pass(1);
        Ok(next)
    }

    /// Consumes this many bytes, or all the buffered rest of the line if that is less.
    pub(crate) fn pass(&mut self, bytes: usize) {
        self.at = self.at.saturating_add(bytes).min(self.bytes.len());
    }

    /// Skips white space, and returns the next byte.
    pub(crate) fn pass_space(&mut self) -> io::Result<Option<u8>> {
        while self.rest()?.first().is_some_and(u8::is_ascii_whitespace) {
            self.pass(1);
        }
        Ok(self.rest()?.first().copied())
    }

    /// Goes back to the start of the line if an item that began on `line` was cut short, and has run into the next item.
    pub(crate) fn rewind(&mut self, line: u64) -> bool {
        let is_next = self.line > line && matches!(self.bytes.first(), Some(b'{' | b'$'));
        if is_next {
            self.at = 0;
        }
        is_next
    }
}
