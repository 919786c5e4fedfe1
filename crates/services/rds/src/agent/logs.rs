//! The log files of the engines on this node: listed and read for the API, and kept within bounds.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};

use quorate_base::{NodeId, UnixMillis};
use quorate_engines::logs::{EngineLog, LogFolder, LogStretch, OpenLog};
use quorate_engines::{EngineAccount, EngineError};
use quorate_region::transport::{Requester, Router};

use crate::agent::host::AgentHost;
use crate::logs::{
    LOGS_METHOD, LogAnswer, LogFile, LogMark, LogOwner, LogPiece, LogPosition, LogQuestion,
};

/// The interval between checks of the logs' sizes. A check also runs at the start of each hour.
const KEEP_EVERY: Duration = Duration::from_secs(5);
const HOUR_MS: u64 = 3_600_000;
/// The number of lines returned if a request gives neither a count nor a marker, as in RDS.
const LATEST_LINES: usize = 10_000;

/// Registers the RPC handler that lists and reads log files.
pub(crate) fn route(host: &Arc<AgentHost>, router: &mut Router) {
    let host = host.clone();
    router.on(LOGS_METHOD, move |_: Requester, question: LogQuestion| {
        let host = host.clone();
        async move {
            let config = &host.config;
            let (members, id) = match &question.owner {
                LogOwner::Instance(id) => (&config.folder, id),
                LogOwner::ClusterMember(id) => (&config.clusters, id),
            };
            let logs = LogFolder::new(members, id).ok_or("no member has this name")?;
            let node = config.node.clone();
            let piece = question.piece;
            let reading = move || answer(&logs, &node, piece.as_ref());
            let answer = tokio::task::spawn_blocking(reading).await;
            answer
                .expect("reading a log does not panic")
                .map_err(|e| e.to_string())
        }
    });
}

/// Serves a request to list or read a local member's log files.
pub(crate) fn answer(
    logs: &LogFolder,
    node: &NodeId,
    piece: Option<&LogPiece>,
) -> Result<LogAnswer, EngineError> {
    let mut files = Vec::new();
    for kind in EngineLog::ALL {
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
        Some(_) => LogAnswer::NoSuchFile,
        None => LogAnswer::Files(files),
    })
}

/// The log file's name in the RDS API.
fn name_of(log: EngineLog, part: &LogStretch) -> String {
    let name = match log {
        EngineLog::Postgres => "error/postgresql.log",
        EngineLog::Mariadb => "error/mysql-error.log",
        EngineLog::SlowQuery => "slowquery/mysql-slowquery.log",
        EngineLog::General => "general/mysql-general.log",
        EngineLog::Audit => "audit/server_audit.log",
        EngineLog::Cache => unreachable!("no DB instance has this log"),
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
    log: &OpenLog,
    part: &LogStretch,
    node: &NodeId,
    piece: &LogPiece,
) -> Result<LogAnswer, EngineError> {
    let own = number_of(node, log);
    let lines_max = piece
        .lines_max
        .and_then(|lines| usize::try_from(lines).ok());
    let portion = match piece.at {
        LogPosition::Latest => log.read_last(part, lines_max.unwrap_or(LATEST_LINES))?,
        LogPosition::After(mark) if mark.log == own => log.read(part, mark.at, lines_max)?,
        // A marker from another log is meaningless here, so after a failover a client reads the new primary's log from the start.
        LogPosition::Beginning | LogPosition::After(_) => log.read(part, part.from, lines_max)?,
    };
    Ok(LogAnswer::Piece {
        text: portion.text,
        end: LogMark {
            log: own,
            at: portion.end,
        },
        more: portion.more,
    })
}

fn number_of(node: &NodeId, log: &OpenLog) -> u32 {
    let name = format!("{node}/{}", log.identity());
    let hash = Sha256::digest(name.as_bytes());
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}

/// Keeps the logs of this node's members within bounds, for ever.
pub(crate) async fn keep(host: &AgentHost) {
    // The members whose log maintenance has failed, so that each is reported only once.
    let mut troubled = BTreeSet::new();
    let folders = [host.config.folder.clone(), host.config.clusters.clone()];
    loop {
        let left_of_hour = Duration::from_millis(HOUR_MS - UnixMillis::now().0 % HOUR_MS);
        tokio::time::sleep(KEEP_EVERY.min(left_of_hour)).await;
        let folders = folders.clone();
        let account = host.account.clone();
        let looking = move || {
            folders
                .iter()
                .flat_map(|at| keep_all(at, &account))
                .collect()
        };
        let polled = tokio::task::spawn_blocking(looking).await;
        let trouble: Vec<(PathBuf, EngineError)> = polled.expect("keeping logs does not panic");
        for (member, error) in &trouble {
            if !troubled.contains(member) {
                let member = member.display();
                tracing::warn!(%member, %error, "the logs of an engine could not be trimmed");
            }
        }
        troubled = trouble.into_iter().map(|(member, _)| member).collect();
    }
}

/// Runs log maintenance once for all members in a folder. Returns those for which it failed.
fn keep_all(members: &Path, account: &EngineAccount) -> Vec<(PathBuf, EngineError)> {
    let now = UnixMillis::now();
    // A missing folder has no members yet: the agent that runs the members creates it.
    let entries = std::fs::read_dir(members).into_iter().flatten().flatten();
    let keep = |name: String| {
        let kept = LogFolder::new(members, &name)?.keep(account, now.0);
        Some((members.join(name), kept.err()?))
    };
    entries
        .filter_map(|entry| keep(entry.file_name().into_string().ok()?))
        .collect()
}
