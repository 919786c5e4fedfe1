//! Scans and deletes all rows of a range of hash positions.

use quorate_journal::encrypted::DatabaseReadSnapshot;

use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition::NodeKeyValueDatabase;
use crate::partition_spec::{HashRange, PartitionId, PartitionSpec, position_of};

/// Rows that are removed or written in one batch.
const BATCH_ROWS: usize = 4_096;

/// The key ranges that hold a hash range's rows, except for the TTL index.
pub(crate) fn bounds(spec: &PartitionSpec, range: HashRange) -> Vec<(Vec<u8>, Vec<u8>)> {
    let local = spec.local_indexes.iter().map(|i| TableRowKind::Local(i.id));
    TableRowKind::BY_POSITION
        .into_iter()
        .chain(local)
        .map(|space| key_layout::positions(spec.table, space, range))
        .collect()
}

/// Calls `each` with every row of the range, from one snapshot. The TTL index is ordered by time, so all of it is scanned.
pub(crate) fn for_each(
    shared: &NodeKeyValueDatabase,
    db_snapshot: &DatabaseReadSnapshot,
    spec: &PartitionSpec,
    range: HashRange,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    for (from, to) in bounds(spec, range) {
        for row in db_snapshot.range(&shared.rows, from..to) {
            let (key, value) = row.into_inner()?;
            each(&key, &value)?;
        }
    }
    let prefix = key_layout::space(spec.table, TableRowKind::Expiry);
    for row in db_snapshot.prefix(&shared.rows, &prefix) {
        let (key, value) = row.into_inner()?;
        let position = position_of(&key[(prefix.len() + 8).min(key.len())..]);
        if position.is_some_and(|position| range.contains(position)) {
            each(&key, &value)?;
        }
    }
    Ok(())
}

/// Deletes all of a table's rows in this hash range from the node's store, in batches.
pub(crate) fn remove_range(
    shared: &NodeKeyValueDatabase,
    spec: &PartitionSpec,
    range: HashRange,
) -> Result<(), StoreError> {
    let db_snapshot = shared.db.snapshot();
    let mut batch = shared.db.batch();
    for_each(shared, &db_snapshot, spec, range, |key, _| {
        batch.remove(&shared.rows, key);
        shared.dead.note_removed(1);
        if batch.len() >= BATCH_ROWS {
            std::mem::replace(&mut batch, shared.db.batch()).commit()?;
        }
        Ok(())
    })?;
    Ok(batch.commit()?)
}

/// Removes the partition's metadata rows, except for the two that hold its specification and its status.
pub(crate) fn remove_own(shared: &NodeKeyValueDatabase, id: PartitionId) -> Result<(), StoreError> {
    let mut batch = shared.db.batch();
    for prefix in own_prefixes(id) {
        for row in shared.rows.prefix(prefix) {
            batch.remove(&shared.rows, row.key()?);
            shared.dead.note_removed(1);
            if batch.len() >= BATCH_ROWS {
                std::mem::replace(&mut batch, shared.db.batch()).commit()?;
            }
        }
    }
    Ok(batch.commit()?)
}

pub(crate) fn own_prefixes(id: PartitionId) -> [Vec<u8>; 7] {
    [
        key_layout::outbox(id),
        key_layout::sources(id),
        key_layout::transactions(id),
        key_layout::change_log_row(id),
        key_layout::changes(id),
        key_layout::sharing_row(id),
        key_layout::queue(id),
    ]
}

/// Removes a partition: its rows, and last the record of its existence.
pub(crate) fn remove_partition(
    shared: &NodeKeyValueDatabase,
    id: PartitionId,
    spec: &PartitionSpec,
) -> Result<(), StoreError> {
    remove_range(shared, spec, spec.range)?;
    remove_own(shared, id)?;
    let mut batch = shared.db.batch();
    batch.remove(&shared.rows, key_layout::spec_row(id));
    batch.remove(&shared.rows, key_layout::head_row(id));
    Ok(batch.commit()?)
}
