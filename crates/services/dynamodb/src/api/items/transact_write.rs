//! `TransactWriteItems`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn};
use quorate_dynamo_lang::{Item, item_bytes};
use quorate_dynamo_store::{ItemWriteResponse, WriteOp};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::admission::{self, CapacityReservation};
use crate::api::items::cancellation::{CancellationReasons, cancel_for};
use crate::api::items::consumed_capacity::{
    CapacityDetailLevel, CapacityKind, CapacityUnits, ConsumedCapacity,
};
use crate::api::items::get;
use crate::api::items::request_bodies::{
    SingleItemWriteInput, TransactWriteInput, TransactWriteItemInput, read,
};
use crate::api::items::request_fingerprint::request_token;
use crate::api::items::response::{body, collection_metrics};
use crate::api::items::transaction_coordinator::{self, TransactionAction};
use crate::api::items::write::{ItemWriteKind, check_against, check_values, consumed, write_op};
use crate::api::items::{table_independent_validation, table_lookup};
use crate::messages::ReadConsistency;
use crate::model::{TableNumberCounters, TableRecord, TableStatus};
use crate::routing::TableRoute;
use crate::transaction_ledger::{self, IdempotencyToken};

/// The most actions in one request.
pub(crate) const ACTIONS_MAX: usize = 100;
/// The maximum total size of the items in one `TransactWriteItems` request.
pub(crate) const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The timeout for creating the ledger, the internal table of transaction decisions.
const LEDGER_WAIT: Duration = Duration::from_secs(5);
/// The polling interval while the internal table of transaction decisions is being created.
const LEDGER_POLL: Duration = Duration::from_millis(10);

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TransactWriteOutput {
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Vec<Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    item_collection_metrics: Option<BTreeMap<String, Vec<Value>>>,
}

/// One action of a `TransactWriteItems` request, with its table.
pub(crate) struct PlannedTransactWriteAction {
    pub(crate) table: Arc<TableRoute>,
    pub(crate) key: Item,
    pub(crate) action: TransactionAction,
}

pub(crate) async fn transact_write_items(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: TransactWriteInput = read(bytes)?;
    table_independent_validation::transact_write(&input)?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let sized = input.return_item_collection_metrics.as_deref() == Some("SIZE");
    let planned = plan(context, input.transact_items.unwrap_or_default())?;
    check_together(&planned)?;
    let token = input.client_request_token;
    let token = token.map(|token| request_token(&token, bytes));
    let admitted = admit(context, &planned).await?;
    let executed = execute(context, &planned, token.as_ref()).await?;
    for ((one, answer), admitted) in planned.iter().zip(&executed.answers).zip(admitted) {
        let record = &one.table.table.record;
        admitted.settle_write(context, record, &executed.cost(record, answer));
    }
    Ok(answer(&planned, &executed, report, sized))
}

/// The result of an executed transaction.
pub(crate) struct TransactWriteResult {
    pub(crate) answers: Vec<ItemWriteResponse>,
    /// Whether the idempotency token had already been used: then nothing was written, and the sizes are those of the stored
    /// items.
    repeated: bool,
}

impl TransactWriteResult {
    /// The capacity that an action consumed. An idempotent replay costs a read of its item. Source: `ClientRequestToken` in the
    /// reference of TransactWriteItems.
    pub(crate) fn cost(
        &self,
        record: &TableRecord,
        answer: &ItemWriteResponse,
    ) -> ConsumedCapacity {
        if self.repeated {
            ConsumedCapacity::of_table(CapacityUnits::read(answer.new_bytes as u64, true)).doubled()
        } else {
            consumed(record, answer).doubled()
        }
    }

    /// The kind of capacity that the transaction consumed: read units for an idempotent replay, and otherwise write units.
    pub(crate) fn side(&self) -> CapacityKind {
        if self.repeated {
            CapacityKind::Read
        } else {
            CapacityKind::Write
        }
    }
}

impl From<Vec<ItemWriteResponse>> for TransactWriteResult {
    fn from(answers: Vec<ItemWriteResponse>) -> TransactWriteResult {
        TransactWriteResult {
            answers,
            repeated: false,
        }
    }
}

