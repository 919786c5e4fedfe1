//! The WAL that a rewind would overwrite: all that a folder has written since its source left its timeline.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use quorate_engines::{EngineError, WalPosition, blocking};

use crate::backup_stream::open_session;
use crate::conninfo::UpstreamSettings;
use crate::controldata::ControlData;
use crate::status_queries::{ask, get};
use crate::wal_archiving::LOG_FOLDER;
use crate::wal_end::history_of;
use crate::wal_record_reader::number;
use crate::wal_segment_ranges::{TimelineHistory, segment_start};

const DOING: &str = "find the log after the fork";
const NEWEST_HISTORY: &str =
    "SELECT max(name), pg_catalog.pg_read_binary_file('pg_wal/' || max(name))
      FROM pg_catalog.pg_ls_dir('pg_wal', true, false) name WHERE name LIKE '%.history'";

/// The folder's WAL files from the one with the fork on.
pub(crate) async fn files_after_fork(
    data: &Path,
    control: &ControlData,
    source: &UpstreamSettings,
) -> Result<Vec<PathBuf>, EngineError> {
    let session = open_session(source, DOING, "SET statement_timeout = '10s'").await?;
    let asking = ask(&session, DOING, NEWEST_HISTORY, &[]);
    let within = source.connect_timeout * 4;
    let rows = tokio::time::timeout(within, asking)
        .await
        .map_err(|_| EngineError::Timeout {
            doing: DOING.to_owned(),
            waited_ms: quorate_engines::millis(within),
        })??;
    let (name, history): (Option<&str>, Option<&[u8]>) = (get(&rows[0], 0)?, get(&rows[0], 1)?);
    let ancestry = name.and_then(history_of).zip(history);
    let ancestry = ancestry
        .and_then(|(newest, text)| TimelineHistory::parse(&String::from_utf8_lossy(text), newest));
    let Some(fork) = ancestry.and_then(|it| it.fork_from(control.timeline)) else {
        return Ok(Vec::new());
    };
    let (folder, segment_bytes) = (data.join(LOG_FOLDER), control.segment_bytes);
    blocking(move || written_since(&folder, fork, segment_bytes))
        .await
        .map_err(EngineError::io(DOING))
}

fn written_since(folder: &Path, fork: WalPosition, segment_bytes: u64) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let start = segment_start(&entry.file_name().to_string_lossy(), segment_bytes);
        let Some(start) = start.filter(|start| start.0 + segment_bytes > fork.0) else {
            continue;
        };
        // A file that only waits to be reused begins with an older address.
        let mut header = [0; 16];
        File::open(entry.path())?.read_at(&mut header, 0)?;
        if start <= fork || number(&header, 8, 8) == Some(start.0) {
            files.push(entry.path());
        }
    }
    Ok(files)
}
