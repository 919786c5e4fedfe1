//! Tracks the outcome of a proposed Raft command (effect).

use std::time::Duration;

use tokio::sync::oneshot;

use quorate_dynamo_store::Outcome;

use crate::host::machine::{CommandOutcome, fate};
use crate::messages::Refusal;

/// Longest wait for a quorum.
pub(crate) const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of a proposed Raft command (effect).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Settled {
    /// The Raft command was applied, or there was nothing to do.
    Done,
    /// The Raft command was not applied, because the term or the indexes changed after it was evaluated. The write must be
    /// evaluated again.
    Again,
    /// The Raft command was not applied, because the partition's state does not allow it.
    Refused,
}

/// A Raft command (effect) in flight, and the reply to send once it is applied.
pub(crate) struct Settling<A> {
    pub(crate) settled: oneshot::Receiver<Result<Settled, Refusal>>,
    pub(crate) answer: A,
}

impl Settling<()> {
    /// Attaches the reply to send once the Raft command is applied.
    pub(crate) fn with<A>(self, answer: A) -> Settling<A> {
        let settled = self.settled;
        Settling { settled, answer }
    }
}

impl<A> Settling<A> {
    /// Waits for the outcome of the proposed Raft command.
    pub(crate) async fn wait(self) -> Result<(Settled, A), Refusal> {
        let unknown = |why: &str| Refusal::Unknown(why.to_owned());
        match tokio::time::timeout(QUORUM_TIMEOUT, self.settled).await {
            Ok(Ok(settled)) => Ok((settled?, self.answer)),
            Ok(Err(_)) => Err(unknown("the node is stopping")),
            Err(_) => Err(unknown("no quorum answered in time")),
        }
    }
}

/// Decodes the state machine's reply to a Raft command.
pub(crate) fn settled(reply: &[u8]) -> Result<Settled, Refusal> {
    settled_as(fate(reply).map_err(|e| Refusal::Unknown(e.to_string()))?)
}

/// Maps a command's outcome to the result for its proposer.
pub(crate) fn settled_as(fate: CommandOutcome) -> Result<Settled, Refusal> {
    match fate {
        CommandOutcome::Applied(
            None | Some(Outcome::Applied | Outcome::Ignored | Outcome::Next(_)),
        ) => Ok(Settled::Done),
        CommandOutcome::OtherTerm | CommandOutcome::Applied(Some(Outcome::Stale)) => {
            Ok(Settled::Again)
        }
        CommandOutcome::Applied(Some(Outcome::WrongPartition)) => Err(Refusal::Elsewhere),
        CommandOutcome::Applied(Some(Outcome::Refused)) => Ok(Settled::Refused),
    }
}
