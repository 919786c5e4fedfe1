//! Lists and reads a local member's log files, under the names that the RDS API gives them.

use sha2::{Digest, Sha256};

use quorate_base::{NodeId, UnixMillis};
use quorate_engines::EngineError;
use quorate_engines::logs::{EngineLogKind, LogFileReadHandle, LogFolder, RdsLogFileRange};

use super::{LogFile, LogFilePortionRequest, LogFileReadMarker, LogFileReadStart, LogFileResponse};

/// The number of lines returned if a request gives neither a count nor a marker, as in RDS.
const LATEST_LINES: usize = 10_000;

/// Serves a request to list or read a local member's log files.
///
/// # Errors
/// If a log cannot be read.
pub fn read_logs(
    logs: &LogFolder,
    node: &NodeId,
    piece: Option<&LogFilePortionRequest>,
) -> Result<LogFileResponse, EngineError> {
    let mut files = Vec::new();
    for kind in EngineLogKind::ALL {
        let Some(log) = logs.open(kind)? else {
            continue;
        };
        for part in log.stretches() {
            let name = name_of(kind, part);
            match piece {
                Some(piece) if piece.file == name => return read(&log, part, node, piece),
                Some(_) => {}
                None => files.push(LogFile {
                    name,
                    bytes: part.to - part.from,
                    written: UnixMillis(part.written_ms),
                }),
            }
        }
    }
    Ok(match piece {
        Some(_) => LogFileResponse::NoSuchFile,
        None => LogFileResponse::Files(files),
    })
}

/// The log file's name in the RDS API.
fn name_of(log: EngineLogKind, part: &RdsLogFileRange) -> String {
    let name = match log {
        EngineLogKind::Postgres => "error/postgresql.log",
        EngineLogKind::Mariadb => "error/mysql-error.log",
        EngineLogKind::SlowQuery => "slowquery/mysql-slowquery.log",
        EngineLogKind::General => "general/mysql-general.log",
        EngineLogKind::Audit => "audit/server_audit.log",
        EngineLogKind::Cache => unreachable!("no DB instance has this log"),
    };
    match part.hour_ms {
        // An hourly log file's name ends in its hour, cut from a timestamp such as 2026-12-22T13:00:00.000Z.
        Some(ms) => {
            let hour = UnixMillis(ms).to_iso8601().replace('T', "-");
            let hour = hour.split(':').next().unwrap_or_default();
            format!("{name}.{hour}")
        }
        None => name.to_owned(),
    }
}

fn read(
    log: &LogFileReadHandle,
    part: &RdsLogFileRange,
    node: &NodeId,
    piece: &LogFilePortionRequest,
) -> Result<LogFileResponse, EngineError> {
    let own = number_of(node, log);
    let lines_max = piece
        .lines_max
        .and_then(|lines| usize::try_from(lines).ok());
    let portion = match piece.at {
        LogFileReadStart::Latest => log.read_last(part, lines_max.unwrap_or(LATEST_LINES))?,
        LogFileReadStart::After(mark) if mark.log == own => log.read(part, mark.at, lines_max)?,
        // A marker from another log is meaningless here, so after a failover a client reads the new primary's log from the start.
        LogFileReadStart::Beginning | LogFileReadStart::After(_) => {
            log.read(part, part.from, lines_max)?
        }
    };
    Ok(LogFileResponse::Piece {
        text: portion.text,
        end: LogFileReadMarker {
            log: own,
            at: portion.end,
        },
        more: portion.more,
    })
}

fn number_of(node: &NodeId, log: &LogFileReadHandle) -> u32 {
    let name = format!("{node}/{}", log.identity());
    let hash = Sha256::digest(name.as_bytes());
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}
