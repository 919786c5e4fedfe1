//! `DescribeTable` and `ListTables`.

use serde_json::{Value, json};

use crate::api::constraints::{
    ConstraintViolations, JsonRequestBody, ParameterPath, check_table_name, required_table_name,
    table_of,
};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::tables::describe::table_description;
use crate::model::{FailedRestore, TableRecord};
use crate::transaction_ledger::is_internal;

/// The maximum and default number of table names on a page.
const PAGE_MAX: usize = 100;
const NAME_LENGTH_MIN: usize = 3;
const NAME_LENGTH_MAX: usize = 255;

/// Parses a request whose only parameter is `TableName`, and returns the table's name.
pub(super) fn named_table<'b>(
    context: &RequestContext<'_>,
    body: &'b JsonRequestBody<'_>,
) -> Result<&'b str, ApiError> {
    let fields = body.fields();
    let name = required_table_name(fields.string("TableName")?)?;
    fields.all_known()?;
    let mut violations = ConstraintViolations::new();
    check_table_name(&mut violations, Some(name));
    violations.finish()?;
    table_of(context, name)
}

/// `DescribeTable`.
pub(super) async fn describe(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let name = named_table(context, body)?;
    let Some(read) = context.catalog().read::<TableRecord>(name).await? else {
        let mut error = ApiError::table_not_found(name);
        // Add the reason of a failed restore: callers poll DescribeTable for it, and DynamoDB has no events.
        if let Some(failed) = context.catalog().read::<FailedRestore>(name).await? {
            error.message = format!(
                "{}. Its restore failed: {}",
                error.message, failed.record.why
            );
        }
        return Err(error);
    };
    context.region.figures.refresh(name).await;
    let mut table = table_description(context, name, &read.record);
    context.show_key_lock(&read.record, &mut table)?;
    Ok(json!({ "Table": table }))
}

/// `ListTables`: names in the order of their bytes.
pub(super) async fn list(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields = body.fields();
    let start = fields.string("ExclusiveStartTableName")?;
    let limit = fields.integer("Limit")?;
    fields.all_known()?;
    let mut violations = ConstraintViolations::new();
    if let Some(start) = start {
        let place = ParameterPath::of("ExclusiveStartTableName");
        violations.name(&place, start);
        violations.length(&place, start, NAME_LENGTH_MIN, NAME_LENGTH_MAX);
    }
    if let Some(limit) = limit {
        let place = ParameterPath::of("Limit");
        violations.at_least(&place, limit, 1);
        violations.at_most(&place, limit, 100);
    }
    violations.finish()?;
    let limit = limit.map_or(PAGE_MAX, |l| usize::try_from(l).unwrap_or(PAGE_MAX));
    let tables = context.catalog().list::<TableRecord>().await?;
    let start = start.unwrap_or_default();
    let mut names = tables
        .iter()
        .map(|table| table.id.as_str())
        .filter(|name| *name > start && !is_internal(name));
    let page: Vec<&str> = names.by_ref().take(limit).collect();
    let mut answer = json!({ "TableNames": page });
    if names.next().is_some()
        && let Some(last) = page.last()
    {
        answer["LastEvaluatedTableName"] = json!(last);
    }
    Ok(answer)
}
