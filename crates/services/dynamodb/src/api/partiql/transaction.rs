//! `ExecuteTransaction`: executes statements atomically.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Map, Value, json};

use quorate_dynamo_lang::partiql::{PartiqlStatement, SelectStatement};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::cancellation::{CancellationReasons, cancel_for};
use crate::api::items::consumed_capacity::{
    CapacityDetailLevel, CapacityKind, CapacityUnits, ConsumedCapacity,
};
use crate::api::items::request_bodies::read;
use crate::api::items::request_fingerprint::request_token;
use crate::api::items::response::{body, item_value};
use crate::api::items::table_lookup;
use crate::api::items::transact_get::{PlannedTransactGet, check_distinct, snapshot};
use crate::api::items::transact_write::{
    PlannedTransactWriteAction, admit, check_together, execute,
};
use crate::api::items::transaction_coordinator::TransactionAction;
use crate::api::partiql::input::{ExecuteTransactionInput, shows_old, values};
use crate::api::partiql::select::one_item;
use crate::api::partiql::write::{
    DUPLICATE, PartiqlWriteRequestKind, StatementWrite, existing, returning, table,
};
use crate::routing::TableRoute;
use crate::transaction_ledger::IdempotencyToken;

const NOT_BY_KEY: &str =
    "Select statements within ExecuteTransaction must specify the primary key in the where clause.";

/// One statement of a transaction, with its table if that exists.
struct TransactionStatement {
    statement: PartiqlStatement,
    table: Result<Arc<TableRoute>, ApiError>,
    show_old: bool,
}

pub(super) async fn execute_transaction(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: ExecuteTransactionInput = read(bytes)?;
    input.check()?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let mut members = Vec::new();
    for (number, one) in input.transact_statements.into_iter().flatten().enumerate() {
        let text = one.statement.unwrap_or_default();
        let statement = PartiqlStatement::parse(&text, &values(one.parameters))
            .map_err(|e| failed(number, e.into()))?;
        members.push(TransactionStatement {
            table: table(context, statement.table()),
            statement,
            show_old: shows_old(one.return_values_on_condition_check_failure.as_deref()),
        });
    }
    let reads = members.iter().filter(|m| m.statement.is_read()).count();
    if reads > 0 && reads < members.len() {
        return Err(ApiError::validation(
            "ExecuteTransaction API does not support both read and write operations in the same request.",
        ));
    }
    for (number, member) in members.iter().enumerate() {
        check(member).map_err(|e| failed(number, e))?;
    }
    if reads > 0 {
        return read_all(context, members, report).await;
    }
    let token = input.client_request_token;
    let token = token.map(|token| request_token(&token, bytes));
    write_all(context, members, token.as_ref(), report).await
}

/// Turns one statement's error into the error of the whole transaction.
fn failed(number: usize, mut e: ApiError) -> ApiError {
    e.message = format!(
        "Validation failed in TransactStatements[{number}]: {}",
        e.message
    );
    e
}

/// Rejects a PartiQL statement that transactions do not allow. A statement whose table does not exist is not checked.
fn check(member: &TransactionStatement) -> Result<(), ApiError> {
    let Ok(table) = &member.table else {
        return Ok(());
    };
    if returning(&member.statement).is_some() {
        return Err(ApiError::validation(
            "RETURNING clause is not supported in ExecuteTransaction.",
        ));
    }
    let schema = table.table.record.schema();
    match &member.statement {
        PartiqlStatement::Select(select) if select.index.is_some() => Err(ApiError::validation(
            "Reads on indices are not supported within transactions.",
        )),
        PartiqlStatement::Select(select) => one_item(select, &schema, NOT_BY_KEY).map(|_| ()),
        PartiqlStatement::Exists(select) => {
            let names: Vec<&str> = schema.attributes().map(|(name, _)| name).collect();
            existing(select, &names).map(|_| ()).ok_or_else(|| {
                ApiError::validation(
                    "EXISTS() must contain a single item read with additional condition",
                )
            })
        }
        _ => Ok(()),
    }
}

async fn read_all(
    context: &RequestContext<'_>,
    members: Vec<TransactionStatement>,
    report: CapacityDetailLevel,
) -> Result<Vec<u8>, ApiError> {
    let mut reasons = CancellationReasons::new();
    let mut wanted: Vec<(SelectStatement, PlannedTransactGet)> = Vec::new();
    for member in members {
        match want(member) {
            Ok(one) => {
                wanted.push(one);
                reasons.push(None);
            }
            Err(e) => reasons.push(Some(e)),
        }
    }
    cancel_for(&reasons)?;
    let (selects, wanted): (Vec<SelectStatement>, Vec<PlannedTransactGet>) =
        wanted.into_iter().unzip();
    check_distinct(&wanted)?;
    let found = snapshot(context, &wanted).await?;
    let mut by_table: BTreeMap<String, ConsumedCapacity> = BTreeMap::new();
    let mut responses = Vec::with_capacity(found.len());
    for (select, found) in selects.iter().zip(&found) {
        let cost = ConsumedCapacity::of_table(CapacityUnits::read(found.bytes, true)).doubled();
        by_table.entry(select.table.clone()).or_default().add(&cost);
        responses.push(match &found.item {
            Some(item) => json!({"Item": item_value(&select.project(item))}),
            None => json!({}),
        });
    }
    Ok(answer(responses, &by_table, report, CapacityKind::Read))
}

