//! `UpdateContinuousBackups` and `DescribeContinuousBackups`, and a table's PITR window.

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};

use crate::api::constraints::{JsonRequestBody, check};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::response_format::seconds;
use crate::api::tables::backups::begin_backup;
use crate::api::tables::describe_and_list::named_table;
use crate::backups::close;
use crate::model::{
    BackupRestorePoint, BackupState, DAYS_MAX, TableBackupKind, TableBackupRecord, TableRecord,
    TableStatus,
};

/// A table's continuous backup, if it has one.
async fn backup_of(
    context: &RequestContext<'_>,
    table: &TableRecord,
) -> Result<Option<StoredRecord<TableBackupRecord>>, ApiError> {
    match table.taps.recovery() {
        Some(tap) => Ok(context
            .catalog()
            .read(&TableBackupRecord::id_of(table.number, tap))
            .await?),
        None => Ok(None),
    }
}

pub(in crate::api::tables) async fn describe(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let table = begin_backup::table(context, named_table(context, body)?).await?;
    let recovery = match backup_of(context, &table.record)
        .await?
        .map(|stored| stored.record)
    {
        Some(
            backup @ TableBackupRecord {
                kind: TableBackupKind::Continuous(days),
                ..
            },
        ) => {
            let (earliest, latest) = backup.window(UnixMillis::now());
            json!({
                "PointInTimeRecoveryStatus": "ENABLED",
                "RecoveryPeriodInDays": days,
                "EarliestRestorableDateTime": seconds(earliest),
                "LatestRestorableDateTime": seconds(latest),
            })
        }
        _ => json!({ "PointInTimeRecoveryStatus": "DISABLED" }),
    };
    Ok(
        json!({ "ContinuousBackupsDescription": { "ContinuousBackupsStatus": "ENABLED", "PointInTimeRecoveryDescription": recovery } }),
    )
}

pub(in crate::api::tables) async fn update(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    const NAME: &str = "PointInTimeRecoverySpecification";
    let requested = body.fields().structure(NAME, NAME)?.unwrap_or_default();
    let enabled = requested.boolean("PointInTimeRecoveryEnabled")?;
    let days = requested.count("RecoveryPeriodInDays", DAYS_MAX as usize);
    let name = named_table(context, body)?;
    check(NAME, |violations, at| {
        violations.required(&at.member("PointInTimeRecoveryEnabled"), enabled.as_ref())
    })?;
    let days = (enabled == Some(true)).then_some(days).transpose()?;
    retry(|| {
        switch(
            context,
            name,
            days.map(|days| TableBackupKind::Continuous(days as u64)),
        )
    })
    .await?;
    describe(context, body).await
}

async fn switch(
    context: &RequestContext<'_>,
    name: &str,
    wanted: Option<TableBackupKind>,
) -> Result<(), CatalogUpdateError> {
    let catalog = context.catalog();
    let table = begin_backup::table(context, name).await?;
    match (
        backup_of(context, &table.record).await?,
        wanted,
        table.record.status,
    ) {
        (None, None, _) => Ok(()),
        // Disabling PITR deletes the continuous backup. That also unblocks the deletion of a table whose final backup cannot be
        // made.
        (Some(backup), None, _) => Ok(close(catalog, &backup, BackupState::Deleting).await?),
        (_, Some(_), TableStatus::Deleting) => Err(begin_backup::no_table(name).into()),
        (_, Some(_), TableStatus::Creating) => {
            let why =
                format!("Backups are being enabled for the table: {name}. Please retry later");
            Err(ApiError::dynamodb("ContinuousBackupsUnavailableException", why).into())
        }
        (None, Some(kind), _) => begin_backup::begin(context, &table, kind).await.map(drop),
        (Some(backup), Some(kind), _) => {
            let txn = Txn::new().require(&table).replace(
                &backup,
                &TableBackupRecord {
                    kind,
                    ..backup.record.clone()
                },
            );
            Ok(catalog.commit(txn).await.map(drop)?)
        }
    }
}

/// A DynamoDB table that has point-in-time recovery enabled, with its continuous backup.
pub(super) struct TableWithContinuousBackup {
    pub(super) table: TableRecord,
    pub(super) backup: StoredRecord<TableBackupRecord>,
    /// A timestamp that covers all of the table's writes acknowledged so far. A restore or export to that time waits until the
    /// archived change log reaches it.
    pub(super) present: UnixMillis,
}

pub(super) fn not_enabled(name: &str) -> ApiError {
    let why = format!("Point in time recovery is not enabled for table '{name}'");
    ApiError::dynamodb("PointInTimeRecoveryUnavailableException", why)
}

impl TableWithContinuousBackup {
    pub(super) async fn find(
        context: &RequestContext<'_>,
        name: &str,
    ) -> Result<TableWithContinuousBackup, ApiError> {
        let table = begin_backup::table(context, name).await?.record;
        let backup = backup_of(context, &table)
            .await?
            .ok_or_else(|| not_enabled(name))?;
        let present = crate::backups::present(&context.region.calls, &table, &backup.record).await;
        Ok(TableWithContinuousBackup {
            table,
            backup,
            present,
        })
    }

    /// The requested point in time, or else the present. One outside the PITR window is refused with `code`.
    pub(super) fn point_in_time(
        &self,
        requested: Option<UnixMillis>,
        code: &'static str,
    ) -> Result<BackupRestorePoint, ApiError> {
        let (earliest, _) = self.backup.record.window(UnixMillis::now());
        let point_in_time = requested.unwrap_or(self.present);
        // Some SDKs truncate timestamps to whole seconds, including the earliest restorable time that we reported.
        if point_in_time.0 < earliest.0 - earliest.0 % 1_000 || point_in_time > self.present {
            let why = format!(
                "The time {point_in_time} is not within the recovery window: it must be between {earliest} and {}",
                self.present
            );
            return Err(ApiError::dynamodb(code, why));
        }
        Ok(BackupRestorePoint {
            backup: self.backup.id.clone(),
            table_name: self.backup.record.table_name.clone(),
            point_in_time: point_in_time.max(earliest),
            region: None,
        })
    }
}
