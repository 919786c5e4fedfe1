//! The end of the binary log in a data folder, read without a server.

use std::io;
use std::path::{Path, PathBuf};

use quorate_engines::{BinlogPosition, EngineError};
use quorate_integrity::{RecoverableLogEnd, first_bad_event, scan_redo};

use crate::binlog::{BinlogEventKind, BinlogReader, ONE_SEQUENCE, listed, log_files, number_of};
use crate::server::uuid;

const DOING: &str = "find the end of the binary log";

/// The number of the last transaction from the primary with this server id that a data folder's binlog or relay log has. Blocks.
///
/// # Errors
/// [`EngineError::Io`], also if a running server has just removed a file.
pub fn last_transaction(data: &Path, primary_id: u32) -> Result<u64, EngineError> {
    let primary = uuid(primary_id).replace('-', "");
    let last = |index| last_listed(data, index, &primary).map_err(EngineError::io(DOING));
    Ok(last("binlog.index")?.max(last("relay.index")?))
}

/// The same for the files of one index, and a primary's UUID without hyphens.
pub(crate) fn last_listed(data: &Path, index: &str, primary: &str) -> io::Result<u64> {
    let files = match listed(&data.join(index)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        files => files?,
    };
    for file in files.iter().rev() {
        if let found @ 1.. = last_in(&data.join(file), primary)? {
            return Ok(found);
        }
    }
    Ok(0)
}

fn last_in(file: &Path, primary: &str) -> io::Result<u64> {
    let mut log = BinlogReader::open(file)?;
    let mut last = 0;
    while let Some(event) = log.next_event()? {
        last = last.max(match event {
            BinlogEventKind::Previous(before) => {
                before.last_of(primary).max(before.last_of(ONE_SEQUENCE))
            }
            BinlogEventKind::Begin(begun)
                if [primary, ONE_SEQUENCE].contains(&begun.server.as_str()) =>
            {
                begun.number
            }
            _ => 0,
        });
    }
    Ok(last)
}

/// How far InnoDB's crash recovery would get in a data folder; none if that is unknown. A bad event in the open binary log counts as
/// a hole, because recovery would cut that log there. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn scan_logs(data: &Path) -> Result<Option<RecoverableLogEnd>, EngineError> {
    let scan = || {
        let Some(mut scan) = scan_redo(data)? else {
            return Ok(None);
        };
        // A binary log that is missing ends before the standby's or the archive's, which is checked apart.
        if let Some(last) = last_log(data)?.filter(|last| last.exists()) {
            scan.has_hole |= first_bad_event(&last)?.is_some();
        }
        Ok(Some(scan))
    };
    scan().map_err(EngineError::io("verify the logs"))
}

/// The newest file of the binary log, if there is a log.
pub(crate) fn last_log(data: &Path) -> io::Result<Option<PathBuf>> {
    match log_files(data) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        files => Ok(files?.last().map(|name| data.join(name))),
    }
}

/// Whether the binlog in a data folder ends before a position that it once had.
///
/// # Errors
/// [`EngineError::Io`].
pub fn log_ends_before(data: &Path, place: &BinlogPosition) -> Result<bool, EngineError> {
    let compare = || {
        let last = log_files(data)?.pop().unwrap_or_default();
        let end = (number_of(&last)?, data.join(&last).metadata()?.len());
        Ok(end < (number_of(&place.file)?, place.position))
    };
    compare().map_err(EngineError::io(DOING))
}

/// The major version of the server that last wrote a data folder, as `10.11`; none if the folder holds no database. Blocks.
///
/// # Errors
/// If the binary log cannot be read.
pub fn major_version_of(data: &Path) -> std::io::Result<Option<String>> {
    // In a file's first event, after the magic number, the event's header and the number of the format.
    const VERSION_AT: u64 = 4 + 19 + 2;
    if !data.join("ibdata1").exists() {
        return Ok(None);
    }
    let (last, mut version) = (
        crate::binlog::log_files(data)?.pop().unwrap_or_default(),
        [0; 50],
    );
    std::os::unix::fs::FileExt::read_exact_at(
        &std::fs::File::open(data.join(last))?,
        &mut version,
        VERSION_AT,
    )?;
    Ok(Some(
        Vec::from_iter(String::from_utf8_lossy(&version).split('.').take(2)).join("."),
    ))
}
