//! A trial: one injected fault, and the scenarios that are measured during it.
//!
//! ```text
//! undisturbed | strike | writes go on, or wait | mend | writes resume | recover | undisturbed | read back
//! ```

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::guarantees::WriteAvailabilityDuringFault;
use super::probe::{IndependentWriteUnit, ProbeClients};
use super::report::ScenarioReport;
use super::scenario::ProveScenario;
use super::scenario_checker::{FaultPhaseTimes, verify};

/// The deadline for a service to acknowledge writes again. Missing it violates the availability guarantee.
const WRITES_WITHIN: Duration = Duration::from_secs(60);
/// The minimum time for which a test checks that writes block during a fault. It is longer than a failover takes.
const WAIT_FOR_MIN: Duration = Duration::from_secs(5);

/// A set of scenarios whose clients are running, to be measured under one fault.
pub struct RunningFaultTrial {
    rows: Vec<(ProveScenario, Vec<ProbeClients>)>,
    phase: Duration,
}

impl RunningFaultTrial {
    /// Starts the clients, and lets them work undisturbed for one `phase`.
    ///
    /// # Errors
    /// When a probed database, shard or node takes no writes even without a fault.
    pub async fn begin(
        rows: Vec<(ProveScenario, Vec<IndependentWriteUnit>)>,
        phase: Duration,
    ) -> anyhow::Result<RunningFaultTrial> {
        let start = |(row, parts): (ProveScenario, Vec<IndependentWriteUnit>)| {
            (
                row,
                parts
                    .into_iter()
                    .map(ProbeClients::start)
                    .collect::<Vec<_>>(),
            )
        };
        let rows: Vec<_> = rows.into_iter().map(start).collect();
        for (row, probes) in &rows {
            for probe in probes {
                let writes = probe.workload.acknowledged_since(0, WRITES_WITHIN).await;
                ensure!(writes, "{row} took no write before the fault");
            }
        }
        sleep(phase).await;
        Ok(RunningFaultTrial { rows, phase })
    }

    /// Drops a scenario that the fault would not affect, and stops its clients.
    pub fn leave_out(&mut self, row: ProveScenario) {
        self.rows.retain(|(other, _)| *other != row);
    }