/// Reserves capacity for all of a transaction's actions under the throughput limits, or for none.
pub(crate) async fn admit(
    context: &RequestContext<'_>,
    planned: &[PlannedTransactWriteAction],
) -> Result<Vec<CapacityReservation>, ApiError> {
    let requested = planned.iter();
    let requested = requested.map(|one| admission::write(context, &one.table, &one.action.write));
    admission::all(context, requested).await
}

/// Executes the planned transaction, at most once per idempotency token.
///
/// # Errors
/// Also `IdempotentParameterMismatchException` and `TransactionInProgressException`.
pub(crate) async fn execute(
    context: &RequestContext<'_>,
    planned: &[PlannedTransactWriteAction],
    token: Option<&IdempotencyToken>,
) -> Result<TransactWriteResult, ApiError> {
    ensure_ledger(context).await?;
    let mut actions: Vec<TransactionAction> = planned.iter().map(|p| p.action.clone()).collect();
    let Some(token) = token else {
        let answers = transaction_coordinator::write(context, &actions).await?;
        return Ok(answers.into());
    };
    if let Some(earlier) = used(context, token).await? {
        return repeated(context, planned, &earlier, token).await;
    }
    let now_s = UnixMillis::now().0 / 1_000;
    actions.push(TransactionAction {
        position: transaction_ledger::position(&transaction_ledger::token_id(&token.token)),
        write: transaction_ledger::use_token(token, now_s),
        show_old: false,
    });
    match transaction_coordinator::write(context, &actions).await {
        Ok(mut answers) => {
            answers.truncate(planned.len());
            Ok(answers.into())
        }
        Err(e) if e.code == "TransactionCanceledException" => {
            settle_cancelled(context, planned, token, e).await
        }
        Err(e) => Err(e),
    }
}

/// Handles a cancellation, whose cause may be a duplicate request that holds or has used the same token.
async fn settle_cancelled(
    context: &RequestContext<'_>,
    planned: &[PlannedTransactWriteAction],
    token: &IdempotencyToken,
    e: ApiError,
) -> Result<TransactWriteResult, ApiError> {
    let codes: Vec<String> = e.members["CancellationReasons"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|reason| reason["Code"].as_str().unwrap_or_default().to_owned())
        .collect();
    match codes.last().map(String::as_str) {
        Some("TransactionConflict") => Err(ApiError::dynamodb(
            "TransactionInProgressException",
            "The transaction with the given request token is already in progress.",
        )),
        Some("ConditionalCheckFailed") => match used(context, token).await? {
            Some(earlier) => repeated(context, planned, &earlier, token).await,
            None => Err(ApiError::internal("The request token expired meanwhile")),
        },
        _ => Err(without_token(e)),
    }
}

/// Removes from a cancellation error the reason of the internal action that records the idempotency token. The caller did not
/// send that action.
fn without_token(mut e: ApiError) -> ApiError {
    let Some(Value::Array(mut reasons)) = e.members.remove("CancellationReasons") else {
        return e;
    };
    reasons.pop();
    let codes: Vec<&str> = reasons
        .iter()
        .map(|reason| reason["Code"].as_str().unwrap_or_default())
        .collect();
    let message = format!(
        "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
        codes.join(", ")
    );
    ApiError::dynamodb("TransactionCanceledException", message)
        .with("CancellationReasons", Value::Array(reasons))
}

/// The stored record of an idempotency token, if it was used and has not expired.
async fn used(
    context: &RequestContext<'_>,
    token: &IdempotencyToken,
) -> Result<Option<Item>, ApiError> {
    let id = transaction_ledger::token_id(&token.token);
    let to = transaction_ledger::position(&id);
    let (item, _) = get::fetch(
        context,
        to,
        transaction_ledger::key(&id),
        ReadConsistency::Strong,
    )
    .await?;
    let now_s = UnixMillis::now().0 / 1_000;
    Ok(item.filter(|item| !transaction_ledger::has_expired(item, now_s)))
}

