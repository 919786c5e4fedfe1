//! `BatchExecuteStatement`: independent statements, each on one item.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Map, Value, json};
use tokio::task::JoinSet;

use quorate_dynamo_lang::json::{AttributeValueJsonError, read_value};
use quorate_dynamo_lang::partiql::{PartiqlStatement, SelectStatement};
use quorate_dynamo_lang::{AttributeValue, Item, item_bytes};
use quorate_dynamo_store::WriteOp;

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::admission::{self, CapacityReservation};
use crate::api::items::cancellation::code;
use crate::api::items::consumed_capacity::{CapacityDetailLevel, CapacityUnits, ConsumedCapacity};
use crate::api::items::request_bodies::read;
use crate::api::items::response::{body, item_value};
use crate::api::items::write::consumed;
use crate::api::items::{get, table_lookup};
use crate::api::partiql::execute::EXISTS_OUTSIDE;
use crate::api::partiql::input::{BatchExecuteInput, BatchStatementInput, shows_old};
use crate::api::partiql::partition_call::StatementPartitionCall;
use crate::api::partiql::select::one_item;
use crate::api::partiql::write::{
    PartiqlWriteRequestKind, StatementWrite, check_key_types, check_returning, table,
};
use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency, WriteRejection};
use crate::model::IndexNumber;
use crate::routing::{PartitionCallError, TableRoute};

/// The error message for a SELECT that does not specify exactly one key.
const NOT_BY_KEY: &str = "Select statements within BatchExecuteStatement must specify the primary key in the where clause.";

/// A statement of a PartiQL batch that is validated and ready to execute.
enum ValidatedStatement {
    Read {
        select: SelectStatement,
        call: Box<StatementPartitionCall>,
        admitted: CapacityReservation,
    },
    Write {
        write: Box<StatementWrite>,
        show_old: bool,
        admitted: CapacityReservation,
    },
}

impl ValidatedStatement {
    /// The table and the key of the statement's item.
    fn item(&self) -> Option<(&str, &Item)> {
        match self {
            ValidatedStatement::Read { select, call, .. } => match &call.op {
                PartitionRpcOperation::Get { key, .. } => Some((&select.table, key)),
                _ => None,
            },
            ValidatedStatement::Write { write, .. } => Some((&write.name, &write.key)),
        }
    }
}

pub(super) async fn batch_execute_statement(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let input: BatchExecuteInput = read(bytes)?;
    input.check()?;
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let members = input.statements.unwrap_or_default();
    let mut parsed = Vec::with_capacity(members.len());
    for member in &members {
        parsed.push(parse(member)?);
    }
    let reads: Vec<bool> = parsed
        .iter()
        .flatten()
        .map(PartiqlStatement::is_read)
        .collect();
    if reads.contains(&true) && reads.contains(&false) {
        return Err(ApiError::validation(
            "BatchExecuteStatement API does not support both read and write operations in the same request.",
        ));
    }
    let mut ready: Vec<Result<ValidatedStatement, ApiError>> = Vec::with_capacity(members.len());
    for (statement, member) in parsed.into_iter().zip(&members) {
        ready.push(match statement {
            Ok(statement) => prepare(context, statement, member).await,
            Err(e) => Err(e),
        });
    }
    check_distinct(&ready)?;
    let answers = call_all(context, &ready, report).await;
    let mut responses = Vec::with_capacity(ready.len());
    let mut bill = BatchConsumedCapacity::default();
    for (ready, answer) in ready.into_iter().zip(answers) {
        responses.push(respond(context, ready, answer, &mut bill));
    }
    let mut output = Map::new();
    output.insert(String::from("Responses"), Value::Array(responses));
    if let Some(capacity) = bill.json(report) {
        output.insert(String::from("ConsumedCapacity"), capacity);
    }
    Ok(body(&output))
}

/// Refuses a PartiQL batch that names an item twice. Invalid statements are ignored.
fn check_distinct(ready: &[Result<ValidatedStatement, ApiError>]) -> Result<(), ApiError> {
    let mut seen: Vec<(&str, &Item)> = Vec::with_capacity(ready.len());
    for item in ready.iter().flatten().filter_map(ValidatedStatement::item) {
        if seen.contains(&item) {
            return Err(ApiError::validation(
                "Provided list of item keys contains duplicates",
            ));
        }
        seen.push(item);
    }
    Ok(())
}

/// The statements' consumed capacity, by table.
///
/// A statement whose condition fails is charged as a write, if another statement on its table succeeds. That cost counts in the
/// table's total, but not in its breakdown. A table without a successful statement is omitted, and so is an empty list. AWS does
/// not document it; captured by dynoxide (its `tests/partiql_index_consumed_capacity`, August 2026).
#[derive(Default)]
struct BatchConsumedCapacity {
    by_table: BTreeMap<String, ConsumedCapacity>,
    refused: BTreeMap<String, CapacityUnits>,
}

impl BatchConsumedCapacity {
    fn succeeded(&mut self, table: &str, consumed: &ConsumedCapacity) {
        self.by_table
            .entry(table.to_owned())
            .or_default()
            .add(consumed);
    }

