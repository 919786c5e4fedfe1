//! Runs one action of an experiment: injects the fault, monitors each resource, and undoes the fault.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

use quorate_base::UnixMillis;

use crate::alarms::alarm_state;
use crate::experiment::{ExecutionProgress, Experiment, ExperimentStatus, ResolvedTarget};
use crate::fault_injector::{FaultError, ResourceObservation, SharedFaultClaim, TargetKind};
use crate::offerings::{self, ActionKind};
use crate::run::runner::ExperimentRunner;
use crate::targets::ExperimentApiClient;
use crate::template::TemplateAction;
use crate::verdict::{AccumulatedObservations, ObservedEffect};

/// The polling intervals while a failover is likely or in progress, and otherwise.
const POLL_OFTEN: Duration = Duration::from_millis(100);
const POLL_SELDOM: Duration = Duration::from_millis(500);
/// How long after a fault's start a failover is likely, so that the resource is polled often.
const EVENTFUL: Duration = Duration::from_secs(15);
/// The longest wait for a resource to recover from an injected fault. A shorter limit applies once the experiment is being stopped.
const RECOVERY_MAX: Duration = Duration::from_secs(600);
const RECOVERY_WHEN_HALTED_MAX: Duration = Duration::from_secs(60);

/// The execution of one action of an FIS experiment.
pub(super) struct ActionRunner<'a> {
    pub(super) runner: &'a ExperimentRunner<'a>,
    pub(super) apis: &'a ExperimentApiClient<'a>,
    pub(super) experiment: &'a Experiment,
    pub(super) name: &'a str,
    pub(super) halt: &'a CancellationToken,
}

/// The outcome of an FIS experiment's action.
struct ActionOutcome {
    status: ExperimentStatus,
    reason: String,
    findings: BTreeMap<String, ObservedEffect>,
}

impl ActionOutcome {
    fn new(status: ExperimentStatus, reason: impl Into<String>) -> ActionOutcome {
        ActionOutcome {
            status,
            reason: reason.into(),
            findings: BTreeMap::new(),
        }
    }
}

/// An FIS action's result for one resource: its observed effect, or why the fault could not be injected.
type ResourceFaultResult = Result<ObservedEffect, FaultError>;