/// Answers the idempotent replay of a transaction. Fails if its token was used for a different request.
async fn repeated(
    context: &RequestContext<'_>,
    planned: &[PlannedTransactWriteAction],
    earlier: &Item,
    token: &IdempotencyToken,
) -> Result<TransactWriteResult, ApiError> {
    if token.was_used_for(earlier) {
        let reads = planned.iter().map(|one| {
            let to = one.action.position.clone();
            get::fetch(context, to, one.key.clone(), ReadConsistency::Strong)
        });
        let mut answers = Vec::with_capacity(planned.len());
        for read in reads {
            let (_, bytes) = read.await?;
            answers.push(ItemWriteResponse {
                new_bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
                ..ItemWriteResponse::default()
            });
        }
        return Ok(TransactWriteResult {
            answers,
            repeated: true,
        });
    }
    Err(ApiError::dynamodb(
        "IdempotentParameterMismatchException",
        "The request uses the same client token as a previous, but non-identical request. Do not reuse a client token \
         with different requests, unless the requests are identical",
    ))
}

/// An action as it was sent, with its expressions parsed.
struct ParsedTransactAction<'t> {
    table: &'t str,
    write: WriteOp,
    show_old: bool,
}

fn parse<'t>(
    context: &RequestContext<'_>,
    table: Option<&'t str>,
    verb: ItemWriteKind,
    input: SingleItemWriteInput,
) -> Result<ParsedTransactAction<'t>, ApiError> {
    let show_old = input.return_values_on_condition_check_failure.as_deref() == Some("ALL_OLD");
    Ok(ParsedTransactAction {
        table: table_independent_validation::table_name(context, table)?,
        write: write_op(verb, input)?,
        show_old,
    })
}

/// Plans each action and its partition. Validates in AWS's order: expressions, then tables, then values that no table takes; a
/// key that does not fit its table cancels the transaction.
fn plan(
    context: &RequestContext<'_>,
    items: Vec<TransactWriteItemInput>,
) -> Result<Vec<PlannedTransactWriteAction>, ApiError> {
    let mut given = items
        .into_iter()
        .map(only_one)
        .collect::<Result<Vec<_>, _>>()?;
    let names: Vec<Option<String>> = given.iter_mut().map(|(_, i)| i.table_name.take()).collect();
    let requested = given.into_iter().zip(&names);
    let requested =
        requested.map(|((verb, input), name)| parse(context, name.as_deref(), verb, input));
    let requested = requested.collect::<Result<Vec<_>, _>>()?;
    let tables = requested
        .iter()
        .map(|one| table_lookup::table(context, one.table));
    let tables = tables.collect::<Result<Vec<_>, _>>()?;
    for (one, table) in requested.iter().zip(&tables) {
        let record = &table.table.record;
        check_values(record, &record.schema(), &one.write)?;
    }
    let mut planned = Vec::with_capacity(requested.len());
    let mut reasons = CancellationReasons::new();
    for (one, table) in requested.into_iter().zip(tables) {
        match place(one, table) {
            Ok(one) => {
                planned.push(one);
                reasons.push(None);
            }
            // AWS reports only the first invalid action.
            Err(e) => reasons.push((reasons.len() == planned.len()).then_some(e)),
        }
    }
    cancel_for(&reasons)?;
    Ok(planned)
}

fn only_one(
    item: TransactWriteItemInput,
) -> Result<(ItemWriteKind, SingleItemWriteInput), ApiError> {
    let given = [
        (ItemWriteKind::Check, item.condition_check),
        (ItemWriteKind::Put, item.put),
        (ItemWriteKind::Delete, item.delete),
        (ItemWriteKind::Update, item.update),
    ];
    let mut given = given
        .into_iter()
        .filter_map(|(verb, input)| Some((verb, input?)));
    match (given.next(), given.next()) {
        (Some(one), None) => Ok(one),
        _ => Err(ApiError::validation(
            "TransactItems can only contain one of Check, Put, Update or Delete",
        )),
    }
}

fn place(
    one: ParsedTransactAction<'_>,
    table: Arc<TableRoute>,
) -> Result<PlannedTransactWriteAction, ApiError> {
    let schema = table.table.record.schema();
    check_against(&table.table.record, &schema, &one.write)?;
    let key = schema.key_of(one.write.key());
    let position = table_lookup::of_key(one.table, &schema, &key)?;
    Ok(PlannedTransactWriteAction {
        table,
        key,
        action: TransactionAction {
            position,
            write: one.write,
            show_old: one.show_old,
        },
    })
}

