//! A workload client: connects, writes, and reports each write's outcome.
//!
//! A write ends as `Failed` only when the commit was never asked for, or the server said that it rolled back.
//! Everything after that without an answer is `Unknown`.

use quorate_oracle::WriteId;
use quorate_oracle::ledger::Outcome;

use crate::region::Boxed;

/// How a write ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteEnd {
    /// The outcome as far as the client knows it.
    pub outcome: Outcome,
    /// Whether the session can take another write.
    pub session_usable: bool,
    /// The error message, if any.
    pub why: Option<String>,
}

impl WriteEnd {
    /// The outcome of a write that was committed and acknowledged.
    #[must_use]
    pub fn acknowledged() -> WriteEnd {
        WriteEnd {
            outcome: Outcome::Acknowledged,
            session_usable: true,
            why: None,
        }
    }

    /// The outcome of a write that certainly did not commit. Its session is not used again.
    #[must_use]
    pub fn failed(why: String) -> WriteEnd {
        WriteEnd {
            outcome: Outcome::Failed,
            session_usable: false,
            why: Some(why),
        }
    }

    /// The outcome of a write that failed or timed out before its commit. None if it is ready to commit.
    pub(crate) fn before_commit(
        inserted: Result<anyhow::Result<()>, tokio::time::error::Elapsed>,
    ) -> Option<WriteEnd> {
        match inserted {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(WriteEnd::failed(format!("{error:#}"))),
            Err(_) => Some(WriteEnd::failed(String::from(
                "no answer to the insert in time",
            ))),
        }
    }

    /// The outcome of a write without a separate commit. After any error it is unknown.
    pub(crate) fn of_one_step(written: anyhow::Result<()>) -> WriteEnd {
        match written {
            Ok(()) => WriteEnd::acknowledged(),
            Err(error) => WriteEnd::unknown(format!("{error:#}")),
        }
    }

    /// The outcome is unknown; the session is not used again.
    #[must_use]
    pub fn unknown(why: String) -> WriteEnd {
        WriteEnd {
            outcome: Outcome::Unknown,
            session_usable: false,
            why: Some(why),
        }
    }
}

/// One connection that writes.
pub trait Session: Send {
    /// Writes one row and commits it. Bounded in time by the implementation.
    fn write(&mut self, id: WriteId) -> Boxed<'_, WriteEnd>;
}

/// One connection that reads. It is not used again after an error.
pub trait Reader: Send {
    /// Whether the test write with this id is visible. The implementation must bound its time.
    fn has(&mut self, id: WriteId) -> Boxed<'_, anyhow::Result<bool>>;
}

/// A store of test writes (a ledger) whose rows can be read individually during the workload.
pub trait Readable: Send + Sync {
    /// Opens a connection. Bounded in time by the implementation.
    fn reader(&self) -> Boxed<'_, anyhow::Result<Box<dyn Reader>>>;
}

/// An append-only store of uniquely identified test writes, used to detect lost or duplicated writes.
pub trait Ledger: Send + Sync {
    /// Opens a session. Bounded in time by the implementation.
    fn connect(&self) -> Boxed<'_, anyhow::Result<Box<dyn Session>>>;

    /// Reads back all test writes of this drill run, in any order, including duplicates.
    fn read_back(&self) -> Boxed<'_, anyhow::Result<Vec<WriteId>>>;
}
