//! Looks up the table that a request wants backed up, and begins the backup.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::backups::fix_point;
use crate::model::{
    DynamoDbNodeRecord, TableBackupKind, TableBackupRecord, TableRecord, TableStatus,
};

pub(super) fn no_table(name: &str) -> ApiError {
    ApiError::dynamodb("TableNotFoundException", format!("Table not found: {name}"))
}

/// Reads the record of the table to back up. A table that is still being restored or imported counts as missing.
pub(super) async fn table(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredRecord<TableRecord>, ApiError> {
    let table = context.catalog().read::<TableRecord>(name).await?;
    table
        .filter(|table| table.record.filling.is_none())
        .ok_or_else(|| no_table(name))
}

pub(super) async fn require_archive(context: &RequestContext<'_>) -> Result<(), ApiError> {
    if context
        .catalog()
        .list::<DynamoDbNodeRecord>()
        .await?
        .iter()
        .any(|node| node.record.has_archive)
    {
        return Ok(());
    }
    Err(ApiError::validation(
        "This region has no archive: set `archive` in the configuration of its nodes",
    ))
}

/// Begins a table's backup. Its point in time is fixed before this returns, so the caller's later writes are not in it.
pub(super) async fn begin(
    context: &RequestContext<'_>,
    table: &StoredRecord<TableRecord>,
    kind: TableBackupKind,
) -> Result<TableBackupRecord, CatalogUpdateError> {
    context.require_key(&table.record)?;
    if matches!(
        table.record.status,
        TableStatus::Creating | TableStatus::Deleting
    ) {
        return Err(no_table(&table.id).into());
    }
    require_archive(context).await?;
    let backup = TableBackupRecord::begin(
        &table.id,
        &mut table.record.clone(),
        kind,
        UnixMillis::now(),
    );
    context
        .catalog()
        .commit(
            Txn::new()
                .replace(table, &backup.table)
                .insert(&backup.id(), &backup),
        )
        .await?;
    let fixed = fix_point(context.catalog(), &context.region.calls, &backup).await;
    Ok(fixed.map_err(ApiError::from)?)
}
