//! Tracks the outcome of a proposed Raft command (effect).

use std::time::Duration;

use tokio::sync::oneshot;

use quorate_dynamo_store::ApplyOutcome;

use crate::host::state_machine::{CommittedCommandOutcome, decode_outcome};
use crate::messages::ReplicaRequestError;

/// Longest wait for a quorum.
pub(crate) const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);

/// The outcome of a proposed Raft command (effect).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProposalOutcome {
    /// The Raft command was applied, or there was nothing to do.
    Done,
    /// The Raft command was not applied, because the term or the indexes changed after it was evaluated. The write must be
    /// evaluated again.
    Again,
    /// The Raft command was not applied, because the partition's state does not allow it.
    Refused,
}

/// A Raft command (effect) in flight, and the reply to send once it is applied.
pub(crate) struct PendingProposal<A> {
    pub(crate) settled: oneshot::Receiver<Result<ProposalOutcome, ReplicaRequestError>>,
    pub(crate) answer: A,
}

impl PendingProposal<()> {
    /// Attaches the reply to send once the Raft command is applied.
    pub(crate) fn with<A>(self, answer: A) -> PendingProposal<A> {
        let settled = self.settled;
        PendingProposal { settled, answer }
    }
}

impl<A> PendingProposal<A> {
    /// Waits for the outcome of the proposed Raft command.
    pub(crate) async fn wait(self) -> Result<(ProposalOutcome, A), ReplicaRequestError> {
        let unknown = |why: &str| ReplicaRequestError::Unknown(why.to_owned());
        match tokio::time::timeout(QUORUM_TIMEOUT, self.settled).await {
            Ok(Ok(settled)) => Ok((settled?, self.answer)),
            Ok(Err(_)) => Err(unknown("the node is stopping")),
            Err(_) => Err(unknown("no quorum answered in time")),
        }
    }
}

/// Decodes the state machine's reply to a Raft command.
pub(crate) fn settled(reply: &[u8]) -> Result<ProposalOutcome, ReplicaRequestError> {
    settled_as(decode_outcome(reply).map_err(|e| ReplicaRequestError::Unknown(e.to_string()))?)
}

/// Maps a command's outcome to the result for its proposer.
pub(crate) fn settled_as(
    fate: CommittedCommandOutcome,
) -> Result<ProposalOutcome, ReplicaRequestError> {
    match fate {
        CommittedCommandOutcome::Applied(
            None | Some(ApplyOutcome::Applied | ApplyOutcome::Ignored | ApplyOutcome::Next(_)),
        ) => Ok(ProposalOutcome::Done),
        CommittedCommandOutcome::OtherTerm
        | CommittedCommandOutcome::Applied(Some(ApplyOutcome::Stale)) => Ok(ProposalOutcome::Again),
        CommittedCommandOutcome::Applied(Some(ApplyOutcome::WrongPartition)) => {
            Err(ReplicaRequestError::Elsewhere)
        }
        CommittedCommandOutcome::Applied(Some(ApplyOutcome::Refused)) => {
            Ok(ProposalOutcome::Refused)
        }
    }
}
