//! The folder of one Redis member, or of one Sentinel.
//!
//! ```text
//!   ROOT/server.conf     rendered at each start; a server rewrites it when Sentinel tells it to
//!   ROOT/users.acl       accounts
//!   ROOT/data/           the working folder: dump.rdb, nodes.conf of a cluster, appendonlydir/ of a durable cache
//!   ROOT/held/           links to the data files with which a replica started, until it has its primary's data
//!   ROOT/tls/            certificates
//!   ROOT/log/server.log
//! ```

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use quorate_disposal::DisposalReason;

use crate::durable_files;
use crate::engine_folder_layout::{EngineFolder, TlsFiles, TlsPemBundle};
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;
use crate::redis::nodes_file::{self, NodesConfPrimaryState};
use crate::stray_processes;

const SAVE_FILE: &str = "dump.rdb";
const LOG_FOLDER: &str = "appendonlydir";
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
    pub fn new(root: &Path, account: &EngineOsAccount) -> Result<RedisPaths, EngineError> {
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
        self.data().join(SAVE_FILE)
    }

    /// The folder of the append-only files.
    #[must_use]
    pub fn log_folder(&self) -> PathBuf {
        self.data().join(LOG_FOLDER)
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
    pub fn cluster_primary_state(&self) -> Result<Option<NodesConfPrimaryState>, EngineError> {
        Ok(nodes_file::starts_as_primary(&self.read_nodes()?))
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
        account: &EngineOsAccount,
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
    pub fn prepare(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        self.folder.prepare(account)?;
        account.make_private_dir(&self.data())
    }

    /// Writes the server's certificates.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_tls(
        &self,
        account: &EngineOsAccount,
        pem: &TlsPemBundle,
    ) -> Result<(), EngineError> {
        self.tls().write(account, pem)
    }

    /// Writes the TLS client certificate with which a cluster's server connects to its peers.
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

    /// Prepares for a server's start: kills leftover processes, and removes stale sockets and unfinished saves.
    pub(crate) async fn clear(&self) -> Result<(), EngineError> {
        stray_processes::clear(&self.folder, &self.data(), &[]).await?;
        remove_unfinished_saves(&self.data()).map_err(EngineError::io("remove unfinished saves"))
    }

    fn held(&self) -> PathBuf {
        self.root().join("held")
    }

    /// Links the data files into a folder of their own, unless it has earlier ones: a full resynchronization replaces them without
    /// the agent's knowledge. No server may run.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn hold_data(&self) -> Result<(), EngineError> {
        let hold = || {
            for file in self.data_files()? {
                let link = self.held().join(&file);
                fs::create_dir_all(link.parent().unwrap_or(&link))?;
                fs::hard_link(self.data().join(file), link)?;
            }
            Ok(())
        };
        let held = if self.holds_data() { Ok(()) } else { hold() };
        held.map_err(EngineError::io("keep the data files"))
    }

    /// Whether [`RedisPaths::hold_data`] has linked files.
    #[must_use]
    pub fn holds_data(&self) -> bool {
        self.held().exists()
    }

    /// Hands the linked files to `replaced`, or drops the links if the server still has the saved keys.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn release_data(&self, replaced: &DisposalReason) -> Result<(), EngineError> {
        // Append-only files have no position in the primary's stream, so their server always copies all.
        let is_kept = !self.held().join(LOG_FOLDER).exists()
            && fs::symlink_metadata(self.held().join(SAVE_FILE)).is_ok_and(|it| it.nlink() > 1);
        let released = if is_kept {
            &DisposalReason::Scratch
        } else {
            replaced
        }
        .remove(&self.held());
        released.map_err(EngineError::io("retire the data files"))
    }

    /// Disposes of the data files, and leaves the server's place in its cluster. No server may run.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_data(&self, disposal: &DisposalReason) -> Result<(), EngineError> {
        self.release_data(disposal)?;
        self.hold_data()?;
        let remove = || {
            disposal.remove(&self.held())?;
            self.data_files()?
                .iter()
                .try_for_each(|file| durable_files::remove(&self.data().join(file)))
        };
        remove().map_err(EngineError::io("retire the data files"))
    }

    /// Fills the data folder with copies of another one's data files.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn copy_data_from(
        &self,
        other: &Path,
        account: &EngineOsAccount,
    ) -> Result<(), EngineError> {
        let copy = || {
            data_files_in(other)?.iter().try_for_each(|file| {
                let to = self.data().join(file);
                fs::create_dir_all(to.parent().unwrap_or(&to))?;
                fs::copy(other.join(file), to).map(drop)
            })
        };
        copy().map_err(EngineError::io("copy the data files"))?;
        account.chown_tree(&self.data())
    }

    fn data_files(&self) -> io::Result<Vec<PathBuf>> {
        data_files_in(&self.data())
    }

    /// Disposes of the data, and removes the rest of the folder and its socket. No server may run on it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_all(&self, disposal: &DisposalReason) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("remove {}", self.root().display()));
        self.release_data(disposal)?;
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
        durable_files::remove_tree(self.root()).map_err(failed())
    }
}

/// The saved keys and the append-only files in a folder, relative to it. The server owns that folder, so links are passed over.
fn data_files_in(data: &Path) -> io::Result<Vec<PathBuf>> {
    let kind = |name: &Path| fs::symlink_metadata(data.join(name)).map(|it| it.file_type());
    let mut files = vec![PathBuf::from(SAVE_FILE)];
    if kind(Path::new(LOG_FOLDER)).is_ok_and(|it| it.is_dir()) {
        for entry in fs::read_dir(data.join(LOG_FOLDER))? {
            files.push(Path::new(LOG_FOLDER).join(entry?.file_name()));
        }
    }
    files.retain(|file| kind(file).is_ok_and(|it| it.is_file()));
    Ok(files)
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
