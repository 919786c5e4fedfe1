//! A deleted table whose streams can still be read.
//!
//! Its record and partitions stay under an internal id, so that its name is free at once. The record keeps the status
//! `Deleting`: a release that knows nothing of this removes it.

use quorate_base::UnixMillis;

use crate::model::{TableNumber, TableRecord};

const PREFIX: &str = ":deleted:";

/// The id in the catalog of a deleted table.
pub(crate) fn deleted_id(name: &str, number: TableNumber) -> String {
    format!("{PREFIX}{}:{name}", number.0)
}

/// Whether an id in the catalog is a deleted table's.
pub(crate) fn is_deleted(id: &str) -> bool {
    id.starts_with(PREFIX)
}

/// The name that the table with this id has, or had.
pub(crate) fn name_of(id: &str) -> &str {
    let parts = id
        .strip_prefix(PREFIX)
        .and_then(|rest| rest.split_once(':'));
    parts.map_or(id, |(_, name)| name)
}

impl TableRecord {
    /// The record that remains of a deleted table for its streams' readers. The streams are closed, and nothing changes its items
    /// any more.
    pub(crate) fn for_streams(&self, now: UnixMillis) -> TableRecord {
        let mut record = TableRecord {
            global_indexes: Vec::new(),
            ttl: None,
            ..self.clone()
        };
        record.taps.end_stream(now);
        record.taps.end_kinesis(now);
        record
    }
}
