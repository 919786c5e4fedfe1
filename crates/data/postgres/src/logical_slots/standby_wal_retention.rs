//! The standby's side of logical slot failover: retains the WAL that the recorded slots need, and fetches WAL older than its base
//! backup.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_engines::{EngineError, EngineOsAccount, WalPosition, durable_files};
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::required_files::{missing_segments, segment_start, slot_folder};
use super::retention_slots::{LOG_HOLD, hold_log, logs_logically};
use super::saved_slots::SavedLogicalSlots;
use crate::backup_stream::open_session;
use crate::conninfo::UpstreamSettings;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;
use crate::status_queries::{get, position};

/// Minimum interval between the starts of two WAL fetches from the primary.
const FETCH_EVERY: Duration = Duration::from_secs(5);
/// The longest that the primary may take to send one file.
const FILE_TIMEOUT: Duration = Duration::from_secs(60);

/// Retains and fetches the WAL that a standby needs to take over its primary's logical slots. Dropping it ends a running fetch.
#[derive(Debug, Default)]
pub struct StandbySlotWalRetention {
    /// The WAL fetch in progress, if any. It runs in the background, so that a hung primary cannot delay a promotion.
    fetch: JoinSet<Result<(), EngineError>>,
    fetched_at: Option<Instant>,
}

impl StandbySlotWalRetention {
    /// Makes the standby retain, and if necessary fetch, the WAL that its primary's saved logical slots need.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Io`], [`EngineError::Unexpected`], also those of a fetch that has ended.
    pub async fn retain_wal(&mut self, server: &RunningPostgres) -> Result<(), EngineError> {
        let config = server.config().await;
        if !config.is_logical() && !slot_folder(server.paths(), LOG_HOLD).exists() {
            return Ok(());
        }
        let admin = server.admin().await?;
        if !server.guards_commits() || !logs_logically(&admin).await? {
            return hold_log(&admin, None).await;
        }
        let needed = SavedLogicalSlots::read(&admin)
            .await?
            .and_then(|record| record.restart());
        hold_log(&admin, needed).await?;
        if let Some(ended) = self.fetch.try_join_next() {
            ended
                .map_err(|error| EngineError::io("fetch older log")(io::Error::other(error)))??;
        }
        let rests = self.fetched_at.is_some_and(|at| at.elapsed() < FETCH_EVERY);
        if let (Some(needed), Some(upstream)) = (needed, config.upstream)
            && self.fetch.is_empty()
            && !rests
        {
            // Fetch only segments before the last checkpoint's. Recovery and streaming may still write to later ones.
            let settled = segment_start(last_redo(&admin).await?.unwrap_or_default());
            let missing = missing_segments(server.paths(), &(needed..settled))?;
            if !missing.is_empty() {
                let folder = server.paths().data().join("pg_wal");
                self.fetch
                    .spawn(fetch(upstream, missing, folder, server.account.clone()));
                self.fetched_at = Some(Instant::now());
            }
        }
        Ok(())
    }
}

async fn last_redo(admin: &Client) -> Result<Option<WalPosition>, EngineError> {
    const QUERY: &str = "SELECT redo_lsn::text FROM pg_control_checkpoint()";
    let checkpoint = admin.query_one(QUERY, &[]).await;
    position(
        &checkpoint.map_err(sql_error("ask for the last checkpoint"))?,
        0,
    )
}

/// Copies these WAL segments from the primary, which keeps them for its logical slots.
async fn fetch(
    upstream: UpstreamSettings,
    missing: Vec<String>,
    folder: PathBuf,
    account: EngineOsAccount,
) -> Result<(), EngineError> {
    const DOING: &str = "fetch older log for logical slots";
    const READ: &str = "SELECT pg_catalog.pg_read_binary_file('pg_wal/' || $1::text)";
    let session = open_session(&upstream, DOING, "SET statement_timeout = 0").await?;
    let late = |_| EngineError::Timeout {
        doing: DOING.to_owned(),
        waited_ms: quorate_engines::millis(FILE_TIMEOUT),
    };
    for name in missing {
        let read = tokio::time::timeout(FILE_TIMEOUT, session.query_one(READ, &[&name])).await;
        let bytes: Vec<u8> = get(&read.map_err(late)?.map_err(sql_error(DOING))?, 0)?;
        let file = folder.join(name);
        let account = account.clone();
        let written = tokio::task::spawn_blocking(move || {
            durable_files::write_atomically(&file, &bytes, 0o600, &account)
        });
        written
            .await
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(EngineError::io(DOING))?;
    }
    Ok(())
}
