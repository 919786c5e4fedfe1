//! The layout that all engines' folders share: a lock, a log, certificates, and a short path for sockets.
//!
//! ```text
//!   ROOT/guard.lock       held by the guard that serves the folder
//!   ROOT/tls/             certificates
//!   ROOT/log/             logs
//! ```
//!
//! The socket lies outside the engine's folder: a Unix socket's path is at most 107 bytes.

use std::env;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

/// The longest path that fits a socket address.
pub(crate) const SOCKET_PATH_BYTES_MAX: usize = 107;

/// Certificate, key and authority as files, PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate chain.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
    /// The CA certificates that verify the peer.
    pub ca: PathBuf,
}

/// Certificate, key and authority as PEM text.
#[derive(Clone, PartialEq, Eq)]
pub struct TlsPemBundle {
    /// The certificate chain.
    pub cert: String,
    /// The private key.
    pub key: String,
    /// The CA certificates that verify the peer.
    pub ca: String,
}

impl TlsFiles {
    /// The host folders that must be mounted into an engine's root file system, so that it can read these files.
    pub fn folders(&self) -> Vec<&Path> {
        let files = [&self.cert, &self.key, &self.ca].into_iter();
        let mut folders: Vec<&Path> = files.filter_map(|file| file.parent()).collect();
        folders.dedup();
        folders
    }

    /// Writes the TLS certificate files, readable only by `account`.
    pub fn write(&self, account: &EngineOsAccount, pem: &TlsPemBundle) -> Result<(), EngineError> {
        for (path, text) in [
            (&self.ca, &pem.ca),
            (&self.cert, &pem.cert),
            (&self.key, &pem.key),
        ] {
            account.write_private(path, text)?;
        }
        Ok(())
    }
}

/// Where one engine keeps its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineFolder {
    root: PathBuf,
    socket: PathBuf,
}

impl EngineFolder {
    /// Computes an engine's paths below `root`, without I/O. `socket_name` is the longest name that the engine puts in its socket
    /// folder.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the current folder is unknown and `root` is relative, or when the socket's path would be too long.
    pub fn new(
        root: &Path,
        account: &EngineOsAccount,
        socket_name: &str,
    ) -> Result<EngineFolder, EngineError> {
        let root = std::path::absolute(root).map_err(EngineError::io("find the current folder"))?;
        let socket = socket_base(account).join(digest(&root));
        if socket.as_os_str().len() + 1 + socket_name.len() > SOCKET_PATH_BYTES_MAX {
            return Err(EngineError::io(format!(
                "use {} for sockets",
                socket.display()
            ))(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the path is too long for a socket",
            )));
        }
        Ok(EngineFolder { root, socket })
    }

    /// The engine's folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folder of the engine's Unix socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The host folders that must be visible inside an engine's own root file system (unpacked image).
    pub fn visible_folders(&self) -> [&Path; 2] {
        [&self.root, &self.socket]
    }

    /// The lock file that the engine's supervisor process (guard) holds.
    pub fn lock(&self) -> PathBuf {
        self.root.join("guard.lock")
    }

    /// The TLS certificate files for one role: `side` is `server` or `client`.
    pub fn tls(&self, side: &str) -> TlsFiles {
        let folder = self.root.join("tls");
        TlsFiles {
            cert: folder.join(format!("{side}.crt")),
            key: folder.join(format!("{side}.key")),
            ca: folder.join("ca.crt"),
        }
    }

    /// An SQL server's certificate, with the CAs that verify its replicas.
    pub fn sql_server_tls(&self) -> TlsFiles {
        TlsFiles {
            ca: self.root.join("tls/followers.crt"),
            ..self.tls("server")
        }
    }

    /// A name unique to this folder on this machine, used for its cgroup among others.
    pub(crate) fn short_name(&self) -> String {
        group_name(&self.root)
    }

    /// Creates the engine's folders, owned by `account`, and checks that the account can reach them.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] names the ancestor folder that the account cannot enter; [`EngineError::Io`].
    pub fn prepare(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        account
            .adopt(&self.root)
            .map_err(EngineError::io("change the owner of the data"))?;
        account.can_reach(&self.root)?;
        for folder in [
            self.root.clone(),
            self.root.join("tls"),
            self.root.join("log"),
        ] {
            account.make_private_dir(&folder)?;
        }
        account.can_reach(&self.root)?;
        self.prepare_socket(account)
    }

    /// Creates the socket's folder. This runs at each start, because `/run` or `/tmp` may have been cleaned since the last one.
    pub fn prepare_socket(&self, account: &EngineOsAccount) -> Result<(), EngineError> {
        let base = self.socket.parent().unwrap_or(Path::new("/"));
        let failed = || EngineError::io(format!("create the socket folder {}", base.display()));
        match DirBuilder::new().mode(0o711).create(base) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(failed()(error));
            }
            _ => {}
        }
        // The parent may be world-writable: check that we own the folder and that it is no symlink.
        let found = fs::symlink_metadata(base).map_err(failed())?;
        if !found.is_dir()
            || found.uid() != nix::unistd::geteuid().as_raw()
            || found.mode() & 0o022 != 0
        {
            return Err(failed()(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "it belongs to another user: remove it",
            )));
        }
        fs::set_permissions(base, fs::Permissions::from_mode(0o711)).map_err(failed())?;
        account.of(&self.root).make_private_dir(&self.socket)
    }
}

fn digest(root: &Path) -> String {
    format!("{:016x}", fnv1a(root.as_os_str().as_encoded_bytes()))
}

fn group_name(root: &Path) -> String {
    format!("quorate-{}", digest(root))
}

/// Removes the sockets and the control group that a killed engine has left outside its folder.
///
/// # Errors
/// Any file system error.
pub fn remove_leftovers(root: &Path, account: &EngineOsAccount) -> io::Result<()> {
    crate::cgroup::remove_named(&group_name(root));
    match fs::remove_dir_all(socket_base(account).join(digest(root))) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A short path for sockets that only this user can write to.
pub(crate) fn socket_base(account: &EngineOsAccount) -> PathBuf {
    if account.switches() {
        return PathBuf::from("/run/quorate");
    }
    let runtime = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    match runtime.filter(|dir| dir.is_absolute() && dir.is_dir() && dir.as_os_str().len() <= 60) {
        Some(dir) => dir.join("quorate"),
        None => PathBuf::from(format!("/tmp/quorate-{}", account.uid())),
    }
}

/// 64-bit FNV-1a, chosen only because it is stable across machines and releases.
pub fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
