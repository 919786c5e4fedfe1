//! Opens the engine's log, and reads its tail for error messages.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;

use crate::error::EngineError;
use crate::logs::bound;
use crate::os_account::EngineOsAccount;

/// How much of the end of the log an error carries.
const TAIL_BYTES: u64 = 4096;

/// An engine's log file, and the offset at which the output of its latest start begins.
#[derive(Debug, Clone)]
pub struct EngineStartupLog {
    path: PathBuf,
    from: u64,
}

impl EngineStartupLog {
    /// Opens the log for appending, for an engine that runs as `account`. An oversized log loses its beginning.
    pub fn open(
        path: &Path,
        account: &EngineOsAccount,
    ) -> Result<(File, EngineStartupLog), EngineError> {
        let failed = || EngineError::io(format!("open {}", path.display()));
        let file = Self::create(path, account).map_err(failed())?;
        bound(&file).map_err(failed())?;
        let from = file.metadata().map_err(failed())?.size();
        let tail = EngineStartupLog {
            path: path.to_path_buf(),
            from,
        };
        Ok((file, tail))
    }

    /// Opens or creates the log without following symlinks: the engine's account owns the folder, and could redirect a node that
    /// runs as root.
    fn create(path: &Path, account: &EngineOsAccount) -> io::Result<File> {
        let file = OpenOptions::new()
            .append(true)
            .create(true)
            .mode(0o600)
            .custom_flags(OFlag::O_NOFOLLOW.bits())
            .open(path)?;
        account.chown(path)?;
        Ok(file)
    }

    /// The tail of the engine's log since its last start.
    pub fn read(&self) -> String {
        let read = || -> io::Result<Vec<u8>> {
            let mut file = File::open(&self.path)?;
            let end = file.metadata()?.size();
            let from = self.from.max(end.saturating_sub(TAIL_BYTES)).min(end);
            file.seek(SeekFrom::Start(from))?;
            let mut bytes = Vec::new();
            file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        let bytes = read().unwrap_or_default();
        String::from_utf8_lossy(&bytes).trim().to_owned()
    }

    /// Chooses the most specific error for an engine that exited during startup, from the end of its log.
    pub(crate) fn explain(&self, exit: String, data: &Path, listen: SocketAddr) -> EngineError {
        let log_tail = self.read();
        if let Some(line) = log_tail.lines().find(|line| line.contains(NO_SPACE)) {
            return EngineError::NoSpace {
                data: data.to_path_buf(),
                detail: line.to_owned(),
            };
        }
        if log_tail.contains("Address already in use") {
            return EngineError::PortInUse { address: listen };
        }
        EngineError::ExitedEarly { exit, log_tail }
    }

    /// The log line that reports a full disk, if the tail of the log since the engine's last start has one.
    pub(crate) fn no_space(&self) -> Option<String> {
        let log_tail = self.read();
        let line = log_tail.lines().find(|line| line.contains(NO_SPACE));
        line.map(str::to_owned)
    }
}

/// The C library's message for ENOSPC in the C locale, which engines run in.
pub const NO_SPACE: &str = "No space left on device";
