//! Copies logs to the forwarded CloudWatch Logs or Firehose. Must not know whose logs they are.
//!
//! The engines' own bounded logs are the queue, so a slow receiver holds up nobody. Text that is trimmed before its delivery is counted.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, Record, Txn, View};
use quorate_metrics::{MetricRecorder, MetricSubject};
use quorate_sdk::{ApiError, LeasedJobs, RegionApiClient};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::model::METRICS;
use crate::stream_feed::backoff;

const POLL_EVERY: Duration = Duration::from_secs(2);
/// The limits on one batch of exported log entries. They are within those of both CloudWatch Logs and Firehose.
const BATCH_ENTRIES_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 1_000_000;
const ENTRY_BYTES_MAX: usize = 250_000;

/// The destination of an exported log: CloudWatch Logs or Firehose.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogExportDestination {
    /// A group of CloudWatch Logs, and a stream in it.
    Stream(String, String),
    /// A Firehose delivery stream, by name.
    Firehose(String),
}

/// One log that is exported.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogExport<L> {
    /// The catalog id of the cursor that records how far this log has been exported.
    pub id: String,
    /// The handle by which the log's source identifies it.
    pub log: L,
    /// The destination of the exported log.
    pub target: LogExportDestination,
}

/// The next entries of a log.
pub struct LogEntryBatch {
    /// The log entries, each of which may have several lines.
    pub entries: Vec<String>,
    /// The log position after these entries. The first read is after `(0, 0)`.
    pub end: (u64, u64),
    /// The amount of log before these entries that was trimmed before it could be read.
    pub dropped: u64,
}

/// The source of the database and cache logs that are exported.
pub trait ExportedLogReader: Send + Sync + 'static {
    /// The handle that identifies one exported log.
    type Log: Ord + Clone + Send + Sync;

    /// Lists all exported logs.
    fn exports(&self, view: &View) -> Result<Vec<LogExport<Self::Log>>, CatalogError>;

    /// Reads an exported log's entries that follow the position `after`. An error is a human-readable message.
    fn read(
        &self,
        log: &Self::Log,
        after: (u64, u64),
    ) -> impl Future<Output = Result<LogEntryBatch, String>> + Send;
}

/// The position up to which a database's or cache's log has been exported. Its id in the catalog is that of the log export.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct LogExportCursor {
    after: (u64, u64),
}

impl Record for LogExportCursor {
    const TABLE: &'static str = "delivery/log-cursor";
    const VERSION: u32 = 1;
}

/// The background jobs that run one region's log exports.
#[allow(missing_docs, reason = "the fields have their types' names")]
pub struct LogExportScheduler<S> {
    pub catalog: Catalog,
    pub client: RegionApiClient,
    pub source: S,
    pub recorder: MetricRecorder,
}

/// One background job: a log export, or the cleanup after one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogExportJob<L> {
    Export(LogExport<L>),
    /// The removal of the stored position (cursor) of a log that is no longer exported.
    Forget(String),
}

impl<S: ExportedLogReader> LeasedJobs for LogExportScheduler<S> {
    const NAME: &'static str = "log-exports";
    type Key = LogExportJob<S::Log>;

    fn wanted(&self, view: &View) -> Result<BTreeSet<Self::Key>, CatalogError> {
        let [has_logs, has_firehose] =
            ["logs", "firehose"].map(|service| self.client.endpoints.forwards(service));
        if !has_logs && !has_firehose {
            return Ok(BTreeSet::new());
        }
        let exports = self.source.exports(view)?;
        let ids = BTreeSet::from_iter(exports.iter().map(|it| &it.id));
        let mut all = BTreeSet::from_iter(
            view.table::<LogExportCursor>()?
                .iter()
                .filter(|it| !ids.contains(&it.id))
                .map(|it| LogExportJob::Forget(it.id.clone())),
        );
        all.extend(
            exports
                .into_iter()
                .filter(|it| {
                    if matches!(it.target, LogExportDestination::Stream(..)) {
                        has_logs
                    } else {
                        has_firehose
                    }
                })
                .map(LogExportJob::Export),
        );
        Ok(all)
    }

    async fn run(&self, job: &Self::Key) -> Result<(), CatalogError> {
        let export = match job {
            LogExportJob::Export(export) => export,
            LogExportJob::Forget(id) => {
                return self
                    .catalog
                    .commit(Txn::new().discard::<LogExportCursor>(id))
                    .await
                    .map(drop);
            }
        };
        let mut after = self
            .catalog
            .read::<LogExportCursor>(&export.id)
            .await?
            .map_or((0, 0), |it| it.record.after);
        loop {
            match self.source.read(&export.log, after).await {
                Ok(read) if read.end != after => {
                    let batches = batches(&read.entries);
                    for batch in &batches {
                        self.deliver(&export.target, batch).await;
                    }
                    if read.dropped > 0 {
                        tracing::warn!(to = ?export.target, dropped = read.dropped, "a log was trimmed before its delivery");
                    }
                    self.count(&export.target, "Dropped", read.dropped as f64);
                    after = read.end;
                    self.catalog
                        .commit(Txn::new().put(&export.id, &LogExportCursor { after }))
                        .await?;
                    // After a large read, continue without a pause: much more may be waiting.
                    if read.entries.iter().map(String::len).sum::<usize>() > ENTRY_BYTES_MAX {
                        continue;
                    }
                }
                Ok(_) => {}
                Err(why) => tracing::debug!(log = export.id, why, "a log cannot be read now"),
            }
            sleep(POLL_EVERY).await;
        }
    }
}

