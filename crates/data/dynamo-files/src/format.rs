//! File formats and compression for exports and imports.

use serde::{Deserialize, Serialize};

use quorate_dynamo_lang::Item;

use crate::{ion, json};

/// A file encoding of DynamoDB items that keeps each attribute's type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TypedItemEncoding {
    /// DynamoDB JSON.
    Json,
    /// The text form of Amazon Ion.
    Ion,
}

impl TypedItemEncoding {
    /// The encoding's name in AWS's API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            TypedItemEncoding::Json => "DYNAMODB_JSON",
            TypedItemEncoding::Ion => "ION",
        }
    }

    /// The file extension.
    #[must_use]
    pub fn extension(self) -> &'static str {
        match self {
            TypedItemEncoding::Json => "json",
            TypedItemEncoding::Ion => "ion",
        }
    }

    /// Appends one line of an export file, with these fields. Their names must need no escaping.
    pub fn write_line(self, members: &[(&str, Item)], out: &mut Vec<u8>) {
        match self {
            TypedItemEncoding::Json => json::write_line(members, out),
            TypedItemEncoding::Ion => ion::write_line(members, out),
        }
    }
}

/// The format of a file's content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileFormat {
    /// Items with typed attributes, as exports write them.
    Typed(TypedItemEncoding),
    /// CSV text, with one item in each row.
    Csv {
        /// The column delimiter.
        delimiter: u8,
        /// The columns' names, where the first row does not have them.
        header: Option<Vec<String>>,
    },
}

/// A file's compression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// Uncompressed.
    None,
    /// The file is compressed with gzip.
    Gzip,
    /// By zstd.
    Zstd,
}
