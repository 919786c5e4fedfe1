//! INSERT, UPDATE, DELETE and EXISTS as writes of one item.

use std::sync::Arc;

use quorate_dynamo_lang::partiql::{
    PartiqlStatement, ReturningClause, SelectStatement, SingleItemKeyOperators, SingleItemTarget,
    named_item,
};
use quorate_dynamo_lang::{Condition, Item, KeySchema};
use quorate_dynamo_store::{ItemWriteResponse, WriteOp};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::response::refused_write;
use crate::api::items::table_lookup;
use crate::api::items::write::check_against;
use crate::api::partiql::partition_call::StatementPartitionCall;
use crate::messages::{PartitionResponse, PartitionRpcOperation, WriteRejection};
use crate::routing::{PartitionCallError, TableHashPosition, TableRoute};

/// The single-item write that a PartiQL statement requests, validated against its table.
#[derive(Clone)]
pub(super) struct StatementWrite {
    pub(super) table: Arc<TableRoute>,
    pub(super) name: String,
    pub(super) key: Item,
    pub(super) to: TableHashPosition,
    pub(super) op: WriteOp,
    pub(super) inserts: bool,
    returning: Option<ReturningClause>,
}

impl StatementWrite {
    /// Plans the single-item write of any statement other than SELECT.
    ///
    /// # Errors
    /// Validation errors, with AWS's messages.
    pub(super) fn plan(
        table: Arc<TableRoute>,
        statement: PartiqlStatement,
        within: PartiqlWriteRequestKind,
    ) -> Result<StatementWrite, ApiError> {
        let record = &table.table.record;
        let schema = record.schema();
        let names: Vec<&str> = schema.attributes().map(|(name, _)| name).collect();
        let name = statement.table().to_owned();
        let inserts = matches!(statement, PartiqlStatement::Insert(_));
        let returning = returning(&statement);
        let op = write_op(statement, &names, within.incomplete_key_message())?;
        if within == PartiqlWriteRequestKind::Statement {
            let given = match &op {
                WriteOp::Put { item, .. } => item,
                other => other.key(),
            };
            check_key_types(&schema, given)?;
        }
        check_against(record, &schema, &op)?;
        let key = schema.key_of(op.key());
        let to = table_lookup::of_key(&name, &schema, &key)?;
        Ok(StatementWrite {
            table,
            name,
            key,
            to,
            op,
            inserts,
            returning,
        })
    }

    /// The partition call that executes this write.
    pub(super) fn call(&self, show_old: bool) -> StatementPartitionCall {
        StatementPartitionCall {
            to: self.to.clone(),
            op: PartitionRpcOperation::Write {
                write: Box::new(self.op.clone()),
                images: self.returning.is_some() || show_old,
            },
            freshness: None,
        }
    }

    /// Interprets the partition's reply to the write.
    ///
    /// # Errors
    /// When the write was refused.
    pub(super) fn outcome(
        &self,
        answer: PartitionResponse,
        show_old: bool,
    ) -> Result<ItemWriteResponse, ApiError> {
        match answer {
            PartitionResponse::Wrote(answer) => Ok(*answer),
            PartitionResponse::NotWritten(WriteRejection::ConditionFailed { .. })
                if self.inserts =>
            {
                Err(ApiError::dynamodb("DuplicateItemException", DUPLICATE))
            }
            PartitionResponse::NotWritten(e) => Err(refused_write(e, show_old)),
            _ => Err(PartitionCallError::unexpected().into()),
        }
    }

    /// The attributes that the statement's RETURNING clause asks for; none if there are none to return.
    pub(super) fn returned(&self, answer: ItemWriteResponse) -> Option<Item> {
        match self.returning? {
            ReturningClause::AllOld => answer.old,
            ReturningClause::ModifiedOld => answer.updated_old,
            ReturningClause::AllNew => answer.new,
            ReturningClause::ModifiedNew => answer.updated_new,
        }
        .filter(|item| !item.is_empty())
    }
}

/// The error message for an INSERT of an existing item.
pub(super) const DUPLICATE: &str = "Duplicate primary key exists in table";
/// The kind of request that contains a write. AWS words key errors differently in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PartiqlWriteRequestKind {
    /// The PartiQL statement is in an `ExecuteStatement` or `BatchExecuteStatement` request.
    Statement,
    /// The PartiQL statement is in an `ExecuteTransaction` request.
    Transaction,
}

