//! Runs an export or an import, and records its result.

use quorate_archive::ArchiveError;
use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::{export, import};
use crate::model::{
    DAY_MS, ExportImportRecord, ExportImportResult, ExportOrImport, NewTableDataSource,
    TableRecord, TableStatus,
};

/// How long a finished transfer's record is kept, as at AWS.
const KEPT_MS: u64 = 90 * DAY_MS;

/// Whether an export or import must be run, or its expired record removed.
pub(super) fn is_due(transfer: &ExportImportRecord, now: UnixMillis) -> bool {
    transfer
        .ended
        .as_ref()
        .is_none_or(|(at, _)| now.millis_since(*at) > KEPT_MS)
}

pub(super) async fn step(site: &BackupJobContext, id: &str) -> Result<(), BackupJobError> {
    let catalog = &site.catalog;
    let stored = catalog.read::<ExportImportRecord>(id).await?;
    let Some(stored) = stored.filter(|stored| is_due(&stored.record, UnixMillis::now())) else {
        return Ok(());
    };
    let transfer = &stored.record;
    let done = match &transfer.way {
        _ if transfer.ended.is_some() => {
            return Ok(catalog.commit(Txn::new().remove(&stored)).await.map(drop)?);
        }
        ExportOrImport::Export(way) => export::export(site, id, transfer, way).await,
        ExportOrImport::Import(way) => import::import(site, id, transfer, way).await,
    };
    let tally = done.or_else(failed)?;
    // If an import failed only because some items were invalid, the table stays with the valid ones. After any other failure it is
    // deleted.
    let leaves_table = tally.failure.is_none() || tally.skipped > 0;
    let ended = ExportImportRecord {
        ended: Some((UnixMillis::now(), tally)),
        ..transfer.clone()
    };
    let written = retry(|| async {
        let mut txn = Txn::new().replace(&stored, &ended);
        if let ExportOrImport::Import(import) = &transfer.way
            && let Some(table) = catalog.read::<TableRecord>(&import.table_name).await?
            && matches!(&table.record.filling, Some(NewTableDataSource::Import(own)) if own == id)
        {
            let mut record = TableRecord {
                filling: None,
                ..table.record.clone()
            };
            // Activate the table together with the import: callers read it as soon as the import completes. Its partitions already
            // serve.
            if leaves_table {
                record.activate();
            } else {
                record.status = TableStatus::Deleting;
            }
            txn = txn.replace(&table, &record);
        }
        catalog.commit(txn).await.map(drop)
    });
    Ok(written.await?)
}

/// The final result of an export or import that failed with this error. Returns the error itself if the job is to be retried.
fn failed(error: BackupJobError) -> Result<ExportImportResult, BackupJobError> {
    let code = match &error {
        _ if error.is_transient() => return Err(error),
        BackupJobError::Archive(ArchiveError::NoBucket { .. }) => "S3NoSuchBucket",
        BackupJobError::Archive(ArchiveError::Refused { .. }) | BackupJobError::Denied => {
            "S3AccessDenied"
        }
        BackupJobError::Archive(ArchiveError::BadName { .. }) => "ValidationException",
        _ => "InternalServerError",
    };
    Ok(ExportImportResult {
        failure: Some((code.to_owned(), error.to_string())),
        ..ExportImportResult::default()
    })
}
