//! The API operations of global tables version 2017.11.29. AWS creates no such tables any more, but tools still call these
//! operations.

use serde_json::{Value, json};

use crate::api::constraints::JsonFields;
use crate::api::error::ApiError;

pub(in crate::api::tables) fn answer_legacy(
    operation: &str,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    match operation {
        "ListGlobalTables" => Ok(json!({ "GlobalTables": [] })),
        "CreateGlobalTable" => Err(ApiError::invalid(
            "Global tables version 2017.11.29 is not supported. Use UpdateTable with ReplicaUpdates.",
        )),
        _ => {
            let name = fields.text("GlobalTableName")?;
            Err(ApiError::dynamodb(
                "GlobalTableNotFoundException",
                format!("Global table with name '{name}' does not exist."),
            ))
        }
    }
}
