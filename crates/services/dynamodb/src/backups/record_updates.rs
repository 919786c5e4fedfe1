//! Updates of a backup's record, shared by API handlers and background jobs.

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, StoredRecord, Txn, View};

use crate::model::{
    BackupState, ExportImportRecord, ExportOrImport, NewTableDataSource, TableBackupRecord,
    TableRecord,
};
use crate::routing::{PartitionCallError, PartitionClient};

/// Chooses and records the point in time that a table's backup captures, unless the backup already has one.
pub(crate) async fn fix_point(
    catalog: &Catalog,
    calls: &PartitionClient,
    backup: &TableBackupRecord,
) -> Result<TableBackupRecord, PartitionCallError> {
    let point_in_time = calls.fix_point(&backup.table_name, &backup.table).await?;
    let set = |now: &mut TableBackupRecord| {
        let is_open = now.point_in_time.is_none() && now.kind == backup.kind;
        now.point_in_time = Some(point_in_time);
        is_open
    };
    Ok(catalog.update(&backup.id(), set).await?.record)
}

/// A timestamp in a continuous backup that covers all of its table's acknowledged writes. A restore or export to it waits until the
/// archived change log reaches it.
pub(crate) async fn present(
    calls: &PartitionClient,
    table: &TableRecord,
    backup: &TableBackupRecord,
) -> UnixMillis {
    calls.fix_point(&backup.table_name, table).await.unwrap_or_else(|error| {
        // Continue anyway: a table that has lost its quorum is exactly the one that users need to restore.
        tracing::warn!(table = backup.table_name, %error, "a table is recovered from what is archived");
        backup.window(UnixMillis::now()).1
    })
}

/// Moves a backup to a state in which it no longer captures its table's changes.
pub(crate) async fn close(
    catalog: &Catalog,
    backup: &StoredRecord<TableBackupRecord>,
    state: BackupState,
) -> Result<(), CatalogError> {
    let closed = TableBackupRecord {
        state,
        ..backup.record.clone()
    };
    let mut txn = Txn::new().replace(backup, &closed);
    let table = catalog.read::<TableRecord>(&closed.table_name).await?;
    if let Some(table) = table.filter(|table| table.record.number == closed.table.number) {
        let mut record = table.record.clone();
        record.taps.end_backup(closed.tap);
        txn = txn.replace(&table, &record);
    }
    catalog.commit(txn).await.map(drop)
}

/// Whether a restore or an export is reading a backup. Starting either one rewrites the backup's record. So the result holds as
/// long as that record keeps the revision that it had before this call.
pub(crate) fn is_read(view: &View, id: &str) -> Result<bool, CatalogError> {
    let restores = |table: &StoredRecord<TableRecord>| matches!(&table.record.filling, Some(NewTableDataSource::Restore { from, .. }) if from.backup == id);
    let exports = |StoredRecord { record, .. }: &StoredRecord<ExportImportRecord>| {
        record.ended.is_none()
            && matches!(&record.way, ExportOrImport::Export(export) if export.of.backup == id)
    };
    Ok(view.list()?.iter().any(restores) || view.list()?.iter().any(exports))
}
