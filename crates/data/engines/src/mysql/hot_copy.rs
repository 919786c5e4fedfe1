//! A copy of a server's data that is made while clients work: by `mariadb-backup`, or by MySQL's clone plugin.
//!
//! Both copy InnoDB's files beside its redo log, and hold commits back only at the very end. Neither copies the binary log. It is
//! added up to the copy's last transaction, as followers and archives go by it. The plugin leaves other engines' tables empty, so
//! their files are added too.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::admin::literal;
use super::binlog::end_of;
use super::copy::{CopyPlace, Wait, add_log, is_log};
use super::flavour::Flavour;
use super::follow::text;
use super::replay::{START_MAX, STOP_MAX, transactions_of};
use super::running::RunningMysql;
use super::server::{MysqlHost, MysqlServer};
use super::still::copy_tree;
use super::tools::{option, run_beside};
use super::writes::WAIT;
use crate::error::EngineError;
use crate::pacing::write_behind;
use crate::process::blocking;

const DOING: &str = "copy the data";
const MARIADB_TOOL: &str = "mariadb-backup";
/// What the names of that tool's own files begin with, before and since version 11.1.
const TOOLS_FILES: [&str; 3] = ["xtrabackup_", "mariadb_backup_", "backup-my.cnf"];
/// Far above what a copy of the largest instance takes.
const CLONE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

impl RunningMysql {
    /// Why the server cannot be copied while it works; none when it can.
    pub(crate) async fn lacks_for_hot_copy(
        &self,
        host: &MysqlHost,
    ) -> Result<Option<&'static str>, EngineError> {
        const PLUGIN: &str = "SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'clone' AND plugin_status = 'ACTIVE'";
        if self.flavour() == Flavour::Mariadb {
            let has_tool = host.install.program(MARIADB_TOOL).is_absolute();
            return Ok((!has_tool).then_some("mariadb-backup is not installed beside the server"));
        }
        let has_plugin = !self.session().ask(DOING, PLUGIN).await?.is_empty();
        Ok((!has_plugin).then_some("the server lacks the clone plugin"))
    }

    /// Answers for what clients may have had to wait.
    pub(super) async fn hot_copy(&self, to: CopyPlace) -> Result<Option<Wait>, EngineError> {
        match self.flavour() {
            Flavour::Mariadb => self.copy_by_tool(&to.server).await.map(|()| None),
            Flavour::Mysql => self.copy_by_plugin(to).await,
        }
    }

    async fn copy_by_tool(&self, to: &MysqlServer) -> Result<(), EngineError> {
        let (from, data) = (self.paths().data(), to.paths().data());
        let account = to.paths().root().join("backup.cnf");
        self.write_account(&account)?;
        let run = async |first: OsString, more: &[&str]| {
            let mut command = vec![to.host().install.program(MARIADB_TOOL).into(), first];
            command.push(option("target-dir", &data));
            command.extend(more.iter().map(OsString::from));
            run_beside(to.host(), self.paths(), MARIADB_TOOL, command).await
        };
        // Commits wait for the tool's last look at the redo log, which comes once a second by default.
        let copying = run(
            option("defaults-file", &account),
            &["--backup", "--log-copy-interval=10"],
        );
        write_behind(&data, copying).await?;
        run("--no-defaults".into(), &["--prepare"]).await?;
        let completed = blocking(move || {
            let (file, bytes) = take_tools_files(&data)?;
            add_log(&from, &data, &file, bytes)
        });
        completed.await.map_err(EngineError::io(DOING))
    }

    async fn copy_by_plugin(&self, to: CopyPlace) -> Result<Option<Wait>, EngineError> {
        let (from, data) = (self.paths().data(), to.server.paths().data());
        let aside = to.server.paths().root().join("other-tables");
        let has_others = self.clone_with_others(&data, &aside).await?;
        // Only a server that has recovered the clone can tell which transactions it has.
        let running = to.server.launch(to.config, &to.admin_password).await?;
        running.wait_ready(START_MAX).await?;
        let has = transactions_of(&running).await?;
        running.process().stop(STOP_MAX).await?;
        let completed = blocking(move || {
            remove_files(&data, |file| is_log(&data, file))?;
            // That start has made those tables anew, without rows.
            if has_others {
                move_into(&aside, &data)?;
            }
            let (file, bytes) = end_of(&from, &has)?;
            add_log(&from, &data, &file, bytes)
        });
        completed.await.map_err(EngineError::io(DOING))?;
        Ok(has_others.then_some(Wait::ForOtherEngines))
    }

    /// Clones InnoDB into `data`, and copies the files of other engines into `aside`. True if there are such tables.
    ///
    /// The plugin does not tell its moment beforehand, so those tables take no writes for all of its time.
    async fn clone_with_others(&self, data: &Path, aside: &Path) -> Result<bool, EngineError> {
        let (others, locks) = (self.tables_without_transactions().await?, self.session());
        if !others.is_empty() {
            let lock = format!("FLUSH TABLES {} WITH READ LOCK", others.join(", "));
            for sql in [WAIT, &lock] {
                locks.ask(DOING, sql).await?;
            }
        }
        let holder = async || {
            Ok::<_, EngineError>(text(
                &locks.ask(DOING, "SELECT CONNECTION_ID() AS id").await?,
                "id",
            ))
        };
        let held_by = holder().await?;
        let clone = format!(
            "CLONE LOCAL DATA DIRECTORY = {}",
            literal(&data.to_string_lossy())?
        );
        write_behind(data, self.session().ask_within(CLONE_MAX, DOING, &clone)).await?;
        if !others.is_empty() {
            let (from, to) = (self.paths().data(), aside.to_owned());
            let copied =
                blocking(move || copy_tree(&from, &to, |path| !is_of_other_engine(&from, path)));
            copied.await.map_err(EngineError::io(DOING))?;
        }
        if holder().await? != held_by || self.tables_without_transactions().await? != others {
            let why = io::Error::other("tables outside InnoDB were changed meanwhile");
            return Err(EngineError::io(DOING)(why));
        }
        Ok(!others.is_empty())
    }
}

