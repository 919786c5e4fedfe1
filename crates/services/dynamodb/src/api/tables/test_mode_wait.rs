//! In test mode, table changes complete before the response. Test suites for DynamoDB Local use no waiters.

use std::time::Duration;

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::model::{IndexStatus, TableRecord, TableStatus};

/// The longest wait for a table change in test mode. A large index, or a zone that is down, may take longer. The answer then
/// shows the change as under way.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The table record for the response; in test mode, waits for the change to complete first. `written` is the record that the
/// request committed.
pub(super) async fn settled(
    context: &RequestContext<'_>,
    name: &str,
    written: TableRecord,
) -> Result<TableRecord, ApiError> {
    if !context.region.is_for_tests {
        return Ok(written);
    }
    let view = context.catalog().view();
    let mut changes = view.subscribe();
    let deadline = tokio::time::Instant::now() + WAIT_MAX;
    let mut stored = context.catalog().read::<TableRecord>(name).await?;
    while let Some(table) = stored
        .map(|stored| stored.record)
        .filter(|table| table.number == written.number)
    {
        if table.status == TableStatus::Active
            && table
                .global_indexes
                .iter()
                .all(|index| index.status == IndexStatus::Active)
        {
            return Ok(table);
        }
        let Ok(Ok(())) = tokio::time::timeout_at(deadline, changes.changed()).await else {
            break;
        };
        stored = view.read(name)?;
    }
    Ok(written)
}
