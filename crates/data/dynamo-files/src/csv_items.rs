//! CSV. Keys have their types, all other columns are strings, and an empty field is no attribute, as at AWS.

use std::collections::BTreeSet;
use std::io::{self, BufRead};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use quorate_dynamo_lang::{AttributeValue, Item, ScalarType};

use crate::csv_records::{CsvRecord, CsvRecordReader};
use crate::input::{ItemParseResult, ItemParser};

type TypedCsvColumn = (String, ScalarType);

pub(crate) struct CsvItemParser<R> {
    from: CsvRecordReader<R>,
    header: Option<Vec<String>>,
    typed: Vec<TypedCsvColumn>,
    /// The CSV file's columns; none before the header is read.
    columns: Option<Vec<TypedCsvColumn>>,
}

impl<R: BufRead> CsvItemParser<R> {
    pub(crate) fn new(
        text: R,
        delimiter: u8,
        header: Option<Vec<String>>,
        typed: &[TypedCsvColumn],
    ) -> CsvItemParser<R> {
        CsvItemParser {
            from: CsvRecordReader::new(text, delimiter),
            header,
            typed: typed.to_vec(),
            columns: None,
        }
    }

    /// The next record that is not blank: spreadsheets write rows of delimiters alone.
    fn next_nonblank(&mut self) -> io::Result<Option<CsvRecord>> {
        let is_blank = |row: &Vec<Vec<u8>>| row.iter().flatten().all(u8::is_ascii_whitespace);
        loop {
            match self.from.next()? {
                Some(record) if record.fields.as_ref().is_ok_and(is_blank) => {}
                other => return Ok(other),
            }
        }
    }

    fn read_header(&mut self) -> io::Result<Vec<String>> {
        let bad = |why: &str| io::Error::other(format!("its header is malformed. {why}"));
        let fields = self
            .next_nonblank()?
            .map(|record| record.fields)
            .transpose();
        let name = |field: Vec<u8>| match str::from_utf8(&field) {
            Ok(name) => Ok(name.trim().to_owned()),
            Err(_) => Err(bad("It is not UTF-8")),
        };
        let fields = fields.map_err(bad)?.unwrap_or_default();
        fields.into_iter().map(name).collect()
    }

    fn read_columns(&mut self) -> io::Result<Vec<TypedCsvColumn>> {
        let names = self.header.take().map_or_else(|| self.read_header(), Ok)?;
        let mut seen = BTreeSet::new();
        if let Some(twice) = names
            .iter()
            .find(|name| !name.is_empty() && !seen.insert(*name))
        {
            return Err(io::Error::other(format!(
                "the header names the column {twice} twice"
            )));
        }
        let mut columns: Vec<TypedCsvColumn> = names
            .iter()
            .map(|name| (name.clone(), ScalarType::S))
            .collect();
        for key in &self.typed {
            // If no CSV column has exactly a key attribute's name, match the name case-insensitively.
            let is_alike = |name: &String| {
                name.to_lowercase() == key.0.to_lowercase()
                    && self.typed.iter().all(|key| key.0 != *name)
            };
            if let Some(at) = names
                .iter()
                .position(|name| *name == key.0)
                .or_else(|| names.iter().position(is_alike))
            {
                columns[at] = key.clone();
            }
        }
        if !names.is_empty() && !self.typed.iter().any(|key| columns.contains(key)) {
            let why = format!(
                "its header names no key of the table; check Delimiter and HeaderList. It reads {names:?}"
            );
            return Err(io::Error::other(why));
        }
        Ok(columns)
    }
}

impl<R: BufRead> ItemParser for CsvItemParser<R> {
    fn next(&mut self) -> io::Result<Option<ItemParseResult>> {
        if self.columns.is_none() {
            self.columns = Some(self.read_columns()?);
        }
        let Some(record) = self.next_nonblank()? else {
            return Ok(None);
        };
        let columns = self.columns.as_deref().unwrap_or_default();
        let found = match record.fields {
            Err(why) => Err(why.to_owned()),
            Ok(row) if record.is_doubtful && row.len() != columns.len() => Err(String::from(
                "The line follows a quote that is not closed, and does not have the header's columns",
            )),
            // A row with too few fields comes from a truncated file, or from a line break in an unquoted field.
            Ok(row)
                if columns
                    .iter()
                    .skip(row.len())
                    .any(|(name, _)| !name.is_empty()) =>
            {
                Err(format!(
                    "The line has {} of the header's {} columns",
                    row.len(),
                    columns.len()
                ))
            }
            Ok(row) => item(columns, &row),
        };
        Ok(Some((record.line, found)))
    }
}

fn item(columns: &[TypedCsvColumn], row: &[Vec<u8>]) -> Result<Item, String> {
    let attribute = |(at, field): (usize, &Vec<u8>)| {
        let column = columns.get(at).filter(|(name, _)| !name.is_empty());
        let (name, kind) =
            column.ok_or_else(|| format!("The header has no name for column {}", at + 1))?;
        let text = str::from_utf8(field).map_err(|_| format!("The column {name} is not UTF-8"))?;
        let value = match kind {
            ScalarType::S => AttributeValue::S(text.to_owned()),
            ScalarType::N => AttributeValue::N(
                text.trim()
                    .parse()
                    .map_err(|_| format!("The key {name} is not a number"))?,
            ),
            ScalarType::B => AttributeValue::B(
                STANDARD
                    .decode(text.trim())
                    .map_err(|_| format!("The key {name} is not base64"))?,
            ),
        };
        Ok((name.clone(), value))
    };
    row.iter()
        .enumerate()
        .filter(|(_, field)| !field.is_empty())
        .map(attribute)
        .collect()
}
