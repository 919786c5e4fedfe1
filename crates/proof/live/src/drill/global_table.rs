//! A global table over all regions that run on a data folder.

use std::sync::Arc;

use anyhow::{Context, ensure};

use quorate_drills::{CallOutcome, DrillGlobalTable, DrillTable};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_link_setup;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_oracle::convergence::RegionItems;

use crate::drill::LiveTable;

/// A table with a replica in each region.
pub struct LiveGlobalTable {
    regions: Vec<GatewayInternalRpcClients>,
    replicas: Vec<Arc<LiveTable>>,
}

impl LiveGlobalTable {
    /// Makes the table, and waits for its replicas.
    pub async fn create(layout: &DataFolder) -> anyhow::Result<LiveGlobalTable> {
        let names = layout
            .running()
            .context("no region runs here: start some with `quorate up`")?
            .regions;
        ensure!(
            names.len() > 1,
            "this drill needs two regions: give `quorate up` a second --region, or use --own"
        );
        let name = LiveTable::fresh_name();
        let mut regions = Vec::new();
        let mut replicas = Vec::new();
        for region in &names {
            regions.push(GatewayInternalRpcClients::follow(layout, region)?);
            replicas.push(LiveTable::named(layout, region.clone(), name.clone())?.into());
        }
        let table = LiveGlobalTable { regions, replicas };
        table.set_cut(false).await?;
        table.replicas[0].create().await?;
        for region in &names[1..] {
            table.replicas[0].update_replica("Create", region).await?;
        }
        Ok(table)
    }

    /// The table in each region.
    pub fn replicas(&self) -> &[Arc<LiveTable>] {
        &self.replicas
    }

    /// Restores the links between the regions, and deletes the table in all of them.
    pub async fn remove(self) -> anyhow::Result<()> {
        self.set_cut(false).await?;
        for region in &self.regions[1..] {
            self.replicas[0]
                .update_replica("Delete", region.name())
                .await?;
        }
        self.replicas[0].remove().await
    }
}

impl DrillGlobalTable for LiveGlobalTable {
    fn regions(&self) -> Vec<String> {
        self.regions
            .iter()
            .map(|region| region.name().to_string())
            .collect()
    }

    async fn set_cut(&self, is_cut: bool) -> anyhow::Result<()> {
        for (from, to) in region_link_setup::pairs(&self.regions) {
            region_link_setup::change(from, to.name(), |link| link.is_cut = is_cut).await?;
        }
        Ok(())
    }

    async fn write(
        &self,
        region: usize,
        client: u32,
        key: &str,
        value: Option<u64>,
    ) -> CallOutcome {
        match value {
            Some(value) => self.replicas[region].put(client, key, value).await,
            None => self.replicas[region].delete(client, key).await,
        }
    }

    async fn items(&self, region: usize) -> anyhow::Result<RegionItems> {
        Ok(self.replicas[region].items().await?.into_iter().collect())
    }
}
