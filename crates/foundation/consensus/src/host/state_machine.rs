//! The state machine interface of a hosted group.

use std::io;

/// A command as the log holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoggedCommand<'a> {
    /// The term in which its leader appended it.
    pub term: u64,
    /// The proposed command.
    pub bytes: &'a [u8],
}

/// A Raft group's state machine that keeps its state on disk, such as one DynamoDB partition. It knows nothing of Raft. It must
/// handle every command deterministically, so that all replicas get the same state and answers. An error stops the Raft host,
/// because the stored state cannot be trusted.
pub trait DurableStateMachine: Send + Sync + 'static {
    /// The stored applied position: the opaque bytes last passed to `apply` or `read_snapshot`. None if the store is empty.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn mark(&self) -> io::Result<Option<Vec<u8>>>;

    /// Whether the state machine has a valid state, even an empty one. False while `read_snapshot` replaces it, and after a crash
    /// during that.
    fn is_complete(&self) -> bool;

    /// Applies Raft commands in order, and stores the applied log position `mark` atomically with them. Returns one answer for each
    /// command. Does not fsync. `commands` is empty when only the position advances. It runs on an async thread, so it must not
    /// block for long.
    ///
    /// # Errors
    /// When the store cannot be written.
    fn apply(&self, commands: &[LoggedCommand<'_>], mark: &[u8]) -> io::Result<Vec<Vec<u8>>>;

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
