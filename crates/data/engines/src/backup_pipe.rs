//! A named pipe into which a backup tool streams a database's copy, so that the copy is never stored on this node's disk.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::stat::Mode;

use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

/// The most that Linux gives a pipe by default.
const PIPE_BYTES: i32 = 1 << 20;

/// The write end of the named pipe through which a backup tool streams.
#[derive(Debug)]
pub struct BackupPipe {
    path: PathBuf,
    /// A write handle that we hold open. It keeps the reader from seeing EOF before the backup tool opens the pipe, and dropping
    /// it gives EOF if the tool never does.
    _open: File,
}

impl BackupPipe {
    /// Creates a named pipe for a backup in this folder. Returns its write end and its read end.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn open(
        folder: &Path,
        account: &EngineOsAccount,
    ) -> Result<(BackupPipe, File), EngineError> {
        let path = folder.join("backup.pipe");
        let made = || -> io::Result<(File, File)> {
            nix::unistd::mkfifo(&path, Mode::S_IRUSR | Mode::S_IWUSR)?;
            account.chown(&path)?;
            let mut options = File::options();
            // The engine's account owns the folder, so do not follow a symlink.
            options.read(true).custom_flags(OFlag::O_NOFOLLOW.bits());
            Ok((
                options.clone().write(true).open(&path)?,
                options.open(&path)?,
            ))
        };
        let (open, stream) = made().map_err(EngineError::io("make a pipe for the copy"))?;
        if let Err(error) = fcntl(&stream, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES)) {
            tracing::debug!(%error, "a copy goes through a small pipe");
        }
        Ok((BackupPipe { path, _open: open }, stream))
    }

    /// The command prefix that redirects a command's output into this pipe.
    pub fn redirection(&self) -> Vec<OsString> {
        // The shell redirects the command's output to the path in `$0`.
        let shell = ["/bin/sh", "-c", "exec \"$@\" >\"$0\""].map(OsString::from);
        shell
            .into_iter()
            .chain([self.path.clone().into()])
            .collect()
    }
}
