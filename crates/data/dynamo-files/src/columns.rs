//! CSV. Keys have their types, all other columns are strings, and an empty field is no attribute, as at AWS.

use std::collections::BTreeSet;
use std::io::{self, Read};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use csv::{ByteRecord, Reader, ReaderBuilder};

use quorate_dynamo_lang::{AttributeValue, Item, ScalarType};

use crate::input::{Found, Items};

type Column = (String, ScalarType);

pub(crate) struct Rows<R> {
    from: Reader<R>,
    header: Option<Vec<String>>,
    typed: Vec<Column>,
    /// None before the header is read.
    columns: Option<Vec<Column>>,
}

impl<R: Read> Rows<R> {
    pub(crate) fn new(
        text: R,
        delimiter: u8,
        header: Option<Vec<String>>,
        typed: &[Column],
    ) -> Rows<R> {
        let from = ReaderBuilder::new()
            .delimiter(delimiter)
            .has_headers(header.is_none())
            .flexible(true)
            .from_reader(text);
        Rows {
            from,
            header,
            typed: typed.to_vec(),
            columns: None,
        }
    }

    fn read_columns(&mut self) -> io::Result<Vec<Column>> {
        let names = match self.header.take() {
            Some(names) => names,
            None => self
                .from
                .headers()?
                .iter()
                .map(|name| name.trim().to_owned())
                .collect(),
        };
        let mut seen = BTreeSet::new();
        if let Some(twice) = names
            .iter()
            .find(|name| !name.is_empty() && !seen.insert(*name))
        {
            return Err(io::Error::other(format!(
                "the header names the column {twice} twice"
            )));
        }
        let mut columns: Vec<Column> = names
            .iter()
            .map(|name| (name.clone(), ScalarType::S))
            .collect();
        for key in &self.typed {
            // A key that no column has by its very name may stand in other letter case.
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

impl<R: Read> Items for Rows<R> {
    fn next(&mut self) -> io::Result<Option<Found>> {
        if self.columns.is_none() {
            self.columns = Some(self.read_columns()?);
        }
        let mut row = ByteRecord::new();
        while self.from.read_byte_record(&mut row)? {
            // Spreadsheets write rows of delimiters alone.
            if !row.as_slice().trim_ascii().is_empty() {
                let number = row.position().map_or(0, |at| at.record() + 1);
                return Ok(Some((
                    number,
                    item(self.columns.as_deref().unwrap_or_default(), &row),
                )));
            }
        }
        Ok(None)
    }
}

fn item(columns: &[Column], row: &ByteRecord) -> Result<Item, String> {
    let attribute = |(at, field): (usize, &[u8])| {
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
