//! A partition as Raft's state machine, and the form of its commands.
//!
//! A command is the term in which it was evaluated (8 bytes, little-endian) and the write's result (its effect). A command that
//! the log holds in another term is not applied: the leader that evaluated it had been replaced in between, and its state may
//! have been old.

use std::io;
use std::sync::Arc;

use tokio::sync::{Notify, mpsc};

use quorate_consensus::{DurableStateMachine, LoggedCommand, VoterNodeAddress, voters_at};
use quorate_dynamo_store::{ApplyOutcome, NodePartitionStore, Partition, PartitionRaftLogEntry};

use crate::model::PartitionNumber;

const APPLIED: u8 = 1;
const OTHER_TERM: u8 = 0;
const TERM_BYTES: usize = 8;

/// The outcome of a committed command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CommittedCommandOutcome {
    /// The partition applied the Raft command, with this outcome. None for a no-op command.
    Applied(Option<ApplyOutcome>),
    /// The command was not applied: it was appended to the Raft log in another term than the one in which the leader evaluated it.
    OtherTerm,
}

/// Encodes a Raft command from its term and its state change (effect). An empty effect is a no-op.
pub(crate) fn command(term: u64, effect: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(TERM_BYTES + effect.len());
    bytes.extend_from_slice(&term.to_le_bytes());
    bytes.extend_from_slice(effect);
    bytes
}

/// Decodes the state machine's reply to a command.
///
/// # Errors
/// If the reply is malformed.
pub(crate) fn decode_outcome(reply: &[u8]) -> io::Result<CommittedCommandOutcome> {
    match reply.split_first() {
        Some((&APPLIED, [])) => Ok(CommittedCommandOutcome::Applied(None)),
        Some((&APPLIED, rest)) => Ok(CommittedCommandOutcome::Applied(Some(
            ApplyOutcome::decode(rest)?,
        ))),
        Some((&OTHER_TERM, [])) => Ok(CommittedCommandOutcome::OtherTerm),
        _ => Err(io::Error::other("an answer of the partition is damaged")),
    }
}

/// A split that this node has applied. The right half has its data, and its Raft group must be started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedSplit {
    /// The partition that was split. It keeps the left half of its hash range.
    pub left: PartitionNumber,
    /// The partition that the split created for the right half of the hash range.
    pub right: PartitionNumber,
    /// The left half's voters at the split's log entry. Every replica of the right half starts with this membership.
    pub voters: Vec<VoterNodeAddress>,
}

/// Listeners for the state machine's events.
#[derive(Clone)]
pub(crate) struct StateMachineListeners {
    /// Splits that were applied.
    pub(crate) splits: mpsc::UnboundedSender<AppliedSplit>,
    /// Notified when one of the node's partitions has queued GSI updates to send.
    pub(crate) work: Arc<Notify>,
}

/// A partition as the state machine of its Raft group.
pub(crate) struct PartitionStateMachine {
    partition: Partition,
    store: NodePartitionStore,
    wakeups: StateMachineListeners,
}

impl PartitionStateMachine {
    pub(crate) fn new(
        partition: Partition,
        store: NodePartitionStore,
        wakeups: StateMachineListeners,
    ) -> PartitionStateMachine {
        PartitionStateMachine {
            partition,
            store,
            wakeups,
        }
    }

    fn notify_splits(&self, effects: &[&[u8]], mark: &[u8]) -> io::Result<()> {
        let voters = voters_at(mark)?;
        let decoded = effects
            .iter()
            .filter_map(|bytes| PartitionRaftLogEntry::decode(bytes).ok());
        for effect in decoded {
            if let PartitionRaftLogEntry::Split { right, .. } = effect {
                // Ignore the error: the receiver is gone when the node shuts down.
                let _ = self.wakeups.splits.send(AppliedSplit {
                    left: PartitionNumber(self.partition.id().0),
                    right: PartitionNumber(right.0),
                    voters: voters.clone(),
                });
            }
        }
        Ok(())
    }
}

impl DurableStateMachine for PartitionStateMachine {
    fn mark(&self) -> io::Result<Option<Vec<u8>>> {
        self.partition.mark()
    }

    fn is_complete(&self) -> bool {
        !self.partition.is_loading()
    }

    fn apply(&self, commands: &[LoggedCommand<'_>], mark: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let mut effects = Vec::with_capacity(commands.len());
        let mut fates = Vec::with_capacity(commands.len());
        for command in commands {
            let (term, effect) = command
                .bytes
                .split_first_chunk::<TERM_BYTES>()
                .ok_or_else(|| io::Error::other("a command is damaged"))?;
            if u64::from_le_bytes(*term) != command.term {
                fates.push(vec![OTHER_TERM]);
                continue;
            }
            fates.push(vec![APPLIED]);
            if !effect.is_empty() {
                effects.push((fates.len() - 1, effect));
            }
        }
        let bytes: Vec<&[u8]> = effects.iter().map(|(_, effect)| *effect).collect();
        let generation = self.partition.source().generation;
        let outcomes = self.partition.apply(&bytes, mark)?;
        for ((at, _), outcome) in effects.iter().zip(outcomes) {
            fates[*at].extend_from_slice(&outcome);
        }
        if self.partition.source().generation != generation {
            self.notify_splits(&bytes, mark)?;
        }
        if self.partition.stats().outbox > 0 {
            self.wakeups.work.notify_one();
        }
        Ok(fates)
    }

    fn flush(&self) -> io::Result<()> {
        Ok(self.store.flush()?)
    }

    fn write_snapshot(&self, out: &mut dyn io::Write) -> io::Result<Vec<u8>> {
        self.partition.write_snapshot(out)
    }

    fn read_snapshot(&self, from: &mut dyn io::Read, mark: &[u8]) -> io::Result<()> {
        self.partition.read_snapshot(from, mark)
    }
}
