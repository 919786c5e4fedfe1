//! Connects the console to the regions of one gateway.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, ensure};
use serde_json::json;

use quorate_base::{AccountId, BoxedFuture, RegionName};
use quorate_console::{
    ConsoleBackend, CopyRepairToolRequest, FaultOrDrillAction, LiveState, LogTail,
    MemberRepairOperation, NodeFaultOperation, SecurityGroupChangeRequest,
};
use quorate_installation::config::InstallationConfig;
use quorate_installation::control_socket_client::{ControlSocketCommand, ask_control};
use quorate_installation::delivery_targets::DeliveryTargetNames;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_link_setup;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_views::metrics::PrometheusExporter;

use super::drills::ConsoleDrillRunner;
use super::state_sections;
use crate::log_locations;
use crate::operator_copy_tools::{CopyRepairRegionContext, ReplicatedResource};

const LOG_LINES: usize = 200;

/// The web console's access to one gateway: its state, and the actions that it offers.
pub(crate) struct GatewayConsoleBackend {
    layout: DataFolder,
    regions: Vec<GatewayInternalRpcClients>,
    metrics: Arc<PrometheusExporter>,
    drills: ConsoleDrillRunner,
    endpoint_address: IpAddr,
    receivers: DeliveryTargetNames,
    account: AccountId,
}

impl GatewayConsoleBackend {
    pub(crate) fn new(
        layout: &DataFolder,
        config: &InstallationConfig,
        regions: &[GatewayInternalRpcClients],
        metrics: Arc<PrometheusExporter>,
    ) -> GatewayConsoleBackend {
        GatewayConsoleBackend {
            layout: layout.clone(),
            regions: regions.to_vec(),
            metrics,
            endpoint_address: config.endpoint_address,
            receivers: DeliveryTargetNames::of(config),
            account: config.account_id.clone(),
            drills: ConsoleDrillRunner::new(layout.clone(), config.file.clone()),
        }
    }

    async fn carry_out(&self, action: FaultOrDrillAction, board: &LiveState) -> anyhow::Result<()> {
        let action = match action {
            FaultOrDrillAction::Zone { zone, verb } => match verb {
                NodeFaultOperation::Kill => ControlSocketCommand::Kill(zone),
                NodeFaultOperation::Start => ControlSocketCommand::Start(zone),
                NodeFaultOperation::Pause => ControlSocketCommand::Pause(zone),
                NodeFaultOperation::Resume => ControlSocketCommand::Resume(zone),
            },
            FaultOrDrillAction::Node { node, verb } => ControlSocketCommand::Node(node, verb),
            FaultOrDrillAction::Link {
                ends,
                cut,
                delay_ms,
            } => return self.link(&ends, cut, delay_ms).await,
            FaultOrDrillAction::Drill { kind, fault } => {
                return self.drills.start(&kind, &fault, board);
            }
        };
        ask_control(&self.layout, &action).await.map(drop)
    }

    /// Cuts, delays or restores a link, in the directions that start in this gateway's regions.
    async fn link(&self, [a, b]: &[RegionName; 2], cut: bool, delay_ms: u64) -> anyhow::Result<()> {
        ensure!(
            delay_ms <= region_link_setup::DELAY_MS_MAX,
            "a delay can be {} ms at most",
            region_link_setup::DELAY_MS_MAX
        );
        let own = |name| self.regions.iter().find(|region| region.name() == name);
        own(a)
            .or(own(b))
            .with_context(|| format!("this gateway serves neither {a} nor {b}"))?;
        for (from, to) in [(a, b), (b, a)] {
            if let Some(from) = own(from) {
                region_link_setup::change(from, to, |link| {
                    (link.is_cut, link.delay_ms) = (cut, delay_ms)
                })
                .await?;
            }
        }
        Ok(())
    }