impl PartiqlWriteRequestKind {
    /// AWS's error message for a PartiQL write that does not specify the item's full primary key.
    fn incomplete_key_message(self) -> &'static str {
        match self {
            PartiqlWriteRequestKind::Statement => {
                "Where clause does not contain a mandatory equality on all key attributes"
            }
            PartiqlWriteRequestKind::Transaction => {
                "The provided key element does not match the schema"
            }
        }
    }
}

/// Refuses a value for an attribute of the key that is not of its type.
pub(super) fn check_key_types(schema: &KeySchema, given: &Item) -> Result<(), ApiError> {
    let wrong = schema
        .attributes()
        .find(|(name, kind)| given.get(*name).is_some_and(|value| !kind.matches(value)));
    match wrong {
        None => Ok(()),
        Some((name, _)) => Err(key_type_mismatch(name)),
    }
}

/// PartiQL's error for a value that does not match its key attribute's type.
pub(super) fn key_type_mismatch(name: &str) -> ApiError {
    ApiError::validation(format!(
        "Key attribute's data type should match its data type in table's schema: Key {name}"
    ))
}

/// The statement's RETURNING clause, if it has one.
pub(super) fn returning(statement: &PartiqlStatement) -> Option<ReturningClause> {
    match statement {
        PartiqlStatement::Update(update) => update.returning,
        PartiqlStatement::Delete(delete) => delete.returning,
        PartiqlStatement::Select(_) | PartiqlStatement::Insert(_) | PartiqlStatement::Exists(_) => {
            None
        }
    }
}

/// Rejects any RETURNING clause of a DELETE other than ALL OLD.
pub(super) fn check_returning(statement: &PartiqlStatement) -> Result<(), ApiError> {
    let deletes = matches!(statement, PartiqlStatement::Delete(_));
    match returning(statement) {
        Some(wrong) if deletes && wrong != ReturningClause::AllOld => {
            Err(ApiError::validation(format!(
                "Invalid returning clause: RETURNING {}. Only RETURNING ALL OLD * is allowed in DELETE statements.",
                wrong.text()
            )))
        }
        _ => Ok(()),
    }
}

/// Looks up the table that a PartiQL statement names.
pub(super) fn table(context: &RequestContext<'_>, name: &str) -> Result<Arc<TableRoute>, ApiError> {
    table_lookup::table(context, name)
}

/// The item that a PartiQL EXISTS checks. None unless its WHERE clause has one full primary key and a further condition.
pub(super) fn existing(select: &SelectStatement, names: &[&str]) -> Option<SingleItemTarget> {
    let named = named_item(
        &select.condition,
        names.iter().copied(),
        SingleItemKeyOperators::Equality,
    );
    named.filter(|item| select.index.is_none() && !item.rest.is_empty())
}

fn write_op(
    statement: PartiqlStatement,
    names: &[&str],
    unnamed: &str,
) -> Result<WriteOp, ApiError> {
    let hash = names.first().copied().unwrap_or_default();
    match statement {
        PartiqlStatement::Insert(insert) => Ok(WriteOp::Put {
            item: insert.item,
            condition: Some(Condition::default().and_missing(hash)),
        }),
        PartiqlStatement::Update(update) => {
            let named = one_item(&update.condition, names, unnamed)?;
            Ok(WriteOp::Update {
                key: named.key,
                update: update.update,
                condition: Some(named.rest.and_exists(hash)),
            })
        }
        PartiqlStatement::Delete(delete) => {
            let named = one_item(&delete.condition, names, unnamed)?;
            // The non-key part of the WHERE clause must not fail for a missing item: a PartiQL DELETE of such an item is a no-op.
            let rest = named.rest.or_missing(hash);
            Ok(WriteOp::Delete {
                key: named.key,
                condition: Some(rest).filter(|rest| !rest.is_empty()),
            })
        }
        PartiqlStatement::Exists(select) => {
            let named = existing(&select, names).ok_or_else(|| ApiError::validation(unnamed))?;
            Ok(WriteOp::Check {
                key: named.key,
                condition: named.rest,
            })
        }
        PartiqlStatement::Select(_) => Err(ApiError::internal("A SELECT does not write")),
    }
}