    fn refused(&mut self, table: &str, units: CapacityUnits) {
        let sum = self.refused.entry(table.to_owned()).or_default();
        *sum = sum.plus(units);
    }

    fn json(mut self, report: CapacityDetailLevel) -> Option<Value> {
        for (name, consumed) in &mut self.by_table {
            consumed.refused = self.refused.get(name).copied().unwrap_or_default();
        }
        let listed: Vec<Value> = self
            .by_table
            .iter()
            .filter_map(|(name, consumed)| consumed.json(name, report, None))
            .collect();
        (!listed.is_empty()).then_some(Value::Array(listed))
    }
}

/// Parses one entry of the batch. An invalid statement or value fails only that entry.
///
/// # Errors
/// `SerializationException` for a parameter that is no value at all.
pub(super) fn parse(
    member: &BatchStatementInput,
) -> Result<Result<PartiqlStatement, ApiError>, ApiError> {
    let mut values: Vec<AttributeValue> = Vec::new();
    for parameter in member.parameters.iter().flatten() {
        match read_value(parameter.to_string().as_bytes()) {
            Ok(value) => values.push(value),
            Err(AttributeValueJsonError::Validation(e)) => return Ok(Err(e.into())),
            Err(AttributeValueJsonError::Serialization(words)) => {
                return Err(ApiError::serialization(words));
            }
            Err(AttributeValueJsonError::Syntax(_)) => return Err(ApiError::serialization("")),
        }
    }
    let text = member.statement.as_deref().unwrap_or_default();
    Ok(PartiqlStatement::parse(text, &values).map_err(ApiError::from))
}

async fn prepare(
    context: &RequestContext<'_>,
    statement: PartiqlStatement,
    member: &BatchStatementInput,
) -> Result<ValidatedStatement, ApiError> {
    check_returning(&statement)?;
    match statement {
        PartiqlStatement::Exists(_) => Err(ApiError::validation(EXISTS_OUTSIDE)),
        PartiqlStatement::Select(select) => {
            prepare_read(context, select, member.consistent_read).await
        }
        other => {
            let table = named_table(context, other.table())?;
            let show_old = shows_old(member.return_values_on_condition_check_failure.as_deref());
            let write = Box::new(StatementWrite::plan(
                table,
                other,
                PartiqlWriteRequestKind::Statement,
            )?);
            let admitted = admission::write(context, &write.table, &write.op).await?;
            Ok(ValidatedStatement::Write {
                write,
                show_old,
                admitted,
            })
        }
    }
}

/// Looks up a statement's table. The error for a missing table includes its name.
fn named_table(context: &RequestContext<'_>, name: &str) -> Result<Arc<TableRoute>, ApiError> {
    table(context, name).map_err(|e| e.with("TableName", json!(name)))
}

async fn prepare_read(
    context: &RequestContext<'_>,
    select: SelectStatement,
    consistent: Option<bool>,
) -> Result<ValidatedStatement, ApiError> {
    let table = named_table(context, &select.table)?;
    if select.index.is_some() {
        return Err(ApiError::validation(NOT_BY_KEY));
    }
    let schema = table.table.record.schema();
    let key = one_item(&select, &schema, NOT_BY_KEY)?.key;
    check_key_types(&schema, &key)?;
    schema.check_key(&key)?;
    let freshness = get::freshness(consistent);
    let strong = freshness == ReadConsistency::Strong;
    let admitted = admission::read(context, &table, IndexNumber::TABLE, strong, |name| {
        key.get(name)
    })
    .await?;
    let call = Box::new(StatementPartitionCall {
        to: table_lookup::of_key(&select.table, &schema, &key)?,
        op: PartitionRpcOperation::Get {
            key,
            projection: None,
            freshness,
        },
        freshness: Some(freshness),
    });
    Ok(ValidatedStatement::Read {
        select,
        call,
        admitted,
    })
}

/// Makes all partition calls concurrently. Returns the replies in statement order, with none for invalid statements.
async fn call_all(
    context: &RequestContext<'_>,
    ready: &[Result<ValidatedStatement, ApiError>],
    report: CapacityDetailLevel,
) -> Vec<Option<Result<PartitionResponse, PartitionCallError>>> {
    let mut under_way = JoinSet::new();
    for (place, ready) in ready.iter().enumerate() {
        let call = match ready {
            Ok(ValidatedStatement::Read { call, .. }) => (**call).clone(),
            Ok(ValidatedStatement::Write {
                write, show_old, ..
            }) => write.call(*show_old || report != CapacityDetailLevel::None),
            Err(_) => continue,
        };
        let calls = context.region.calls.clone();
        under_way.spawn(async move { (place, call.make(calls).await) });
    }
    let mut answers: Vec<Option<_>> = ready.iter().map(|_| None).collect();
    while let Some(joined) = under_way.join_next().await {
        if let Ok((place, answer)) = joined {
            answers[place] = Some(answer);
        }
    }
    answers
}