/// Checks the constraints on the transaction as a whole.
pub(crate) fn check_together(planned: &[PlannedTransactWriteAction]) -> Result<(), ApiError> {
    let mut bytes = 0;
    for (at, one) in planned.iter().enumerate() {
        let same = |other: &PlannedTransactWriteAction| {
            other.action.position.table == one.action.position.table && other.key == one.key
        };
        if planned[..at].iter().any(same) {
            return Err(ApiError::validation(
                "Transaction request cannot include multiple operations on one item",
            ));
        }
        bytes += match &one.action.write {
            WriteOp::Put { item, .. } => item_bytes(item),
            other => item_bytes(other.key()),
        };
    }
    if bytes > REQUEST_BYTES_MAX {
        return Err(ApiError::validation(
            "Collection of item sizes in the transaction exceeds the limit of 4 MB",
        ));
    }
    Ok(())
}

fn answer(
    planned: &[PlannedTransactWriteAction],
    executed: &TransactWriteResult,
    report: CapacityDetailLevel,
    sized: bool,
) -> Vec<u8> {
    let mut by_table: BTreeMap<&str, ConsumedCapacity> = BTreeMap::new();
    let mut metrics: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (one, answer) in planned.iter().zip(&executed.answers) {
        let record = &one.table.table.record;
        let name = one.action.position.table.as_str();
        let cost = executed.cost(record, answer);
        by_table.entry(name).or_default().add(&cost);
        if let Some(bytes) = answer.collection_bytes.filter(|_| sized) {
            let hash = record.schema().hash.into_iter().next();
            let key = one
                .key
                .iter()
                .filter(|(n, _)| hash.as_ref().is_some_and(|h| h.0 == **n));
            let key: Item = key.map(|(n, v)| (n.clone(), v.clone())).collect();
            let of_table = metrics.entry(name.to_owned()).or_default();
            of_table.push(collection_metrics(&key, bytes));
        }
    }
    let consumed = by_table
        .into_iter()
        .filter_map(|(name, consumed)| consumed.json(name, report, Some(executed.side())))
        .collect();
    body(&TransactWriteOutput {
        consumed_capacity: (report != CapacityDetailLevel::None).then_some(consumed),
        item_collection_metrics: (sized && !metrics.is_empty()).then_some(metrics),
    })
}

/// Creates the internal table of transaction decisions, at the region's first transaction.
async fn ensure_ledger(context: &RequestContext<'_>) -> Result<(), ApiError> {
    let deadline = Instant::now() + LEDGER_WAIT;
    loop {
        let found = context.region.calls.table(transaction_ledger::TABLE)?;
        match found.map(|route| route.table.record.status) {
            Some(TableStatus::Active | TableStatus::Updating) => return Ok(()),
            Some(_) => {}
            None => make_ledger(context).await?,
        }
        if Instant::now() >= deadline {
            return Err(ApiError::internal(
                "The region's transactions are being set up",
            ));
        }
        tokio::time::sleep(LEDGER_POLL).await;
    }
}

async fn make_ledger(context: &RequestContext<'_>) -> Result<(), ApiError> {
    let catalog = context.catalog();
    let counter = catalog
        .read::<TableNumberCounters>(TableNumberCounters::ID)
        .await?;
    let mut numbers = counter
        .as_ref()
        .map(|c| c.record.clone())
        .unwrap_or_default();
    let record: TableRecord = transaction_ledger::record(numbers.next_table(), UnixMillis::now());
    let txn = Txn::new().insert(transaction_ledger::TABLE, &record);
    let txn = match &counter {
        Some(read) => txn.replace(read, &numbers),
        None => txn.insert(TableNumberCounters::ID, &numbers),
    };
    match catalog.commit(txn).await {
        // A conflict means that another gateway created this table, or another table, at the same time. The caller polls again.
        Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
        Err(e) => Err(e.into()),
    }
}
