//! Online copies of a running MySQL, with its clone plugin.
//!
//! The plugin copies InnoDB's files beside its redo log, and holds commits back only at the very end. It leaves out the binary log,
//! which followers and archives go by, and the rows of other engines' tables. Both are added.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_engines::{EngineError, blocking, write_behind};

use crate::admin::literal;
use crate::binlog::end_of;
use crate::copy_strategy::{
    ClientWaitDuringCopyReason, DataCopyTargetServer, add_log, is_log, remove_files,
};
use crate::memory_tables;
use crate::paused_copy::copy_tree;
use crate::pitr_replay::{STOP_MAX, transactions_of};
use crate::read_only::WAIT;
use crate::replication::text;
use crate::running_server::RunningMysql;

const DOING: &str = "copy the data";
/// Timeout of a clone, far above the time that the largest instance needs.
const CLONE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

impl RunningMysql {
    pub(crate) async fn has_clone_plugin(&self) -> Result<bool, EngineError> {
        const PLUGIN: &str = "SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'clone' AND plugin_status = 'ACTIVE'";
        Ok(!self.session().ask(DOING, PLUGIN).await?.is_empty())
    }

    /// Copies the server with the clone plugin. Returns why clients may have had to wait.
    pub(crate) async fn copy_by_plugin(
        &self,
        to: DataCopyTargetServer,
    ) -> Result<Option<ClientWaitDuringCopyReason>, EngineError> {
        let from = self.paths().data();
        let data = to.server.paths().data();
        let aside = to.server.paths().root().join("other-tables");
        let has_others = self.clone_with_others(&data, &aside).await?;
        // Only a server that has recovered the clone can tell which transactions it has.
        let running = to.server.start(to.config, &to.admin_password).await?;
        let has = transactions_of(&running).await?;
        memory_tables::note_in_clone(&running).await?;
        running.process().stop(STOP_MAX).await?;
        let completed = blocking(move || {
            remove_files(&data, |file| is_log(&data, file))?;
            // Starting the clone recreated the non-InnoDB tables empty, so move their copied files in.
            if has_others {
                move_into(&aside, &data)?;
            }
            let (file, bytes) = end_of(&from, &has)?;
            add_log(&from, &data, &file, bytes)
        });
        completed.await.map_err(EngineError::io(DOING))?;
        Ok(has_others.then_some(ClientWaitDuringCopyReason::ForOtherEngines))
    }

    /// Clones InnoDB into `data`, and copies the files of other engines into `aside`. True if there are such tables.
    ///
    /// The clone plugin does not report its consistency point beforehand, so non-InnoDB tables are locked against writes for the
    /// whole clone.
    async fn clone_with_others(&self, data: &Path, aside: &Path) -> Result<bool, EngineError> {
        let others = self.tables_without_transactions().await?;
        let locks = self.session();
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
            let from = self.paths().data();
            let to = aside.to_owned();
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
    // Exclude the server's log tables, which cannot be locked.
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
