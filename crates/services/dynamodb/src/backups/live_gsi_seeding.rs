//! Bulk-loads (seeds) a GSI that is added while clients write. Those writes queue in the table's outboxes until the load is done.

use quorate_base::NodeId;
use quorate_control::{NodeRecord, StoredRecord};
use quorate_dynamo_store::{GsiBackfillPage, SortedBulkLoadRows, UnsortedGsiRows};

use crate::backups::bulk_load::{self, BulkLoadTargetKind};
use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::messages::{PartitionResponse, PartitionRpcOperation};
use crate::model::{IndexBackfillState, IndexNumber, PartitionRecord, TableRecord};
use crate::routing::{PartitionCallError, PartitionRequestTarget};

/// Bulk-loads a new GSI, or falls back to a backfill through the Raft logs.
pub(super) async fn step(
    site: &BackupJobContext,
    name: &str,
    index: IndexNumber,
) -> Result<(), BackupJobError> {
    let table = site.catalog.read::<TableRecord>(name).await?;
    let Some(table) = table.filter(|table| table.record.awaits_seeds_of(index)) else {
        return Ok(());
    };
    match seed(site, &table, index).await {
        Ok(true) => return Ok(()),
        Ok(false) => {}
        Err(error @ (BackupJobError::Catalog(_) | BackupJobError::Route(_))) => return Err(error),
        // Fall back to backfilling the GSI through the Raft logs, which needs no disk space for sorting. Retrying the bulk load
        // would let the queues of GSI updates grow.
        Err(error) => tracing::warn!(table = name, %error, "an index is filled without seeds"),
    }
    let use_logs = |now: &mut TableRecord| {
        now.number == table.record.number && now.end_seeding(index, IndexBackfillState::Logged)
    };
    site.catalog.update(name, use_logs).await?;
    bulk_load::forget_successors(site, &mut partitions_of(site, &table.record, index).await?).await
}

/// Bulk-loads the index into new partitions. False if it should be backfilled through the logs instead.
async fn seed(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    index: IndexNumber,
) -> Result<bool, BackupJobError> {
    // All nodes must support bulk loads. Any may come to lead a partition of the table, and an older release would not retain the
    // queued updates for the new GSI.
    let nodes = site.catalog.view().list::<NodeRecord>()?.into_iter();
    let nodes: Vec<NodeId> = nodes.filter_map(|node| node.id.parse().ok()).collect();
    let base = partitions_of(site, &table.record, IndexNumber::TABLE).await?;
    let was_begun = base.iter().any(|p| p.record.backfilled.contains(&index));
    if was_begun || !bulk_load::supported_by_all(site, &nodes)? {
        return Ok(false);
    }
    let (seeds, table_bytes) = gather(site, table, index).await?;
    if !bulk_load::is_worth_it(site, table_bytes) {
        return Ok(false);
    }
    let partitions = partitions_of(site, &table.record, index).await?;
    bulk_load::seed(
        site,
        table,
        BulkLoadTargetKind::Index(index),
        partitions,
        seeds,
    )
    .await?;
    Ok(true)
}

/// Scans the whole table. Returns the GSI's rows for the bulk load (seeds), and the table's size.
async fn gather(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    index: IndexNumber,
) -> Result<(SortedBulkLoadRows, u64), BackupJobError> {
    // Fetch in a separate task, so that the next page arrives while this thread sorts.
    let ask = |row: Vec<u8>| {
        let position = row.first_chunk().map_or(0, |at| u64::from_be_bytes(*at));
        let to = PartitionRequestTarget::within(&table.id, &table.record, position);
        let calls = site.calls.clone();
        tokio::spawn(async move {
            match calls
                .send_idempotent(&to, PartitionRpcOperation::IndexRows(index, row))
                .await?
            {
                PartitionResponse::IndexRows(page) => Ok::<GsiBackfillPage, _>(page),
                _ => Err(PartitionCallError::unexpected()),
            }
        })
    };
    let mut rows = UnsortedGsiRows::new(index.0, &site.scratch)?;
    let mut table_bytes = 0;
    let mut coming = Some(ask(0_u64.to_be_bytes().to_vec()));
    while let Some(page) = coming {
        let mut page = page.await.map_err(std::io::Error::from)??;
        coming = page.next.take().map(ask);
        table_bytes += page.table_bytes;
        rows.add(page)?;
    }
    Ok((rows.sort()?, table_bytes))
}

async fn partitions_of(
    site: &BackupJobContext,
    table: &TableRecord,
    index: IndexNumber,
) -> Result<Vec<StoredRecord<PartitionRecord>>, BackupJobError> {
    let mut partitions = site.catalog.list::<PartitionRecord>().await?;
    partitions.retain(|p| (p.record.table, p.record.index) == (table.number, index));
    Ok(partitions)
}
