//! Replaces a promoted standby's own binlog with its mirror of the primary's binlog.
//!
//! Invariants
//! - The binlog mirror is used only if it has exactly the transactions that the server has, each at the primary's position.
//! - A crash during the replacement leaves a server with its own binlog, with the mirror, or with no old log. Its tables are not
//!   touched.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_engines::{EngineError, EngineOsAccount, blocking, durable_files};

use super::BinlogMirror;
use crate::binlog::{BinlogEventKind, BinlogReader, listed, log_files, previous};
use crate::gtid_set::GtidSet;
use crate::pitr_replay::transactions_of;
use crate::running_server::RunningMysql;

const DOING: &str = "take over the primary's binary log";
const STOP_MAX: Duration = Duration::from_secs(30);

/// A mirror of the primary's binlog that has exactly the transactions that the standby has applied.
#[derive(Debug)]
pub struct AlignedBinlogMirror {
    folder: PathBuf,
    files: Vec<String>,
}

impl BinlogMirror {
    /// Aligns the binlog mirror's end with the transactions of a standby that has applied its entire relay log.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`]; [`EngineError::Io`], also when the relay log does not continue the mirror.
    pub async fn complete(self, server: &RunningMysql) -> Result<AlignedBinlogMirror, EngineError> {
        let data = server.paths().data();
        let applied = transactions_of(server).await?;
        let completed = blocking(move || self.end_at(&applied, &data)).await;
        completed.map_err(EngineError::io(DOING))
    }

    pub(super) fn end_at(
        mut self,
        applied: &GtidSet,
        data: &Path,
    ) -> io::Result<AlignedBinlogMirror> {
        let (last, mut has) = loop {
            let last = self.whole.last();
            let last = last.ok_or_else(|| io::Error::other("it was not mirrored yet"))?;
            let before = previous(&self.folder.join(&last.name))?;
            if applied.covers(&before) {
                break (last, before);
            }
            self.whole.pop();
        };
        let path = self.folder.join(&last.name);
        let file = OpenOptions::new().append(true).open(&path)?;
        file.set_len(last.bytes)?;
        let mut log = BinlogReader::open(&path)?;
        while let Some(event) = log.next_event()? {
            match event {
                BinlogEventKind::Begin(begun) if !applied.contains(&begun.server, begun.number) => {
                    break;
                }
                BinlogEventKind::Begin(begun) => has.insert(&begun.server, begun.number),
                _ => {}
            }
        }
        file.set_len(log.position())?;
        if !has.covers(applied) {
            append_received((&last.name, &file), data, has, applied)?;
        }
        file.sync_all()?;
        Ok(AlignedBinlogMirror {
            files: self.whole.into_iter().map(|file| file.name).collect(),
            folder: self.folder,
        })
    }
}

/// Appends to the standby's copy of the primary's binlog the applied transactions that it lacks. The relay log has their original
/// events, but not the header of a new file.
fn append_received(
    (mirrored, file): (&str, &File),
    data: &Path,
    mut has: GtidSet,
    applied: &GtidSet,
) -> io::Result<()> {
    let apart = || io::Error::other("the relay log does not continue the mirror");
    let mut end = file.metadata()?.len();
    let mut to = BufWriter::new(file);
    // The transaction whose events are being appended.
    let mut taken = None;
    // Track binlog rotations: if the mirrored file is empty, offsets in the primary's next file would match too.
    let mut is_same_file = true;
    for name in listed(&data.join("relay.index"))? {
        let mut log = match BinlogReader::open(&data.join(name)) {
            // The server has just purged this relay log file, or a crash left it empty.
            Err(e) if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => {
                continue;
            }
            log => log?,
        };
        while let Some(event) = log.next_event()? {
            let is_lacking = match event {
                BinlogEventKind::Begin(begun) => {
                    let server = begun.server;
                    let number = begun.number;
                    if taken == Some((server.clone(), number)) {
                        // The same GTID twice means that the transaction was truncated and resent. The standby's copy of the
                        // primary's binlog then cannot be completed.
                        return Err(apart());
                    }
                    let is_lacking =
                        applied.contains(&server, number) && !has.contains(&server, number);
                    has.insert(&server, number);
                    taken = is_lacking.then_some((server, number));
                    is_lacking
                }
                BinlogEventKind::Change => taken.is_some(),
                BinlogEventKind::Note => {
                    is_same_file = log.rotates_to(mirrored)?.unwrap_or(is_same_file);
                    is_same_file && log.was_logged_at(end) == Some(true)
                }
                BinlogEventKind::Format { .. } | BinlogEventKind::Previous(_) => false,
            };
            if is_lacking {
                if !is_same_file || log.was_logged_at(end) == Some(false) {
                    return Err(apart());
                }
                end += log.event_bytes();
                log.copy_event(&mut to)?;
            }
        }
    }
    to.flush()?;
    has.covers(applied).then_some(()).ok_or_else(apart)
}

impl AlignedBinlogMirror {
    /// Stops a server that no longer replicates, and replaces its binlog with the mirror. The server keeps the list of its files
    /// in memory, so that cannot be done while it runs.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`]: the server may still run. [`EngineError::Io`].
    pub async fn replace_log_of(self, server: &RunningMysql) -> Result<(), EngineError> {
        // Skip flushing dirty pages, which can take minutes. InnoDB's redo log is synced, and the next start recovers from it.
        server
            .run(DOING, "SET GLOBAL innodb_fast_shutdown = 2")
            .await?;
        server.stop(STOP_MAX).await?;
        let data = server.paths().data();
        let account = server.account().clone();
        let moved = blocking(move || self.move_into(&data, &account)).await;
        moved.map_err(EngineError::io(DOING))
    }

    /// Installs the copy of the former primary's binlog as this server's binlog. The server's own files are moved to that copy's
    /// folder, since deleting them can be slow.
    pub(super) fn move_into(self, data: &Path, account: &EngineOsAccount) -> io::Result<()> {
        let own = log_files(data)?;
        let last = data.join(own.last().ok_or(ErrorKind::NotFound)?);
        if !matches!(
            BinlogReader::open(&last)?.next_event()?,
            Some(BinlogEventKind::Format { in_use: false })
        ) {
            return Err(io::Error::other("the server needs its own log to recover"));
        }
        let index = data.join("binlog.index");
        durable_files::write_atomically(&index, b"", 0o600, account)?;
        for name in own {
            fs::rename(data.join(&name), self.folder.join(format!("own-{name}")))?;
        }
        let mut list = String::new();
        for name in &self.files {
            account.chown(&self.folder.join(name))?;
            fs::rename(self.folder.join(name), data.join(name))?;
            list.extend(["./", name, "\n"]);
        }
        durable_files::sync_parent(&index)?;
        durable_files::write_atomically(&index, list.as_bytes(), 0o600, account)
    }
}
