//! How long a server keeps its binary logs.
//!
//! The engines remove logs by age alone. A server starts with no limit, and is then given one that reaches back to the oldest log
//! that somebody needs: the archive, a follower, or the users.

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, blocking};

use crate::binlog::log_files;
use crate::procedures::{RETENTION, configured};
use crate::replication::text;
use crate::running_server::RunningMysql;

const HOUR_S: u64 = 3_600;
/// How long a follower may be disconnected before its binlog expires and it must be rebuilt. Time in which the server was off
/// does not count.
const FOLLOWER_AWAY: Duration = Duration::from_secs(HOUR_S);
/// Extra binlog retention, so that needed logs survive this long if the expiry setting is not refreshed.
const MARGIN_S: u64 = 1_800;
/// How much older than the end of the archived log a binlog file must be to count as archived.
const ARCHIVED_MARGIN: Duration = Duration::from_secs(10);

/// When a MySQL or MariaDB server started, and when it had last written its binlog before that start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BinlogRetentionStartTimes {
    at: Instant,
    logged: Option<UnixMillis>,
}

impl BinlogRetentionStartTimes {
    /// Records the start time and the last binlog write. Call it before the server starts, which opens a new binlog file.
    pub(crate) fn now(data: &Path) -> BinlogRetentionStartTimes {
        // Ignore errors: a new database has no binlog, and the server itself reports an unreadable one.
        let last = log_files(data).ok().and_then(|mut files| files.pop());
        let written = last.and_then(|file| fs::metadata(data.join(file)).ok()?.modified().ok());
        let age = written.and_then(|written| written.elapsed().ok());
        let age_ms = age.map(quorate_engines::millis);
        BinlogRetentionStartTimes {
            at: Instant::now(),
            logged: age_ms.map(|age_ms| UnixMillis(UnixMillis::now().0.saturating_sub(age_ms))),
        }
    }

    /// The time of the last binlog write before the server's start; none once the server has run for `FOLLOWER_AWAY`. Replicas that
    /// were down along with the server may need the binlog from that time on.
    fn followed_from(self) -> Option<UnixMillis> {
        self.logged.filter(|_| self.at.elapsed() < FOLLOWER_AWAY)
    }
}

/// Sets the server's binlog expiry so that all needed files stay. The binlog is archived up to the time `archived_until`, which is
/// none if no archive needs it.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn keep_logs(
    server: &RunningMysql,
    archived_until: Option<UnixMillis>,
) -> Result<(), EngineError> {
    const DOING: &str = "set how long binary logs are kept";
    let needed = [archived_until, server.started().followed_from()];
    let oldest = needed.into_iter().flatten().min();
    let hours = configured(server, RETENTION).await?;
    let wanted = decide_age_s(hours, oldest, UnixMillis::now()).to_string();
    let present = "SELECT CAST(@@GLOBAL.binlog_expire_logs_seconds AS CHAR) AS age";
    if text(&server.ask(DOING, present).await?, "age").as_ref() == Some(&wanted) {
        return Ok(());
    }
    let set = format!("SET GLOBAL binlog_expire_logs_seconds = {wanted}");
    server.run(DOING, &set).await
}

/// Whether users have configured a binlog retention, as they do for their own CDC clients.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn is_log_read_by_users(server: &RunningMysql) -> Result<bool, EngineError> {
    Ok(configured(server, RETENTION).await? > 0)
}

/// A file of the binary log.
struct RetainedBinlogFile {
    name: String,
    bytes: u64,
    /// The time since the binlog file was last written.
    age: Duration,
}

