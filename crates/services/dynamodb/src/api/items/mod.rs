//! DynamoDB's API operations on items. They are parsed and validated here, and executed by the partitions.

pub(crate) mod admission;
mod batch_budget;
mod batch_get;
mod batch_write;
pub(crate) mod cancellation;
pub(crate) mod consumed_capacity;
pub(crate) mod get;
pub(crate) mod integer;
mod legacy_parameters;
pub(crate) mod query_and_scan;
pub(crate) mod read_source;
pub(crate) mod request_bodies;
pub(crate) mod request_fingerprint;
pub(crate) mod response;
pub(crate) mod result_page;
pub(crate) mod selection;
pub(crate) mod start_key;
mod table_independent_validation;
pub(crate) mod table_lookup;
pub(crate) mod transact_get;
pub(crate) mod transact_write;
pub(crate) mod transaction_coordinator;
pub(crate) mod write;

use bytes::Bytes;

use crate::api::context::RequestContext;
use crate::api::error::ApiError;

/// Runs the DynamoDB item operation with this name, such as `GetItem`. `None` if the name is not that of an item operation.
pub(crate) async fn dispatch(
    operation: &str,
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Option<Result<Vec<u8>, ApiError>> {
    Some(match operation {
        "GetItem" => get::get_item(context, body).await,
        "PutItem" => write::put_item(context, body).await,
        "DeleteItem" => write::delete_item(context, body).await,
        "UpdateItem" => write::update_item(context, body).await,
        "Query" => query_and_scan::query(context, body).await,
        "Scan" => query_and_scan::scan(context, body).await,
        "BatchGetItem" => batch_get::batch_get_item(context, body).await,
        "BatchWriteItem" => batch_write::batch_write_item(context, body).await,
        "TransactWriteItems" => transact_write::transact_write_items(context, body).await,
        "TransactGetItems" => transact_get::transact_get_items(context, body).await,
        _ => return None,
    })
}