/// Builds the response to one statement of a PartiQL batch, and adds its consumed capacity to `bill`.
fn respond(
    context: &RequestContext<'_>,
    ready: Result<ValidatedStatement, ApiError>,
    answer: Option<Result<PartitionResponse, PartitionCallError>>,
    bill: &mut BatchConsumedCapacity,
) -> Value {
    let ready = match ready {
        Ok(ready) => ready,
        Err(e) => {
            let mut response = json!({"Error": error(&e)});
            if let Some(name) = e.members.get("TableName") {
                response["TableName"] = name.clone();
            }
            return response;
        }
    };
    let name = match &ready {
        ValidatedStatement::Read { select, .. } => select.table.clone(),
        ValidatedStatement::Write { write, .. } => write.name.clone(),
    };
    if let Some(units) = refused_units(&ready, &answer) {
        bill.refused(&name, units);
    }
    match finish(context, ready, answer) {
        Ok((item, consumed)) => {
            bill.succeeded(&name, &consumed);
            let mut response = json!({"TableName": name});
            if let Some(item) = item {
                response["Item"] = item;
            }
            response
        }
        Err(e) => json!({"TableName": name, "Error": error(&e)}),
    }
}

/// The cost of a write whose condition failed, based on the larger of the stored item and the request's item.
fn refused_units(
    ready: &ValidatedStatement,
    answer: &Option<Result<PartitionResponse, PartitionCallError>>,
) -> Option<CapacityUnits> {
    let (
        ValidatedStatement::Write { write, .. },
        Some(Ok(PartitionResponse::NotWritten(WriteRejection::ConditionFailed { old }))),
    ) = (ready, answer)
    else {
        return None;
    };
    let carried = match &write.op {
        WriteOp::Put { item, .. } => item_bytes(item),
        other => item_bytes(other.key()),
    };
    let bytes = old.as_ref().map_or(0, item_bytes).max(carried);
    Some(CapacityUnits::write(bytes as u64))
}

fn finish(
    context: &RequestContext<'_>,
    ready: ValidatedStatement,
    answer: Option<Result<PartitionResponse, PartitionCallError>>,
) -> Result<(Option<Value>, ConsumedCapacity), ApiError> {
    let answer =
        answer.ok_or_else(|| ApiError::internal("A statement in the batch was interrupted"))??;
    match (ready, answer) {
        (
            ValidatedStatement::Read {
                select,
                call,
                admitted,
            },
            PartitionResponse::Item { item, bytes, .. },
        ) => {
            let units = CapacityUnits::read(bytes, call.freshness == Some(ReadConsistency::Strong));
            admitted.settle_read(context, units);
            let item = item.map(|item| item.decode()).transpose()?;
            let item = item.map(|item| item_value(&select.project(&item)));
            Ok((item, ConsumedCapacity::of_table(units)))
        }
        (ValidatedStatement::Read { .. }, _) => Err(PartitionCallError::unexpected().into()),
        (
            ValidatedStatement::Write {
                write,
                show_old,
                admitted,
            },
            answer,
        ) => {
            let record = &write.table.table.record;
            admission::count_failed_condition(context, record, &answer);
            let answer = write.outcome(answer, show_old)?;
            let consumed = consumed(record, &answer);
            admitted.settle_write(context, record, &consumed);
            Ok((write.returned(answer).as_ref().map(item_value), consumed))
        }
    }
}

/// The `Error` field of one statement's response.
fn error(e: &ApiError) -> Value {
    let mut error = json!({"Code": code(e.code), "Message": e.message});
    if let Some(item) = e.members.get("Item") {
        error["Item"] = item.clone();
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_statements_cost_where_another_succeeds() {
        let mut bill = BatchConsumedCapacity::default();
        bill.refused("a", CapacityUnits::whole(3));
        bill.refused("b", CapacityUnits::whole(1));
        assert_eq!(bill.json(CapacityDetailLevel::Total), None);
        let mut bill = BatchConsumedCapacity::default();
        bill.refused("a", CapacityUnits::whole(3));
        bill.refused("b", CapacityUnits::whole(1));
        bill.succeeded("a", &ConsumedCapacity::of_table(CapacityUnits::whole(1)));
        assert_eq!(
            bill.json(CapacityDetailLevel::Indexes),
            Some(
                json!([{"TableName": "a", "CapacityUnits": 4.0, "Table": {"CapacityUnits": 1.0}}])
            )
        );
        assert_eq!(
            BatchConsumedCapacity::default().json(CapacityDetailLevel::Total),
            None
        );
    }

    #[test]
    fn wrong_parameters_are_the_statements_own_error() {
        let member = |parameters: Value| BatchStatementInput {
            statement: Some(String::from("SELECT * FROM t WHERE a = ?")),
            parameters: serde_json::from_value(parameters).unwrap(),
            consistent_read: None,
            return_values_on_condition_check_failure: None,
        };
        assert!(matches!(parse(&member(json!([{"S": "x"}]))), Ok(Ok(_))));
        let own = parse(&member(json!([{"SS": []}]))).unwrap().unwrap_err();
        assert_eq!(own.code, "ValidationException");
        let all = parse(&member(json!([{"S": 1}]))).unwrap_err();
        assert_eq!(all.code, "SerializationException");
    }
}
