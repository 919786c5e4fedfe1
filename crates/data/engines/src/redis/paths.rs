//! The folder of one Redis member, or of one Sentinel.
//!
//! ```text
//!   ROOT/server.conf     rendered at each start; a server rewrites it when Sentinel tells it to
//!   ROOT/users.acl       accounts
//!   ROOT/data/           the working folder: dump.rdb, nodes.conf of a cluster, appendonlydir/ of a durable cache
//!   ROOT/tls/            certificates
//!   ROOT/log/server.log
//! ```

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_disposal::Disposal;

use crate::account::EngineAccount;
use crate::durable;
use crate::error::EngineError;
use crate::folder::{EngineFolder, TlsFiles, TlsPem};
use crate::redis::nodes_file::{self, ClusterLead};
use crate::strays;

const SOCKET_NAME: &str = "server.sock";

/// Where one server keeps its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisPaths {
    folder: EngineFolder,
}

impl RedisPaths {
    /// Computes a Redis server's paths below `root`, without I/O.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the current folder is unknown and `root` is relative, or when the socket's path would be too long.
    pub fn new(root: &Path, account: &EngineAccount) -> Result<RedisPaths, EngineError> {
        let folder = EngineFolder::new(root, account, SOCKET_NAME)?;
        Ok(RedisPaths { folder })
    }

    pub(crate) fn folder(&self) -> &EngineFolder {
        &self.folder
    }

    /// The Redis server's top folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        self.folder.root()
    }

    /// The Redis server's working folder, which holds its data files.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.root().join("data")
    }

    /// The snapshot that the server writes, and loads at its start.
    #[must_use]
    pub fn rdb(&self) -> PathBuf {
        self.data().join("dump.rdb")
    }

    /// The folder of the append-only files.
    #[must_use]
    pub fn log_folder(&self) -> PathBuf {
        self.data().join("appendonlydir")
    }

    /// Whether there is a whole append-only file: a server writes its manifest last.
    #[must_use]
    pub fn has_log(&self) -> bool {
        self.log_folder().join("appendonly.aof.manifest").exists()
    }

    /// The config epoch and slot ownership with which a Redis Cluster server would start as a primary, according to its
    /// `nodes.conf`. None if it would not start as one.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn leads_its_cluster(&self) -> Result<Option<ClusterLead>, EngineError> {
        Ok(nodes_file::leads(&self.read_nodes()?))
    }

    /// Makes a stopped cluster server start as a replica of the node that replaced it at `epoch`. False if its `nodes.conf` does
    /// not list that node.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn follow_successor(
        &self,
        successor: SocketAddr,
        epoch: u64,
        account: &EngineAccount,
    ) -> Result<bool, EngineError> {
        match nodes_file::with_successor(&self.read_nodes()?, successor, epoch) {
            Some(file) => account.write_private(&self.nodes(), &file).map(|()| true),
            None => Ok(false),
        }
    }

    fn nodes(&self) -> PathBuf {
        self.data().join("nodes.conf")
    }

    fn read_nodes(&self) -> Result<String, EngineError> {
        let path = self.nodes();
        match fs::read(&path) {
            Ok(file) => Ok(String::from_utf8_lossy(&file).into_owned()),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            Err(e) => Err(EngineError::io(format!("read {}", path.display()))(e)),
        }
    }

    /// The server's configuration.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.root().join("server.conf")
    }

    /// The path of the server's ACL file.
    #[must_use]
    pub fn acl(&self) -> PathBuf {
        self.root().join("users.acl")
    }

    /// The server's log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.root().join("log/server.log")
    }

    /// The server's Unix socket.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.folder.socket().join(SOCKET_NAME)
    }

    /// The server's TLS certificate files.
    #[must_use]
    pub fn tls(&self) -> TlsFiles {
        self.folder.tls("server")
    }

    /// The TLS client certificate files with which a cluster's server connects to its peers.
    #[must_use]
    pub fn client_tls(&self) -> TlsFiles {
        self.folder.tls("client")
    }

    /// Creates the Redis server's folders, owned by `account`, and checks that the account can reach them.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`], [`EngineError::Io`].
    pub fn prepare(&self, account: &EngineAccount) -> Result<(), EngineError> {
        self.folder.prepare(account)?;
        account.make_private_dir(&self.data())
    }

    /// Writes the server's certificates.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_tls(&self, account: &EngineAccount, pem: &TlsPem) -> Result<(), EngineError> {
        self.tls().write(account, pem)
    }

    /// Writes the TLS client certificate with which a cluster's server connects to its peers.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_client_tls(
        &self,
        account: &EngineAccount,
        pem: &TlsPem,
    ) -> Result<(), EngineError> {
        self.client_tls().write(account, pem)
    }

    /// Prepares for a server's start: kills leftover processes, and removes stale sockets and unfinished saves.
    pub(crate) async fn clear(&self) -> Result<(), EngineError> {
        strays::clear(&self.folder, &self.data(), &[]).await?;
        remove_unfinished_saves(&self.data()).map_err(EngineError::io("remove unfinished saves"))
    }

    /// Disposes of the data, and removes the rest of the folder and its socket. No server may run on it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_all(&self, disposal: &Disposal) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("remove {}", self.root().display()));
        // A cache that persists nothing leaves nothing to keep.
        if fs::read_dir(self.data()).is_ok_and(|mut files| files.next().is_some()) {
            disposal.remove(&self.data()).map_err(failed())?;
        }
        match fs::remove_dir_all(self.folder.socket()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(failed()(error));
            }
            _ => {}
        }
        durable::remove_tree(self.root()).map_err(failed())
    }
}

/// Deletes the temporary files of interrupted saves. Each is as large as the data and has a new name, and no server ever reads
/// it.
fn remove_unfinished_saves(data: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(data) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("temp-") && entry.file_type()?.is_file()
        {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
