//! The leader's write path: evaluate the write, append its effect to the log, and wait for the outcome.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use quorate_base::UnixMillis;
use quorate_consensus::GroupError;
use quorate_dynamo_store::{
    HashedItemKey, ItemWriteRejection, ItemWriteResponse, Latch, PartitionRaftLogEntry, WriteOp,
};

use crate::host::proposal_outcomes::{
    PendingProposal, ProposalOutcome, QUORUM_TIMEOUT, settled, settled_as,
};
use crate::host::replica::{POLL_PAUSE, PartitionReplica, READS_MAX, not_executed, unread};
use crate::host::state_machine::{CommittedCommandOutcome, command, decode_outcome};
use crate::messages::{PartitionResponse, ReplicaRequestError};

/// The most evaluations of one write. It is evaluated again if the term or the index definitions changed before the command was
/// applied.
pub(crate) const EVALUATIONS_MAX: usize = 4;
/// The polling interval while waiting for writes in flight.
const DRAIN_PAUSE: Duration = Duration::from_millis(1);

impl PartitionReplica {
    /// Writes one item: evaluates the operation, proposes its effect to the Raft group, and waits for the outcome.
    ///
    /// Writes of one item are pipelined. Once this write's command is queued, the next is evaluated on the item that it will
    /// produce, within the same Raft term. So they share fsyncs, as writes of different items do.
    pub(crate) async fn write(
        self: &Arc<Self>,
        op: &WriteOp,
        images: bool,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        for _ in 0..EVALUATIONS_MAX {
            let term = self.leader_term().await?;
            let key = self.key(op)?;
            let latch = self.latch(std::slice::from_ref(&key)).await?;
            let now = UnixMillis::now().0;
            // Check whether this write is evaluated on the result of an uncommitted one. While the key's latch is held, such writes
            // can commit, but no new ones appear.
            let on_expected = self.partition.expects(std::slice::from_ref(&key));
            let revision = self.partition.revision();
            let changes_nothing;
            let mut evaluated = self.partition.evaluate_after(term, now, op, &latch);
            if evaluated.is_err() && !on_expected {
                let read = || self.partition.evaluate(now, op, &latch);
                evaluated = self.confirmed(read).await?;
            }
            let settling = match evaluated {
                Ok(mut evaluated) => {
                    let effect = evaluated.effect.take().unwrap_or_default();
                    let answer = &evaluated.answer;
                    let bytes = answer.old_bytes.max(answer.new_bytes) as u64;
                    self.heat.note_write(bytes, || Some(key.position()));
                    changes_nothing = effect.is_empty();
                    let expected = self.partition.expect(&key, term, &mut evaluated);
                    let settling = self.submit(term, &effect, expected)?;
                    settling.with(wrote(evaluated.answer, images))
                }
                Err(ItemWriteRejection::WrongPartition) => {
                    return Err(ReplicaRequestError::Elsewhere);
                }
                Err(ItemWriteRejection::OnTheirWay) => {
                    self.drain(&[key]).await?;
                    continue;
                }
                // This write was rejected on the basis of an earlier write to the item that is not yet committed. Commit an empty
                // Raft command after that write, and only then reply.
                Err(e) if on_expected => {
                    changes_nothing = true;
                    let settling = self.submit(term, &[], ())?;
                    settling.with(PartitionResponse::NotWritten(e.into()))
                }
                Err(e) => return Ok(PartitionResponse::NotWritten(e.into())),
            };
            drop(latch);
            let (settled, answer) = settling.wait().await?;
            match settled {
                ProposalOutcome::Done if on_expected && changes_nothing => {
                    // This write was evaluated on the result of an uncommitted one, which a preceding split or index change may
                    // have voided. A real Raft command would then be refused too, but a no-op is not, so check here.
                    if !self.partition.holds(&key) {
                        return Err(ReplicaRequestError::Elsewhere);
                    }
                    if self.partition.revision() == revision {
                        return Ok(answer);
                    }
                }
                ProposalOutcome::Done => return Ok(answer),
                ProposalOutcome::Again | ProposalOutcome::Refused => {}
            }
        }
        Err(ReplicaRequestError::Unavailable(String::from(
            "leadership or indexes changed during the write",
        )))
    }

    /// Waits until no write of these keys is in flight. Their latch blocks new ones.
    pub(crate) async fn drain(&self, keys: &[HashedItemKey]) -> Result<(), ReplicaRequestError> {
        let deadline = Instant::now() + QUORUM_TIMEOUT;
        while self.partition.expects(keys) {
            if Instant::now() >= deadline {
                let why = "earlier writes of the item are not settled";
                return Err(ReplicaRequestError::Unavailable(why.to_owned()));
            }
            tokio::time::sleep(DRAIN_PAUSE).await;
        }
        Ok(())
    }

