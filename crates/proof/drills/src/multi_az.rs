//! The Multi-AZ drill: clients write, the primary's zone is lost, and every acknowledged commit must be there.

mod timeline;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use quorate_base::{UnixMillis, ZoneName};
use quorate_oracle::WriteId;
use quorate_oracle::durability::check_ledger;
use tokio::time::Instant;

use crate::database_target::DrillEngine;
use crate::fault::{DrillFaultInjector, DrillFaultKind};
use crate::mysql_ledger::MysqlLedger;
use crate::postgres_ledger::PostgresLedger;
use crate::region::{DrillInstance, DrillRegion, ObservedInstanceState};
use crate::verdict::{DrillPhaseTimes, MultiAzVerdict};
use crate::workload::{RunningWorkload, TestWriteStore, WorkloadConfig};
use timeline::DrillTimeline;

/// Interval for polling the instance.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// Backoff between attempts to read the drill's test rows back.
const READ_AGAIN: Duration = Duration::from_millis(500);
/// How long the drill keeps retrying to read its test rows back.
const READ_WITHIN: Duration = Duration::from_secs(120);

/// The Multi-AZ drill's fault, load and timeouts. The limits end a drill that hangs; they are no verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MultiAzDrillConfig {
    /// The fault that the Multi-AZ drill injects.
    pub fault: DrillFaultKind,
    /// The configuration of the clients that write during the drill.
    pub workload: WorkloadConfig,
    /// How long clients write without a fault, both before it is injected and at the drill's end.
    pub undisturbed: Duration,
    /// How long the fault lasts after writes have resumed.
    pub away: Duration,
    /// Longest time until the instance is available with a standby in sync, at the start and after the fault.
    pub steady_within: Duration,
    /// Longest time from the fault to an acknowledged write.
    pub resume_within: Duration,
    /// Whether the drill ends by waiting for a standby in sync. If not, it only requires that writes resume.
    pub await_standby: bool,
}

impl Default for MultiAzDrillConfig {
    fn default() -> MultiAzDrillConfig {
        MultiAzDrillConfig {
            fault: DrillFaultKind::KillZone,
            workload: WorkloadConfig::default(),
            undisturbed: Duration::from_secs(3),
            away: Duration::from_secs(3),
            steady_within: Duration::from_secs(300),
            resume_within: Duration::from_secs(120),
            await_standby: true,
        }
    }
}

/// Runs the drill in a live region. `on_progress` is given each line of the timeline as it happens.
///
/// # Errors
/// When the drill could not be run: no instance, no steady state, a fault that could not be injected, rows that
/// could not be read back. Writes that do not come back within the limit are no error but a broken verdict.
pub async fn run_multi_az(
    region: &dyn DrillRegion,
    faults: &dyn DrillFaultInjector,
    drill: &MultiAzDrillConfig,
    on_progress: &(dyn Fn(u64, &str) + Send + Sync),
) -> anyhow::Result<MultiAzVerdict> {
    let instance = region
        .instance()
        .await
        .context("get an instance for the drill")?;
    let result = async {
        await_steady(region, &instance.id, drill.steady_within, None)
            .await
            .context("before the fault")?;
        let target = instance.target.clone();
        let ledger: Arc<dyn TestWriteStore> = match instance.engine {
            DrillEngine::Postgres => Arc::new(PostgresLedger::prepare(target).await?),
            DrillEngine::Mysql | DrillEngine::Mariadb => {
                Arc::new(MysqlLedger::prepare(target).await?)
            }
        };
        drill_on(region, faults, &instance, ledger, drill, on_progress).await
    }
    .await;
    if let Err(error) = region.clean_up(&instance.id).await {
        tracing::warn!(instance = %instance.id, %error, "the drill's instance could not be removed");
    }
    result
}

