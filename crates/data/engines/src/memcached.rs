//! One Memcached server: it is configured by command-line arguments alone, and queried for its statistics.
//!
//! As at AWS, Memcached has no passwords: every client that reaches it may use it.

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixStream};

use crate::cache_installs::MemcachedInstall;
use crate::cgroup::CgroupLimits;
use crate::durable_files;
use crate::engine_folder_layout::EngineFolder;
use crate::error::EngineError;
use crate::guard::{EngineGuardProgram, Signal};
use crate::os_account::EngineOsAccount;
use crate::process::{EngineLaunchOptions, EngineProcess, millis};
use crate::stray_processes;

const SOCKET_NAME: &str = "server.sock";
const POLL_PAUSE: Duration = Duration::from_millis(10);
const ANSWER_WAIT: Duration = Duration::from_secs(2);
/// A generous allowance for the file descriptors that Memcached needs besides its connections.
const OWN_FILES: u64 = 200;
/// Lines of statistics that are read at most.
const STAT_LINES_MAX: usize = 500;

/// The Memcached executable, OS account and supervisor program that all Memcached nodes of a host share.
#[derive(Debug, Clone)]
pub struct MemcachedEnvironment {
    /// The engine's executable.
    pub install: MemcachedInstall,
    /// The OS account that the server runs as.
    pub account: EngineOsAccount,
    /// The supervisor program under which the server runs.
    pub guard: EngineGuardProgram,
}

/// A Memcached server's startup settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemcachedConfig {
    /// The address on which the server listens.
    pub listen: SocketAddr,
    /// Memory for items, in megabytes.
    pub memory_mb: u64,
    /// Maximum concurrent clients. It is lowered if the host's limit on open files requires that.
    pub connections_max: u64,
    /// Extra command-line arguments, derived from the parameter group.
    pub arguments: Vec<String>,
    /// Whether our proxy (the front) listens on the server's port. The server itself then has only a Unix socket.
    pub is_fronted: bool,
}

/// The Memcached server of one cache node, running or not.
#[derive(Debug, Clone)]
pub struct MemcachedServer {
    host: MemcachedEnvironment,
    folder: EngineFolder,
}

/// A started server.
#[derive(Debug)]
pub struct RunningMemcached {
    /// The number of connections opened so far to read the server's statistics.
    polls: AtomicU64,
    process: EngineProcess,
    listen: SocketAddr,
    socket: Option<PathBuf>,
}

/// The integer values of Memcached's `stats` output, by name.
pub type MemcachedStats = std::collections::BTreeMap<String, u64>;

impl MemcachedServer {
    /// Describes a Memcached server in the folder `root`, without I/O.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the current folder is unknown and `root` is relative.
    pub fn new(host: MemcachedEnvironment, root: &Path) -> Result<MemcachedServer, EngineError> {
        let folder = EngineFolder::new(root, &host.account, SOCKET_NAME)?;
        Ok(MemcachedServer { host, folder })
    }

    /// Starts the server and waits until it answers, at most `within`.
    ///
    /// # Errors
    /// [`EngineError::AlreadyServed`], [`EngineError::ExitedEarly`], [`EngineError::PortInUse`],
    /// [`EngineError::NotReady`], [`EngineError::Io`].
    pub async fn start(
        &self,
        config: &MemcachedConfig,
        within: Duration,
    ) -> Result<RunningMemcached, EngineError> {
        let account = &self.host.account;
        self.folder.prepare(account)?;
        account.make_private_dir(&self.data())?;
        stray_processes::clear(&self.folder, &self.data(), &[]).await?;
        let process = EngineProcess::launch(EngineLaunchOptions {
            guard: &self.host.guard,
            account,
            folder: &self.folder,
            command: self.command(config),
            data: self.data(),
            log: self.folder.root().join("log/server.log"),
            limits: &CgroupLimits::default(),
            lease: None,
            listen: config.listen,
            stop: Signal::Terminate,
            view: self.host.install.place.view(
                &[&self.host.install.program],
                &self.folder.visible_folders(),
            ),
        })
        .await?;
        let running = RunningMemcached {
            process,
            listen: config.listen,
            socket: self.socket(config),
            polls: AtomicU64::new(0),
        };
        running.wait_ready(within).await?;
        Ok(running)
    }