    async fn use_copy_tool(
        &self,
        request: CopyRepairToolRequest,
    ) -> anyhow::Result<serde_json::Value> {
        let own = self
            .regions
            .iter()
            .find(|own| *own.name() == request.region);
        let own = own.with_context(|| format!("this gateway does not serve {}", request.region))?;
        let resource = ReplicatedResource::find(
            &[CopyRepairRegionContext::read(own, &self.account).await?],
            &request.resource,
        )
        .await?;
        Ok(match request.tool {
            MemberRepairOperation::List => json!(resource.rows().await?),
            MemberRepairOperation::Scrub => json!(resource.scrub().await),
            MemberRepairOperation::Rebuild(node) => json!([resource.rebuild(&node).await?]),
            MemberRepairOperation::ContinueFrom(node, accepts_loss) => {
                json!(resource.continue_from(&node, accepts_loss).await?)
            }
            MemberRepairOperation::Snapshot(id, name) => {
                json!(resource.snapshot_retired(id, &name).await?)
            }
        })
    }

    async fn tails(&self, of: &str) -> anyhow::Result<Vec<LogTail>> {
        let logs = log_locations::find(&self.layout, &self.regions, Some(of)).await?;
        ensure!(
            !logs.is_empty(),
            "{of} has no log on the gateway's host: it may have been deleted, or run elsewhere"
        );
        let read = |(name, path): (String, PathBuf)| {
            let (lines, _) = log_locations::tail(&path, LOG_LINES)?;
            Ok(LogTail { name, lines })
        };
        tokio::task::spawn_blocking(move || logs.into_iter().map(read).collect()).await?
    }
}

impl ConsoleBackend for GatewayConsoleBackend {
    fn watch<'a>(&'a self, board: &'a LiveState) -> BoxedFuture<'a, ()> {
        Box::pin(state_sections::keep_fresh(
            &self.layout,
            &self.regions,
            self.endpoint_address,
            &self.receivers,
            board,
        ))
    }

    fn act<'a>(
        &'a self,
        action: FaultOrDrillAction,
        board: &'a LiveState,
    ) -> BoxedFuture<'a, Result<(), String>> {
        Box::pin(async move {
            self.carry_out(action, board)
                .await
                .map_err(|e| format!("{e:#}"))
        })
    }

    fn logs<'a>(&'a self, of: &'a str) -> BoxedFuture<'a, Result<Vec<LogTail>, String>> {
        Box::pin(async move { self.tails(of).await.map_err(|e| format!("{e:#}")) })
    }

    fn backups<'a>(
        &'a self,
        region: &'a RegionName,
        id: &'a str,
    ) -> BoxedFuture<'a, Result<serde_json::Value, String>> {
        Box::pin(async move {
            let own = self.regions.iter().find(|own| own.name() == region);
            let own = own.ok_or_else(|| format!("this gateway does not serve {region}"))?;
            let mut rows = crate::restorability_status::rows(own)
                .await
                .map_err(|e| format!("{e:#}"))?;
            rows.retain(|row| row.id == id);
            Ok(json!(rows))
        })
    }

    fn copies(
        &self,
        request: CopyRepairToolRequest,
    ) -> BoxedFuture<'_, Result<serde_json::Value, String>> {
        Box::pin(async move {
            self.use_copy_tool(request)
                .await
                .map_err(|e| format!("{e:#}"))
        })
    }

    fn change_group(
        &self,
        request: SecurityGroupChangeRequest,
    ) -> BoxedFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let SecurityGroupChangeRequest {
                region,
                group,
                change,
            } = request;
            let own = self.regions.iter().find(|own| *own.name() == region);
            let own = own.ok_or_else(|| format!("this gateway does not serve {region}"))?;
            let changed = change.commit(&own.remote.catalog(), &group).await;
            changed.map(drop).map_err(|error| error.to_string())
        })
    }

    fn metrics(&self, is_interested: bool) -> String {
        self.metrics.page(is_interested)
    }
}
