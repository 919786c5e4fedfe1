//! Runs one FIS experiment, on the gateway that was asked to start it.
//!
//! Invariants: the resolved targets are in the record before any fault begins. The heartbeat record (pulse) is removed only after
//! all faults were undone. A record that has ended does not change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio_util::sync::CancellationToken;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn, retry};

use crate::alarms::{AlarmState, alarm_state};
use crate::experiment::{ExecutionProgress, Experiment, ExperimentHeartbeat, ExperimentStatus};
use crate::fault_injector::FaultError;
use crate::region::FisRegionDependencies;
use crate::run::action::ActionRunner;
use crate::targets::{ExperimentApiClient, resolve};
use crate::verdict::{ObservedEffect, verdict};

const BEAT_EVERY: Duration = Duration::from_secs(1);
/// The polling interval for stop conditions and stop requests.
const GUARD_EVERY: Duration = Duration::from_millis(200);
/// How long a write waits for a catalog without a quorum.
const CATALOG_PATIENCE: Duration = Duration::from_secs(60);

/// Runs an experiment to its end.
pub(crate) async fn run(region: Arc<FisRegionDependencies>, id: String) {
    let runner = ExperimentRunner {
        region: &region,
        id: &id,
    };
    let trouble = tokio::select! {
        ended = runner.run() => match ended {
            Ok(()) => return,
            Err(trouble) => trouble,
        },
        trouble = runner.write_heartbeats() => trouble,
    };
    if let Err(error) = runner.abandon(&trouble.0).await {
        tracing::warn!(experiment = id, %trouble, %error, "an experiment could not be ended: a gateway will try again");
    }
}

/// Runs one FIS experiment in one region.
pub(super) struct ExperimentRunner<'a> {
    pub(super) region: &'a FisRegionDependencies,
    pub(super) id: &'a str,
}

