//! Engine errors, with messages that say what to do next.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// A failed operation on an engine, its folder or its account.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// An OS call failed while handling an engine or its files.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed, with the path.
        doing: String,
        /// The system's error.
        source: io::Error,
    },
    /// The account that engines run as is missing and could not be made.
    #[error(
        "engines cannot run as root and the account `{name}` cannot be used: {why}. Create it with \
         `useradd --system --no-create-home --shell /usr/sbin/nologin {name}`, or name another \
         account in the configuration"
    )]
    Account {
        /// The name of the OS account that engines should run as.
        name: String,
        /// Why the engines' OS account cannot be used.
        why: String,
    },
    /// The engine account cannot traverse an ancestor of the data folder.
    #[error(
        "the account `{account}` cannot enter `{blocking}`, so engines cannot reach `{path}`: choose a \
         data folder elsewhere (for example under /var/lib), or run `chmod o+x {blocking}`"
    )]
    Unreachable {
        /// The engine account.
        account: String,
        /// The first ancestor folder that the engine account may not enter.
        blocking: PathBuf,
        /// The path that the engine needs to reach.
        path: PathBuf,
    },
    /// No usable PostgreSQL is installed.
    #[error("no PostgreSQL found: {detail}; install it with `apt-get install postgresql`")]
    NotInstalled {
        /// The folders that were searched for an installation, and what each lacked.
        detail: String,
    },
    /// A server is not installed.
    #[error(
        "no {server} found in Debian's folders and on PATH; install it with `apt-get install {package}`"
    )]
    ServerMissing {
        /// The name of the missing server.
        server: String,
        /// The Debian package that provides the missing server.
        package: String,
    },
    /// An engine root (unpacked image) contains no runnable engine.
    #[error("`{root}` is not a usable root for engines: {why}")]
    Root {
        /// The folder of the unpacked container image.
        root: PathBuf,
        /// Why the unpacked container image is unusable.
        why: String,
    },
    /// A setting's name or value cannot be written to a configuration file.
    #[error("parameter `{parameter}` cannot be set: {why}")]
    Parameter {
        /// The setting's name.
        parameter: String,
        /// Why the setting was refused.
        why: String,
    },
    /// Another live process serves this data folder.
    #[error("`{data}` is served by another process; stop the node that runs it first")]
    AlreadyServed {
        /// The data folder that another process already serves.
        data: PathBuf,
    },
    /// The data folder is missing, or was left half made.
    #[error("`{data}` cannot be started: {why}; copy it afresh from the primary")]
    DataUnusable {
        /// The data folder.
        data: PathBuf,
        /// Why the folder is unusable.
        why: String,
    },
    /// A converted copy lacks something of the data that it was made from.
    #[error("the converted copy differs in: {what}")]
    Differs {
        /// The first objects that it lacks, or tables whose rows differ.
        what: String,
    },
    /// Another program listens on the engine's address.
    #[error("{address} is in use by another program: free the port or choose another")]
    PortInUse {
        /// The address on which the engine was to listen.
        address: SocketAddr,
    },
    /// The disk is full.
    #[error("no space is left on the disk of `{data}`: free up space there. {detail}")]
    NoSpace {
        /// The engine's data folder, whose disk is full.
        data: PathBuf,
        /// The engine's error message.
        detail: String,
    },
    /// The disk has no space for a second copy of the database, and the current copy must stay until the new one is complete.
    #[error(
        "no space for a fresh copy beside `{data}`, which stays until that is whole: it takes {needed_mib} MiB and \
         {free_mib} MiB are free. Free up space there"
    )]
    NoSpaceBeside {
        /// The data folder of the database's current copy.
        data: PathBuf,
        /// The disk space that the new copy of the database needs.
        needed_mib: u64,
        /// The free disk space, in MiB.
        free_mib: u64,
    },
    /// The engine ended before it accepted connections.
    #[error("the engine ended before it served ({exit}); its log ends with:\n{log_tail}")]
    ExitedEarly {
        /// The engine's exit status.
        exit: String,
        /// The last lines of the engine's log.
        log_tail: String,
    },
    /// The engine lives but does not accept connections in time.
    #[error("the engine does not serve after {waited_ms} ms ({phase}); its log says:\n{log_tail}")]
    NotReady {
        /// How long the node waited for the engine to accept connections.
        waited_ms: u64,
        /// The startup phase that the engine last reported before the timeout.
        phase: String,
        /// The last lines of the engine's log.
        log_tail: String,
    },
    /// The engine is not running (any more).
    #[error("the engine is not running: {detail}")]
    NotRunning {
        /// How the engine exited, or what was found missing.
        detail: String,
    },
    /// The server's WAL or binlog has a gap, so a copy cannot catch up from it.
    #[error("{why}")]
    LogGap {
        /// The cause of the gap in the WAL or binlog.
        why: String,
    },
    /// A database server could not replay an archived WAL or binlog.
    #[error("the archived log cannot be replayed: {why}")]
    Replay {
        /// The database server's reason for the failed replay.
        why: String,
    },
    /// The check before an upgrade has found something that the user must change first.
    #[error("{why}")]
    Incompatible {
        /// The finding, and its remedy.
        why: String,
    },
    /// A tool (`initdb`, `pg_basebackup`, …) failed.
    #[error("{tool} failed ({exit}): {detail}")]
    Tool {
        /// The tool's name.
        tool: &'static str,
        /// The tool's exit status.
        exit: String,
        /// The last lines of the tool's output.
        detail: String,
    },
    /// An operation timed out. Its outcome is unknown.
    #[error("{doing} did not finish within {waited_ms} ms")]
    Timeout {
        /// The operation that timed out.
        doing: String,
        /// How long the node waited before the operation timed out.
        waited_ms: u64,
    },
    /// The engine refused a statement, or the connection to it broke.
    #[error("{doing}: {message}")]
    Sql {
        /// The operation that failed.
        doing: String,
        /// The server's error message, or else that of the SQL client library.
        message: String,
        /// The SQL client library's error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// A MariaDB server refused a statement, or the connection to it broke.
    #[error("{doing}: {source}")]
    Mysql {
        /// The operation that failed.
        doing: String,
        /// The server's error number, if the server refused.
        code: Option<u16>,
        /// The MySQL client library's error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// A Redis server or Sentinel refused a command, or the connection to it broke.
    #[error("{doing}: {source}")]
    Redis {
        /// The operation that failed.
        doing: String,
        /// The Redis client library's error.
        source: redis::RedisError,
    },
    /// The engine or a tool answered something that this program does not understand.
    #[error("{doing}: unexpected answer: {answer}")]
    Unexpected {
        /// The operation that failed.
        doing: String,
        /// The response of the engine or tool that could not be understood.
        answer: String,
    },
}

impl EngineError {
    /// Whether a Redis server did not answer in time, or said that it runs a script.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self, EngineError::Redis { source, .. } if source.is_timeout() || source.code() == Some("BUSY"))
    }

    /// A one-line description. For an engine that exited, this is its logged reason, if any.
    #[must_use]
    pub fn reason(&self) -> String {
        let words = match self {
            EngineError::ExitedEarly { log_tail, .. } | EngineError::NotReady { log_tail, .. } => {
                last_reason(log_tail)
            }
            _ => None,
        };
        words.unwrap_or_else(|| self.to_string())
    }

    /// Wraps an OS error with the operation that failed.
    pub fn io(doing: impl Into<String>) -> impl FnOnce(io::Error) -> EngineError {
        let doing = doing.into();
        move |source| EngineError::Io { doing, source }
    }

    /// MariaDB's error code, if the server itself returned the error.
    pub fn mysql_code(&self) -> Option<u16> {
        match self {
            EngineError::Mysql { code, .. } => *code,
            _ => None,
        }
    }

    /// Wraps an error of the Redis client library with the operation that failed.
    pub(crate) fn redis(doing: impl Into<String>) -> impl FnOnce(redis::RedisError) -> EngineError {
        let doing = doing.into();
        move |source| EngineError::Redis { doing, source }
    }
}

