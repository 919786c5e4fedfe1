//! The permissions that PartiQL statements need. Source: "IAM security policies with PartiQL" in the DynamoDB developer guide.

use quorate_dynamo_lang::partiql::{
    KeyAccessPlan, PartiqlStatement, ReturningClause, SelectStatement, SingleItemKeyOperators,
    named_item,
};
use quorate_dynamo_lang::{Item, KeySchema};
use quorate_wire::call_permissions::condition_keys;
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::request_bodies::read;
use crate::api::partiql::input::{
    BatchExecuteInput, ExecuteStatementInput, ExecuteTransactionInput, values,
};
use crate::api::partiql::{batch, select};
use crate::api::permissions::{IamConditionInputs, IamTableAccess};

/// The permissions of each statement.
pub(crate) fn needs(
    context: &RequestContext<'_>,
    body: &[u8],
    depth: RequiredContextLevel,
) -> Result<Vec<Vec<RequiredPermission>>, ApiError> {
    let parse = |text: Option<String>, parameters| {
        PartiqlStatement::parse(&text.unwrap_or_default(), &values(parameters))
    };
    let mut statements = Vec::new();
    if context.operation == "ExecuteStatement" {
        let input: ExecuteStatementInput = read(body)?;
        input.check()?;
        statements.push((
            parse(input.statement, input.parameters)?,
            input.return_values_on_condition_check_failure,
        ));
    } else if context.operation == "ExecuteTransaction" {
        let input: ExecuteTransactionInput = read(body)?;
        input.check()?;
        for one in input.transact_statements.into_iter().flatten() {
            statements.push((
                parse(one.statement, one.parameters)?,
                one.return_values_on_condition_check_failure,
            ));
        }
    } else {
        let input: BatchExecuteInput = read(body)?;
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
            PartiqlStatement::Select(select) => ("PartiQLSelect", select.index.as_deref()),
            PartiqlStatement::Exists(_) => ("ConditionCheckItem", None),
            PartiqlStatement::Insert(_) => ("PartiQLInsert", None),
            PartiqlStatement::Update(_) => ("PartiQLUpdate", None),
            PartiqlStatement::Delete(_) => ("PartiQLDelete", None),
        };
        // Only `ExecuteStatement` can read an index. PartiQL batches and transactions read single items of the table itself.
        let index = index.filter(|_| context.operation == "ExecuteStatement");
        IamTableAccess {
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
    statement: &PartiqlStatement,
    on_failure: Option<&str>,
    keys: &KeySchema,
    touched: &mut IamConditionInputs,
) {
    let (condition, returning) = match statement {
        PartiqlStatement::Select(select) => return describe_select(select, keys, touched),
        PartiqlStatement::Insert(insert) => {
            touched.items.push(insert.item.clone());
            return touched.returns(None, on_failure);
        }
        PartiqlStatement::Update(update) => {
            touched.paths(update.update.attributes());
            (&update.condition, update.returning)
        }
        PartiqlStatement::Delete(delete) => (&delete.condition, delete.returning),
        PartiqlStatement::Exists(select) => (&select.condition, None),
    };
    touched.paths(condition.attributes());
    match named_item(
        condition,
        keys.attributes().map(|(name, _)| name),
        SingleItemKeyOperators::Equality,
    ) {
        Some(named) => touched.items.push(named.key),
        None => touched.is_unknown = true,
    }
    let returned = returning.map(|returning| match returning {
        ReturningClause::AllOld => "ALL_OLD",
        ReturningClause::ModifiedOld => "UPDATED_OLD",
        ReturningClause::AllNew => "ALL_NEW",
        ReturningClause::ModifiedNew => "UPDATED_NEW",
    });
    touched.returns(returned, on_failure);
}

fn describe_select(
    statement: &SelectStatement,
    keys: &KeySchema,
    touched: &mut IamConditionInputs,
) {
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
        condition_keys::dynamodb::FullTableScan,
        matches!(plan, Ok(KeyAccessPlan::Scan)),
    );
    match plan {
        Ok(KeyAccessPlan::Items { keys, .. }) => touched.items = keys,
        Ok(KeyAccessPlan::Partitions { queries, .. }) => touched
            .items
            .extend(queries.into_iter().map(|query| Item::from_iter(query.hash))),
        Ok(KeyAccessPlan::Scan) => {}
        Err(_) => touched.is_unknown = true,
    }
}
