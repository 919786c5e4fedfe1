//! `UpdateTable`'s response while the change is in progress.

use crate::model::{TableBillingMode, TableOrIndexThroughput, TableRecord};

/// The table as the `UpdateTable` response shows it. It keeps the old provisioned throughput; the new values appear once the table
/// is `ACTIVE`. Source: the example of `UpdateTable` in the API reference.
pub(super) fn answered(mut record: TableRecord, before: &TableRecord) -> TableRecord {
    if (before.billing, record.billing)
        != (TableBillingMode::Provisioned, TableBillingMode::Provisioned)
    {
        return record;
    }
    let keep = |view: &mut TableOrIndexThroughput, held: &TableOrIndexThroughput| {
        view.read = held.read;
        view.write = held.write;
    };
    keep(&mut record.throughput, &before.throughput);
    for index in &mut record.global_indexes {
        if let Some(held) = before.global_index(&index.name) {
            keep(&mut index.throughput, &held.throughput);
        }
    }
    record
}