    /// Measures the scenarios under one fault. `strike` injects it, `heal` restores enough for writes to resume, and `recover`
    /// waits until every replica is back.
    ///
    /// # Errors
    /// When the fault cannot be injected or healed. A failed recovery counts as a violated guarantee instead.
    pub async fn run(
        mut self,
        strike: impl Future<Output = anyhow::Result<()>>,
        heal: impl Future<Output = anyhow::Result<()>>,
        recover: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<Vec<ScenarioReport>> {
        self.mark(|fault_times| &mut fault_times.strike_us);
        strike.await?;
        self.mark(|fault_times| &mut fault_times.down_us);
        self.await_writes(|writes| writes == WriteAvailabilityDuringFault::GoOn)
            .await;
        let waits = self
            .probes()
            .any(|p| p.promise().writes == WriteAvailabilityDuringFault::Wait);
        let at_least = if waits { WAIT_FOR_MIN } else { Duration::ZERO };
        sleep(self.phase.max(at_least)).await;
        self.mark(|fault_times| &mut fault_times.heal_us);
        heal.await?;
        self.await_writes(|_| true).await;
        self.mark(|fault_times| &mut fault_times.healed_us);
        let recovered = recover.await;
        sleep(self.phase).await;
        self.mark(|fault_times| &mut fault_times.end_us);
        let finish = async |(row, probes): (ProveScenario, Vec<ProbeClients>)| {
            let mut report = verify(
                row,
                &join_all(probes.into_iter().map(ProbeClients::finish)).await,
            );
            if let Err(why) = &recovered {
                report.record_violation(format!("The region did not recover: {why:#}"));
            }
            report
        };
        Ok(join_all(self.rows.into_iter().map(finish)).await)
    }

    fn probes(&self) -> impl Iterator<Item = &ProbeClients> {
        self.rows.iter().flat_map(|(_, probes)| probes)
    }

    fn mark(&mut self, time: fn(&mut FaultPhaseTimes) -> &mut u64) {
        for probe in self.rows.iter_mut().flat_map(|(_, probes)| probes) {
            *time(&mut probe.fault_times) = probe.workload.now_us();
        }
    }

    /// Waits, up to a timeout, for an acknowledged write on each tested database whose write guarantee matches `is_due`. Missing
    /// ones are detected later, from the recorded operations.
    async fn await_writes(&self, is_due: fn(WriteAvailabilityDuringFault) -> bool) {
        let due = self.probes().filter(|p| is_due(p.promise().writes));
        let workloads = due.map(|probe| &probe.workload);
        join_all(workloads.map(|w| w.acknowledged_since(w.now_us(), WRITES_WITHIN))).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use quorate_oracle::WriteId;
    use tokio::time::Instant;

    use super::*;
    use crate::{
        BoxedFuture, ReadSession, ReadableLedger, ScenarioVerdict, TestWriteStore, WriteResult,
        WriteSession,
    };

    /// A mock store in which each write becomes visible after a delay.
    #[derive(Clone, Default)]
    struct DelayedMockStore {
        delay: Duration,
        rows: Arc<Mutex<Vec<(WriteId, Instant)>>>,
    }

    impl DelayedMockStore {
        fn visible(&self) -> Vec<WriteId> {
            let rows = self.rows.lock().unwrap();
            let old = rows.iter().filter(|(_, at)| at.elapsed() >= self.delay);
            old.map(|(id, _)| *id).collect()
        }
    }

    impl WriteSession for DelayedMockStore {
        fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
            self.rows.lock().unwrap().push((id, Instant::now()));
            Box::pin(async { WriteResult::acknowledged() })
        }
    }

    impl ReadSession for DelayedMockStore {
        fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>> {
            Box::pin(async move { Ok(self.visible().contains(&id)) })
        }
    }

    impl TestWriteStore for DelayedMockStore {
        fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
            Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn WriteSession>) })
        }

        fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
            Box::pin(async { Ok(self.visible()) })
        }
    }

    impl ReadableLedger for DelayedMockStore {
        fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>> {
            Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn ReadSession>) })
        }
    }

    /// Runs a scenario against a mock store, with a fault that either empties the store or does nothing.
    async fn tried(row: ProveScenario, delay_ms: u64, empties: bool) -> ScenarioReport {
        let store = DelayedMockStore {
            delay: Duration::from_millis(delay_ms),
            ..DelayedMockStore::default()
        };
        let rows = vec![(
            row,
            vec![IndependentWriteUnit::new(
                "it",
                store.clone(),
                row.promise(),
            )],
        )];
        let trial = RunningFaultTrial::begin(rows, Duration::from_secs(1))
            .await
            .unwrap();
        let strike = async {
            store.rows.lock().unwrap().retain(|_| !empties);
            Ok(())
        };
        let reports = trial.run(strike, async { Ok(()) }, async { Ok(()) });
        reports.await.unwrap().remove(0)
    }

    #[tokio::test(start_paused = true)]
    async fn readers_measure_the_lag_of_a_late_copy() {
        let report = tried(ProveScenario::ReadReplica, 300, false).await;
        assert_eq!(report.verdict, ScenarioVerdict::Held, "{report:?}");
        let measured = report.measured.unwrap();
        assert!(measured.reads > 30 && measured.stale_reads == measured.reads);
        assert!((300_000..450_000).contains(&measured.lag_p99_us));
    }

    #[tokio::test(start_paused = true)]
    async fn clients_notice_a_store_that_lags_or_forgets() {
        for (delay_ms, empties, verdict) in [
            (0, false, ScenarioVerdict::Held),
            (5, false, ScenarioVerdict::Broken),
            (0, true, ScenarioVerdict::Broken),
        ] {
            let report = tried(ProveScenario::MultiAz, delay_ms, empties).await;
            assert_eq!(report.verdict, verdict, "{report:?}");
        }
    }
}