/// Whether a path in a MySQL's data folder is a database, or a file of MyISAM, MERGE, ARCHIVE or CSV in one.
fn is_of_other_engine(data: &Path, path: &Path) -> bool {
    const ENDINGS: [&str; 7] = ["MYD", "MYI", "MRG", "ARZ", "ARM", "CSV", "CSM"];
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if path.parent() == Some(data) {
        return path.is_dir() && !name.starts_with('#');
    }
    // The logs that the server keeps as tables cannot be locked.
    let is_server_log = path.starts_with(data.join("mysql")) && name.contains("_log.");
    !is_server_log
        && !name.starts_with('#')
        && name
            .rsplit_once('.')
            .is_some_and(|(_, ending)| ENDINGS.contains(&ending))
}

/// Moves the files of each folder in `from` into the folder of that name in `to`.
fn move_into(from: &Path, to: &Path) -> io::Result<()> {
    for folder in fs::read_dir(from)? {
        let folder = folder?;
        for file in fs::read_dir(folder.path())? {
            let file = file?;
            fs::rename(
                file.path(),
                to.join(folder.file_name()).join(file.file_name()),
            )?;
        }
    }
    Ok(())
}

/// Removes the notes of `mariadb-backup` from a copy. Answers the copy's place in the binary log, which one of them has.
fn take_tools_files(data: &Path) -> io::Result<(String, u64)> {
    let read = |prefix: &&str| fs::read_to_string(data.join(format!("{prefix}binlog_info"))).ok();
    let note = TOOLS_FILES.iter().find_map(read).unwrap_or_default();
    let mut words = note.split_whitespace();
    let (Some(file), Some(Ok(bytes))) = (words.next(), words.next().map(str::parse)) else {
        return Err(io::Error::other(
            "the tool did not note its place in the binary log",
        ));
    };
    remove_files(data, |file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        TOOLS_FILES.iter().any(|prefix| name.starts_with(prefix))
    })?;
    Ok((file.to_owned(), bytes))
}

/// Removes some of the files at the top of a folder.
fn remove_files(folder: &Path, goes: impl Fn(&Path) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() && goes(&entry.path()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
