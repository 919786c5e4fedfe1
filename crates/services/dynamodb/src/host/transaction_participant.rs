//! A partition's side of two-phase commit: prepare, decide, finish, and resolve transactions that a coordinator abandoned.
//!
//! Invariants
//! - A lock ends only with the transaction's decision, or with its coordinator's word that it will never ask to commit.
//! - No transaction is decided twice: its item in the ledger table is written once.

use std::sync::Arc;

use crate::host::writes::EVALUATIONS_MAX;
use quorate_base::UnixMillis;
use quorate_dynamo_store::{ItemWriteRejection, PartitionRaftLogEntry, TxnId, WriteOp};

use crate::host::leader_tasks::LeaderTaskError;
use crate::host::proposal_outcomes::ProposalOutcome;
use crate::host::replica::PartitionReplica;
use crate::messages::{
    PartitionResponse, PartitionRpcOperation, ReplicaRequestError, TransactionDecision,
    WriteRejection,
};
use crate::routing::PartitionClient;
use crate::transaction_ledger;

/// The age of a transaction's lock after which the transaction's coordinator is presumed dead.
const LOCK_OLD_MS: u64 = 2_000;

/// Checks and locks the items of a transaction that are in this partition.
pub(crate) async fn prepare(
    replica: &Arc<PartitionReplica>,
    txn: TxnId,
    writes: &[WriteOp],
) -> Result<PartitionResponse, ReplicaRequestError> {
    for _ in 0..EVALUATIONS_MAX {
        let term = replica.leader_term().await?;
        let keys: Result<Vec<_>, _> = writes.iter().map(|op| replica.key(op)).collect();
        let keys = keys?;
        let latch = replica.latch(&keys).await?;
        // Wait for in-flight writes of these keys. They were evaluated without the transaction's lock, which must not overtake
        // them.
        replica.drain(&keys).await?;
        let now = UnixMillis::now().0;
        let poll = || replica.partition.prepare(now, txn, writes, &latch);
        let prepared = match poll() {
            Ok(prepared) => prepared,
            Err(_) => match replica.confirmed(poll).await? {
                Ok(prepared) => prepared,
                Err(refused) => return not_prepared(refused),
            },
        };
        // Hold the latch until the prepare is applied: no write may be evaluated before the lock exists.
        let settling = replica.submit(term, &prepared.effect, latch)?;
        for (key, answer) in keys.iter().zip(&prepared.answers) {
            // As in AWS, both the prepare and the commit of a transaction consume capacity.
            let bytes = 2 * answer.old_bytes.max(answer.new_bytes) as u64;
            replica.heat.note_write(bytes, || Some(key.position()));
        }
        match settling.wait().await?.0 {
            ProposalOutcome::Done => {
                let stamp_ms = now.max(replica.partition.change_log().clock_ms);
                return Ok(PartitionResponse::Prepared(prepared.answers, stamp_ms));
            }
            // A refusal means that another transaction locked an item first. Evaluate again, which reports that conflict.
            ProposalOutcome::Again | ProposalOutcome::Refused => {}
        }
    }
    Err(ReplicaRequestError::Unavailable(String::from(
        "leadership or indexes changed while the transaction was prepared",
    )))
}

fn not_prepared(
    refused: Vec<Option<ItemWriteRejection>>,
) -> Result<PartitionResponse, ReplicaRequestError> {
    let elsewhere =
        |e: &Option<ItemWriteRejection>| matches!(e, Some(ItemWriteRejection::WrongPartition));
    if refused.iter().any(elsewhere) {
        return Err(ReplicaRequestError::Elsewhere);
    }
    let reasons = refused.into_iter().map(|e| e.map(WriteRejection::from));
    Ok(PartitionResponse::NotPrepared(reasons.collect()))
}

/// Applies a transaction's decision. Idempotent.
pub(crate) async fn finish(
    replica: &PartitionReplica,
    txn: TxnId,
    decision: TransactionDecision,
) -> Result<(), ReplicaRequestError> {
    let effect = match decision {
        TransactionDecision::Commit { stamp_ms } => {
            PartitionRaftLogEntry::CommitAt { txn, stamp_ms }
        }
        TransactionDecision::Abort => PartitionRaftLogEntry::Abort { txn },
    };
    replica.carry_out(&effect).await
}

/// Like `finish`, but also tells the coordinator which hash range this partition covered.
pub(crate) async fn finish_at(
    replica: &PartitionReplica,
    txn: TxnId,
    decision: TransactionDecision,
    position: u64,
) -> Result<PartitionResponse, ReplicaRequestError> {
    finish(replica, txn, decision).await?;
    // A partition's hash range only shrinks, so the decision was applied to at least its current range.
    let range = replica.partition.spec().range;
    range
        .contains(position)
        .then_some(PartitionResponse::Finished(range.last))
        .ok_or(ReplicaRequestError::Elsewhere)
}

/// Records a transaction's commit or abort decision unless one exists, and returns the recorded one. A commit is refused too long
/// after the transaction began: an abort may have been recorded and have expired since.
pub(crate) async fn decide(
    replica: &Arc<PartitionReplica>,
    txn: TxnId,
    wanted: TransactionDecision,
    begun_ms: u64,
) -> Result<PartitionResponse, ReplicaRequestError> {
    let now = UnixMillis::now().0;
    let in_time = now.saturating_sub(begun_ms) < transaction_ledger::COMMIT_WITHIN_MS;
    let decision = if in_time {
        wanted
    } else {
        TransactionDecision::Abort
    };
    let write = transaction_ledger::decide(txn, decision, now / 1_000);
    match replica.write(&write, false).await? {
        PartitionResponse::Wrote(_) => Ok(PartitionResponse::Decided(decision)),
        PartitionResponse::NotWritten(WriteRejection::ConditionFailed { old: Some(old) }) => Ok(
            PartitionResponse::Decided(transaction_ledger::decided(&old)),
        ),
        other => Err(ReplicaRequestError::Unavailable(format!(
            "the ledger answered {other:?}"
        ))),
    }
}

/// Resolves the transactions whose coordinators are gone: gets each one's decision from the internal table of decisions, and
/// applies it to this partition.
pub(crate) async fn resolve_abandoned(
    calls: &PartitionClient,
    replica: &Arc<PartitionReplica>,
) -> Result<(), LeaderTaskError> {
    replica.leader_term().await?;
    let now = UnixMillis::now().0;
    for lock in replica.partition.locks(now.saturating_sub(LOCK_OLD_MS))? {
        let op = PartitionRpcOperation::Decide {
            txn: lock.txn,
            wanted: TransactionDecision::Abort,
            begun_ms: lock.at_ms,
        };
        let to = transaction_ledger::position(&transaction_ledger::decision_id(lock.txn)).into();
        let PartitionResponse::Decided(decision) = calls.send_idempotent(&to, op).await? else {
            continue;
        };
        tracing::info!(partition = %replica.number, ?decision, "ended a transaction whose coordinator is gone");
        finish(replica, lock.txn, decision).await?;
    }
    Ok(())
}