    /// Re-evaluates a refused write as a strong read: a refusal reveals the state, so it must not be stale.
    pub(crate) async fn confirmed<T>(
        &self,
        read: impl Fn() -> T,
    ) -> Result<T, ReplicaRequestError> {
        for _ in 0..READS_MAX {
            let permit = self.group.read_permit(QUORUM_TIMEOUT).await;
            let permit = permit.map_err(not_executed)?;
            let found = read();
            if permit.still_valid() {
                return Ok(found);
            }
        }
        Err(ReplicaRequestError::Unavailable(String::from(
            "the leader's lease ran out during the write",
        )))
    }

    /// The storage key of the item that this operation writes.
    pub(crate) fn key(&self, op: &WriteOp) -> Result<HashedItemKey, ReplicaRequestError> {
        self.partition.key(op.key()).map_err(unread)
    }

    /// Acquires the latch of these keys.
    pub(crate) async fn latch(&self, keys: &[HashedItemKey]) -> Result<Latch, ReplicaRequestError> {
        let latch = self.partition.latch(keys).await;
        latch.map_err(|e| ReplicaRequestError::Unavailable(e.to_string()))
    }

    /// Queues a Raft command that was evaluated in the Raft term `term`. `held` is a guard on the item's key. It is dropped once
    /// the command's outcome is known, even if no caller waits for that.
    pub(crate) fn submit<T: Send + 'static>(
        self: &Arc<Self>,
        term: u64,
        effect: &[u8],
        held: T,
    ) -> Result<PendingProposal<()>, ReplicaRequestError> {
        let submitted = self
            .group
            .submit(command(term, effect))
            .map_err(not_executed)?;
        let (sender, receiver) = oneshot::channel();
        let replica = self.clone();
        tokio::spawn(async move {
            let settled = match submitted.answer().await {
                Ok(reply) => settled(&reply),
                Err(GroupError::NotLeader(voter)) => {
                    Err(ReplicaRequestError::NotLeader(voter.map(|v| v.node)))
                }
                Err(GroupError::Unavailable(why)) => Err(ReplicaRequestError::Unknown(why)),
            };
            let unknown = matches!(settled, Err(ReplicaRequestError::Unknown(_)));
            // Ignore a send error: the caller may have stopped waiting for the outcome.
            let _ = sender.send(settled);
            if unknown {
                replica.wait_out(term).await;
            }
            drop(held);
        });
        Ok(PendingProposal {
            settled: receiver,
            answer: (),
        })
    }

    /// Proposes a Raft command that does not depend on any state that was read.
    pub(crate) async fn command(
        &self,
        effect: &PartitionRaftLogEntry,
    ) -> Result<ProposalOutcome, ReplicaRequestError> {
        let term = self.leader_term().await?;
        self.propose(term, effect.encode()).await
    }

    async fn propose(
        &self,
        term: u64,
        effect: Vec<u8>,
    ) -> Result<ProposalOutcome, ReplicaRequestError> {
        settled_as(self.outcome(term, effect).await?)
    }

    /// Proposes a Raft command (effect) that was evaluated in `term`, and returns its outcome.
    pub(crate) async fn outcome(
        &self,
        term: u64,
        effect: Vec<u8>,
    ) -> Result<CommittedCommandOutcome, ReplicaRequestError> {
        let command = command(term, &effect);
        match self.group.propose(command, QUORUM_TIMEOUT).await {
            Ok(reply) => {
                decode_outcome(&reply).map_err(|e| ReplicaRequestError::Unknown(e.to_string()))
            }
            Err(GroupError::NotLeader(voter)) => {
                Err(ReplicaRequestError::NotLeader(voter.map(|v| v.node)))
            }
            Err(GroupError::Unavailable(why)) => Err(ReplicaRequestError::Unknown(why)),
        }
    }

    /// Waits until every Raft entry that this replica appended in `term` is applied, or until it no longer leads in that term.
    async fn wait_out(&self, term: u64) {
        loop {
            let leadership = self.group.leadership();
            if !leadership.own || leadership.term != term {
                return;
            }
            // Raft commands are applied in order. Once this no-op is applied, so is everything that was appended before it.
            match self.propose(term, Vec::new()).await {
                Ok(_) => return,
                Err(_) => tokio::time::sleep(POLL_PAUSE).await,
            }
        }
    }
}

/// The reply to a write, without item images unless they were requested.
pub(super) fn wrote(mut answer: ItemWriteResponse, images: bool) -> PartitionResponse {
    if !images {
        answer.old = None;
        answer.new = None;
        answer.updated_old = None;
        answer.updated_new = None;
    }
    PartitionResponse::Wrote(Box::new(answer))
}
