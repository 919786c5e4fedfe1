//! Fills a new table from a backup.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use quorate_dynamo_store::ItemChange;

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::reader::BackupReader;
use crate::backups::table_fill::NewTableLoader;
use crate::model::{
    BackupRestorePoint, FailedRestore, NewTableDataSource, PostDisasterTableSettings, TableRecord,
    TableStatus,
};

/// The most consecutive attempts to restore a table that may fail with a non-transient error, such as a damaged archive object.
const ATTEMPTS_MAX: u32 = 6;
/// The delay between attempts to restore a table. The archive's file system may be recovering meanwhile.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(5);

/// Restores the table so that it can become active, or abandons the restore. After a transient error the job runs again.
pub(super) async fn restore(site: &BackupJobContext, name: &str) -> Result<(), BackupJobError> {
    let Some(table) = site.catalog.read::<TableRecord>(name).await? else {
        return Ok(());
    };
    let Some(NewTableDataSource::Restore { from, .. }) = &table.record.filling else {
        return Ok(());
    };
    let mut attempts = 0;
    loop {
        attempts += 1;
        match attempt(site, name, &table.record, from).await {
            Err(error) if !error.is_transient() && attempts < ATTEMPTS_MAX => {
                tracing::warn!(table = name, %error, "a restore of a table will be retried");
                tokio::time::sleep(ATTEMPT_PAUSE).await;
            }
            Err(error) if !error.is_transient() => {
                return give_up(site, name, &table.record.table_id, &error).await;
            }
            done => return done,
        }
    }
}

/// Abandons a restore: deletes its table, and records the reason.
async fn give_up(
    site: &BackupJobContext,
    name: &str,
    table_id: &str,
    error: &BackupJobError,
) -> Result<(), BackupJobError> {
    tracing::error!(table = name, %error, "a restore of a table has failed, and the table is deleted");
    let failed = FailedRestore {
        at: UnixMillis::now(),
        why: error.to_string(),
    };
    let written = retry(|| async {
        let table = site.catalog.read::<TableRecord>(name).await?;
        let Some(table) = table
            .filter(|table| table.record.table_id == table_id && table.record.filling.is_some())
        else {
            return Ok(());
        };
        let record = TableRecord {
            status: TableStatus::Deleting,
            filling: None,
            ..table.record.clone()
        };
        let txn = Txn::new().replace(&table, &record).put(name, &failed);
        site.catalog.commit(txn).await.map(drop)
    });
    Ok(written.await?)
}

/// Makes one attempt to restore a table from scratch, and stores the outcome in the table's record.
async fn attempt(
    site: &BackupJobContext,
    name: &str,
    table: &TableRecord,
    from: &BackupRestorePoint,
) -> Result<(), BackupJobError> {
    let mut filled = fill(site, name, table, from).await;
    if let (
        Ok(()),
        Some(NewTableDataSource::Restore {
            resumes: Some(resumed),
            ..
        }),
    ) = (&filled, &table.filling)
    {
        filled = resume(site, name, &table.table_id, resumed).await;
    }
    let note = |now: &mut TableRecord| {
        match (&filled, &mut now.filling) {
            (Ok(()), filling) => *filling = None,
            (Err(error), Some(NewTableDataSource::Restore { trouble, .. })) => {
                *trouble = Some(error.to_string())
            }
            (Err(_), _) => return false,
        }
        now.table_id == table.table_id
    };
    site.catalog.update(name, note).await?;
    filled
}

/// Finishes a disaster recovery restore, and re-enables the table's stream and continuous backup.
async fn resume(
    site: &BackupJobContext,
    name: &str,
    table_id: &str,
    resumed: &PostDisasterTableSettings,
) -> Result<(), BackupJobError> {
    let table = site.catalog.read::<TableRecord>(name).await?;
    let table = table.filter(|t| t.record.table_id == table_id && t.record.filling.is_some());
    let table = table.ok_or(BackupJobError::Overtaken)?;
    let mut record = TableRecord {
        filling: None,
        ..table.record.clone()
    };
    let backup = resumed.begin(name, &mut record);
    // The partitions must capture changes before the first client writes.
    site.calls.extents(name, &record, None).await?;
    let txn = Txn::new().replace(&table, &record);
    let txn = backup
        .iter()
        .fold(txn, |txn, backup| txn.insert(&backup.id(), backup));
    Ok(site.catalog.commit(txn).await.map(drop)?)
}

async fn fill(
    site: &BackupJobContext,
    name: &str,
    table: &TableRecord,
    from: &BackupRestorePoint,
) -> Result<(), BackupJobError> {
    let mut fill = NewTableLoader::begin(site, name, &table.table_id).await?;
    let add = async |change: ItemChange| match change.new {
        Some(image) => fill.add(&image.item()?),
        None => Ok(()),
    };
    BackupReader::open(site, from).await?.items(add).await?;
    fill.finish().await
}