impl ActionRunner<'_> {
    /// Performs the FIS experiment's action and records its end. After an error, an injected fault may still be in force.
    pub(super) async fn run(self) -> Result<ExecutionProgress, FaultError> {
        let resources = self.experiment.resources_of(self.name);
        let has_resources = self.action().targets.is_empty() || !resources.is_empty();
        let outcome = match offerings::offer(&self.action().action_id) {
            _ if self.experiment.is_preview => {
                ActionOutcome::new(ExperimentStatus::Skipped, "The actionsMode is skip-all.")
            }
            Some(offer) if has_resources => {
                let running = ActionOutcome::new(ExperimentStatus::Running, "Action is running.");
                self.record(&running).await?;
                match offer.deed {
                    ActionKind::Wait => self.wait().await,
                    ActionKind::AssertAlarms => self.assert_alarms(),
                    deed => self.hit_all(deed, &resources).await?,
                }
            }
            _ => ActionOutcome::new(
                ExperimentStatus::Skipped,
                "Its target resolved to no resource.",
            ),
        };
        self.record(&outcome).await
    }

    fn action(&self) -> &TemplateAction {
        &self.experiment.plan.actions[self.name]
    }

    async fn record(&self, outcome: &ActionOutcome) -> Result<ExecutionProgress, FaultError> {
        let change = |experiment: &mut Experiment| {
            if let Some(progress) = experiment.actions.get_mut(self.name) {
                progress.go(outcome.status, &outcome.reason, UnixMillis::now());
                progress.findings = outcome.findings.clone();
            }
        };
        Ok(self.runner.change(change).await?.actions[self.name].clone())
    }

    async fn wait(&self) -> ActionOutcome {
        let duration = self.action().duration().unwrap_or_default();
        match tokio::time::timeout(duration, self.halt.cancelled()).await {
            Ok(()) => ActionOutcome::new(ExperimentStatus::Stopped, "Action was stopped."),
            Err(_elapsed) => {
                ActionOutcome::new(ExperimentStatus::Completed, "Action was completed.")
            }
        }
    }

    fn assert_alarms(&self) -> ActionOutcome {
        let allowed = self.action().list("alarmStates");
        for arn in self.action().list("alarmArns") {
            match alarm_state(self.runner.region, arn).map(|state| state.word()) {
                Ok(word) if allowed.contains(&word) => {}
                Ok(word) => {
                    let why = format!("The alarm {arn} is in the state {word}.");
                    return ActionOutcome::new(ExperimentStatus::Failed, why);
                }
                Err(why) => return ActionOutcome::new(ExperimentStatus::Failed, why.0),
            }
        }
        ActionOutcome::new(ExperimentStatus::Completed, "Action was completed.")
    }

    async fn hit_all(
        &self,
        deed: ActionKind,
        resources: &[&ResolvedTarget],
    ) -> Result<ActionOutcome, FaultError> {
        let mut hits = Vec::new();
        for resource in resources {
            hits.push(self.inject_and_observe(deed, resource));
        }
        let hits = join_all(hits).await;
        let mut outcome = ActionOutcome::new(ExperimentStatus::Completed, "");
        if self.halt.is_cancelled() {
            outcome.status = ExperimentStatus::Stopped;
        }
        let mut said = Vec::new();
        for (resource, hit) in resources.iter().zip(hits) {
            let hit = hit?;
            if !hit.as_ref().is_ok_and(|finding| finding.has_passed) {
                outcome.status = ExperimentStatus::Failed;
            }
            match hit {
                Ok(finding) => {
                    said.push(finding.text.clone());
                    outcome.findings.insert(resource.arn.clone(), finding);
                }
                Err(why) => said.push(format!("{} was not hit. {why}", resource.id)),
            }
        }
        outcome.reason = said.join(" ");
        Ok(outcome)
    }

    /// Injects the fault into one resource, and observes the effect. The outer error is a fault that could not be undone.
    async fn inject_and_observe(
        &self,
        deed: ActionKind,
        resource: &ResolvedTarget,
    ) -> Result<ResourceFaultResult, FaultError> {
        let hold = self.experiment.hold(self.runner.id, self.name, resource);
        let world = &self.runner.region.world;
        let (before, note) = match self.begin(deed, resource, hold.as_ref()).await {
            Ok(begun) => begun,
            Err(why) => {
                // Undo the fault anyway: its injection may have partly succeeded.
                if let Some(hold) = &hold {
                    world.undo(hold).await?;
                }
                return Ok(Err(why));
            }
        };
        let mut watch = AccumulatedObservations::new(before);
        let began = Instant::now();
        let mut is_there = true;
        if let Some(hold) = &hold {
            while is_there && began.elapsed() < hold.duration && !self.halt.is_cancelled() {
                is_there = self.poll(resource, &mut watch, began).await;
            }
            world.undo(hold).await?;
        }
        watch.end_fault(millis(began));
        let ended = Instant::now();
        while is_there && !watch.is_back() && ended.elapsed() < self.patience() {
            is_there = self.poll(resource, &mut watch, began).await;
        }
        let must_fail_over = deed == ActionKind::Failover || self.action().forces_failover();
        let mut finding = watch.finding(&resource.id, must_fail_over);
        let gone = if is_there { "" } else { "It was deleted." };
        for more in [gone, &note].into_iter().filter(|more| !more.is_empty()) {
            finding.text = format!("{} {more}", finding.text);
        }
        Ok(Ok(finding))
    }

    /// Polls the resource's initial state, and injects the fault. Also returns a description of what else the fault hits.
    async fn begin(
        &self,
        deed: ActionKind,
        resource: &ResolvedTarget,
        hold: Option<&SharedFaultClaim>,
    ) -> Result<(ResourceObservation, String), FaultError> {
        let world = &self.runner.region.world;
        let id = resource.id.as_str();
        let before = world.poll(resource.kind, id).await?;
        let before =
            before.ok_or_else(|| FaultError(String::from("It does not exist any more.")))?;
        if let Some(hold) = hold {
            return Ok((before, world.inject(hold).await?));
        }
        if deed == ActionKind::Failover {
            let requested = [("DBClusterIdentifier", id)];
            self.apis.rds("FailoverDBCluster", &requested).await?;
        } else {
            let force = self.action().forces_failover().to_string();
            let requested = [("DBInstanceIdentifier", id), ("ForceFailover", &force)];
            self.apis.rds("RebootDBInstance", &requested).await?;
        }
        Ok((before, String::new()))
    }

    /// Polls the resource once. False when the resource is gone.
    async fn poll(
        &self,
        resource: &ResolvedTarget,
        watch: &mut AccumulatedObservations,
        began: Instant,
    ) -> bool {
        // Poll a global table only seldom: each poll queries every node in each of its regions.
        let is_cheap = resource.kind != TargetKind::GlobalTable;
        let is_often = is_cheap && (watch.lacks_writer() || began.elapsed() < EVENTFUL);
        tokio::time::sleep(if is_often { POLL_OFTEN } else { POLL_SELDOM }).await;
        let world = &self.runner.region.world;
        let sight = match world.poll(resource.kind, &resource.id).await {
            Ok(None) => return false,
            Ok(sight) => sight,
            Err(error) => {
                tracing::debug!(%error, resource.id, "a look failed: the finding says for how long");
                None
            }
        };
        watch.record_poll(millis(began), sight);
        true
    }

    fn patience(&self) -> Duration {
        if self.halt.is_cancelled() {
            RECOVERY_WHEN_HALTED_MAX
        } else {
            RECOVERY_MAX
        }
    }
}

fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
