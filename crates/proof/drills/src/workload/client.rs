//! A workload client: connects, writes, and reports each write's outcome.
//!
//! A write ends as `Failed` only when the commit was never asked for, or the server said that it rolled back.
//! Everything after that without an answer is `Unknown`.

use quorate_oracle::WriteId;
use quorate_oracle::durability::WriteOutcome;

use crate::region::BoxedFuture;

/// How a write ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteResult {
    /// The outcome as far as the client knows it.
    pub outcome: WriteOutcome,
    /// Whether the session can take another write.
    pub session_usable: bool,
    /// The error message, if any.
    pub why: Option<String>,
}

impl WriteResult {
    /// The outcome of a write that was committed and acknowledged.
    #[must_use]
    pub fn acknowledged() -> WriteResult {
        WriteResult {
            outcome: WriteOutcome::Acknowledged,
            session_usable: true,
            why: None,
        }
    }

    /// The outcome of a write that certainly did not commit. Its session is not used again.
    #[must_use]
    pub fn failed(why: String) -> WriteResult {
        WriteResult {
            outcome: WriteOutcome::Failed,
            session_usable: false,
            why: Some(why),
        }
    }

    /// The outcome of a write that failed or timed out before its commit. None if it is ready to commit.
    pub(crate) fn before_commit(
        inserted: Result<anyhow::Result<()>, tokio::time::error::Elapsed>,
    ) -> Option<WriteResult> {
        match inserted {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(WriteResult::failed(format!("{error:#}"))),
            Err(_) => Some(WriteResult::failed(String::from(
                "no answer to the insert in time",
            ))),
        }
    }

    /// The outcome of a write without a separate commit. After any error it is unknown.
    pub(crate) fn of_one_step(written: anyhow::Result<()>) -> WriteResult {
        match written {
            Ok(()) => WriteResult::acknowledged(),
            Err(error) => WriteResult::unknown(format!("{error:#}")),
        }
    }

    /// The outcome is unknown; the session is not used again.
    #[must_use]
    pub fn unknown(why: String) -> WriteResult {
        WriteResult {
            outcome: WriteOutcome::Unknown,
            session_usable: false,
            why: Some(why),
        }
    }
}

/// One connection that writes.
pub trait WriteSession: Send {
    /// Writes one row and commits it. Bounded in time by the implementation.
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult>;
}

/// One connection that reads. It is not used again after an error.
pub trait ReadSession: Send {
    /// Whether the test write with this id is visible. The implementation must bound its time.
    fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>>;
}

/// A store of test writes (a ledger) whose rows can be read individually during the workload.
pub trait ReadableLedger: Send + Sync {
    /// Opens a connection. Bounded in time by the implementation.
    fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>>;
}

/// An append-only store of uniquely identified test writes, used to detect lost or duplicated writes.
pub trait TestWriteStore: Send + Sync {
    /// Opens a session. Bounded in time by the implementation.
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>>;

    /// Reads back all test writes of this drill run, in any order, including duplicates.
    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>>;
}
