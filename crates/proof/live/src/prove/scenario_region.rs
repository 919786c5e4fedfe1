//! A temporary region of `quorate prove`: reads its state, and kills and restarts its nodes.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::time::{Instant, sleep};

use quorate_base::{NodeId, ZoneName};
use quorate_drills::DrillEngine;
use quorate_installation::config::InstallationConfig;
use quorate_installation::control_socket_client::{ControlSocketCommand, ask_control};
use quorate_installation::layout::DataFolder;
use quorate_installation::process_tree::kill_tree;

use crate::drill::{InstanceDrillRegion, LiveTable};

const HEALTHY_WITHIN: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_millis(250);

/// A handle on the first temporary region of `quorate prove`.
pub(super) struct ScenarioRegion {
    pub(super) layout: DataFolder,
    pub(super) region: InstanceDrillRegion,
    pub(super) table: std::sync::Arc<LiveTable>,
}

impl ScenarioRegion {
    pub(super) fn open(
        layout: &DataFolder,
        config: &InstallationConfig,
    ) -> anyhow::Result<ScenarioRegion> {
        Ok(ScenarioRegion {
            layout: layout.clone(),
            region: InstanceDrillRegion::open(layout, config, DrillEngine::Postgres)?,
            table: LiveTable::open(layout)?.into(),
        })
    }

    pub(super) async fn kill_zone(&self, zone: &ZoneName) -> anyhow::Result<()> {
        let action = ControlSocketCommand::Kill(zone.clone());
        ask_control(&self.layout, &action).await.map(drop)
    }

    /// Starts the nodes of a zone that are down.
    pub(super) async fn start_zone(&self, zone: &ZoneName) -> anyhow::Result<()> {
        let action = ControlSocketCommand::Start(zone.clone());
        ask_control(&self.layout, &action).await.map(drop)
    }

    /// Kills a node with its engines, and returns when they are gone.
    pub(super) async fn kill_node(&self, node: &NodeId) -> anyhow::Result<()> {
        let rows = ask_control(&self.layout, &ControlSocketCommand::List).await?;
        let row = rows.into_iter().find(|row| row.node == *node);
        let pid = row.and_then(|row| row.pid);
        let pid = pid.with_context(|| format!("{node} does not run"))?;
        let is_gone = tokio::task::spawn_blocking(move || kill_tree(pid)).await?;
        ensure!(is_gone, "{node} does not end");
        Ok(())
    }

    /// Starts the nodes that an interrupted scenario left down, and waits until their replicas have recovered.
    pub(super) async fn revive(&self) -> anyhow::Result<()> {
        let mut down = ask_control(&self.layout, &ControlSocketCommand::List).await?;
        down.retain(|row| row.pid.is_none());
        for row in &down {
            self.start_zone(&row.zone).await?;
        }
        if down.is_empty() {
            return Ok(());
        }
        self.wait_healthy().await
    }

    /// Waits until all nodes are up and all replicas of the data are in sync.
    pub(super) async fn wait_healthy(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + HEALTHY_WITHIN;
        loop {
            let lacks = match self.region.status().await {
                Ok(status) => status.missing_redundancy(),
                Err(why) => vec![format!("The region does not answer: {why:#}.")],
            };
            if lacks.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                bail!("{}", lacks.join(" "));
            }
            sleep(POLL_EVERY).await;
        }
    }
}