fn one_item(
    condition: &Condition,
    names: &[&str],
    unnamed: &str,
) -> Result<SingleItemTarget, ApiError> {
    let named = named_item(
        condition,
        names.iter().copied(),
        SingleItemKeyOperators::Equality,
    )
    .ok_or_else(|| ApiError::validation(unnamed))?;
    match named.doubtful.first() {
        None => Ok(named),
        Some(name) => Err(ApiError::validation(format!(
            "Multiple conditions on same key {name}. Only single item Update/Insert/Delete are supported"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(text: &str) -> Result<WriteOp, String> {
        let statement = PartiqlStatement::parse(text, &[]).unwrap();
        check_returning(&statement).map_err(|e| e.message)?;
        write_op(
            statement,
            &["pk", "sk"],
            PartiqlWriteRequestKind::Statement.incomplete_key_message(),
        )
        .map_err(|e| e.message)
    }

    #[test]
    fn writes_name_one_item() {
        for text in [
            "UPDATE t SET a = 1 WHERE pk = 1",
            "UPDATE t SET a = 1",
            "DELETE FROM t WHERE pk = 1 AND sk > 2",
            "DELETE FROM t WHERE pk IN [1] AND sk = 2",
            "DELETE FROM t WHERE pk = 1 AND sk = 2 OR a = 3",
        ] {
            assert_eq!(
                op(text).unwrap_err(),
                PartiqlWriteRequestKind::Statement.incomplete_key_message(),
                "{text}"
            );
        }
        assert_eq!(
            op("DELETE FROM t WHERE pk = 1 AND sk = 2 AND pk = 3").unwrap_err(),
            "Multiple conditions on same key pk. Only single item Update/Insert/Delete are supported"
        );
        assert_eq!(
            op("DELETE FROM t WHERE pk = 1 AND sk = 2 RETURNING MODIFIED NEW *").unwrap_err(),
            "Invalid returning clause: RETURNING MODIFIED NEW *. Only RETURNING ALL OLD * is allowed in DELETE \
             statements."
        );
    }

    #[test]
    fn a_key_has_the_types_of_the_schema() {
        use quorate_dynamo_lang::ScalarType;
        let schema = KeySchema::of(("pk", ScalarType::N), Some(("sk", ScalarType::S)));
        let reported = |text: &str| {
            let op = write_op(
                PartiqlStatement::parse(text, &[]).unwrap(),
                &["pk", "sk"],
                "",
            )
            .unwrap();
            check_key_types(&schema, op.key()).map_err(|e| e.message)
        };
        assert_eq!(reported("DELETE FROM t WHERE pk = 1 AND sk = 'a'"), Ok(()));
        assert_eq!(
            reported("DELETE FROM t WHERE pk = 1 AND sk = 2").unwrap_err(),
            "Key attribute's data type should match its data type in table's schema: Key sk"
        );
    }

    #[test]
    fn what_else_is_asked_becomes_a_condition() {
        let item = |pairs: &[&str]| -> Item {
            let value = quorate_dynamo_lang::AttributeValue::Bool(true);
            pairs
                .iter()
                .map(|name| ((*name).to_owned(), value.clone()))
                .collect()
        };
        let Ok(WriteOp::Delete {
            condition: None, ..
        }) = op("DELETE FROM t WHERE pk = 1 AND sk = 2")
        else {
            panic!("asks something");
        };
        let text = "DELETE FROM t WHERE pk = 1 AND sk = 2 AND a = true";
        let Ok(WriteOp::Delete {
            condition: Some(condition),
            ..
        }) = op(text)
        else {
            panic!("asks nothing");
        };
        assert!(condition.eval(None) && condition.eval(Some(&item(&["pk", "a"]))));
        assert!(!condition.eval(Some(&item(&["pk"]))));
        let text = "UPDATE t SET b = 1 WHERE pk = 1 AND sk = 2";
        let Ok(WriteOp::Update {
            condition: Some(condition),
            ..
        }) = op(text)
        else {
            panic!("asks nothing");
        };
        assert!(!condition.eval(None) && condition.eval(Some(&item(&["pk"]))));
        let Ok(WriteOp::Put {
            condition: Some(condition),
            ..
        }) = op("INSERT INTO t VALUE {'pk': 1}")
        else {
            panic!("asks nothing");
        };
        assert!(condition.eval(None) && !condition.eval(Some(&item(&["pk"]))));
        assert!(op("EXISTS(SELECT * FROM t WHERE pk = 1 AND sk = 2)").is_err());
        assert!(op("EXISTS(SELECT * FROM t WHERE pk = 1 AND sk = 2 AND a IS MISSING)").is_ok());
    }
}
