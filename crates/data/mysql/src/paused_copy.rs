//! Copies a running server's data by pausing its process until the copy is complete.
//!
//! The copy is crash-consistent: a server that starts on it runs crash recovery.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quorate_engines::{EngineError, blocking, make_open_dir};

use crate::admin::{MysqlAdminConnector, identifier};
use crate::binlog::log_files;
use crate::copy_strategy::{add_log, is_log};
use crate::flavour::Flavour;
use crate::read_only::{LOCK_WAIT_TIMEOUT, WAIT};
use crate::running_server::RunningMysql;
use crate::semi_sync::NO_SUCH_TABLE;

/// Timeout for a server to pause: its threads first finish their system calls.
const STAND_MAX: Duration = Duration::from_secs(10);
const MERGE_LACKS_TABLE: u16 = 1168;
const POLL_EVERY: Duration = Duration::from_millis(1);

/// An RAII guard that keeps a server's process paused until it is dropped.
struct ProcessPauseGuard(Pid);

impl ProcessPauseGuard {
    fn begin(pid: Pid) -> io::Result<ProcessPauseGuard> {
        kill(pid, Signal::SIGSTOP)?;
        let standing = ProcessPauseGuard(pid);
        let since = Instant::now();
        while !is_stopped(pid)? {
            if since.elapsed() > STAND_MAX {
                return Err(io::Error::other("the server did not pause"));
            }
            std::thread::sleep(POLL_EVERY);
        }
        Ok(standing)
    }
}

impl Drop for ProcessPauseGuard {
    fn drop(&mut self) {
        // A server that has ended meanwhile needs no signal.
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

/// Whether every thread of a process is stopped.
fn is_stopped(pid: Pid) -> io::Result<bool> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let stat = fs::read_to_string(thread?.path().join("stat"))?;
        // In `/proc`'s `stat` file, the state follows the process name, which may contain parentheses.
        let state = stat
            .rsplit_once(") ")
            .and_then(|(_, rest)| rest.chars().next());
        if state != Some('T') {
            return Ok(false);
        }
    }
    Ok(true)
}

impl RunningMysql {
    /// Copies the server's data folder to `to` while its process is paused, so clients wait meanwhile.
    pub(crate) async fn copy_paused(&self, to: &Path) -> Result<(), EngineError> {
        let from = self.paths().data();
        let to = to.to_path_buf();
        let pid = self.process().pid().and_then(|pid| i32::try_from(pid).ok());
        let gone = || EngineError::NotRunning {
            detail: String::from("it has no process"),
        };
        let pid = Pid::from_raw(pid.ok_or_else(gone)?);
        let doing = format!("copy {}", from.display());
        let _locks = self.settle_tables().await?;
        let announced = self.process().announce_pause();
        let copied = blocking(move || {
            let _announced = announced;
            let _standing = ProcessPauseGuard::begin(pid)?;
            copy_tree(&from, &to, |file| is_log(&from, file))?;
            let last = log_files(&from)?.pop().unwrap_or_default();
            add_log(&from, &to, &last, fs::metadata(from.join(&last))?.len())?;
            // Check that the server stayed paused during the copy: resuming a paused zone would resume the server too.
            if is_stopped(pid)? {
                Ok(())
            } else {
                Err(io::Error::other("the server resumed while it was copied"))
            }
        });
        copied.await.map_err(EngineError::io(doing))
    }

    /// Waits for statements that change non-transactional tables, and blocks further ones while the returned session lasts. Crash
    /// recovery cannot undo half of such a statement, and the binlog would replay all of it.
    async fn settle_tables(&self) -> Result<MysqlAdminConnector, EngineError> {
        let locks = match self.flavour() {
            Flavour::Mariadb => ["START", "BLOCK_COMMIT"]
                .map(|stage| format!("BACKUP STAGE {stage}"))
                .into(),
            Flavour::Mysql => match self.tables_without_transactions().await?.join(", ") {
                none if none.is_empty() => Vec::new(),
                tables => vec![format!("FLUSH TABLES {tables} WITH READ LOCK")],
            },
        };
        let session = self.session();
        for sql in std::iter::once(WAIT).chain(locks.iter().map(String::as_str)) {
            match session.ask("lock the tables for a copy", sql).await {
                // Copy without locking the non-transactional tables, since a client may hold its own lock for hours. InnoDB's
                // tables are consistent in the copy anyway.
                Err(error)
                    if matches!(
                        error.mysql_code(),
                        Some(LOCK_WAIT_TIMEOUT | NO_SUCH_TABLE | MERGE_LACKS_TABLE)
                    ) =>
                {
                    tracing::warn!(%error, "tables without transactions are copied while they may change");
                    return Ok(self.session());
                }
                locked => locked?,
            };
        }
        Ok(session)
    }

    /// Lists MySQL's non-InnoDB tables that have files, by quoted name. The server's log tables are excluded.
    pub(crate) async fn tables_without_transactions(&self) -> Result<Vec<String>, EngineError> {
        const TABLES: &str = "SELECT CAST(table_schema AS CHAR), CAST(table_name AS CHAR) FROM information_schema.tables \
            WHERE engine NOT IN ('InnoDB', 'PERFORMANCE_SCHEMA', 'MEMORY', 'BLACKHOLE') \
            AND NOT (table_schema = 'mysql' AND engine = 'CSV') ORDER BY 1, 2";
        let rows = self
            .session()
            .ask("look for tables outside InnoDB", TABLES)
            .await?;
        let name = |row| {
            let (database, table): (String, String) = mysql_async::from_row(row);
            format!("{}.{}", identifier(&database), identifier(&table))
        };
        Ok(rows.into_iter().map(name).collect())
    }
}

/// Copies a folder recursively, except for the files that the predicate excludes, and the folder that contains the destination.
pub(crate) fn copy_tree(
    from: &Path,
    to: &Path,
    is_left_out: impl Fn(&Path) -> bool,
) -> io::Result<()> {
    let top = to.to_path_buf();
    let mut waiting: Vec<(PathBuf, PathBuf)> = vec![(from.to_path_buf(), to.to_path_buf())];
    while let Some((from, to)) = waiting.pop() {
        make_open_dir(&to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if top.starts_with(entry.path()) || is_left_out(&entry.path()) {
                continue;
            }
            let target = to.join(entry.file_name());
            let kind = entry.file_type()?;
            if kind.is_dir() {
                waiting.push((entry.path(), target));
            } else if kind.is_file() {
                fs::copy(entry.path(), target)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_within_what_is_copied_does_not_hold_itself() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path();
        fs::create_dir_all(from.join("shop")).unwrap();
        fs::write(from.join("shop/kept.ibd"), "rows").unwrap();
        let to = from.join("next/data");
        fs::create_dir_all(from.join("next")).unwrap();
        copy_tree(from, &to, |_| false).unwrap();
        assert_eq!(
            fs::read_to_string(to.join("shop/kept.ibd")).unwrap(),
            "rows"
        );
        assert!(!to.join("next").exists());
    }
}
