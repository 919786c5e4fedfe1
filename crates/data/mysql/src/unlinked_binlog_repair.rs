//! Puts back the open file of a binary log that was deleted. The server goes on writing to it, but would not start again.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use quorate_engines::{EngineError, EngineOsAccount, blocking, durable_files};

use crate::binlog::number_of;
use crate::binlog_end::last_log;
use crate::running_server::RunningMysql;
use crate::server_open_files::map_deleted;

const DOING: &str = "restore the binary log";

/// The name of the newest file in a running server's index, if that file is gone. A server lists a file only after creating it. Blocks.
///
/// # Errors
/// When the folder cannot be read.
pub fn deleted_log(data: &Path) -> io::Result<Option<PathBuf>> {
    let Some(last) = last_log(data)? else {
        return Ok(None);
    };
    let name = last.file_name().unwrap_or_default().to_string_lossy();
    // The file may have been rotated and purged since the index was read.
    let is_gone =
        number_of(&name).is_ok() && !last.try_exists()? && last_log(data)?.as_ref() == Some(&last);
    Ok(is_gone.then(|| PathBuf::from(name.as_ref())))
}

impl RunningMysql {
    /// Copies the newest file of the binary log back from the server's descriptor, if it was deleted. Returns its name.
    ///
    /// # Errors
    /// When the server does not answer, or the copy cannot be written.
    pub async fn restore_deleted_log(&self) -> Result<Option<PathBuf>, EngineError> {
        let process = self.process();
        let pid = process.pid().ok_or_else(|| process.not_running())?;
        let (data, account) = (self.paths().data(), self.account().clone());
        let owner = account.of(self.paths().root());
        let found = blocking(move || {
            let Some(name) = deleted_log(&data)? else {
                return Ok(None);
            };
            let mut open = map_deleted((pid, &owner), |it| it.ends_with(&name), File::open)?;
            let Some(file) = open.pop() else {
                return Ok(None);
            };
            // MySQL numbers its next file by those in the folder, and would take this one's name again.
            put_back(&file, &data.join(&name), &account)?;
            Ok(Some((name, file)))
        });
        let Some((name, file)) = found.await.map_err(EngineError::io(DOING))? else {
            return Ok(None);
        };
        // The copy is complete only once the server has closed the file. An incomplete one would hide the loss.
        let closed = self.ask_log(DOING, "FLUSH BINARY LOGS").await;
        let is_closed = closed.is_ok();
        let (path, account) = (self.paths().data().join(&name), self.account().clone());
        let finish = move || {
            if is_closed {
                put_back(&file, &path, &account)
            } else {
                durable_files::remove(&path)
            }
        };
        blocking(finish).await.map_err(EngineError::io(DOING))?;
        closed.map(|_| Some(name))
    }
}

fn put_back(mut from: &File, path: &Path, account: &EngineOsAccount) -> io::Result<()> {
    from.rewind()?;
    let temporary = path.with_file_name("restored-log.tmp");
    durable_files::remove(&temporary)?;
    let mut options = File::options();
    let options = options.write(true).create_new(true).mode(0o600);
    let mut to = options.open(&temporary)?;
    account.chown(&temporary)?;
    io::copy(&mut from, &mut to)?;
    to.sync_all()?;
    fs::rename(&temporary, path)?;
    durable_files::sync_parent(path)
}
