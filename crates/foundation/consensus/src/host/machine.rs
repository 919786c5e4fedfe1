//! The state machine interface of a hosted group.

use std::io;

/// A command as the log holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Command<'a> {
    /// The term in which its leader appended it.
    pub term: u64,
    /// The proposed command.
    pub bytes: &'a [u8],
}

/// One partition's store; knows nothing of Raft. Total and deterministic: the same commands give the same state and
/// answers everywhere. An error stops the host: it means that the store cannot be trusted.
pub trait DurableMachine: Send + Sync + 'static {
    /// The stored applied position: the opaque bytes last passed to `apply` or `read_snapshot`. None if the store is empty.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn mark(&self) -> io::Result<Option<Vec<u8>>>;

    /// Whether the state machine has a valid state, even an empty one. False while `read_snapshot` replaces it, and after a crash
    /// during that.
    fn is_complete(&self) -> bool;

    /// Applies commands in order, atomically together with `mark`, the applied position; one answer per command. Not synced.
    /// Called with no command when only the mark moves. Runs on an async thread: it must not wait long.
    ///
    /// # Errors
    /// When the store cannot be written.
    fn apply(&self, commands: &[Command<'_>], mark: &[u8]) -> io::Result<Vec<Vec<u8>>>;

    /// Makes all that was applied before the call durable.
    ///
    /// # Errors
    /// When the sync failed.
    fn flush(&self) -> io::Result<()>;

    /// Streams a consistent snapshot of the state and returns its applied position (mark). Must not block `apply`.
    ///
    /// # Errors
    /// When the store cannot be read, or `out` written.
    fn write_snapshot(&self, out: &mut dyn io::Write) -> io::Result<Vec<u8>>;

    /// Durably replaces the state with a snapshot, and the applied position with `mark`.
    ///
    /// # Errors
    /// When the snapshot is damaged, or the store cannot be written.
    fn read_snapshot(&self, from: &mut dyn io::Read, mark: &[u8]) -> io::Result<()>;
}