/// Runs the drill on an instance that is serving, with its standby in sync.
async fn drill_on(
    region: &dyn DrillRegion,
    faults: &dyn DrillFaultInjector,
    instance: &DrillInstance,
    ledger: Arc<dyn TestWriteStore>,
    drill: &MultiAzDrillConfig,
    on_progress: &(dyn Fn(u64, &str) + Send + Sync),
) -> anyhow::Result<MultiAzVerdict> {
    let id = instance.id.as_str();
    let since = UnixMillis::now();
    let workload = RunningWorkload::start(&ledger, drill.workload);
    let mut story = DrillTimeline::new(on_progress);
    story.note(
        &workload,
        &format!("{} clients write", drill.workload.clients),
    );
    anyhow::ensure!(
        workload.acknowledged_since(0, drill.resume_within).await,
        "no write was acknowledged before the fault"
    );
    tokio::time::sleep(drill.undisturbed).await;
    let zone = await_steady(region, id, drill.steady_within, None)
        .await?
        .primary_zone
        .context("a steady instance has a primary")?;

    let fault_times = inject(faults, drill, &zone, id, &workload, &mut story).await?;
    let resumed = await_writes(region, id, drill, fault_times, &workload, &mut story).await;
    if resumed {
        tokio::time::sleep(drill.away).await;
    }
    if drill.fault != DrillFaultKind::KillEngine {
        faults
            .heal(drill.fault, &zone, id)
            .await
            .context("undo the fault")?;
        story.note(&workload, &format!("{zone} is restored"));
    }
    if drill.await_standby && resumed {
        await_steady(
            region,
            id,
            drill.steady_within,
            Some((&workload, &mut story)),
        )
        .await
        .context("after the fault")?;
        story.note(&workload, "the standby is in sync again");
    }
    tokio::time::sleep(drill.undisturbed).await;
    let fault_times = DrillPhaseTimes {
        end_us: workload.now_us(),
        ..fault_times
    };
    story.note(&workload, "clients stop");
    let history = workload.stop().await;
    let rows = read_back(ledger.as_ref()).await?;
    let events = region.events(id, since).await.unwrap_or_default();
    story.add_events(since, events);
    let counted = check_ledger(&history, &rows);
    Ok(MultiAzVerdict::new(
        id,
        drill,
        &history,
        counted,
        fault_times,
        story.lines(),
    ))
}

async fn inject(
    faults: &dyn DrillFaultInjector,
    drill: &MultiAzDrillConfig,
    zone: &ZoneName,
    id: &str,
    workload: &RunningWorkload,
    story: &mut DrillTimeline<'_>,
) -> anyhow::Result<DrillPhaseTimes> {
    let begun_us = workload.now_us();
    faults
        .inject(drill.fault, zone, id)
        .await
        .context("inject the fault")?;
    let injected_us = workload.now_us();
    story.note_at(
        begun_us,
        &format!("{} in {zone}, the primary's zone", drill.fault),
    );
    Ok(DrillPhaseTimes {
        begun_us,
        injected_us,
        end_us: injected_us,
    })
}

/// Waits until a write that began after the fault is acknowledged. Adds the instance's state changes to the timeline meanwhile.
async fn await_writes(
    region: &dyn DrillRegion,
    id: &str,
    drill: &MultiAzDrillConfig,
    fault_times: DrillPhaseTimes,
    workload: &RunningWorkload,
    story: &mut DrillTimeline<'_>,
) -> bool {
    let watch = async {
        loop {
            if let Ok(state) = region.state(id).await {
                story.note_state(workload, &state);
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    };
    let resumed = tokio::select! {
        resumed = workload.acknowledged_since(fault_times.injected_us, drill.resume_within) => resumed,
        () = watch => false,
    };
    let said = if resumed {
        "writes are acknowledged again"
    } else {
        "no write was acknowledged in time"
    };
    story.note(workload, said);
    resumed
}

/// Waits until the instance serves with a standby in sync. A region that does not answer is asked again.
async fn await_steady(
    region: &dyn DrillRegion,
    id: &str,
    within: Duration,
    mut reported: Option<(&RunningWorkload, &mut DrillTimeline<'_>)>,
) -> anyhow::Result<ObservedInstanceState> {
    let deadline = Instant::now() + within;
    let mut last;
    loop {
        match region.state(id).await {
            Ok(state) => {
                if let Some((workload, story)) = &mut reported {
                    story.note_state(workload, &state);
                }
                if state.is_steady() && state.status == "available" {
                    return Ok(state);
                }
                last = format!("{state:?}");
            }
            Err(error) => last = format!("{error:#}"),
        }
        anyhow::ensure!(
            Instant::now() < deadline,
            "{id} was not available with a standby in sync within {within:?}: {last}"
        );
        tokio::time::sleep(POLL_EVERY).await;
    }
}

pub(crate) async fn read_back(ledger: &dyn TestWriteStore) -> anyhow::Result<Vec<WriteId>> {
    let deadline = Instant::now() + READ_WITHIN;
    loop {
        match ledger.read_back().await {
            Ok(rows) => return Ok(rows),
            Err(error) if Instant::now() >= deadline => {
                return Err(error.context("read the rows back"));
            }
            Err(error) => tracing::debug!(%error, "the rows could not be read back"),
        }
        tokio::time::sleep(READ_AGAIN).await;
    }
}

#[cfg(test)]
mod tests;
