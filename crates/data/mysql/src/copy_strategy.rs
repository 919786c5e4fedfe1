//! Chooses how to make a crash-consistent copy of a running server's data.
//!
//! The engines' own mechanisms copy online, while clients work (`mariadb_backup`, `clone`), and take some seconds however small the
//! data is. Pausing the server (`still`) needs nothing of the engine, and lasts as long as the copy.

use std::io::{self, Read};
use std::path::Path;
use std::{fmt, fs};

use quorate_engines::{EngineError, blocking};

use crate::binlog::{first_for_recovery, log_files};
use crate::config::MysqlConfig;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;
use crate::server::{MysqlEnvironment, MysqlServer};

/// Data up to this size is copied within a pause that clients hardly notice. An empty MySQL already takes most of this size.
const BRIEF_PAUSE_BYTES_MAX: u64 = 128 << 20;

/// The destination of a data copy: a server that can be started on it, with its configuration and administrator's password.
#[derive(Debug)]
pub struct DataCopyTargetServer {
    /// A server that can run on the copied data. Its folder is inside the source server's, and has no data yet.
    pub server: MysqlServer,
    /// The configuration for a server on the copied data. It must keep scheduled events from running.
    pub config: MysqlConfig,
    /// The administrator's password for a server on the copied data, as for [`MysqlServer::launch`].
    pub admin_password: String,
    /// Whether the copy keeps the source's entire binlog. A replica may be promoted, and must then serve that binlog.
    pub keeps_log: bool,
}

/// Whether a server's process is paused while its data is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerPauseForCopy {
    /// Pause the server only if the data is small, or the engine cannot copy it online.
    IfNeeded,
    /// Always pause the server for the copy, because an online copy has failed.
    Always,
}

/// Why clients had to wait while a large database was copied. Shown as a sentence for users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientWaitDuringCopyReason {
    /// The server's process was paused during the copy of its data, for this reason.
    Paused(&'static str),
    /// Clients had to wait because MySQL's non-InnoDB tables were locked during the copy.
    ForOtherEngines,
}

impl fmt::Display for ClientWaitDuringCopyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientWaitDuringCopyReason::Paused(why) => write!(
                f,
                "The DB instance was paused while its data was copied: {why}"
            ),
            ClientWaitDuringCopyReason::ForOtherEngines => {
                f.write_str("Writes to tables outside InnoDB had to wait while the data was copied")
            }
        }
    }
}

impl RunningMysql {
    /// Copies the running server's data. If clients were blocked throughout a large copy, returns why.
    ///
    /// # Errors
    /// [`EngineError::NotRunning`], [`EngineError::Io`], [`EngineError::Tool`], [`EngineError::Mysql`].
    pub async fn copy(
        &self,
        to: DataCopyTargetServer,
        pausing: ServerPauseForCopy,
    ) -> Result<Option<ClientWaitDuringCopyReason>, EngineError> {
        let data = to.server.paths().data();
        let keeps_log = to.keeps_log;
        let wait = self.copy_with_log(to, pausing).await?;
        if !keeps_log {
            let dropped = blocking(move || drop_old_log(&data)).await;
            dropped.map_err(EngineError::io("remove a copy's old log"))?;
        }
        Ok(wait)
    }

    async fn copy_with_log(
        &self,
        to: DataCopyTargetServer,
        pausing: ServerPauseForCopy,
    ) -> Result<Option<ClientWaitDuringCopyReason>, EngineError> {
        let why = match pausing {
            _ if self.is_small()? => None,
            ServerPauseForCopy::Always => Some("copying it while it works has failed"),
            ServerPauseForCopy::IfNeeded => {
                match self.lacks_for_hot_copy(to.server.host()).await? {
                    None if self.flavour() == Flavour::Mysql => {
                        return self.copy_by_plugin(to).await;
                    }
                    None => return self.copy_by_tool(&to.server).await.map(|()| None),
                    lacks => lacks,
                }
            }
        };
        self.copy_paused(&to.server.paths().data()).await?;
        Ok(why.map(ClientWaitDuringCopyReason::Paused))
    }