impl ExperimentRunner<'_> {
    async fn run(&self) -> Result<(), FaultError> {
        let experiment = self.change(|_| {}).await?;
        let apis = ExperimentApiClient {
            region: self.region,
            account: &experiment.account,
            experiment: self.id,
        };
        let resolved = match self.alarm(&experiment) {
            Some(why) if !experiment.is_preview => Err(FaultError(why)),
            _ => resolve(&apis, &experiment.plan).await,
        };
        let resolved = match resolved {
            Ok(resolved) => resolved,
            Err(why) => return self.end(ExperimentStatus::Failed, &why.0).await,
        };
        let begin = |experiment: &mut Experiment| {
            experiment.resolved = resolved.clone();
            if experiment.progress.status == ExperimentStatus::Initiating {
                let progress = &mut experiment.progress;
                progress.go(
                    ExperimentStatus::Running,
                    "Experiment is running.",
                    UnixMillis::now(),
                );
            }
        };
        let experiment = self.change(begin).await?;
        let (status, reason) = self.perform(&apis, &experiment).await?;
        self.end(status, &reason).await
    }

    /// Runs the experiment's actions, each once its `startAfter` dependencies have ended. After a stop it waits for the running
    /// ones.
    async fn perform(
        &self,
        apis: &ExperimentApiClient<'_>,
        experiment: &Experiment,
    ) -> Result<(ExperimentStatus, String), FaultError> {
        let halt = CancellationToken::new();
        let mut begun = BTreeSet::new();
        let mut ended = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        let mut outcome = None;
        loop {
            if outcome.is_none() {
                outcome = self.stop_reason(experiment)?;
            }
            for (name, action) in &experiment.plan.actions {
                let is_due = action.start_after.iter().all(|a| ended.contains(a));
                if outcome.is_none() && is_due && begun.insert(name) {
                    let performance = ActionRunner {
                        runner: self,
                        apis,
                        experiment,
                        name,
                        halt: &halt,
                    };
                    running.push(async move { (name, performance.run().await) });
                }
            }
            if outcome.is_some() {
                halt.cancel();
            }
            match tokio::time::timeout(GUARD_EVERY, running.next()).await {
                Ok(Some((name, progress))) => {
                    let progress = progress?;
                    if progress.status == ExperimentStatus::Failed && outcome.is_none() {
                        outcome = Some((ExperimentStatus::Failed, failure(name, &progress)));
                    }
                    ended.insert(name);
                }
                Ok(None) => break,
                Err(_elapsed) => {}
            }
        }
        Ok(outcome.unwrap_or((
            ExperimentStatus::Completed,
            String::from("Experiment completed."),
        )))
    }

    /// Why the experiment must stop, if it must.
    fn stop_reason(
        &self,
        experiment: &Experiment,
    ) -> Result<Option<(ExperimentStatus, String)>, FaultError> {
        let stored = self.region.catalog.view().read::<Experiment>(self.id)?;
        let why = if stored.is_some_and(|s| s.record.progress.status == ExperimentStatus::Stopping)
        {
            Some(String::from("Experiment stopped by user."))
        } else {
            let why = self.alarm(experiment).filter(|_| !experiment.is_preview);
            why.map(|why| format!("Experiment halted by stop condition. {why}"))
        };
        Ok(why.map(|why| (ExperimentStatus::Stopped, why)))
    }

    /// The reason if a stop condition has triggered. An unreadable alarm protects nothing, so it triggers too.
    fn alarm(&self, experiment: &Experiment) -> Option<String> {
        let mut alarms = experiment.plan.stop_alarms();
        alarms.find_map(|arn| match alarm_state(self.region, arn) {
            Ok(AlarmState::Alarm) => Some(format!("The alarm {arn} is in the state ALARM.")),
            Ok(AlarmState::Ok | AlarmState::InsufficientData) => None,
            Err(why) => Some(why.0),
        })
    }

    /// Writes this gateway's heartbeats for the FIS experiment. Returns when another gateway has ended the experiment.
    async fn write_heartbeats(&self) -> FaultError {
        let catalog = &self.region.catalog;
        let count = |pulse: &mut ExperimentHeartbeat| {
            pulse.beats += 1;
            true
        };
        loop {
            tokio::time::sleep(BEAT_EVERY).await;
            match catalog.update(self.id, count).await {
                Ok(_) => {}
                Err(CatalogError::Unavailable(why)) => {
                    tracing::warn!(experiment = self.id, why, "an experiment missed a beat");
                }
                Err(error) => return error.into(),
            }
        }
    }

    /// Changes the record, unless the experiment has ended.
    pub(super) async fn change(
        &self,
        change: impl Fn(&mut Experiment),
    ) -> Result<Experiment, FaultError> {
        let began = Instant::now();
        let unless_ended = |experiment: &mut Experiment| {
            let runs = !experiment.progress.status.has_ended();
            if runs {
                change(experiment);
            }
            runs
        };
        loop {
            match self.region.catalog.update(self.id, &unless_ended).await {
                Err(CatalogError::Unavailable(_)) if began.elapsed() < CATALOG_PATIENCE => {
                    tokio::time::sleep(GUARD_EVERY).await;
                }
                Ok(stored) if stored.record.progress.status.has_ended() => {
                    return Err(FaultError(String::from("The experiment has ended.")));
                }
                stored => return Ok(stored?.record),
            }
        }
    }

    /// Records the experiment's final status and verdict, and removes its heartbeat record.
    async fn end(&self, status: ExperimentStatus, reason: &str) -> Result<(), FaultError> {
        let catalog = &self.region.catalog;
        let ended = retry(|| async {
            let mut txn = Txn::new().discard::<ExperimentHeartbeat>(self.id);
            let stored = catalog.read::<Experiment>(self.id).await?;
            if let Some(stored) = stored.filter(|s| !s.record.progress.status.has_ended()) {
                let mut experiment = stored.record.clone();
                let verdict = verdict_on(&experiment);
                experiment.end(status, reason, UnixMillis::now());
                experiment.progress.reason = format!("{reason} {verdict}");
                txn = txn.replace(&stored, &experiment);
            }
            catalog.commit(txn).await
        });
        ended.await?;
        tracing::info!(experiment = self.id, ?status, reason, "experiment ended");
        Ok(())
    }

    /// Undoes every fault that the FIS experiment may have injected, and marks the experiment as failed.
    pub(super) async fn abandon(&self, why: &str) -> Result<(), FaultError> {
        if let Some(stored) = self.region.catalog.read::<Experiment>(self.id).await? {
            let experiment = &stored.record;
            for name in experiment.plan.actions.keys() {
                for resource in experiment.resources_of(name) {
                    if let Some(hold) = experiment.hold(self.id, name, resource) {
                        self.region.world.undo(&hold).await?;
                    }
                }
            }
        }
        let reason = format!("{why} The experiment's faults were undone.");
        self.end(ExperimentStatus::Failed, &reason).await
    }
}

/// The failure message of an FIS action. The reason is omitted if a resource did not withstand the fault, because the experiment's
/// verdict lists those.
fn failure(name: &str, progress: &ExecutionProgress) -> String {
    if progress.findings.values().any(|found| !found.has_passed) {
        return format!("The action {name} failed.");
    }
    format!("The action {name} failed. {}", progress.reason)
}

fn verdict_on(experiment: &Experiment) -> String {
    let mut actions: Vec<&ExecutionProgress> = experiment.actions.values().collect();
    if actions
        .iter()
        .any(|a| a.status == ExperimentStatus::Running)
    {
        return String::from("Verdict: none. The targets were not watched to the end.");
    }
    actions.sort_by_key(|action| action.started_at);
    let findings: Vec<&ObservedEffect> = actions.iter().flat_map(|a| a.findings.values()).collect();
    verdict(&findings)
}
