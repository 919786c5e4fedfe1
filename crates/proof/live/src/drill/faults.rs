//! Injects faults into the processes of a running `quorate up`.

use anyhow::Context;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use quorate_base::ZoneName;
use quorate_drills::{BoxedFuture, DrillFaultInjector, DrillFaultKind};
use quorate_installation::control_socket_client::{
    ControlSocketCommand, NodeListingRow, ask_control,
};
use quorate_installation::layout::DataFolder;

/// Injects faults into the zones of the `quorate up` that runs on a data folder.
pub struct ZoneFaultInjector {
    /// The data folder of the running `quorate up`.
    pub layout: DataFolder,
}

impl ZoneFaultInjector {
    async fn node(&self, zone: &ZoneName) -> anyhow::Result<(i32, NodeListingRow)> {
        let rows = ask_control(&self.layout, &ControlSocketCommand::List).await?;
        let row = rows
            .into_iter()
            .find(|row| row.zone == *zone && row.pid.is_some());
        let row = row.with_context(|| format!("no node of {zone} runs"))?;
        Ok((row.pid.context("it runs")?, row))
    }

    async fn act(&self, fault: DrillFaultKind, zone: &ZoneName) -> anyhow::Result<()> {
        match fault {
            DrillFaultKind::KillZone => {
                ask_control(&self.layout, &ControlSocketCommand::Kill(zone.clone())).await?;
            }
            DrillFaultKind::PauseZone => {
                ask_control(&self.layout, &ControlSocketCommand::Pause(zone.clone())).await?;
            }
            DrillFaultKind::KillNode => {
                kill(Pid::from_raw(self.node(zone).await?.0), Signal::SIGKILL)?
            }
            DrillFaultKind::PauseNode => {
                kill(Pid::from_raw(self.node(zone).await?.0), Signal::SIGSTOP)?
            }
            DrillFaultKind::KillEngine => {
                let (_, row) = self.node(zone).await?;
                for engine in row.engines {
                    kill(Pid::from_raw(engine.pid), Signal::SIGKILL)?;
                }
            }
        }
        Ok(())
    }
}

impl DrillFaultInjector for ZoneFaultInjector {
    fn inject<'a>(
        &'a self,
        fault: DrillFaultKind,
        zone: &'a ZoneName,
        _instance: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>> {
        Box::pin(self.act(fault, zone))
    }

    fn heal<'a>(
        &'a self,
        fault: DrillFaultKind,
        zone: &'a ZoneName,
        _instance: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let action = match fault {
                DrillFaultKind::KillZone
                | DrillFaultKind::KillNode
                | DrillFaultKind::KillEngine => ControlSocketCommand::Start(zone.clone()),
                DrillFaultKind::PauseZone | DrillFaultKind::PauseNode => {
                    ControlSocketCommand::Resume(zone.clone())
                }
            };
            ask_control(&self.layout, &action).await.map(|_| ())
        })
    }
}
