//! `DeleteTable`.

use quorate_control::{Txn, retry};
use serde_json::{Value, json};

use crate::api::constraints::JsonRequestBody;
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::describe::table_description;
use crate::api::tables::describe_and_list::named_table;
use crate::api::tables::replicas;
use crate::api::tables::test_mode_wait::settled;
use crate::model::{IndexStatus, NewTableDataSource, TableRecord, TableStatus};

/// `DeleteTable`: marks the table for deletion. The controller then removes its partitions.
pub(super) async fn delete(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let name = named_table(context, body)?;
    let record = retry(|| async {
        let read = context.table(name).await?;
        check(name, &read.record)?;
        let mut record = read.record.clone();
        record.status = TableStatus::Deleting;
        record.filling = None;
        if let Some(global) = &mut record.global {
            replicas::check_deletion(name, global, global.group.own)?;
            global.group.delete(global.group.own);
        }
        let txn = Txn::new().replace(&read, &record);
        context.catalog().commit(txn).await?;
        Ok::<_, CatalogUpdateError>(record)
    })
    .await?;
    let table = table_description(context, name, &settled(context, name, record).await?);
    Ok(json!({ "TableDescription": table }))
}

/// Checks that the table may be deleted.
fn check(name: &str, table: &TableRecord) -> Result<(), ApiError> {
    // A table whose restore is failing may be deleted before the retries run out.
    if let Some(NewTableDataSource::Restore {
        trouble: Some(_), ..
    }) = table.filling
    {
        return Ok(());
    }
    match table.status {
        TableStatus::Creating => {
            return Err(ApiError::in_use(format_args!(
                "Table is being created: {name}"
            )));
        }
        TableStatus::Deleting => {
            return Err(ApiError::in_use(format_args!(
                "Table is being deleted: {name}"
            )));
        }
        TableStatus::Updating | TableStatus::Active => {}
    }
    if table.deletion_protection {
        return Err(protected());
    }
    let busy = |index: &crate::model::GsiCatalogDefinition| index.status != IndexStatus::Active;
    if table.global_indexes.iter().any(busy) {
        return Err(ApiError::in_use(
            "Cannot delete table while indexes are being created, updated, or deleted.",
        ));
    }
    if table.status == TableStatus::Updating {
        return Err(ApiError::in_use(format_args!(
            "Table: {name} is in the process of being updated."
        )));
    }
    Ok(())
}

pub(super) fn protected() -> ApiError {
    ApiError::validation(
        "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection \
             first.",
    )
}
