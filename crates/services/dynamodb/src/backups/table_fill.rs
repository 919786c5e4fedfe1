//! Fills a table that is being created: gathers its items, then bulk-loads them or writes them through the Raft logs.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_dynamo_lang::{Item, ValidationError};
use quorate_dynamo_store::{PartitionSpec, UnsortedBulkLoadItems};

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::{bulk_load, raft_loader};
use crate::model::partition_spec_conversion::spec_of;
use crate::model::{IndexNumber, PartitionRecord, PartitionState, TableRecord};
use crate::routing::PartitionCallError;

/// The timeout for a new table's partitions to start serving. After it the job restarts.
const SERVING_WAIT: Duration = Duration::from_secs(120);

type PartitionRecords = Vec<StoredRecord<PartitionRecord>>;

pub(super) struct NewTableLoader<'a> {
    site: &'a BackupJobContext,
    name: &'a str,
    /// The table's UUID. It identifies the table here, because a bulk load gives the table a new internal number.
    table_id: &'a str,
    spec: PartitionSpec,
    items: UnsortedBulkLoadItems,
}

impl<'a> NewTableLoader<'a> {
    pub(super) async fn begin(
        site: &'a BackupJobContext,
        name: &'a str,
        table_id: &'a str,
    ) -> Result<NewTableLoader<'a>, BackupJobError> {
        let (table, partitions) = serving(site, name, table_id).await?;
        let mut records = partitions.iter().map(|stored| &stored.record);
        let own = records.find(|record| record.index == IndexNumber::TABLE);
        let spec = own.and_then(|own| spec_of(&table.record, own));
        let spec = spec.ok_or(PartitionCallError::Gone)?;
        Ok(NewTableLoader {
            site,
            name,
            table_id,
            items: UnsortedBulkLoadItems::new(spec.clone(), &site.scratch, UnixMillis::now().0)?,
            spec,
        })
    }

    /// Checks an item as `PutItem` would.
    pub(super) fn check(&self, item: &Item) -> Result<(), ValidationError> {
        self.spec.check_put(item)
    }

    pub(super) fn add(&mut self, item: &Item) -> Result<(), BackupJobError> {
        Ok(self.items.add(item)?)
    }

    /// Loads the gathered items. Returns once the table and its global indexes serve all items.
    pub(super) async fn finish(self) -> Result<(), BackupJobError> {
        let site = self.site;
        let seeds = self.items.sort()?;
        let (table, mut partitions) = serving(site, self.name, self.table_id).await?;
        bulk_load::forget_successors(site, &mut partitions).await?;
        let nodes = partitions.iter().flat_map(|stored| &stored.record.replicas);
        if !bulk_load::is_worth_it(site, seeds.bytes(None))
            || !bulk_load::supported_by_all(site, nodes)?
        {
            return raft_loader::load(site, &table, seeds).await;
        }
        bulk_load::seed(
            site,
            &table,
            bulk_load::BulkLoadTargetKind::Table,
            partitions,
            seeds,
        )
        .await?;
        serving(site, self.name, self.table_id).await.map(drop)
    }
}

/// The table with its partitions and those of its indexes, once they all serve.
async fn serving(
    site: &BackupJobContext,
    name: &str,
    table_id: &str,
) -> Result<(StoredRecord<TableRecord>, PartitionRecords), BackupJobError> {
    let mut wakeup = site.catalog.view().subscribe();
    let deadline = Instant::now() + SERVING_WAIT;
    loop {
        wakeup.mark_unchanged();
        let table = site.catalog.read::<TableRecord>(name).await?;
        let table = table.filter(|t| t.record.table_id == table_id && t.record.filling.is_some());
        let table = table.ok_or(PartitionCallError::Gone)?;
        let mut partitions = site.catalog.list::<PartitionRecord>().await?;
        partitions.retain(|stored| stored.record.table == table.record.number);
        let serves = |p: &StoredRecord<PartitionRecord>| p.record.state == PartitionState::Serving;
        if !partitions.is_empty() && partitions.iter().all(serves) {
            return Ok((table, partitions));
        }
        if !matches!(timeout_at(deadline, wakeup.changed()).await, Ok(Ok(()))) {
            let why = String::from("the table's partitions do not serve");
            return Err(PartitionCallError::Unavailable(why).into());
        }
    }
}
