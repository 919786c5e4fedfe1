//! Fills a table through its partitions' Raft logs, in batches that are retried across splits and elections.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use quorate_control::StoredRecord;
use quorate_dynamo_lang::item_bytes;
use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_store::{SortedBulkLoadRows, WriteOp};

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::messages::{PartitionResponse, PartitionRpcOperation, TableFillWriteOutcome};
use crate::model::{IndexNumber, PartitionNumber, TableRecord};
use crate::routing::{PartitionCallError, PartitionRequestTarget};

const BATCH_ITEMS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 2 << 20;
/// How long a batch of writes is retried before the restore or import starts over.
const BATCH_WAIT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(50);

/// Writes all items, and returns once the global indexes have everything.
pub(super) async fn load(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    mut items: SortedBulkLoadRows,
) -> Result<(), BackupJobError> {
    while let Some(mut batch) = next_batch(&mut items)? {
        let deadline = Instant::now() + BATCH_WAIT;
        while let Some(why) = send(site, table, &mut batch).await? {
            if Instant::now() >= deadline {
                return Err(PartitionCallError::Unavailable(why).into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
    let extents = || site.calls.extents(&table.id, &table.record, None);
    while extents().await?.iter().any(|extent| extent.outbox > 0) {
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

fn next_batch(items: &mut SortedBulkLoadRows) -> Result<Option<Vec<WriteOp>>, BackupJobError> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while batch.len() < BATCH_ITEMS_MAX
        && bytes < BATCH_BYTES_MAX
        && let Some(item) = items.next_item()?
    {
        bytes += item_bytes(&item);
        batch.push(WriteOp::Restore { item });
    }
    Ok((!batch.is_empty()).then_some(batch))
}

/// Sends the writes in `waiting` to their partitions. Those that must be retried stay in `waiting`, and the reason for that is
/// returned.
async fn send(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    waiting: &mut Vec<WriteOp>,
) -> Result<Option<String>, BackupJobError> {
    let route = site.calls.numbered(&table.id, table.record.number)?;
    let schema = table.record.schema();
    let mut parts: BTreeMap<PartitionNumber, Vec<WriteOp>> = BTreeMap::new();
    for write in waiting.drain(..) {
        let key = schema.encode(write.key());
        let partition = key.and_then(|key| route.at(IndexNumber::TABLE, hash_position(&key.hash)));
        let number = partition.ok_or(PartitionCallError::Gone)?.number;
        parts.entry(number).or_default().push(write);
    }
    let sent = parts.into_iter().map(|(number, part)| async move {
        let to = PartitionRequestTarget::Partition(number);
        let op = PartitionRpcOperation::Load(part.clone());
        let fates = match site.calls.write(&to, op).await {
            Ok(PartitionResponse::Loaded(fates)) => fates,
            other => vec![TableFillWriteOutcome::Again(format!("{other:?}")); part.len()],
        };
        part.into_iter().zip(fates)
    });
    let mut again = None;
    for (write, fate) in join_all(sent).await.into_iter().flatten() {
        match fate {
            TableFillWriteOutcome::Done => {}
            TableFillWriteOutcome::Invalid(why) => return Err(BackupJobError::Refused(why)),
            TableFillWriteOutcome::Again(why) => {
                waiting.push(write);
                again = Some(why);
            }
        }
    }
    Ok(again)
}
