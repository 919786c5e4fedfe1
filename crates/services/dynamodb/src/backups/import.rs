//! Fills a new table from the files of a bucket. An invalid item is counted, named in a log, and skipped.

use serde_json::json;

use quorate_archive::UserBucket;
use quorate_dynamo_files::read_items;
use quorate_dynamo_lang::item_bytes;

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::table_fill::NewTableLoader;
use crate::model::{ExportImportRecord, ExportImportResult, ImportSettings};

/// Where the logs of imports lie in their bucket. They are never imported.
const LOGS: &str = "AWSDynamoDB/import-logs/";
/// The most import errors that are logged. Further ones are only counted, as at AWS.
const LOGGED_MAX: u64 = 10_000;
const MESSAGE_CHARS_MAX: usize = 500;

pub(super) async fn import(
    site: &BackupJobContext,
    id: &str,
    transfer: &ExportImportRecord,
    import: &ImportSettings,
) -> Result<ExportImportResult, BackupJobError> {
    let place = &transfer.place;
    let bucket = site.archive()?.bucket(&place.bucket)?;
    let prefix = place.prefix.as_deref().unwrap_or_default();
    let mut keys = bucket.list(prefix).await?;
    keys.retain(|key| !key.starts_with(LOGS));
    let mut arns = keys
        .iter()
        .map(|key| format!("arn:aws:s3:::{}/{key}", place.bucket));
    if import
        .scope
        .as_ref()
        .is_some_and(|scope| !arns.all(|arn| scope.admits(&arn)))
    {
        return Err(BackupJobError::Denied);
    }
    let mut log = ImportErrorLog::default();
    let typed: Vec<_> = import
        .table
        .attributes
        .iter()
        .map(|key| (key.name.clone(), key.scalar))
        .collect();
    let mut fill = NewTableLoader::begin(site, &import.table_name, &import.table.table_id).await?;
    for key in &keys {
        let file = bucket.fetch(key, &site.scratch).await?;
        for (line, item) in read_items(file, import.compression, &import.format, &typed)? {
            let checked = item.and_then(|item| {
                log.tally.bytes += item_bytes(&item) as u64;
                fill.check(&item).map_err(|why| why.to_string())?;
                Ok(item)
            });
            match checked {
                Ok(item) => {
                    fill.add(&item)?;
                    log.tally.items += 1;
                }
                Err(why) => log.note(key, line, &why),
            }
            // A job can be cancelled only at an await point.
            tokio::task::yield_now().await;
        }
    }
    fill.finish().await?;
    Ok(log.store(&bucket, &format!("{LOGS}{id}.json")).await)
}

#[derive(Default)]
struct ImportErrorLog {
    lines: String,
    tally: ExportImportResult,
}

impl ImportErrorLog {
    fn note(&mut self, key: &str, line: u64, why: &str) {
        self.tally.skipped += 1;
        if self.tally.skipped <= LOGGED_MAX {
            let why: String = why.chars().take(MESSAGE_CHARS_MAX).collect();
            self.lines += &format!("{}\n", json!({ "key": key, "line": line, "error": why }));
        }
    }

    async fn store(mut self, bucket: &UserBucket, key: &str) -> ExportImportResult {
        let Some(first) = self.lines.lines().next().map(str::to_owned) else {
            return self.tally;
        };
        // A read-only bucket must not fail the import.
        let log = match bucket.put(key, self.lines.into()).await {
            Ok(()) => format!("Please check {key} in the bucket for more details."),
            Err(error) => format!("Their log was not written: {error}."),
        };
        let why = format!(
            "Some of the items failed validation checks and were not imported. {log} One of them: {first}"
        );
        self.tally.failure = Some((String::from("ItemValidationError"), why));
        self.tally
    }
}