/// The files of the binary log, oldest first.
async fn measure_files(server: &RunningMysql) -> Result<Vec<RetainedBinlogFile>, EngineError> {
    let data = server.paths().data();
    let measured = blocking(move || {
        let mut files = Vec::new();
        for name in log_files(&data)? {
            let about = match fs::metadata(data.join(&name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                about => about?,
            };
            let bytes = about.len();
            let age = about.modified()?.elapsed().unwrap_or_default();
            files.push(RetainedBinlogFile { name, bytes, age });
        }
        Ok(files)
    });
    measured
        .await
        .map_err(EngineError::io("measure the binary log"))
}

pub(crate) async fn log_bytes(server: &RunningMysql) -> Result<u64, EngineError> {
    Ok(measure_files(server)
        .await?
        .iter()
        .map(|file| file.bytes)
        .sum())
}

/// Bytes of the logs within `binlog retention hours`.
pub(crate) async fn retained_bytes(server: &RunningMysql) -> Result<u64, EngineError> {
    let retention_s = configured(server, RETENTION).await?.saturating_mul(HOUR_S);
    if retention_s == 0 {
        return Ok(0);
    }
    let files = measure_files(server).await?;
    let retained = files.iter().filter(|file| file.age.as_secs() < retention_s);
    Ok(retained.map(|file| file.bytes).sum())
}

/// Removes the oldest logs of a server without followers, until the rest fits into `bytes_max`. Logs that users retain or the archive
/// lacks stay. True if some were removed.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Io`].
pub async fn purge_logs_beyond(
    server: &RunningMysql,
    bytes_max: u64,
    archived_until: Option<UnixMillis>,
) -> Result<bool, EngineError> {
    let retained = Duration::from_secs(configured(server, RETENTION).await?.saturating_mul(HOUR_S));
    let files = measure_files(server).await?;
    let unarchived = archived_until.map_or(Duration::ZERO, |until| {
        Duration::from_millis(UnixMillis::now().millis_since(until)) + ARCHIVED_MARGIN
    });
    let purged = decide_purged(&files, bytes_max, retained.max(unarchived));
    if purged == 0 {
        return Ok(false);
    }
    // `PURGE BINARY LOGS` skips the files that a connected client or the server's crash recovery still needs.
    let purge = format!("PURGE BINARY LOGS TO '{}'", files[purged].name);
    server
        .ask_apart("remove binary logs", &[super::read_only::WAIT, &purge])
        .await?;
    Ok(!server.paths().data().join(&files[0].name).exists())
}

/// How many of the oldest binlog files to purge. The newest one always stays.
fn decide_purged(files: &[RetainedBinlogFile], bytes_max: u64, needed_age: Duration) -> usize {
    let mut bytes: u64 = files.iter().map(|file| file.bytes).sum();
    let mut purged = 0;
    while purged + 1 < files.len() && bytes > bytes_max && files[purged].age > needed_age {
        bytes -= files[purged].bytes;
        purged += 1;
    }
    purged
}

/// The age at which binlogs expire, in whole hours so that it seldom changes.
fn decide_age_s(users_hours: u64, oldest_needed: Option<UnixMillis>, now: UnixMillis) -> u64 {
    let needed_s = oldest_needed.map_or(0, |oldest| now.millis_since(oldest) / 1_000 + MARGIN_S);
    let hours = needed_s.div_ceil(HOUR_S).max(users_hours);
    hours.saturating_mul(HOUR_S).max(FOLLOWER_AWAY.as_secs())
}

/// Whether a binlog file is older than the retention for disconnected replicas, and so is kept only for the archive or for users.
pub(crate) fn is_held_back(file: &fs::Metadata) -> bool {
    let age = file.modified().ok().and_then(|at| at.elapsed().ok());
    age.is_some_and(|age| age > FOLLOWER_AWAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_go_early_only_if_they_do_not_fit_and_nobody_needs_them() {
        let files = [40, 30, 20, 10].map(|age_s| RetainedBinlogFile {
            name: String::new(),
            bytes: 10,
            age: Duration::from_secs(age_s),
        });
        for (bytes_max, needed_s, purged) in
            [(40, 0, 0), (25, 0, 2), (0, 0, 3), (0, 30, 1), (0, 60, 0)]
        {
            assert_eq!(
                decide_purged(&files, bytes_max, Duration::from_secs(needed_s)),
                purged
            );
        }
    }

    #[test]
    fn logs_are_kept_back_to_the_oldest_that_is_needed() {
        let now = UnixMillis(1_000 * HOUR_S * 1_000);
        let ago = |minutes: u64| Some(UnixMillis(now.0 - minutes * 60_000));
        for (users_hours, needed, hours) in [
            (0, None, 1),
            (0, ago(1), 1),
            (0, ago(31), 2),
            (24, ago(31), 24),
            (24, ago(40 * 24 * 60), 40 * 24 + 1),
        ] {
            assert_eq!(decide_age_s(users_hours, needed, now), hours * HOUR_S);
        }
    }
}
