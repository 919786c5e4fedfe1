//! A database server's folder of log files, opened without following symlinks.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open, openat};
use nix::sys::stat::Mode;

use super::hour_index::LogHourIndex;
use super::log_file_reader::LogFileReadHandle;
use super::trim::bound;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

/// The name of the log folder inside a database server's folder.
const FOLDER: &str = "log";
/// The index file with the offset at which each hour of PostgreSQL's log begins.
const HOURS: &str = "hours";
const HOURS_BYTES_MAX: u64 = 64 << 10;

/// A log of an engine.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum EngineLogKind {
    /// PostgreSQL's server log.
    Postgres,
    /// MariaDB's error log.
    Mariadb,
    /// MariaDB's slow queries.
    SlowQuery,
    /// MariaDB's general query log, which has every statement received.
    General,
    /// MariaDB's audit log.
    Audit,
    /// The log of Redis or Valkey.
    Cache,
}

impl EngineLogKind {
    /// The logs of all SQL engines. A given server has only some of them.
    pub const ALL: [EngineLogKind; 5] = [
        EngineLogKind::Postgres,
        EngineLogKind::Mariadb,
        EngineLogKind::SlowQuery,
        EngineLogKind::General,
        EngineLogKind::Audit,
    ];

    fn file_name(self) -> &'static str {
        match self {
            EngineLogKind::Postgres => "postgres.log",
            EngineLogKind::Mariadb => "mariadb.log",
            EngineLogKind::SlowQuery => "slow.log",
            EngineLogKind::General => "general.log",
            EngineLogKind::Audit => "audit.log",
            EngineLogKind::Cache => "server.log",
        }
    }

    /// The log's path inside a database server's folder.
    #[must_use]
    pub fn below(self, member: &Path) -> PathBuf {
        member.join(FOLDER).join(self.file_name())
    }
}

/// The folder of one database server's log files.
#[derive(Debug, Clone)]
pub struct LogFolder {
    members: PathBuf,
    member: String,
}