    fn data(&self) -> PathBuf {
        self.folder.root().join("data")
    }

    fn socket(&self, config: &MemcachedConfig) -> Option<PathBuf> {
        let socket = self.folder.socket().join(SOCKET_NAME);
        config.is_fronted.then_some(socket)
    }

    fn command(&self, config: &MemcachedConfig) -> Vec<OsString> {
        let mut command: Vec<OsString> = vec![self.host.install.program.clone().into()];
        match self.socket(config) {
            Some(socket) => command.extend(["-s".into(), socket.into()]),
            None => {
                let ip = config.listen.ip();
                let port = config.listen.port();
                let words = ["-l", &ip.to_string(), "-p", &port.to_string(), "-U", "0"];
                command.extend(words.map(OsString::from));
            }
        }
        let fixed = [
            String::from("-m"),
            config.memory_mb.to_string(),
            String::from("-c"),
            config.connections_max.min(connections_limit()).to_string(),
        ];
        command.extend(fixed.into_iter().map(OsString::from));
        command.extend(config.arguments.iter().map(OsString::from));
        command
    }

    /// Removes the whole folder. No server may run on it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove_all(&self) -> Result<(), EngineError> {
        durable_files::remove_tree(self.folder.root()).map_err(EngineError::io(format!(
            "remove {}",
            self.folder.root().display()
        )))
    }
}

impl RunningMemcached {
    /// The server's process.
    #[must_use]
    pub fn process(&self) -> &EngineProcess {
        &self.process
    }

    /// The Unix socket of a server that runs behind our front proxy.
    #[must_use]
    pub fn socket(&self) -> Option<&Path> {
        self.socket.as_deref()
    }

    /// The number of connections that were made to read the server's statistics so far.
    #[must_use]
    pub fn polls(&self) -> u64 {
        self.polls.load(Ordering::Relaxed)
    }

    /// The server's statistics.
    ///
    /// # Errors
    /// [`EngineError::Io`] when it does not answer in time.
    pub async fn stats(&self) -> Result<MemcachedStats, EngineError> {
        let asking = async {
            match &self.socket {
                Some(socket) => ask_stats(UnixStream::connect(socket).await?).await,
                None => ask_stats(TcpStream::connect(self.listen).await?).await,
            }
        };
        let reply = tokio::time::timeout(ANSWER_WAIT, asking).await;
        let late = || io::Error::from(io::ErrorKind::TimedOut);
        reply
            .unwrap_or_else(|_| Err(late()))
            .inspect(|_| {
                self.polls.fetch_add(1, Ordering::Relaxed);
            })
            .map_err(EngineError::io(format!("ask {} for stats", self.listen)))
    }

    async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        let since = Instant::now();
        loop {
            // Check for an exit first: if the bind failed, another program may answer on the port.
            if let Some(kind) = self.process.exit() {
                return Err(self.process.explain_end(&kind));
            }
            let silent = match self.stats().await {
                Ok(_) => return Ok(()),
                Err(e) => e.to_string(),
            };
            if since.elapsed() > within {
                return Err(EngineError::NotReady {
                    waited_ms: millis(since.elapsed()),
                    phase: silent,
                    log_tail: self.process.read_log_tail(),
                });
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }
}

/// The most connections that the host's limit on open files allows. Memcached does not start if it cannot get enough file
/// descriptors.
fn connections_limit() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE)
        .map_or(u64::MAX, |(_, hard)| hard.saturating_sub(OWN_FILES).max(1))
}

async fn ask_stats(stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<MemcachedStats> {
    let mut stream = BufReader::new(stream);
    stream.write_all(b"stats\r\n").await?;
    let mut stats = MemcachedStats::default();
    for _ in 0..STAT_LINES_MAX {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
        }
        let mut words = line.split_whitespace();
        match (words.next(), words.next(), words.next()) {
            (Some("END"), _, _) => return Ok(stats),
            (Some("STAT"), Some(name), Some(value)) => {
                stats.extend(value.parse().ok().map(|value| (name.to_owned(), value)));
            }
            _ => return Err(io::Error::from(io::ErrorKind::InvalidData)),
        }
    }
    Err(io::Error::from(io::ErrorKind::InvalidData))
}
