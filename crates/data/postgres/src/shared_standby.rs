//! A standby that shares its primary's files: their WAL positions, and a promotion that pauses before the first write.
//!
//! The pause is the server's `recovery_end_command`. It runs when all log is replayed and the new timeline is on record, and
//! before any session may write.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use quorate_engines::{EngineError, TimelineId, durable_files, millis};

use crate::backup_stream::open_session;
use crate::conninfo::UpstreamSettings;
use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, get, log_since_checkpoint, position};
use crate::wal_record_reader::WalReader;
use crate::wal_segment_ranges::{TimelineHistory, history_file};
use crate::{ADMIN_ROLE, server_state};

/// The `recovery_end_command` that pauses a promotion for as long as a marker file is in the member's folder. It runs in the data
/// folder.
pub(crate) const PAUSE_COMMAND: &str =
    "echo >../promotion.paused || exit 127; while [ -e ../promotion.paused ]; do sleep 0.005; done";
const CLIENTS: &str = "pg_stat_activity WHERE backend_type = 'client backend' AND usename <> $1";
const PAUSED: &str = "promotion.paused";
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Bytes of log that a standby would replay if it started on this primary's files now.
///
/// # Errors
/// When the primary does not answer `within`.
pub async fn log_to_replay(
    primary: &UpstreamSettings,
    within: Duration,
) -> Result<u64, EngineError> {
    const DOING: &str = "ask the primary for its last checkpoint";
    let request = async {
        let session = open_session(primary, DOING, "").await?;
        log_since_checkpoint(&session).await
    };
    in_time(DOING, within, request).await
}

impl RunningPostgres {
    /// Waits until this standby has replayed all that its primary has written so far.
    ///
    /// # Errors
    /// [`EngineError::Sql`]; [`EngineError::Timeout`] after `within`.
    pub async fn catch_up(
        &self,
        primary: &UpstreamSettings,
        within: Duration,
    ) -> Result<(), EngineError> {
        const DOING: &str = "wait for the standby to catch up";
        let caught_up = async {
            let session = open_session(primary, DOING, "").await?;
            let rows = ask(
                &session,
                DOING,
                "SELECT pg_catalog.pg_current_wal_lsn()::text",
                &[],
            )
            .await?;
            let written = position(&rows[0], 0)?;
            while server_state(&*self.admin().await?).await?.replay < written {
                tokio::time::sleep(POLL_EVERY * 10).await;
            }
            Ok(())
        };
        in_time(DOING, within, caught_up).await
    }

