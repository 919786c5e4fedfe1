//! Fills a table that is being created: gathers its items, then bulk-loads them or writes them through the Raft logs.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use quorate_base::UnixMillis;
use quorate_control::Stored;
use quorate_dynamo_lang::{Item, ValidationError};
use quorate_dynamo_store::{PartitionSpec, Unsorted};

use crate::backups::error::JobError;
use crate::backups::site::Site;
use crate::backups::{loader, seeding};
use crate::model::spec::spec_of;
use crate::model::{IndexNumber, PartitionRecord, PartitionState, TableRecord};
use crate::routing::RouteError;

/// The timeout for a new table's partitions to start serving. After it the job restarts.
const SERVING_WAIT: Duration = Duration::from_secs(120);

type Partitions = Vec<Stored<PartitionRecord>>;

pub(super) struct Fill<'a> {
    site: &'a Site,
    name: &'a str,
    /// The table's UUID. It identifies the table here, because a bulk load gives the table a new internal number.
    table_id: &'a str,
    spec: PartitionSpec,
    items: Unsorted,
}

impl<'a> Fill<'a> {
    pub(super) async fn begin(
        site: &'a Site,
        name: &'a str,
        table_id: &'a str,
    ) -> Result<Fill<'a>, JobError> {
        let (table, partitions) = serving(site, name, table_id).await?;
        let mut records = partitions.iter().map(|stored| &stored.record);
        let own = records.find(|record| record.index == IndexNumber::TABLE);
        let spec = own.and_then(|own| spec_of(&table.record, own));
        let spec = spec.ok_or(RouteError::Gone)?;
        Ok(Fill {
            site,
            name,
            table_id,
            items: Unsorted::new(spec.clone(), &site.scratch, UnixMillis::now().0)?,
            spec,
        })
    }

    /// Checks an item as `PutItem` would.
    pub(super) fn check(&self, item: &Item) -> Result<(), ValidationError> {
        self.spec.check_put(item)
    }

    pub(super) fn add(&mut self, item: &Item) -> Result<(), JobError> {
        Ok(self.items.add(item)?)
    }

    /// Loads the gathered items. Returns once the table and its global indexes serve all items.
    pub(super) async fn finish(self) -> Result<(), JobError> {
        let site = self.site;
        let seeds = self.items.sort()?;
        let (table, mut partitions) = serving(site, self.name, self.table_id).await?;
        seeding::forget_successors(site, &mut partitions).await?;
        let nodes = partitions.iter().flat_map(|stored| &stored.record.replicas);
        if !seeding::is_worth_it(site, seeds.bytes(None)) || !seeding::are_taken_by(site, nodes)? {
            return loader::load(site, &table, seeds).await;
        }
        seeding::seed(site, &table, seeding::Goal::Table, partitions, seeds).await?;
        serving(site, self.name, self.table_id).await.map(drop)
    }
}

/// The table with its partitions and those of its indexes, once they all serve.
async fn serving(
    site: &Site,
    name: &str,
    table_id: &str,
) -> Result<(Stored<TableRecord>, Partitions), JobError> {
    let mut wakeup = site.catalog.view().subscribe();
    let deadline = Instant::now() + SERVING_WAIT;
    loop {
        wakeup.mark_unchanged();
        let table = site.catalog.read::<TableRecord>(name).await?;
        let table = table.filter(|t| t.record.table_id == table_id && t.record.filling.is_some());
        let table = table.ok_or(RouteError::Gone)?;
        let mut partitions = site.catalog.list::<PartitionRecord>().await?;
        partitions.retain(|stored| stored.record.table == table.record.number);
        let serves = |p: &Stored<PartitionRecord>| p.record.state == PartitionState::Serving;
        if !partitions.is_empty() && partitions.iter().all(serves) {
            return Ok((table, partitions));
        }
        if !matches!(timeout_at(deadline, wakeup.changed()).await, Ok(Ok(()))) {
            let why = String::from("the table's partitions do not serve");
            return Err(RouteError::Unavailable(why).into());
        }
    }
}
