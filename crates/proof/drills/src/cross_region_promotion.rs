//! The drill of a lost region: clients write to an instance, its region dies, and its replica in another one is promoted.
//!
//! Such a replica may lack the last writes. It must have everything before them, and nothing else.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use serde::Serialize;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{DurabilityVerdict, WriteHistory, WriteOutcome, check_ledger};

use crate::multi_az::read_back;
use crate::{
    DatabaseTarget, DrillEngine, DrillInstance, EXIT_BROKEN, EXIT_KEPT, MysqlLedger,
    PostgresLedger, RunningWorkload, TestWriteStore, WorkloadConfig,
};

const FIRST_WRITE_WITHIN: Duration = Duration::from_secs(60);

/// The two live regions of the region-loss drill.
pub trait RegionLossTarget {
    /// Creates a DB instance in the first region and its read replica in the second, and waits until both are available.
    fn create(&self) -> impl Future<Output = anyhow::Result<(DrillInstance, DatabaseTarget)>>;

    /// Kills all zones of the first region.
    fn lose(&self) -> impl Future<Output = anyhow::Result<()>>;

    /// Promotes the replica, and waits until it is available.
    fn promote(&self) -> impl Future<Output = anyhow::Result<()>>;
}

/// The data loss and downtime that losing a region caused.
#[derive(Debug, Serialize)]
pub struct RegionLossImpact {
    #[serde(flatten)]
    writes: DurabilityVerdict,
    /// The time span of the lost writes: from the start of the first lost write to the last acknowledgement.
    lost_ms: u64,
    /// Writes that the replica has although they began after a lost write was acknowledged. Any such write means a gap in
    /// replication.
    after_a_gap: usize,
    /// The time from the region's loss to the first write that the promoted replica acknowledged.
    promoted_ms: u64,
}

impl RegionLossImpact {
    fn new(history: &WriteHistory, rows: &[WriteId], promoted_ms: u64) -> RegionLossImpact {
        let there: BTreeSet<&WriteId> = rows.iter().collect();
        let acknowledged = history
            .attempts
            .iter()
            .filter(|write| write.outcome == WriteOutcome::Acknowledged);
        let last_us = acknowledged
            .clone()
            .map(|write| write.end_us)
            .max()
            .unwrap_or_default();
        let first_lost = acknowledged
            .filter(|write| !there.contains(&write.id))
            .min_by_key(|write| write.end_us);
        let later = history
            .attempts
            .iter()
            .filter(|write| first_lost.is_some_and(|lost| write.start_us > lost.end_us));
        RegionLossImpact {
            writes: check_ledger(history, rows),
            lost_ms: first_lost.map_or(0, |lost| (last_us - lost.start_us).div_ceil(1_000)),
            after_a_gap: later.filter(|write| there.contains(&write.id)).count(),
            promoted_ms,
        }
    }

    /// The exit status of the drill.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        let but_for_losses = DurabilityVerdict {
            lost: 0,
            ..self.writes.clone()
        };
        let has_any = self.writes.lost < self.writes.acknowledged;
        if has_any && self.after_a_gap == 0 && but_for_losses.is_kept() {
            EXIT_KEPT
        } else {
            EXIT_BROKEN
        }
    }
}

impl fmt::Display for RegionLossImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ms| Duration::from_millis(ms).as_secs_f64();
        let DurabilityVerdict {
            lost, acknowledged, ..
        } = self.writes;
        writeln!(
            f,
            "lost      {:.3} s of writes: {lost} of {acknowledged} acknowledged",
            seconds(self.lost_ms)
        )?;
        writeln!(
            f,
            "promoted  {:.3} s after the loss",
            seconds(self.promoted_ms)
        )?;
        if self.exit_status() == EXIT_KEPT {
            write!(
                f,
                "verdict   kept: the replica has an earlier state of its source"
            )
        } else {
            write!(
                f,
                "verdict   BROKEN: the replica is empty, has gaps, or has rows that its source had not"
            )
        }
    }
}

/// Runs the region-loss drill. Clients write for the duration `lasts`. `on_progress` receives each line of the drill's timeline.
///
/// # Errors
/// If the instances cannot be created, written or read, or the replica cannot be promoted.
pub async fn run_lost_region(
    regions: &impl RegionLossTarget,
    clients: u32,
    lasts: Duration,
    on_progress: &(dyn Fn(u64, &str) + Send + Sync),
) -> anyhow::Result<RegionLossImpact> {
    let (source, replica) = regions.create().await?;
    let (promoted, ledger): (Arc<dyn TestWriteStore>, Arc<dyn TestWriteStore>) =
        if source.engine == DrillEngine::Postgres {
            let ledger = PostgresLedger::prepare(source.target).await?;
            (Arc::new(ledger.at(replica)), Arc::new(ledger))
        } else {
            let ledger = MysqlLedger::prepare(source.target).await?;
            (Arc::new(ledger.at(replica)), Arc::new(ledger))
        };
    // Wait until the drill's table exists on the replica.
    read_back(promoted.as_ref()).await?;
    let config = WorkloadConfig {
        clients,
        ..WorkloadConfig::default()
    };
    let workload = RunningWorkload::start(&ledger, config);
    let began = tokio::time::Instant::now();
    let note = |line: &str| {
        let ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        on_progress(ms, line);
        ms
    };
    note(&format!("{clients} clients write"));
    ensure!(
        workload.acknowledged_since(0, FIRST_WRITE_WITHIN).await,
        "no write was acknowledged before the loss"
    );
    tokio::time::sleep(lasts).await;
    let lost_at_ms = note("all zones of the source's region are killed");
    regions.lose().await?;
    let promotion = async {
        regions.promote().await?;
        let rows = read_back(promoted.as_ref()).await?;
        let writes = RunningWorkload::start(&promoted, config)
            .acknowledged_since(0, FIRST_WRITE_WITHIN)
            .await;
        ensure!(writes, "the promoted replica takes no writes");
        Ok((rows, note("the promoted replica takes writes")))
    };
    let (history, promotion) = tokio::join!(workload.stop(), promotion);
    let (rows, writes_at_ms) = promotion?;
    Ok(RegionLossImpact::new(
        &history,
        &rows,
        writes_at_ms - lost_at_ms,
    ))
}

#[cfg(test)]
mod tests {
    use quorate_oracle::durability::WriteAttempt;

    use super::*;

    #[test]
    fn a_replica_may_lack_only_the_last_writes() {
        let write = |n| WriteAttempt {
            id: WriteId(n),
            start_us: n * 10_000,
            end_us: n * 10_000 + 2_000,
            outcome: WriteOutcome::Acknowledged,
        };
        let history = WriteHistory {
            attempts: (1..=3).map(write).collect(),
        };
        for (rows, expected) in [
            (&[1, 2, 3][..], (0, EXIT_KEPT)),
            (&[1], (12, EXIT_KEPT)),
            (&[1, 3], (12, EXIT_BROKEN)),
            (&[1, 2, 9], (2, EXIT_BROKEN)),
            (&[], (22, EXIT_BROKEN)),
        ] {
            let rows: Vec<WriteId> = rows.iter().copied().map(WriteId).collect();
            let verdict = RegionLossImpact::new(&history, &rows, 0);
            assert_eq!(
                (verdict.lost_ms, verdict.exit_status()),
                expected,
                "{rows:?}"
            );
        }
    }
}
