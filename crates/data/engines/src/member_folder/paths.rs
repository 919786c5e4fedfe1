//! The folder of one member.
//!
//! ```text
//!   ROOT/member.json      what this folder is (see `marker`)
//!   ROOT/flushed, …       what the node has seen of the data (see `data_health_files`)
//!   ROOT/guard.lock       held by the guard that serves it
//!   ROOT/data/            PGDATA
//!   ROOT/data.copying/    a base backup that has not finished
//!   ROOT/data.rewinding   there while a rewind is under way
//!   ROOT/fresh/           a copy that grows beside the present one (see `fresh`)
//!   ROOT/upgrade/         a copy that is brought to another major version (see `upgraded_copy`)
//!   ROOT/tls/             server and client certificates
//!   ROOT/log/postgres.log, and where its hours begin (see `logs`)
//! ```
//!
//! The socket lies outside the member's folder: a Unix socket's path is at most 107 bytes. Invariant: `data/` is complete unless
//! `data.rewinding` is there too.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_disposal::DisposalReason;

use crate::disk_usage::bytes_below;
use crate::durable_files;
use crate::engine_folder_layout::{EngineFolder, TlsFiles, TlsPemBundle};
use crate::error::EngineError;
use crate::logs::EngineLogKind;
use crate::os_account::EngineOsAccount;
use crate::stray_processes;

/// The longest name that PostgreSQL puts in its socket's folder.
const SOCKET_NAME: &str = ".s.PGSQL.65535";

/// The state of a database server's data folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFolderState {
    /// There is no data folder. Create one with `initdb` or a base backup.
    Missing,
    /// The data folder is complete, so a server can start on it.
    Whole,
    /// A `pg_rewind` was interrupted, so the data must be copied afresh.
    HalfRewound,
}

/// The paths of one database server's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberPaths {
    folder: EngineFolder,
}

impl MemberPaths {
    /// Computes a database server's paths below `root`, without I/O.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the current folder is unknown and `root` is relative, or when the socket's path would be too long.
    pub fn new(root: &Path, account: &EngineOsAccount) -> Result<MemberPaths, EngineError> {
        let folder = EngineFolder::new(root, account, SOCKET_NAME)?;
        Ok(MemberPaths { folder })
    }

    /// The paths within this server's folder that are the same for every engine.
    pub fn folder(&self) -> &EngineFolder {
        &self.folder
    }

