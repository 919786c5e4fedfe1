//! The permissions that PartiQL statements need. Source: "IAM security policies with PartiQL" in the DynamoDB developer guide.

use quorate_dynamo_lang::partiql::{KeyPlan, Naming, Returning, Select, Statement, named_item};
use quorate_dynamo_lang::{Item, KeySchema};
use quorate_wire::access::keys;
use quorate_wire::access::{Depth, Need};

use crate::api::context::Context;
use crate::api::error::ApiError;
use crate::api::items::input::read;
use crate::api::partiql::input::{BatchInput, ExecuteInput, TransactionInput, values};
use crate::api::partiql::{batch, select};
use crate::api::permissions::{Subject, Touched};

/// The permissions of each statement.
pub(crate) fn needs(
    context: &Context<'_>,
    body: &[u8],
    depth: Depth,
) -> Result<Vec<Vec<Need>>, ApiError> {
    let parse = |text: Option<String>, parameters| {
        Statement::parse(&text.unwrap_or_default(), &values(parameters))
    };
    let mut statements = Vec::new();
    if context.operation == "ExecuteStatement" {
        let input: ExecuteInput = read(body)?;
        input.check()?;
        statements.push((
            parse(input.statement, input.parameters)?,
            input.return_values_on_condition_check_failure,
        ));
    } else if context.operation == "ExecuteTransaction" {
        let input: TransactionInput = read(body)?;
        input.check()?;
        for one in input.transact_statements.into_iter().flatten() {
            statements.push((
                parse(one.statement, one.parameters)?,
                one.return_values_on_condition_check_failure,
            ));
        }
    } else {
        let input: BatchInput = read(body)?;
        input.check()?;
        for one in input.statements.into_iter().flatten() {
            // A malformed statement of a batch needs no permission. The handler returns an error for it alone, and runs the others.
            if let Ok(statement) = batch::parse(&one)? {
                statements.push((statement, one.return_values_on_condition_check_failure));
            }
        }
    }
    let needs = statements.iter().map(|(statement, on_failure)| {
        let (action, index) = match statement {
            Statement::Select(select) => ("PartiQLSelect", select.index.as_deref()),
            Statement::Exists(_) => ("ConditionCheckItem", None),
            Statement::Insert(_) => ("PartiQLInsert", None),
            Statement::Update(_) => ("PartiQLUpdate", None),
            Statement::Delete(_) => ("PartiQLDelete", None),
        };
        // Only `ExecuteStatement` can read an index. PartiQL batches and transactions read single items of the table itself.
        let index = index.filter(|_| context.operation == "ExecuteStatement");
        Subject {
            action,
            table: Some(statement.table()),
            index,
        }
        .needs(context, depth, |source, touched| {
            describe(statement, on_failure.as_deref(), &source.keys, touched);
            Ok(())
        })
    });
    needs.collect()
}

fn describe(
    statement: &Statement,
    on_failure: Option<&str>,
    keys: &KeySchema,
    touched: &mut Touched,
) {
    let (condition, returning) = match statement {
        Statement::Select(select) => return describe_select(select, keys, touched),
        Statement::Insert(insert) => {
            touched.items.push(insert.item.clone());
            return touched.returns(None, on_failure);
        }
        Statement::Update(update) => {
            touched.paths(update.update.attributes());
            (&update.condition, update.returning)
        }
        Statement::Delete(delete) => (&delete.condition, delete.returning),
        Statement::Exists(select) => (&select.condition, None),
    };
    touched.paths(condition.attributes());
    match named_item(
        condition,
        keys.attributes().map(|(name, _)| name),
        Naming::Equality,
    ) {
        Some(named) => touched.items.push(named.key),
        None => touched.is_unknown = true,
    }
    let returned = returning.map(|returning| match returning {
        Returning::AllOld => "ALL_OLD",
        Returning::ModifiedOld => "UPDATED_OLD",
        Returning::AllNew => "ALL_NEW",
        Returning::ModifiedNew => "UPDATED_NEW",
    });
    touched.returns(returned, on_failure);
}

fn describe_select(statement: &Select, keys: &KeySchema, touched: &mut Touched) {
    touched.paths(statement.condition.attributes());
    touched.paths(
        statement
            .columns
            .iter()
            .flatten()
            .map(|column| &column.path),
    );
    touched.select(statement.columns.is_some(), statement.index.as_deref());
    let plan = select::plan(&statement.condition, keys);
    touched.key(
        keys::dynamodb::FullTableScan,
        matches!(plan, Ok(KeyPlan::Scan)),
    );
    match plan {
        Ok(KeyPlan::Items { keys, .. }) => touched.items = keys,
        Ok(KeyPlan::Partitions { queries, .. }) => touched
            .items
            .extend(queries.into_iter().map(|query| Item::from_iter(query.hash))),
        Ok(KeyPlan::Scan) => {}
        Err(_) => touched.is_unknown = true,
    }
}
