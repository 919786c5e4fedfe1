//! Online backups of a running MariaDB, with `mariadb-backup`.
//!
//! The tool copies InnoDB's files beside its redo log, and holds commits back only at the very end. No server starts on such a
//! copy before the tool has *prepared* it. A copy into a folder is prepared at once, and a streamed one where it is restored.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quorate_engines::{BackupPipe, EngineError, blocking, write_behind};

use crate::copy_strategy::{DataCopyTargetServer, add_log, drop_old_log, remove_files};
use crate::data_folder_tools::{option, run, run_beside};
use crate::flavour::Flavour;
use crate::install::MysqlInstall;
use crate::mbstream;
use crate::running_server::RunningMysql;
use crate::server::MysqlServer;

const DOING: &str = "copy the data";
const TOOL: &str = "mariadb-backup";
/// The prefixes of mariadb-backup's own metadata files, before and since version 11.1.
const TOOLS_FILES: [&str; 3] = ["xtrabackup_", "mariadb_backup_", "backup-my.cnf"];

impl MysqlInstall {
    /// Whether this is a MariaDB installation without mariadb-backup.
    #[must_use]
    pub fn lacks_backup_tool(&self) -> bool {
        self.flavour == Flavour::Mariadb && !self.program(TOOL).is_absolute()
    }
}

/// A backup that mariadb-backup is streaming.
#[derive(Debug)]
pub struct MariadbBackupStream {
    stream: File,
    /// The server's data folder. The next field is the folder for the backup's files that are not streamed.
    from: PathBuf,
    rest: PathBuf,
    keeps_log: bool,
}

impl MariadbBackupStream {
    /// Passes each InnoDB tablespace to `store`. Returns the folder that holds all other files of the backup. Blocks.
    ///
    /// # Errors
    /// Errors of `store` and of file I/O, or an incomplete stream.
    pub fn read(
        self,
        store: impl FnMut(&Path, &mut dyn Read) -> io::Result<()>,
    ) -> io::Result<PathBuf> {
        fs::create_dir_all(&self.rest)?;
        mbstream::split(self.stream, &self.rest, store)?;
        complete(&self.from, &self.rest)?;
        if !self.keeps_log {
            drop_old_log(&self.rest)?;
        }
        Ok(self.rest)
    }
}

impl RunningMysql {
    /// Starts a streamed backup, if [`RunningMysql::streams_copy`] allows it. The stream must be read while the future runs.
    ///
    /// # Errors
    /// [`EngineError::Io`]; of the future also [`EngineError::Tool`].
    pub fn stream_copy(
        &self,
        to: DataCopyTargetServer,
    ) -> Result<
        (
            impl Future<Output = Result<(), EngineError>>,
            MariadbBackupStream,
        ),
        EngineError,
    > {
        let paths = to.server.paths();
        let (pipe, stream) = BackupPipe::open(paths.root(), &to.server.host().account)?;
        let stream = MariadbBackupStream {
            stream,
            from: self.paths().data(),
            rest: paths.data(),
            keeps_log: to.keeps_log,
        };
        let copying = async move {
            let mut command = pipe.redirection();
            let scratch = to.server.paths().root().join("scratch");
            command.extend(self.backup_command(&to.server, &scratch)?);
            command.push("--stream=mbstream".into());
            let ran = run_beside(to.server.host(), self.paths(), TOOL, command).await;
            drop(pipe);
            ran
        };
        Ok((copying, stream))
    }

    pub(crate) async fn copy_by_tool(&self, to: &MysqlServer) -> Result<(), EngineError> {
        let from = self.paths().data();
        let data = to.paths().data();
        let command = self.backup_command(to, &data)?;
        write_behind(&data, run_beside(to.host(), self.paths(), TOOL, command)).await?;
        let completed = blocking(move || complete(&from, &data)).await;
        completed.map_err(EngineError::io(DOING))?;
        to.prepare_copy().await
    }

    fn backup_command(
        &self,
        to: &MysqlServer,
        target: &Path,
    ) -> Result<Vec<OsString>, EngineError> {
        let account = to.paths().root().join("backup.cnf");
        self.write_account(&account)?;
        Ok(vec![
            to.host().install.program(TOOL).into(),
            option("defaults-file", &account),
            option("target-dir", target),
            "--backup".into(),
            // Poll the redo log every 10 ms instead of the default of once a second. The server's commits wait for mariadb-backup's
            // last poll.
            "--log-copy-interval=10".into(),
        ])
    }
}

impl MysqlServer {
    /// Runs mariadb-backup's prepare step on the data folder, so that a server can start on it. The result is not fully fsynced.
    ///
    /// # Errors
    /// [`EngineError::DataUnusable`] without mariadb-backup; [`EngineError::Tool`], [`EngineError::NoSpace`],
    /// [`EngineError::Io`].
    pub async fn prepare_copy(&self) -> Result<(), EngineError> {
        let install = &self.host().install;
        let data = self.paths().data();
        if install.lacks_backup_tool() {
            let why = format!("this snapshot needs {TOOL}: install it beside the server");
            return Err(EngineError::DataUnusable { data, why });
        }
        let command = vec![
            install.program(TOOL).into(),
            "--no-defaults".into(),
            option("target-dir", &data),
            "--prepare".into(),
        ];
        run(self.host(), self.paths(), TOOL, command).await?;
        let is_tools = |file: &Path| {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            TOOLS_FILES.iter().any(|prefix| name.starts_with(prefix))
        };
        let removed = blocking(move || remove_files(&data, is_tools)).await;
        removed.map_err(EngineError::io(DOING))
    }
}

/// Whether the server's DDL log shows that tables outside InnoDB were created, altered, renamed or dropped while mariadb-backup
/// ran. The tool can then leave their files out, and still report success.
fn has_changed_other_tables(data: &Path) -> io::Result<bool> {
    const ENGINES: [&[u8]; 5] = [b"Aria", b"MyISAM", b"MRG_MyISAM", b"CSV", b"ARCHIVE"];
    let changes = match fs::read(data.join("ddl.log")) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(false),
        changes => changes?,
    };
    Ok(changes
        .split(|byte| *byte == b'\t')
        .any(|field| ENGINES.contains(&field)))
}

/// Adds the binlog to a backup, up to the position that mariadb-backup recorded. Fails if the backup cannot be trusted.
fn complete(from: &Path, copy: &Path) -> io::Result<()> {
    if has_changed_other_tables(from)? {
        return Err(io::Error::other(
            "the definitions of tables outside InnoDB were changed meanwhile",
        ));
    }
    let read = |prefix: &&str| fs::read_to_string(copy.join(format!("{prefix}binlog_info"))).ok();
    let note = TOOLS_FILES.iter().find_map(read).unwrap_or_default();
    let mut words = note.split_whitespace();
    let (Some(file), Some(Ok(bytes))) = (words.next(), words.next().map(str::parse)) else {
        return Err(io::Error::other(
            "the tool did not note its place in the binary log",
        ));
    };
    add_log(from, copy, file, bytes)
}