/// Groups log entries into batches, and splits entries that are too long.
fn batches(entries: &[String]) -> Vec<Vec<&str>> {
    let mut batches: Vec<Vec<&str>> = Vec::new();
    let mut bytes = 0;
    for mut rest in entries.iter().map(String::as_str) {
        while !rest.is_empty() {
            let cut = (1..=rest.len().min(ENTRY_BYTES_MAX))
                .rfind(|at| rest.is_char_boundary(*at))
                .expect("a character has four bytes at most");
            bytes += cut;
            match batches
                .last_mut()
                .filter(|last| last.len() < BATCH_ENTRIES_MAX && bytes <= BATCH_BYTES_MAX)
            {
                Some(last) => last.push(&rest[..cut]),
                None => {
                    batches.push(vec![&rest[..cut]]);
                    bytes = cut;
                }
            }
            rest = &rest[cut..];
        }
    }
    batches
}

impl<S: ExportedLogReader> LogExportScheduler<S> {
    fn count(&self, target: &LogExportDestination, metric: &str, value: f64) {
        let (LogExportDestination::Stream(name, _) | LogExportDestination::Firehose(name)) = target;
        self.recorder.sample(
            &[MetricSubject::new(METRICS).with("Destination", name)],
            self.recorder.period().0,
            &[(metric, "Count", Some(value))],
        );
    }

    async fn deliver(&self, target: &LogExportDestination, batch: &[&str]) {
        for failures in 1.. {
            let sent = match target {
                LogExportDestination::Stream(group, stream) => self
                    .put_events(group, stream, batch)
                    .await
                    .map_err(|error| error.to_string()),
                LogExportDestination::Firehose(stream) => self.put_records(stream, batch).await,
            };
            self.count(target, "FailedAttempts", sent.is_err().into());
            let Err(why) = sent else { return };
            if failures == 1 {
                tracing::warn!(to = ?target, why, "a log waits for its receiver");
            }
            sleep(backoff(failures)).await;
        }
    }

    async fn put_events(&self, group: &str, stream: &str, batch: &[&str]) -> Result<(), ApiError> {
        let named = json!({ "logGroupName": group, "logStreamName": stream });
        let now = UnixMillis::now().0;
        let mut input = named.clone();
        input["logEvents"] = batch
            .iter()
            .map(|entry| json!({ "timestamp": now, "message": entry }))
            .collect();
        match self.client.call("logs", "PutLogEvents", &input).await {
            Err(error) if error.is_not_found() => {}
            outcome => return outcome.map(drop),
        }
        for (operation, input) in [
            ("CreateLogGroup", json!({ "logGroupName": group })),
            ("CreateLogStream", named),
        ] {
            match self.client.call("logs", operation, &input).await {
                Err(error) if error.code != "ResourceAlreadyExistsException" => return Err(error),
                _ => {}
            }
        }
        self.client
            .call("logs", "PutLogEvents", &input)
            .await
            .map(drop)
    }

    async fn put_records(&self, stream: &str, batch: &[&str]) -> Result<(), String> {
        let records = Value::from_iter(
            batch
                .iter()
                .map(|entry| json!({ "Data": BASE64_STANDARD.encode(format!("{entry}\n")) })),
        );
        let answer = self
            .client
            .call(
                "firehose",
                "PutRecordBatch",
                &json!({ "DeliveryStreamName": stream, "Records": records }),
            )
            .await
            .map_err(|error| error.to_string())?;
        match answer["FailedPutCount"].as_u64() {
            Some(failed @ 1..) => Err(format!("Firehose refused {failed} records.")),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_keep_all_text_within_the_receivers_limits() {
        let entries = [
            vec!["한".repeat(700_000), String::new()],
            vec![String::from("short"); 1_200],
        ]
        .concat();
        let batches = batches(&entries);
        assert_eq!(batches.concat().concat(), entries.concat());
        for batch in batches {
            assert!(batch.len() <= BATCH_ENTRIES_MAX && batch.concat().len() <= BATCH_BYTES_MAX);
            assert!(
                batch
                    .iter()
                    .all(|entry| (1..=ENTRY_BYTES_MAX).contains(&entry.len()))
            );
        }
    }
}
