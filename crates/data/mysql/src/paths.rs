//! The folder of one MySQL or MariaDB member.
//!
//! ```text
//!   ROOT/my.cnf           rendered at each start and change
//!   ROOT/init.sql         the administrator's account, run by the server at its start
//!   ROOT/data/            the data folder; a mount of its own for a member of a cluster
//!   ROOT/log-mirror/      a standby's mirror of its primary's binary log
//!   ROOT/tmp/             temporary tables and files: nothing in it outlives the server
//!   ROOT/upgrade-check/   an empty server of a later version, during the check before an upgrade
//!   ROOT/tls/             certificates
//!   ROOT/log/             the server's log, those of slow and of all queries (see `logs`)
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use quorate_engines::disk_usage::bytes_below;
use quorate_engines::logs::EngineLogKind;
use quorate_engines::{
    EngineError, EngineFolder, EngineOsAccount, TlsFiles, TlsPemBundle, durable_files,
    remove_leftovers, stray_processes,
};

use crate::flavour::Flavour;

const SOCKET_NAME: &str = "mariadb.sock";
/// The replication metadata files in a MariaDB follower's data folder. MySQL uses tables instead.
const SOURCE_NOTES: [&str; 3] = ["master.info", "multi-master.info", "relay-log.info"];
/// The file name prefix of the relay logs and their index: `relay_log` in the configuration.
const RECEIVED: &str = "relay.";
/// Name prefixes of the logs in the data folder: the binlog, InnoDB's, Aria's, and the relay log.
const LOGS: [&str; 5] = [
    "binlog.",
    "ib_logfile",
    "#innodb_redo",
    "aria_log.",
    RECEIVED,
];