    /// Whether [`RunningMysql::stream_copy`] is the way to copy the server, if mariadb-backup is installed. MySQL's clone plugin
    /// only writes into a folder.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn streams_copy(&self) -> Result<bool, EngineError> {
        Ok(self.flavour() == Flavour::Mariadb && !self.is_small()?)
    }

    /// Why the server cannot be copied online; none when it can.
    pub(crate) async fn lacks_for_hot_copy(
        &self,
        host: &MysqlEnvironment,
    ) -> Result<Option<&'static str>, EngineError> {
        Ok(match self.flavour() {
            Flavour::Mariadb if host.install.lacks_backup_tool() => {
                Some("mariadb-backup is not installed beside the server")
            }
            Flavour::Mysql if !self.has_clone_plugin().await? => {
                Some("the server lacks the clone plugin")
            }
            _ => None,
        })
    }

    fn is_small(&self) -> Result<bool, EngineError> {
        Ok(self.paths().data_bytes()? <= BRIEF_PAUSE_BYTES_MAX)
    }
}

/// Adds the binlog to a copy of a data folder, up to offset `bytes` of the file `last`. Blocks.
///
/// Earlier binlog files never change, so both folders share them by hard links.
pub(crate) fn add_log(from: &Path, to: &Path, last: &str, bytes: u64) -> io::Result<()> {
    let mut part = fs::File::open(from.join(last))?.take(bytes);
    if io::copy(&mut part, &mut fs::File::create(to.join(last))?)? != bytes {
        return Err(io::Error::other(format!(
            "{last} is shorter than the copy's position in it"
        )));
    }
    let mut index = format!("./{last}\n");
    let files = log_files(from)?;
    for name in files.iter().rev().skip_while(|name| *name != last).skip(1) {
        match fs::hard_link(from.join(name), to.join(name)) {
            // The server has just purged this file as expired, and all older ones.
            Err(e) if e.kind() == io::ErrorKind::NotFound => break,
            linked => linked?,
        }
        index.insert_str(0, &format!("./{name}\n"));
    }
    fs::write(to.join("binlog.index"), index)
}

/// Removes from a copied data folder the binlog files that a server does not need to start. Blocks.
pub(crate) fn drop_old_log(data: &Path) -> io::Result<()> {
    let files = log_files(data)?;
    let Some(last) = files.last() else {
        return Ok(());
    };
    let first = first_for_recovery(&data.join(last))?.unwrap_or_else(|| last.clone());
    let (old, kept) = files.split_at(files.iter().position(|file| *file == first).unwrap_or(0));
    old.iter()
        .try_for_each(|name| fs::remove_file(data.join(name)))?;
    let index: String = kept.iter().map(|name| format!("./{name}\n")).collect();
    fs::write(data.join("binlog.index"), index)
}

/// Removes the files directly in a folder for which `goes` returns true.
pub(crate) fn remove_files(folder: &Path, goes: impl Fn(&Path) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() && goes(&entry.path()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Whether a file of a data folder belongs to the binary log.
pub(crate) fn is_log(data: &Path, file: &Path) -> bool {
    let name = file.strip_prefix(data).ok().and_then(Path::to_str);
    name.is_some_and(|name| name.starts_with("binlog."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::{MAGIC, MARIADB_CHECKPOINT, event};

    #[test]
    fn a_copy_keeps_the_log_that_its_recovery_reads() {
        let checkpoint = event(MARIADB_CHECKPOINT, 0, 0, b"\x08\0\0\0binlog.2");
        for (events, kept) in [
            (&[][..], &["binlog.3"][..]),
            (&checkpoint, &["binlog.2", "binlog.3"]),
        ] {
            let data = tempfile::tempdir().unwrap();
            let at = |name| data.path().join(name);
            fs::write(at("binlog.index"), "./binlog.1\n./binlog.2\n./binlog.3\n").unwrap();
            for name in ["binlog.1", "binlog.2", "binlog.3"] {
                fs::write(at(name), [&MAGIC[..], events].concat()).unwrap();
            }
            drop_old_log(data.path()).unwrap();
            assert_eq!(log_files(data.path()).unwrap(), kept);
            assert_eq!(fs::read_dir(data.path()).unwrap().count(), kept.len() + 1);
        }
    }

    #[test]
    fn a_copy_gets_the_log_up_to_its_position() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        let index = "./binlog.1\n./binlog.2\n./binlog.3\n./binlog.4\n";
        fs::write(from.path().join("binlog.index"), index).unwrap();
        for name in ["binlog.2", "binlog.3", "binlog.4"] {
            fs::write(from.path().join(name), "events").unwrap();
        }
        add_log(from.path(), to.path(), "binlog.3", 2).unwrap();
        let read = |name| fs::read_to_string(to.path().join(name)).unwrap();
        assert_eq!(log_files(to.path()).unwrap(), ["binlog.2", "binlog.3"]);
        assert_eq!([read("binlog.2"), read("binlog.3")], ["events", "ev"]);
        assert!(add_log(from.path(), to.path(), "binlog.4", 7).is_err());
    }
}
