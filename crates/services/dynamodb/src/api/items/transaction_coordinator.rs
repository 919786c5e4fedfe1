//! Two-phase commit: prepare at every partition, record the decision in an internal table (the ledger), finish at every
//! partition.
//!
//! Invariants
//! - Nobody but this coordinator asks to commit its transaction, and only after every partition has prepared it.
//! - An undecided transaction is aborted, by this coordinator or, when it is gone, by the partitions (`host::transaction_participant`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_base::UnixMillis;
use quorate_dynamo_store::{ItemWriteResponse, TxnId, WriteOp};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::cancellation::cancelled_because;
use crate::api::items::response::item_value;
use crate::messages::{
    PartitionResponse, PartitionRpcOperation, TransactionDecision, WriteRejection,
};
use crate::model::{IndexNumber, PartitionNumber};
use crate::routing::{
    PartitionCallError, PartitionClient, PartitionRequestTarget, TableHashPosition,
};
use crate::transaction_ledger;

/// How long a transaction is retried while its partitions move or elect leaders.
const BEGIN_AGAIN: Duration = Duration::from_secs(8);
/// The delay between a transaction's retries.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, Clone)]
pub(crate) struct TransactionAction {
    /// The table and key hash of the item that this transaction action touches. They determine its partition.
    pub(crate) position: TableHashPosition,
    /// The operation on the item.
    pub(crate) write: WriteOp,
    /// Whether a failed condition returns the stored item.
    pub(crate) show_old: bool,
}

/// The actions of a transaction that go to one partition, identified by their indexes in the request.
struct TransactionPartitionActions {
    places: Vec<usize>,
    to: PartitionRequestTarget,
    positions: Vec<TableHashPosition>,
    writes: Vec<WriteOp>,
}

/// The outcome of one attempt at a transaction's two-phase commit.
enum CommitAttemptOutcome {
    Committed(Vec<ItemWriteResponse>),
    /// The transaction was cancelled. Holds each action's cancellation reason, if it has one.
    Cancelled(Vec<Option<WriteRejection>>),
    /// The transaction was not executed and may be retried: a partition was moving, or had no leader.
    Again(String),
}