    /// Whether a user is connected.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn has_clients(&self) -> Result<bool, EngineError> {
        let found = format!("SELECT 1 FROM {CLIENTS} LIMIT 1");
        let rows = ask(
            &*self.admin().await?,
            "look for clients",
            &found,
            &[&ADMIN_ROLE],
        )
        .await?;
        Ok(!rows.is_empty())
    }

    /// Stops the standby's WAL streaming, and ends users' sessions, whose queries could block replay.
    ///
    /// # Errors
    /// Those of [`RunningPostgres::reload_and_wait`].
    pub async fn stop_following(&self, within: Duration) -> Result<(), EngineError> {
        const DOING: &str = "stop following";
        const RECEIVER: &str = "SELECT 1 FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
        let stopped = async {
            let mut config = self.config().await;
            let admin = self.admin().await?;
            config.upstream = None;
            ask(
                &admin,
                DOING,
                &format!("SELECT pg_terminate_backend(pid) FROM {CLIENTS}"),
                &[&ADMIN_ROLE],
            )
            .await?;
            self.reload_and_wait(config, within).await?;
            while !ask(&admin, DOING, RECEIVER, &[]).await?.is_empty() {
                tokio::time::sleep(POLL_EVERY).await;
            }
            Ok(())
        };
        in_time(DOING, within, stopped).await
    }

    /// Starts promoting the standby, pausing before it accepts writes. Checks that it has replayed all WAL in its folder.
    ///
    /// # Errors
    /// When it ended, took longer than `within`, or stopped short of the log's end. It must not take writes then.
    pub async fn begin_promotion(&self, within: Duration) -> Result<(), EngineError> {
        const DOING: &str = "replay the rest of the log";
        const SEGMENT: &str = "SELECT pg_size_bytes(current_setting('wal_segment_size'))";
        let rows = ask(&*self.admin().await?, DOING, SEGMENT, &[]).await?;
        let segment_bytes = get::<i64>(&rows[0], 0)?.unsigned_abs();
        let paused = self.paths().root().join(PAUSED);
        durable_files::remove(&paused).map_err(EngineError::io(DOING))?;
        self.order_promotion()?;
        let pauses = async {
            while !paused.exists() {
                if self.process().exit().is_some() {
                    return Err(self.not_running());
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
            Ok(())
        };
        in_time(DOING, within, pauses).await?;
        let folder = self.paths().data().join("pg_wal");
        let checked = tokio::task::spawn_blocking(move || check_fork(&folder, segment_bytes));
        checked
            .await
            .expect("reading the log does not panic")
            .map_err(EngineError::io(DOING))
    }

    /// Removes the WAL of timelines later than this server's. A standby that is restarted as a primary may have received some,
    /// and its own standbys would try to follow them.
    ///
    /// # Errors
    /// [`EngineError::Io`], [`EngineError::Sql`].
    pub async fn remove_later_timelines(&self) -> Result<(), EngineError> {
        let own = server_state(&*self.admin().await?).await?.timeline;
        let remove = || -> io::Result<()> {
            for entry in fs::read_dir(self.paths().data().join("pg_wal"))? {
                let entry = entry?;
                if field_of(&entry.file_name(), 0) > Some(own.0) {
                    durable_files::remove(&entry.path())?;
                }
            }
            Ok(())
        };
        remove().map_err(EngineError::io("remove the log of later timelines"))
    }

    /// Resumes a paused promotion, and waits until the server accepts writes.
    ///
    /// # Errors
    /// [`EngineError::Io`], [`EngineError::Sql`]; [`EngineError::Timeout`] after `within`.
    pub async fn finish_promotion(&self, within: Duration) -> Result<(), EngineError> {
        const DOING: &str = "finish the promotion";
        fs::remove_file(self.paths().root().join(PAUSED)).map_err(EngineError::io(DOING))?;
        let promoted = async {
            while self.in_recovery().await? {
                tokio::time::sleep(POLL_EVERY).await;
            }
            Ok(())
        };
        in_time(DOING, within, promoted).await
    }
}

async fn in_time<T>(
    doing: &str,
    within: Duration,
    work: impl Future<Output = Result<T, EngineError>>,
) -> Result<T, EngineError> {
    let late = |_| EngineError::Timeout {
        doing: doing.to_owned(),
        waited_ms: millis(within),
    };
    tokio::time::timeout(within, work).await.map_err(late)?
}

/// Parses one of the three 8-digit hexadecimal fields of a WAL file name: the timeline, then two for the segment number.
fn field_of(name: &OsStr, at: usize) -> Option<u32> {
    u32::from_str_radix(name.to_str()?.get(at..at + 8)?, 16).ok()
}

/// Checks that the newest timeline begins at the very end of the one before. A server takes any gap in its log for the end.
pub(crate) fn check_fork(folder: &Path, segment_bytes: u64) -> io::Result<()> {
    let mut newest = 0;
    let mut last_segment = 0;
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let field = |at| field_of(&name, at);
        newest = newest.max(field(0).unwrap_or(0));
        if let Some((high, low)) = field(8).zip(field(16)) {
            last_segment =
                last_segment.max((u64::from(high) << 32) / segment_bytes + u64::from(low));
        }
    }
    let history = fs::read_to_string(folder.join(history_file(TimelineId(newest))))?;
    let parent =
        TimelineHistory::parse(&history, TimelineId(newest)).and_then(TimelineHistory::parent);
    let Some((parent, fork)) = parent.filter(|(_, fork)| fork.timeline.0 + 1 == newest) else {
        return Err(io::Error::other("the server has missed a timeline"));
    };
    let end = fork.position;
    if WalReader::new(folder, parent, segment_bytes).ends_at(end, last_segment)? {
        return Ok(());
    }
    Err(io::Error::other(format!("the log goes on after {end}")))
}
