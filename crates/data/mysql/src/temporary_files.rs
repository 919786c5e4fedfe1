//! Temporary files of statements: their size, and the sessions that may be writing them.
//!
//! Files of sorts and of uncommitted transactions have no name, so only the server's open files show them. The server does not say
//! which session owns a file.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_engines::disk_usage::{BLOCK_BYTES, bytes_below};
use quorate_engines::{EngineError, TemporaryFileUsage, blocking};

use crate::running_server::RunningMysql;
use crate::semi_sync::NO_SUCH_THREAD;
use crate::server_open_files::map_deleted;
use crate::{ADMIN_USER, REPLICATION_USER};

/// The file of InnoDB's shared temporary tablespace, as `innodb_temp_data_file_path` names it.
const SHARED: &str = "ibtmp1";
/// How long to wait for killed sessions to end. Their rollback can take much longer, and other sessions' files must be watched
/// meanwhile.
const END_WAIT: Duration = Duration::from_secs(1);
const END_POLL: Duration = Duration::from_millis(10);

pub(crate) async fn measure(server: &RunningMysql) -> Result<TemporaryFileUsage, EngineError> {
    let process = server.process();
    let pid = process.pid().ok_or_else(|| process.not_running())?;
    let folder = server.paths().tmp();
    let account = server.account().of(server.paths().root());
    let measured = blocking(move || {
        let is_temporary = |path: &Path| path.parent().is_some_and(|it| it.ends_with("tmp"));
        let bytes = |descriptor| Ok(fs::metadata(descriptor)?.blocks() * BLOCK_BYTES);
        let nameless: u64 = map_deleted((pid, &account), is_temporary, bytes)?
            .iter()
            .sum();
        Ok(TemporaryFileUsage {
            session_bytes: nameless + bytes_below(&folder, |path| path == Path::new(SHARED))?,
            shared_bytes: bytes_below(&folder, |path| path != Path::new(SHARED))?,
        })
    });
    measured
        .await
        .map_err(EngineError::io("measure temporary files"))
}

/// Ends the sessions whose statement has worked for a second, or else the one that has worked longest. Waiting statements are
/// spared.
pub(crate) async fn end_working_sessions(server: &RunningMysql) -> Result<usize, EngineError> {
    const DOING: &str = "end sessions with temporary files";
    let working = format!(
        "SELECT id, time > 0, command = 'Killed' FROM information_schema.processlist
          WHERE info IS NOT NULL AND user NOT IN ('{ADMIN_USER}', '{REPLICATION_USER}', 'system user')
            AND LOWER(COALESCE(state, '')) NOT REGEXP '^(waiting|user |commit|writing to net|sending to client)'
          ORDER BY command = 'Killed' DESC, time DESC, LOWER(state) REGEXP 'sort|tmp|executing|sending' DESC"
    );
    let mut ended = Vec::new();
    for (rank, row) in server.ask(DOING, &working).await?.into_iter().enumerate() {
        let (id, is_long, is_ending): (u64, bool, bool) = mysql_async::from_row(row);
        if is_ending || (rank > 0 && !is_long) {
            continue;
        }
        match server.run(DOING, &format!("KILL {id}")).await {
            Ok(()) => ended.push(id.to_string()),
            Err(error) if error.mysql_code() == Some(NO_SUCH_THREAD) => {}
            Err(error) => return Err(error),
        }
    }
    // Wait for the killed sessions to end. A killed statement may still finish extending a file, and that growth must not be blamed
    // on the next statement.
    let ending = format!(
        "SELECT id FROM information_schema.processlist WHERE id IN ({})",
        ended.join(", ")
    );
    let killed_at = Instant::now();
    while !ended.is_empty()
        && killed_at.elapsed() < END_WAIT
        && !server.ask(DOING, &ending).await?.is_empty()
    {
        tokio::time::sleep(END_POLL).await;
    }
    Ok(ended.len())
}
