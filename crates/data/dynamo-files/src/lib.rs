//! DynamoDB's items as the files that exports write and imports read: DynamoDB JSON, Ion and CSV.
//!
//! A file is read item by item, in bounded memory, whatever it holds. Must not know of tables, buckets or requests.

mod csv_items;
mod csv_records;
mod format;
mod input;
mod ion;
mod json;

#[cfg(test)]
mod tests;

pub use format::{Compression, FileFormat, TypedItemEncoding};
pub use input::read_items;