    /// The database server's top folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        self.folder.root()
    }

    /// PostgreSQL's data folder.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.root().join("data")
    }

    /// Bytes that the database takes: its tables and indexes, without its log and temporary files.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn data_bytes(&self) -> Result<u64, EngineError> {
        let data = self.data();
        let passed_over = ["pg_wal", "base/pgsql_tmp"].map(Path::new);
        bytes_below(&data, |path| passed_over.contains(&path))
            .map_err(EngineError::io(format!("measure {}", data.display())))
    }

    /// Bytes that the log files take, for any engine.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn log_file_bytes(&self) -> Result<u64, EngineError> {
        bytes_below(&self.root().join("log"), |_| false)
            .map_err(EngineError::io("measure the log files"))
    }

    /// Whether a start may find prepared transactions: some were there at the last checkpoint, or the data is a backup whose log
    /// is not replayed yet.
    #[must_use]
    pub fn may_have_prepared(&self) -> bool {
        let prepared = fs::read_dir(self.data().join("pg_twophase"));
        prepared.is_ok_and(|mut files| files.next().is_some())
            || self.data().join("backup_label").exists()
    }

    /// The folder of a base backup in progress.
    #[must_use]
    pub fn copying(&self) -> PathBuf {
        self.root().join("data.copying")
    }

    /// The marker file that exists while `pg_rewind` is running.
    #[must_use]
    pub fn rewinding(&self) -> PathBuf {
        self.root().join("data.rewinding")
    }

    /// The folder in which a replacement copy of the data is built, beside the current one.
    pub(super) fn fresh(&self) -> PathBuf {
        self.root().join("fresh")
    }

    /// The staging folder for a backup or a restore.
    pub(super) fn image(&self) -> PathBuf {
        self.root().join("image")
    }

    /// The folder in which a major version upgrade builds its copy of the data.
    pub(super) fn upgrade(&self) -> PathBuf {
        self.root().join("upgrade")
    }

    /// The path of the marker file, which records the folder's resource, incarnation and last role.
    #[must_use]
    pub fn marker(&self) -> PathBuf {
        self.root().join("member.json")
    }

    /// The lock file that the engine's supervisor process (guard) holds.
    #[must_use]
    pub fn lock(&self) -> PathBuf {
        self.folder.lock()
    }

    /// The server's log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        EngineLogKind::Postgres.below(self.root())
    }

    /// The folder of the server's Unix socket.
    #[must_use]
    pub fn socket(&self) -> &Path {
        self.folder.socket()
    }

    /// The server's TLS certificate files.
    #[must_use]
    pub fn server_tls(&self) -> TlsFiles {
        self.folder.sql_server_tls()
    }

    /// This server's TLS client certificate files, for base backups and replication.
    #[must_use]
    pub fn client_tls(&self) -> TlsFiles {
        self.folder.tls("client")
    }

    /// A name unique to this folder on this machine, used for its cgroup among others.
    #[must_use]
    pub fn short_name(&self) -> String {
        self.folder.short_name()
    }

    /// Creates the database server's folders, owned by `account`, and checks that the account can reach them.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] names the ancestor folder that the account cannot enter; [`EngineError::Io`].
    pub fn prepare(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        self.folder.prepare(account)
    }

    /// Prepares for a server's start: kills leftover processes, and removes stale PID and signal files.
    pub async fn clear(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        self.folder.prepare_socket(account)?;
        // Remove stale PID and signal files. A recorded PID may have been reused by an unrelated process.
        let stale = ["postmaster.pid", "promote"].map(|name| self.data().join(name));
        stray_processes::clear(&self.folder, &self.data(), &stale).await
    }

    /// Writes the certificates that the server shows to its clients.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_server_tls(
        &self,
        account: &EngineOsAccount,
        pem: &TlsPemBundle,
    ) -> Result<(), EngineError> {
        self.server_tls().write(account, pem)
    }

    /// Writes the TLS client certificate that this server presents to its replication source.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_client_tls(
        &self,
        account: &EngineOsAccount,
        pem: &TlsPemBundle,
    ) -> Result<(), EngineError> {
        self.client_tls().write(account, pem)
    }

    /// The state of the data folder.
    #[must_use]
    pub fn data_state(&self) -> DataFolderState {
        if !self.data().join("PG_VERSION").is_file() {
            DataFolderState::Missing
        } else if self.rewinding().exists() {
            DataFolderState::HalfRewound
        } else {
            DataFolderState::Whole
        }
    }

    /// Disposes of the data folder, and removes the unfinished copies beside it and the socket folder. Keeps the logs and
    /// certificates. The server must not be running.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_data(&self, disposal: &DisposalReason) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("remove the data below {}", self.root().display()));
        self.discard_fresh()?;
        self.discard_upgrade()?;
        disposal.remove(&self.data()).map_err(failed())?;
        self.forget_observations()?;
        durable_files::remove_tree(&self.copying()).map_err(failed())?;
        durable_files::remove(&self.rewinding()).map_err(failed())?;
        let _ = fs::remove_dir_all(self.socket());
        Ok(())
    }

    /// Disposes of the data folder, and removes the rest of the server's folder. No server may run on it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_all(&self, disposal: &DisposalReason) -> Result<(), EngineError> {
        self.remove_data(disposal)?;
        durable_files::remove_tree(self.root())
            .map_err(EngineError::io(format!("remove {}", self.root().display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deep_member_still_has_a_short_socket() {
        let account = EngineOsAccount::resolve(None).unwrap();
        let deep = Path::new("/").join("d".repeat(200)).join("e".repeat(200));
        let paths = MemberPaths::new(&deep, &account).unwrap();
        assert!(
            paths.socket().join(SOCKET_NAME).as_os_str().len()
                <= crate::engine_folder_layout::SOCKET_PATH_BYTES_MAX
        );
        let other = MemberPaths::new(&deep.join("x"), &account).unwrap();
        assert_ne!(paths.socket(), other.socket());
    }

    #[test]
    fn a_rewind_that_was_cut_short_is_seen() {
        let account = EngineOsAccount::resolve(None).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = MemberPaths::new(root.path(), &account).unwrap();
        assert_eq!(paths.data_state(), DataFolderState::Missing);
        fs::create_dir(paths.data()).unwrap();
        fs::write(paths.data().join("PG_VERSION"), "15\n").unwrap();
        assert_eq!(paths.data_state(), DataFolderState::Whole);
        fs::write(paths.rewinding(), "").unwrap();
        assert_eq!(paths.data_state(), DataFolderState::HalfRewound);
        paths.remove_data(&DisposalReason::UserAsked).unwrap();
        assert_eq!(paths.data_state(), DataFolderState::Missing);
    }
}
