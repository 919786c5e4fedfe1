//! Resolves the table that an item operation names, and the partition that its key belongs to.

use std::sync::Arc;

use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{Item, KeySchema};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::model::{IndexNumber, TableStatus};
use crate::routing::{TableHashPosition, TableRoute};

const TRANSACTIONS: [&str; 3] = [
    "TransactWriteItems",
    "TransactGetItems",
    "ExecuteTransaction",
];

/// The routing information of the table that an item operation names.
///
/// # Errors
/// `ResourceNotFoundException` if the table does not exist, or does not serve yet; `ValidationException` for a transaction on a
/// strongly consistent global table.
pub(crate) fn table(context: &RequestContext<'_>, name: &str) -> Result<Arc<TableRoute>, ApiError> {
    let found = context.region.calls.table(name)?;
    let found = found
        .filter(|t| {
            matches!(
                t.table.record.status,
                TableStatus::Active | TableStatus::Updating
            )
        })
        .ok_or_else(ApiError::no_table)?;
    if found.table.record.is_strong() && TRANSACTIONS.contains(&context.operation) {
        return Err(ApiError::not_in_strong_mode("Transactions"));
    }
    context.require_key(&found.table.record)?;
    Ok(found)
}

/// The hash position of the item with this key, which must already be validated.
///
/// # Errors
/// None for a validated key.
pub(crate) fn of_key(
    name: &str,
    schema: &KeySchema,
    key: &Item,
) -> Result<TableHashPosition, ApiError> {
    let encoded = schema.encode(key).ok_or_else(|| {
        ApiError::validation("The provided key element does not match the schema")
    })?;
    Ok(TableHashPosition {
        table: name.to_owned(),
        index: IndexNumber::TABLE,
        position: hash_position(&encoded.hash),
    })
}
