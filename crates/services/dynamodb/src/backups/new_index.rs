//! Bulk-loads (seeds) a GSI that is added while clients write. Those writes queue in the table's outboxes until the load is done.

use quorate_base::NodeId;
use quorate_control::{NodeRecord, Stored};
use quorate_dynamo_store::{IndexRows, Seeds, UnsortedIndex};

use crate::backups::error::JobError;
use crate::backups::seeding::{self, Goal};
use crate::backups::site::Site;
use crate::messages::{Answer, Op};
use crate::model::{IndexFill, IndexNumber, PartitionRecord, TableRecord};
use crate::routing::{Destination, RouteError};

/// Bulk-loads a new GSI, or falls back to a backfill through the Raft logs.
pub(super) async fn step(site: &Site, name: &str, index: IndexNumber) -> Result<(), JobError> {
    let table = site.catalog.read::<TableRecord>(name).await?;
    let Some(table) = table.filter(|table| table.record.awaits_seeds_of(index)) else {
        return Ok(());
    };
    match seed(site, &table, index).await {
        Ok(true) => return Ok(()),
        Ok(false) => {}
        Err(error @ (JobError::Catalog(_) | JobError::Route(_))) => return Err(error),
        // Fall back to backfilling the GSI through the Raft logs, which needs no disk space for sorting. Retrying the bulk load
        // would let the queues of GSI updates grow.
        Err(error) => tracing::warn!(table = name, %error, "an index is filled without seeds"),
    }
    let use_logs = |now: &mut TableRecord| {
        now.number == table.record.number && now.end_seeding(index, IndexFill::Logged)
    };
    site.catalog.update(name, use_logs).await?;
    seeding::forget_successors(site, &mut partitions_of(site, &table.record, index).await?).await
}

/// Bulk-loads the index into new partitions. False if it should be backfilled through the logs instead.
async fn seed(
    site: &Site,
    table: &Stored<TableRecord>,
    index: IndexNumber,
) -> Result<bool, JobError> {
    // All nodes must support bulk loads. Any may come to lead a partition of the table, and an older release would not retain the
    // queued updates for the new GSI.
    let nodes = site.catalog.view().list::<NodeRecord>()?.into_iter();
    let nodes: Vec<NodeId> = nodes.filter_map(|node| node.id.parse().ok()).collect();
    let base = partitions_of(site, &table.record, IndexNumber::TABLE).await?;
    let was_begun = base.iter().any(|p| p.record.backfilled.contains(&index));
    if was_begun || !seeding::are_taken_by(site, &nodes)? {
        return Ok(false);
    }
    let (seeds, table_bytes) = gather(site, table, index).await?;
    if !seeding::is_worth_it(site, table_bytes) {
        return Ok(false);
    }
    let partitions = partitions_of(site, &table.record, index).await?;
    seeding::seed(site, table, Goal::Index(index), partitions, seeds).await?;
    Ok(true)
}

/// Scans the whole table. Returns the GSI's rows for the bulk load (seeds), and the table's size.
async fn gather(
    site: &Site,
    table: &Stored<TableRecord>,
    index: IndexNumber,
) -> Result<(Seeds, u64), JobError> {
    // Fetch in a separate task, so that the next page arrives while this thread sorts.
    let ask = |row: Vec<u8>| {
        let position = row.first_chunk().map_or(0, |at| u64::from_be_bytes(*at));
        let to = Destination::within(&table.id, &table.record, position);
        let calls = site.calls.clone();
        tokio::spawn(async move {
            match calls.repeat(&to, Op::IndexRows(index, row)).await? {
                Answer::IndexRows(page) => Ok::<IndexRows, _>(page),
                _ => Err(RouteError::unexpected()),
            }
        })
    };
    let mut rows = UnsortedIndex::new(index.0, &site.scratch)?;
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
    site: &Site,
    table: &TableRecord,
    index: IndexNumber,
) -> Result<Vec<Stored<PartitionRecord>>, JobError> {
    let mut partitions = site.catalog.list::<PartitionRecord>().await?;
    partitions.retain(|p| (p.record.table, p.record.index) == (table.number, index));
    Ok(partitions)
}