/// Executes a transaction's writes atomically, by two-phase commit.
///
/// # Errors
/// `TransactionCanceledException` with a reason for each action; `InternalServerError` when the outcome is unknown.
pub(crate) async fn write(
    context: &RequestContext<'_>,
    actions: &[TransactionAction],
) -> Result<Vec<ItemWriteResponse>, ApiError> {
    let deadline = Instant::now() + BEGIN_AGAIN;
    loop {
        match attempt(context, actions).await? {
            CommitAttemptOutcome::Committed(answers) => return Ok(answers),
            CommitAttemptOutcome::Cancelled(reasons) => return Err(cancelled(actions, reasons)),
            CommitAttemptOutcome::Again(why) if Instant::now() >= deadline => {
                return Err(ApiError::internal(why));
            }
            CommitAttemptOutcome::Again(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn attempt(
    context: &RequestContext<'_>,
    actions: &[TransactionAction],
) -> Result<CommitAttemptOutcome, ApiError> {
    let calls = &context.region.calls;
    let txn = TxnId(rand::random());
    let begun_ms = UnixMillis::now().0;
    let parts = parts(calls, actions)?;
    let mut answers: Vec<ItemWriteResponse> = vec![ItemWriteResponse::default(); actions.len()];
    let mut reasons: Vec<Option<WriteRejection>> = vec![None; actions.len()];
    let mut again = None;
    let mut refused = false;
    let mut stamp_ms = 0;
    for (at, prepared) in prepare_all(calls, txn, &parts).await {
        let places = &parts[at].places;
        match prepared {
            Ok(PartitionResponse::Prepared(of_part, least_ms)) => {
                stamp_ms = stamp_ms.max(least_ms);
                for (place, answer) in places.iter().zip(of_part) {
                    answers[*place] = answer;
                }
            }
            Ok(PartitionResponse::NotPrepared(of_part)) => {
                refused = true;
                for (place, reason) in places.iter().zip(of_part) {
                    reasons[*place] = reason;
                }
            }
            Ok(other) => again = Some(format!("a partition answered {other:?}")),
            Err(e) => again = Some(e.to_string()),
        }
    }
    if refused || again.is_some() {
        finish_all(calls, txn, &parts, TransactionDecision::Abort).await;
        return Ok(match again {
            Some(why) if !refused => CommitAttemptOutcome::Again(why),
            _ => CommitAttemptOutcome::Cancelled(reasons),
        });
    }
    let begun = TransactionIdAndTimes {
        txn,
        begun_ms,
        stamp_ms,
    };
    decide(context, begun, actions, parts, answers).await
}

/// A transaction's id, its start time, and the lowest commit timestamp that all its partitions allow.
#[derive(Debug, Clone, Copy)]
struct TransactionIdAndTimes {
    txn: TxnId,
    begun_ms: u64,
    stamp_ms: u64,
}

/// Records a transaction's commit decision in the internal table of decisions, then commits at the partitions.
async fn decide(
    context: &RequestContext<'_>,
    TransactionIdAndTimes {
        txn,
        begun_ms,
        stamp_ms,
    }: TransactionIdAndTimes,
    actions: &[TransactionAction],
    parts: Vec<TransactionPartitionActions>,
    answers: Vec<ItemWriteResponse>,
) -> Result<CommitAttemptOutcome, ApiError> {
    let calls = &context.region.calls;
    let commit = TransactionDecision::Commit { stamp_ms };
    let op = PartitionRpcOperation::Decide {
        txn,
        wanted: commit,
        begun_ms,
    };
    let id = transaction_ledger::decision_id(txn);
    match calls
        .send_idempotent(&transaction_ledger::position(&id).into(), op)
        .await
    {
        Ok(PartitionResponse::Decided(TransactionDecision::Commit { .. })) => {}
        Ok(_) => {
            finish_all(calls, txn, &parts, TransactionDecision::Abort).await;
            return Ok(CommitAttemptOutcome::Again(String::from(
                "the transaction was abandoned",
            )));
        }
        // The commit decision may have been recorded despite the error. The partitions will look it up in the internal table of
        // decisions.
        Err(e) => return Err(ApiError::internal(e.to_string())),
    }
    let finished = finish_all(calls, txn, &parts, commit).await;
    for (action, answer) in actions.iter().zip(&answers) {
        calls.note_written(&action.position, answer);
    }
    if finished {
        let calls = context.region.calls.clone();
        tokio::spawn(async move {
            let op = PartitionRpcOperation::Write {
                write: Box::new(transaction_ledger::forget(txn)),
                images: false,
            };
            // Deleting the finished transaction's decision is best effort: a leftover only costs one row in an internal table.
            if let Err(e) = calls
                .write(&transaction_ledger::position(&id).into(), op)
                .await
            {
                tracing::debug!(error = %e, "a completed decision could not be removed from the ledger");
            }
        });
    }
    Ok(CommitAttemptOutcome::Committed(answers))
}

/// Groups the actions by the partitions that currently own their items.
fn parts(
    calls: &PartitionClient,
    actions: &[TransactionAction],
) -> Result<Vec<TransactionPartitionActions>, ApiError> {
    let mut parts: BTreeMap<(PartitionNumber, String), TransactionPartitionActions> =
        BTreeMap::new();
    for (place, action) in actions.iter().enumerate() {
        let TableHashPosition {
            table, position, ..
        } = &action.position;
        let route = calls.table(table)?.ok_or_else(ApiError::no_table)?;
        let partition = route.at(IndexNumber::TABLE, *position);
        let number = partition.ok_or_else(ApiError::no_table)?.number;
        let part =
            parts
                .entry((number, table.clone()))
                .or_insert_with(|| TransactionPartitionActions {
                    places: Vec::new(),
                    positions: Vec::new(),
                    to: PartitionRequestTarget::Partition(number),
                    writes: Vec::new(),
                });
        part.places.push(place);
        part.positions.push(action.position.clone());
        part.writes.push(action.write.clone());
    }
    Ok(parts.into_values().collect())
}

async fn prepare_all(
    calls: &Arc<PartitionClient>,
    txn: TxnId,
    parts: &[TransactionPartitionActions],
) -> Vec<(usize, Result<PartitionResponse, PartitionCallError>)> {
    let mut under_way = JoinSet::new();
    for (at, part) in parts.iter().enumerate() {
        let calls = calls.clone();
        let to = part.to.clone();
        let op = PartitionRpcOperation::Prepare {
            txn,
            writes: part.writes.clone(),
        };
        under_way.spawn(async move { (at, calls.write(&to, op).await) });
    }
    joined(under_way).await
}

/// Sends the transaction's decision to every partition, and returns whether all acknowledged it. A partition that missed it looks
/// it up in the internal table of decisions.
async fn finish_all(
    calls: &Arc<PartitionClient>,
    txn: TxnId,
    parts: &[TransactionPartitionActions],
    decision: TransactionDecision,
) -> bool {
    let mut under_way = JoinSet::new();
    for part in parts {
        under_way.spawn(finish(calls.clone(), txn, part.positions.clone(), decision));
    }
    let ended = joined(under_way).await;
    ended.len() == parts.len() && ended.iter().all(Result::is_ok)
}

/// Sends a transaction's commit or abort decision to one partition, or to both halves if it has split since the prepare. A half
/// that missed the decision would later find its record deleted, and abort.
async fn finish(
    calls: Arc<PartitionClient>,
    txn: TxnId,
    mut left: Vec<TableHashPosition>,
    decision: TransactionDecision,
) -> Result<(), PartitionCallError> {
    while let Some(lowest) = left.iter().min_by_key(|at| at.position) {
        let op = PartitionRpcOperation::Finish {
            txn,
            decision,
            position: lowest.position,
        };
        let PartitionResponse::Finished(last) =
            calls.send_idempotent(&lowest.clone().into(), op).await?
        else {
            return Err(PartitionCallError::unexpected());
        };
        left.retain(|at| at.position > last);
    }
    Ok(())
}

async fn joined<T: 'static>(mut under_way: JoinSet<T>) -> Vec<T> {
    let mut done = Vec::with_capacity(under_way.len());
    while let Some(joined) = under_way.join_next().await {
        // A task that panicked yields no result, which the caller notices by the count.
        done.extend(joined.ok());
    }
    done
}

/// Builds the `TransactionCanceledException` that gives each action's cancellation reason.
fn cancelled(actions: &[TransactionAction], reasons: Vec<Option<WriteRejection>>) -> ApiError {
    let show = actions.iter().map(|action| action.show_old);
    cancelled_because(
        reasons
            .into_iter()
            .zip(show)
            .map(|(r, show)| reason(r, show)),
    )
}

fn reason(refused: Option<WriteRejection>, show_old: bool) -> (&'static str, Map<String, Value>) {
    let mut member = Map::new();
    let mut say = |words: &str| member.insert(String::from("Message"), json!(words));
    let code = match refused {
        None => "None",
        Some(WriteRejection::ConditionFailed { old }) => {
            say("The conditional request failed");
            if let Some(old) = old.filter(|_| show_old) {
                member.insert(String::from("Item"), item_value(&old));
            }
            "ConditionalCheckFailed"
        }
        Some(WriteRejection::Conflict | WriteRejection::ReplicatedConflict) => {
            say("Transaction is ongoing for the item");
            "TransactionConflict"
        }
        Some(WriteRejection::Validation(words)) => {
            say(&words);
            "ValidationError"
        }
        Some(WriteRejection::CollectionFull) => {
            say("Collection size exceeded.");
            "ItemCollectionSizeLimitExceeded"
        }
        Some(WriteRejection::Failed(words)) => {
            say(&words);
            "InternalServerError"
        }
    };
    (code, member)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_stand_in_the_order_of_the_actions() {
        let reasons = [
            None,
            Some(WriteRejection::Conflict),
            Some(WriteRejection::ConditionFailed { old: None }),
        ];
        let e = cancelled_because(reasons.into_iter().map(|r| reason(r, false)));
        assert_eq!(
            e.message,
            "Transaction cancelled, please refer cancellation reasons for specific reasons [None, TransactionConflict, \
             ConditionalCheckFailed]"
        );
        let listed = &e.members["CancellationReasons"];
        assert_eq!(listed[0], json!({"Code": "None"}));
        assert_eq!(listed[1]["Message"], "Transaction is ongoing for the item");
        assert_eq!(listed.as_array().unwrap().len(), 3);
    }
}