impl LogFolder {
    /// The log folder of the database server `member` below `members`, without I/O. None if `member` is not a plain file name.
    #[must_use]
    pub fn new(members: &Path, member: &str) -> Option<LogFolder> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let plain = !member.is_empty() && member.chars().all(is_plain);
        plain.then(|| LogFolder {
            members: members.to_path_buf(),
            member: member.to_owned(),
        })
    }

    /// Opens a log; none where the engine has not written it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn open(&self, log: EngineLogKind) -> Result<Option<LogFileReadHandle>, EngineError> {
        let opened = || -> io::Result<Option<LogFileReadHandle>> {
            let Some(file) = self.open_file(log.file_name(), OFlag::O_RDONLY)? else {
                return Ok(None);
            };
            let hours = (log == EngineLogKind::Postgres).then(|| self.hours());
            LogFileReadHandle::new(file, hours.transpose()?).map(Some)
        };
        opened().map_err(self.failed("read", log.file_name()))
    }

    /// Records the offset at which each hour of PostgreSQL's log ends, and trims oversized logs. Call it every few seconds, with
    /// the wall clock's time.
    ///
    /// # Errors
    /// [`EngineError::Io`]: the remaining log files were not processed.
    pub fn index_and_trim(
        &self,
        account: &EngineOsAccount,
        now_ms: u64,
    ) -> Result<(), EngineError> {
        for log in EngineLogKind::ALL {
            // The audit plugin limits the size of its log itself.
            if log == EngineLogKind::Audit {
                continue;
            }
            let name = log.file_name();
            let bounded = || -> io::Result<Option<File>> {
                let file = self.open_file(name, OFlag::O_RDWR)?;
                file.as_ref().map(bound).transpose()?;
                Ok(file)
            };
            let file = bounded().map_err(self.failed("bound", name))?;
            if let Some(file) = file.filter(|_| log == EngineLogKind::Postgres) {
                self.keep_hours(&file, account, now_ms)?;
            }
        }
        Ok(())
    }

    fn keep_hours(
        &self,
        log: &File,
        account: &EngineOsAccount,
        now_ms: u64,
    ) -> Result<(), EngineError> {
        let before = self.hours().map_err(self.failed("read", HOURS))?;
        let turned = before.advanced_to(log, now_ms);
        let hours = turned.map_err(self.failed("bound", EngineLogKind::Postgres.file_name()))?;
        if hours == before {
            return Ok(());
        }
        let path = self.members.join(&self.member).join(FOLDER).join(HOURS);
        account.write_private(&path, &hours.to_text())
    }

    fn hours(&self) -> io::Result<LogHourIndex> {
        let mut text = Vec::new();
        if let Some(file) = self.open_file(HOURS, OFlag::O_RDONLY)? {
            file.take(HOURS_BYTES_MAX).read_to_end(&mut text)?;
        }
        Ok(LogHourIndex::parse(&String::from_utf8_lossy(&text)))
    }

    /// Opens a log file safely. The engine account owns the server's files, so no symlink or FIFO there may redirect or block the
    /// node. The parent of all servers' folders may itself be a link to another disk.
    fn open_file(&self, name: &str, access: OFlag) -> io::Result<Option<File>> {
        let through = OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let folder = through | OFlag::O_DIRECTORY;
        let opened = || {
            let trusted = OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
            let members = open(&self.members, trusted, Mode::empty())?;
            let member = openat(members, self.member.as_str(), folder, Mode::empty())?;
            let logs = openat(member, FOLDER, folder, Mode::empty())?;
            openat(
                logs,
                name,
                access | through | OFlag::O_NONBLOCK,
                Mode::empty(),
            )
        };
        match opened() {
            Ok(file) => {
                let file = File::from(file);
                if file.metadata()?.is_file() {
                    Ok(Some(file))
                } else {
                    Err(io::Error::other("it is not a regular file"))
                }
            }
            Err(Errno::ENOENT) => Ok(None),
            Err(e) => Err(e.into()),
        }
    }

    fn failed(&self, doing: &str, name: &str) -> impl FnOnce(io::Error) -> EngineError + use<> {
        EngineError::io(format!("{doing} the log {name} of {}", self.member))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_node_notes_where_an_hour_begins() {
        let root = tempfile::tempdir().unwrap();
        let account = EngineOsAccount::resolve(None).unwrap();
        let path = EngineLogKind::Postgres.below(&root.path().join("db-A"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let logs = LogFolder::new(root.path(), "db-A").unwrap();
        let hour_ms = 3_600_000;
        let mut text = String::new();
        for (hour, line) in [(500_000, "a\n"), (500_000, "b\n"), (500_001, "c\n")] {
            logs.index_and_trim(&account, hour * hour_ms).unwrap();
            text += line;
            fs::write(&path, &text).unwrap();
        }
        let log = logs.open(EngineLogKind::Postgres).unwrap().unwrap();
        let reported = log.stretches().iter().map(|part| {
            let all = log.read(part, part.from, None).unwrap();
            (part.hour_ms.unwrap() / hour_ms, all.text)
        });
        let expected = [(500_000, "a\nb\n".to_owned()), (500_001, "c\n".to_owned())];
        assert_eq!(reported.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_link_among_the_logs_is_not_followed() {
        let root = tempfile::tempdir().unwrap();
        let secret = root.path().join("secret");
        fs::write(&secret, "of another account\n").unwrap();
        let members = root.path().join("members");
        fs::create_dir_all(members.join("db-A/log")).unwrap();
        let logs = LogFolder::new(&members, "db-A").unwrap();
        assert!(logs.open(EngineLogKind::SlowQuery).unwrap().is_none());
        symlink(
            &secret,
            EngineLogKind::SlowQuery.below(&members.join("db-A")),
        )
        .unwrap();
        assert!(logs.open(EngineLogKind::SlowQuery).is_err());
        fs::create_dir_all(root.path().join("elsewhere/log")).unwrap();
        fs::copy(&secret, root.path().join("elsewhere/log/slow.log")).unwrap();
        symlink(root.path().join("elsewhere"), members.join("db-B")).unwrap();
        let linked = LogFolder::new(&members, "db-B").unwrap();
        assert!(linked.open(EngineLogKind::SlowQuery).is_err());
        symlink(root.path(), root.path().join("disk")).unwrap();
        let on_disk = LogFolder::new(&root.path().join("disk"), "elsewhere").unwrap();
        assert!(on_disk.open(EngineLogKind::SlowQuery).unwrap().is_some());
    }

    #[test]
    fn a_member_has_a_plain_name() {
        for name in ["", "..", "db/A", "db-A/../db-B", "."] {
            assert!(LogFolder::new(Path::new("/"), name).is_none(), "{name}");
        }
    }
}
