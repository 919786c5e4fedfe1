//! `UpdateTable`: one change of a table at a time.
//!
//! A request is first checked for consistency (`allowed_combinations`), then against the table: its state, billing and throughput, and
//! indexes. All of it is pure. The result is the desired record, which the controller then acts on.

mod allowed_combinations;
mod billing;
mod index;
mod request;
mod response;
mod settings;
mod status_checks;

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use serde_json::{Value, json};

use crate::api::constraints::{JsonRequestBody, table_of};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::describe::table_description;
use crate::api::tables::replicas;
use crate::api::tables::test_mode_wait::settled;
use crate::api::tables::update::request::UpdateTableRequest;
use crate::model::{TableRecord, TableStatus};

/// `UpdateTable`.
pub(super) async fn update(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let request = UpdateTableRequest::read(&body.fields())?;
    request.check()?;
    allowed_combinations::check(&request)?;
    body.fields().all_known()?;
    let name = table_of(context, request.table_name.unwrap_or_default())?;
    if let Some(requested) = &request.replicas {
        let record = replicas::update(context, name, requested).await?;
        return Ok(json!({ "TableDescription": table_description(context, name, &record) }));
    }
    let record = retry(|| async {
        let read = context.table(name).await?;
        let change = UpdateTableContext {
            context,
            name,
            request: &request,
            now: UnixMillis::now(),
        };
        let record = change.apply(&read.record)?;
        if record != read.record {
            let txn = Txn::new().replace(&read, &record);
            context.catalog().commit(txn).await?;
        }
        Ok::<_, CatalogUpdateError>(response::answered(record, &read.record))
    })
    .await?;
    if request.stream.is_some() {
        // Send the new stream setting to the partitions at once. They would see it shortly anyway, but it must be in effect for the
        // caller's next write.
        context.region.calls.extents(name, &record, None).await?;
    }
    let table = table_description(context, name, &settled(context, name, record).await?);
    Ok(json!({ "TableDescription": table }))
}

/// An `UpdateTable` request, with the context needed to apply it to the table's catalog record.
struct UpdateTableContext<'a> {
    context: &'a RequestContext<'a>,
    name: &'a str,
    request: &'a UpdateTableRequest<'a>,
    now: UnixMillis,
}

impl UpdateTableContext<'_> {
    /// Validates the `UpdateTable` request against the table, and returns the table's updated record.
    fn apply(&self, table: &TableRecord) -> Result<TableRecord, ApiError> {
        self.check_state(table)?;
        let mut record = table.clone();
        self.change_settings(&mut record)?;
        self.change_billing(&mut record)?;
        self.change_indexes(&mut record)?;
        replicas::check_settings(&mut record, table)?;
        Ok(record)
    }
}

/// Sets the table's status to `UPDATING`. It stays so until the table controller has seen the change.
fn busy(record: &mut TableRecord) {
    record.status = TableStatus::Updating;
}
