//! The first two regions of a data folder, with an instance in one and its read replica in the other.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use futures_util::future::try_join_all;

use quorate_base::ZoneName;
use quorate_drills::{DatabaseTarget, DrillEngine, DrillInstance, DrillRegion, RegionLossTarget};
use quorate_installation::config::InstallationConfig;
use quorate_installation::control_socket_client::{ControlSocketCommand, ask_control};
use quorate_installation::layout::DataFolder;
use quorate_rds::model::{Instance, InstanceStatus};

use super::InstanceDrillRegion;

const BACK_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(250);

/// The two regions of the region-loss drill: one that is killed, and one that survives.
pub struct RegionLossDrillPair {
    layout: DataFolder,
    source: InstanceDrillRegion,
    source_arn: String,
    other: InstanceDrillRegion,
}

fn is_available(instance: &Instance) -> bool {
    instance.status == InstanceStatus::Available
}

impl RegionLossDrillPair {
    /// Connects to the first two regions of the `quorate up` that runs on a data folder.
    pub fn open(
        layout: &DataFolder,
        config: &InstallationConfig,
        engine: DrillEngine,
    ) -> anyhow::Result<RegionLossDrillPair> {
        let running = layout
            .running()
            .context("no region runs here: start some with `quorate up`")?;
        let [first, second, ..] = &running.regions[..] else {
            bail!(
                "this drill needs two regions: give `quorate up` a second --region, or use --own"
            );
        };
        let source = InstanceDrillRegion::named(layout, config, engine, first.clone())?;
        Ok(RegionLossDrillPair {
            layout: layout.clone(),
            source_arn: format!(
                "arn:aws:rds:{first}:{}:db:{}",
                config.account_id,
                source.id()
            ),
            source,
            other: InstanceDrillRegion::named(layout, config, engine, second.clone())?,
        })
    }

    async fn each_zone(&self, action: fn(ZoneName) -> ControlSocketCommand) -> anyhow::Result<()> {
        let rows = ask_control(&self.layout, &ControlSocketCommand::List)
            .await?
            .into_iter();
        let zones: BTreeSet<ZoneName> = rows
            .map(|row| row.zone)
            .filter(|zone| zone.region() == self.source.api().region)
            .collect();
        try_join_all(
            zones
                .into_iter()
                .map(async |zone| ask_control(&self.layout, &action(zone)).await),
        )
        .await
        .map(drop)
    }

    /// Starts the lost region again, and deletes the drill's instances.
    pub async fn remove(self) -> anyhow::Result<()> {
        self.each_zone(ControlSocketCommand::Start).await?;
        let began = Instant::now();
        for region in [&self.other, &self.source] {
            loop {
                match region.catalog().read::<Instance>(region.id()).await {
                    Ok(None) => break,
                    Ok(Some(_)) => break region.clean_up(region.id()).await?,
                    Err(error) if began.elapsed() > BACK_WITHIN => {
                        return Err(error).context("delete the drill's instance");
                    }
                    Err(_) => tokio::time::sleep(POLL_EVERY).await,
                }
            }
        }
        Ok(())
    }
}

impl RegionLossTarget for RegionLossDrillPair {
    async fn create(&self) -> anyhow::Result<(DrillInstance, DatabaseTarget)> {
        let source = self.source.instance().await?;
        let id = self.other.id();
        self.source.ready(&source.id, is_available).await?;
        let replica = [
            ("DBInstanceIdentifier", id),
            ("SourceDBInstanceIdentifier", &self.source_arn),
        ];
        self.other
            .api()
            .rds("CreateDBInstanceReadReplica", &replica)
            .await?;
        let mut target = self
            .other
            .target(self.other.ready(id, is_available).await?.endpoint);
        target.password.clone_from(&source.target.password);
        Ok((source, target))
    }

    async fn lose(&self) -> anyhow::Result<()> {
        self.each_zone(ControlSocketCommand::Kill).await
    }

    async fn promote(&self) -> anyhow::Result<()> {
        let id = self.other.id();
        self.other
            .api()
            .rds("PromoteReadReplica", &[("DBInstanceIdentifier", id)])
            .await?;
        let stands_alone =
            |instance: &Instance| instance.source.is_none() && is_available(instance);
        self.other.ready(id, stands_alone).await.map(drop)
    }
}