/// Whether any file in the databases of a data folder matches a predicate. Blocks.
pub(crate) fn any_table_file(
    data: &Path,
    is_found: fn(&Path) -> io::Result<bool>,
) -> io::Result<bool> {
    for database in fs::read_dir(data)? {
        let database = database?;
        if !database.file_type()?.is_dir() {
            continue;
        }
        for file in fs::read_dir(database.path())? {
            if is_found(&file?.path())? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The paths of one MySQL or MariaDB server's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MysqlPaths {
    folder: EngineFolder,
    /// The folder that holds the server's certificates and logs. A helper server shares that of the server that it belongs to.
    home: EngineFolder,
}

impl MysqlPaths {
    /// Computes a server's paths below `root`, without I/O. Its lock, certificates and sockets are placed as for any other engine.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the current folder is unknown and `root` is relative, or when the socket's path would be too long.
    pub fn new(root: &Path, account: &EngineOsAccount) -> Result<MysqlPaths, EngineError> {
        let folder = EngineFolder::new(root, account, SOCKET_NAME)?;
        Ok(MysqlPaths {
            home: folder.clone(),
            folder,
        })
    }

    /// Computes the paths of a helper server at `root`, inside this server's folder. Both share certificates and logs.
    ///
    /// # Errors
    /// As [`MysqlPaths::new`].
    pub fn inner(self, root: &Path, account: &EngineOsAccount) -> Result<MysqlPaths, EngineError> {
        Ok(MysqlPaths {
            home: self.home,
            ..MysqlPaths::new(root, account)?
        })
    }

    pub(crate) fn home(&self) -> &Path {
        self.home.root()
    }

    pub(crate) fn folder(&self) -> &EngineFolder {
        &self.folder
    }

    /// The database server's top folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        self.folder.root()
    }

    /// The server's data folder.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.root().join("data")
    }

    /// Bytes that the database takes: its tables and indexes, without its logs.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn data_bytes(&self) -> Result<u64, EngineError> {
        let data = self.data();
        // The log prefixes cannot match a database's folder, whose name has neither a dot nor `#`.
        let is_log = |path: &Path| {
            let name = path.to_string_lossy();
            LOGS.iter().any(|log| name.starts_with(log))
        };
        bytes_below(&data, is_log).map_err(EngineError::io(format!("measure {}", data.display())))
    }

    /// The server's configuration.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.root().join("my.cnf")
    }

    /// The SQL file that the server runs at startup.
    pub(crate) fn init_file(&self) -> PathBuf {
        self.root().join("init.sql")
    }

    /// Where a standby mirrors its primary's binary log.
    #[must_use]
    pub fn log_mirror(&self) -> PathBuf {
        self.root().join("log-mirror")
    }

    /// Temporary tables and files.
    #[must_use]
    pub fn tmp(&self) -> PathBuf {
        self.root().join("tmp")
    }

    /// Not beside the upgrade's copy: that is in an Aurora volume, where a starting reader would find its tablespaces.
    pub(crate) fn upgrade_check(&self) -> PathBuf {
        self.root().join("upgrade-check")
    }

    pub(crate) fn remove_upgrade_check(
        &self,
        account: &EngineOsAccount,
    ) -> Result<(), EngineError> {
        let root = self.upgrade_check();
        if !root.exists() {
            return Ok(());
        }
        let removed = remove_leftovers(&root, account).and(durable_files::remove_tree(&root));
        removed.map_err(EngineError::io(format!("remove {}", root.display())))
    }

    /// The file with the server's I/O counts and times, which `module/io_timing.h` writes.
    pub(crate) fn io_totals(&self) -> PathBuf {
        self.folder.socket().join("io-totals")
    }

    /// The server's log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        EngineLogKind::Mariadb.below(self.home())
    }

    /// The server's Unix socket.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.folder.socket().join(SOCKET_NAME)
    }

    /// The server's TLS certificate files.
    #[must_use]
    pub fn server_tls(&self) -> TlsFiles {
        self.home.sql_server_tls()
    }

    /// This server's TLS client certificate files, for replication.
    #[must_use]
    pub fn client_tls(&self) -> TlsFiles {
        self.home.tls("client")
    }

    /// Creates the database server's folders, owned by `account`, and checks that the account can reach them.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] names the ancestor folder that the account cannot enter; [`EngineError::Io`].
    pub fn prepare(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        self.folder.prepare(account)
    }

    /// Writes both sets of certificates.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_tls(
        &self,
        account: &EngineOsAccount,
        server: &TlsPemBundle,
        client: &TlsPemBundle,
    ) -> Result<(), EngineError> {
        self.server_tls().write(account, server)?;
        self.client_tls().write(account, client)
    }

    /// Whether a server can start on the data folder.
    #[must_use]
    pub fn holds_data(&self) -> bool {
        self.data().join("ibdata1").is_file() && self.data().join("mysql").is_dir()
    }

    /// Prepares a MySQL or MariaDB server's folder for a start: kills leftover processes, and removes sockets and temporary files.
    /// Also removes the relay log, unless the server has acknowledged those events to its primary (`has_answered`).
    pub(crate) async fn clear(
        &self,
        account: &EngineOsAccount,
        flavour: Flavour,
        has_answered: bool,
    ) -> Result<(), EngineError> {
        self.folder.prepare_socket(account)?;
        stray_processes::clear(&self.folder, &self.data(), &[]).await?;
        if !has_answered || (flavour == Flavour::Mariadb && !self.knows_source()) {
            self.forget_source().map_err(EngineError::io(format!(
                "reset the replication source of {}",
                self.data().display()
            )))?;
        }
        self.remove_upgrade_check(account)?;
        self.empty_tmp(account)
    }

    /// Whether the server's replication metadata files are intact.
    fn knows_source(&self) -> bool {
        let read = |name| fs::read_to_string(self.data().join(name)).unwrap_or_default();
        let received = read("relay-log.info");
        let lines = received.lines().next().and_then(|first| first.parse().ok());
        read("master.info").contains("END_MARKER")
            && lines.is_some_and(|lines: usize| received.lines().count() >= lines)
    }

    /// Removes the replication metadata and the relay log. The server is then reconfigured, and fetches the transactions that it
    /// lacks. A snapshot of a replica's volume may hold half-written metadata, which no SQL command can clear.
    fn forget_source(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.data())? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if SOURCE_NOTES.contains(&&*name) || name.starts_with(RECEIVED) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    pub(crate) fn empty_tmp(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        durable_files::remove_tree(&self.tmp())
            .map_err(EngineError::io(format!("empty {}", self.tmp().display())))?;
        account.make_private_dir(&self.tmp())
    }
}