/// Extracts why a server has ended from its log. PostgreSQL says that last. MySQL and MariaDB say it first, and then that they abort.
fn last_reason(log: &str) -> Option<String> {
    const ERRORS_MAX: usize = 3;
    let from = |marks: &'static [&str]| {
        move |line: &str| {
            let at = marks.iter().find_map(|mark| line.find(mark))?;
            Some(line[at..].split_whitespace().collect::<Vec<_>>().join(" "))
        }
    };
    let errors = log.lines().filter_map(from(&["[ERROR]"])).take(ERRORS_MAX);
    let fatal = log.lines().rev().find_map(from(&["PANIC:", "FATAL:"]));
    fatal.or_else(|| errors.reduce(|all, next| format!("{all} {next}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_an_end_is_the_engines_own() {
        let ended = |log_tail: &str| {
            let exit = String::from("status 1");
            let log_tail = log_tail.to_owned();
            EngineError::ExitedEarly { exit, log_tail }.reason()
        };
        let log = "2026-01-01 LOG:  starting\n2026-01-01 UTC FATAL:  could not access file \"x\"\n2026 LOG:  shut down";
        assert_eq!(ended(log), "FATAL: could not access file \"x\"");
        let log = "2026 0 [ERROR] Error in parsing Routine 'p'\n2026 0 [ERROR] Aborting";
        assert!(ended(log).starts_with("[ERROR] Error in parsing Routine 'p'"));
        assert!(ended("nothing").contains("status 1"));
    }
}
