//! This process's log, on standard error.

use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;

/// The most buffered log lines. Further ones are dropped while nobody reads the log.
const BUFFERED_LINES_MAX: usize = 8_192;

/// Logs through a thread of its own, because a journal that stalls or has ended must not stop a failover.
/// Dropping the result flushes the log.
pub(crate) fn start(filter: EnvFilter) -> WorkerGuard {
    let (writer, flush) = NonBlockingBuilder::default()
        .buffered_lines_limit(BUFFERED_LINES_MAX)
        .thread_name("log")
        .finish(std::io::stderr());
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        .with_ansi(false)
        .log_internal_errors(false)
        .init();
    flush
}
