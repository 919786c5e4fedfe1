//! The DynamoDB drill: clients read and write a few keys and append uniquely keyed items (the ledger) through the API, the zone
//! of the leader is lost, and afterwards the operation history must be linearizable, and every acknowledged item present.

mod clients;
mod report;
mod table_access_trait;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use quorate_oracle::WriteId;

use crate::fault::{DrillFaultInjector, DrillFaultKind};
use crate::verdict::TimelineCallback;

pub use report::DynamoDbVerdict;
pub use table_access_trait::{CallOutcome, DrillTable, ReadConsistency};

use clients::RunningTableClients;
use report::DynamoDbPhaseStartTimes;

/// Backoff between attempts to read back the items that the clients appended.
const READ_AGAIN: Duration = Duration::from_millis(500);
/// How long the drill keeps retrying to read back the items that the clients appended.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// The DynamoDB drill's fault, load and duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DynamoDbDrillConfig {
    /// The fault to inject; none to run the load without a fault.
    pub fault: Option<DrillFaultKind>,
    /// How many clients there are; 1 to 256.
    pub clients: u32,
    /// The length of each of the drill's three phases: before the fault, during it, and after it.
    pub each: Duration,
    /// The random seed for the clients' operations.
    pub seed: u64,
    /// Sends strong reads as eventual ones: proof that the drill can detect stale reads.
    pub broken_reads: bool,
}

impl Default for DynamoDbDrillConfig {
    fn default() -> DynamoDbDrillConfig {
        DynamoDbDrillConfig {
            fault: Some(DrillFaultKind::KillZone),
            clients: 8,
            each: Duration::from_secs(5),
            seed: 0,
            broken_reads: false,
        }
    }
}

/// Runs the drill on a table that is made for it. `on_progress` is given each line of the timeline as it happens.
///
/// # Errors
/// When the drill could not be run: no table, no leader, a fault that could not be injected, a ledger that could not be
/// read back.
pub async fn run_dynamodb(
    table: Arc<dyn DrillTable>,
    faults: &dyn DrillFaultInjector,
    drill: &DynamoDbDrillConfig,
    on_progress: &TimelineCallback,
) -> anyhow::Result<DynamoDbVerdict> {
    table.create().await.context("create the drill's table")?;
    let result = drill_on(&table, faults, drill, on_progress).await;
    if let Err(error) = table.remove().await {
        tracing::warn!(%error, "the drill's table could not be removed");
    }
    result
}

async fn drill_on(
    table: &Arc<dyn DrillTable>,
    faults: &dyn DrillFaultInjector,
    drill: &DynamoDbDrillConfig,
    on_progress: &TimelineCallback,
) -> anyhow::Result<DynamoDbVerdict> {
    let clients = RunningTableClients::start(table, drill);
    let mut timeline = Vec::new();
    let mut note = |clients: &RunningTableClients, line: String| {
        let at_ms = clients.now_us() / 1_000;
        on_progress(at_ms, &line);
        timeline.push((at_ms, line));
    };
    note(
        &clients,
        format!("{} clients, seed {}", drill.clients, drill.seed),
    );
    tokio::time::sleep(drill.each).await;
    let begun_us = clients.now_us();
    let mut injected_us = begun_us;
    if let Some(fault) = drill.fault {
        let zone = table.leader_zone().await.context("find the leader")?;
        faults
            .inject(fault, &zone, "")
            .await
            .context("inject the fault")?;
        injected_us = clients.now_us();
        note(&clients, format!("{fault} in {zone}, which leads"));
        tokio::time::sleep(drill.each).await;
        faults
            .heal(fault, &zone, "")
            .await
            .context("undo the fault")?;
        note(&clients, format!("{zone} is restored"));
    }
    tokio::time::sleep(drill.each).await;
    let end_us = clients.now_us();
    note(&clients, String::from("the clients stop"));
    let history = clients.stop().await;
    let rows = read_back(table.as_ref()).await?;
    let fault_times = DynamoDbPhaseStartTimes {
        begun_us,
        injected_us,
        end_us,
    };
    Ok(DynamoDbVerdict::new(
        drill,
        &history,
        &rows,
        fault_times,
        timeline,
    ))
}

async fn read_back(table: &dyn DrillTable) -> anyhow::Result<Vec<WriteId>> {
    let deadline = tokio::time::Instant::now() + READ_WITHIN;
    loop {
        match table.ledger().await {
            Ok(rows) => return Ok(rows),
            Err(e) if tokio::time::Instant::now() >= deadline => {
                return Err(e.context("read the ledger back"));
            }
            Err(_) => tokio::time::sleep(READ_AGAIN).await,
        }
    }
}

#[cfg(test)]
mod tests;