fn want(member: TransactionStatement) -> Result<(SelectStatement, PlannedTransactGet), ApiError> {
    let schema = member.table?.table.record.schema();
    let PartiqlStatement::Select(select) = member.statement else {
        return Err(ApiError::internal("Only a SELECT reads"));
    };
    let key = one_item(&select, &schema, NOT_BY_KEY)?.key;
    schema.check_key(&key)?;
    let wanted = PlannedTransactGet {
        position: table_lookup::of_key(&select.table, &schema, &key)?,
        key,
        projection: None,
    };
    Ok((select, wanted))
}

async fn write_all(
    context: &RequestContext<'_>,
    members: Vec<TransactionStatement>,
    token: Option<&IdempotencyToken>,
    report: CapacityDetailLevel,
) -> Result<Vec<u8>, ApiError> {
    let mut reasons = CancellationReasons::new();
    let mut planned: Vec<PlannedTransactWriteAction> = Vec::new();
    let mut inserts = Vec::new();
    for member in members {
        let show_old = member.show_old;
        let write = member.table.and_then(|table| {
            StatementWrite::plan(
                table,
                member.statement,
                PartiqlWriteRequestKind::Transaction,
            )
        });
        reasons.push(match write {
            Ok(write) => {
                inserts.push(write.inserts);
                planned.push(PlannedTransactWriteAction {
                    table: write.table,
                    key: write.key,
                    action: TransactionAction {
                        position: write.to,
                        write: write.op,
                        show_old,
                    },
                });
                None
            }
            Err(e) => Some(e),
        });
    }
    cancel_for(&reasons)?;
    check_together(&planned)?;
    let admitted = admit(context, &planned).await?;
    let executed = execute(context, &planned, token)
        .await
        .map_err(|e| with_duplicate_errors(e, &inserts))?;
    let mut by_table: BTreeMap<String, ConsumedCapacity> = BTreeMap::new();
    for ((one, answer), admitted) in planned.iter().zip(&executed.answers).zip(admitted) {
        let record = &one.table.table.record;
        let cost = executed.cost(record, answer);
        admitted.settle_write(context, record, &cost);
        let name = one.action.position.table.clone();
        by_table.entry(name).or_default().add(&cost);
    }
    // A read transaction returns one response per statement, and a write transaction none (captured from AWS by dynoxide, October
    // 2026).
    Ok(answer(Vec::new(), &by_table, report, executed.side()))
}

/// Rewrites the cancellation reason of each INSERT whose item exists as a duplicate key error.
fn with_duplicate_errors(mut e: ApiError, inserts: &[bool]) -> ApiError {
    let Some(Value::Array(reasons)) = e.members.get_mut("CancellationReasons") else {
        return e;
    };
    for (reason, _) in reasons.iter_mut().zip(inserts).filter(|(_, i)| **i) {
        if reason["Code"] == "ConditionalCheckFailed" {
            *reason = json!({"Code": "DuplicateItem", "Message": DUPLICATE});
        }
    }
    let codes: Vec<&str> = reasons
        .iter()
        .map(|reason| reason["Code"].as_str().unwrap_or_default())
        .collect();
    e.message = format!(
        "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
        codes.join(", ")
    );
    e
}

fn answer(
    responses: Vec<Value>,
    by_table: &BTreeMap<String, ConsumedCapacity>,
    report: CapacityDetailLevel,
    side: CapacityKind,
) -> Vec<u8> {
    let mut output = Map::new();
    output.insert(String::from("Responses"), Value::Array(responses));
    if report != CapacityDetailLevel::None {
        let capacity = by_table
            .iter()
            .filter_map(|(name, consumed)| consumed.json(name, report, Some(side)))
            .collect();
        output.insert(String::from("ConsumedCapacity"), Value::Array(capacity));
    }
    body(&output)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::items::cancellation::cancelled_because;

    #[test]
    fn an_insert_of_what_is_there_is_a_duplicate() {
        let failed = || {
            let mut member = Map::new();
            let words = json!("The conditional request failed");
            member.insert(String::from("Message"), words);
            ("ConditionalCheckFailed", member)
        };
        let e = cancelled_because([failed(), failed(), ("None", Map::new())]);
        let e = with_duplicate_errors(e, &[true, false, true]);
        assert!(
            e.message
                .ends_with("[DuplicateItem, ConditionalCheckFailed, None]")
        );
        assert_eq!(e.members["CancellationReasons"][0]["Message"], DUPLICATE);
        let other = ApiError::validation("x");
        assert_eq!(with_duplicate_errors(other.clone(), &[true]), other);
    }

    #[test]
    fn a_statement_that_is_wrong_is_named() {
        assert_eq!(
            failed(3, ApiError::validation("x")).message,
            "Validation failed in TransactStatements[3]: x"
        );
    }
}
