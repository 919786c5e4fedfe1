//! An FIS experiment's catalog record: its definition, the resources that its targets resolved to, and each action's progress.

use std::collections::BTreeMap;

use quorate_wire::framework::TagMap;
use serde::{Deserialize, Serialize};

use quorate_base::{AccountId, RegionName, UnixMillis, ZoneName};
use quorate_control::Record;

use crate::fault_injector::{ReversibleFault, SharedFaultClaim, TargetKind};
use crate::offerings::{self, ActionKind};
use crate::template::ExperimentDefinition;
use crate::verdict::ObservedEffect;

/// An experiment. Id in the catalog: its own, as in `EXP1a2b3c4d5e6f7a8b`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Experiment {
    pub(crate) template_id: String,
    pub(crate) account: AccountId,
    pub(crate) plan: ExperimentDefinition,
    pub(crate) tags: TagMap,
    /// Whether the FIS experiment only resolves its targets, and injects no fault: `actionsMode` is `skip-all`.
    pub(crate) is_preview: bool,
    pub(crate) progress: ExecutionProgress,
    pub(crate) actions: BTreeMap<String, ExecutionProgress>,
    /// The resources that the FIS experiment's targets resolved to, by target name. Written before any fault begins.
    pub(crate) resolved: BTreeMap<String, Vec<ResolvedTarget>>,
    pub(crate) created_at: UnixMillis,
    /// The digest of the creating request, which tells a retry from a different request with the same client token.
    pub(crate) request_digest: String,
}

impl Record for Experiment {
    const TABLE: &'static str = "fis/experiment";
    const VERSION: u32 = 1;
}

/// A heartbeat record that exists while an FIS experiment may have faults in force. Its gateway rewrites it to show that it is
/// alive. Id: the experiment's.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ExperimentHeartbeat {
    pub(crate) beats: u64,
}

impl Record for ExperimentHeartbeat {
    const TABLE: &'static str = "fis/pulse";
    const VERSION: u32 = 1;
}

/// The status of an experiment or an action, with AWS's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ExperimentStatus {
    Pending,
    Initiating,
    Running,
    Stopping,
    Completed,
    Stopped,
    Failed,
    Cancelled,
    Skipped,
}

impl ExperimentStatus {
    pub(crate) fn has_ended(self) -> bool {
        !matches!(
            self,
            ExperimentStatus::Pending
                | ExperimentStatus::Initiating
                | ExperimentStatus::Running
                | ExperimentStatus::Stopping
        )
    }
}

/// The progress of an FIS experiment, or of one of its actions.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ExecutionProgress {
    pub(crate) status: ExperimentStatus,
    pub(crate) reason: String,
    pub(crate) started_at: Option<UnixMillis>,
    pub(crate) ended_at: Option<UnixMillis>,
    /// For an FIS action: its observed effect on each resource, by ARN.
    pub(crate) findings: BTreeMap<String, ObservedEffect>,
}

impl ExecutionProgress {
    pub(crate) fn new(status: ExperimentStatus, reason: &str) -> ExecutionProgress {
        ExecutionProgress {
            status,
            reason: reason.to_owned(),
            started_at: None,
            ended_at: None,
            findings: BTreeMap::new(),
        }
    }

    pub(crate) fn go(&mut self, status: ExperimentStatus, reason: &str, now: UnixMillis) {
        self.status = status;
        reason.clone_into(&mut self.reason);
        if status == ExperimentStatus::Running {
            self.started_at.get_or_insert(now);
        }
        if status.has_ended() {
            self.ended_at = Some(now);
        }
    }
}

/// A resource that an FIS experiment's target selected for fault injection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResolvedTarget {
    pub(crate) kind: TargetKind,
    pub(crate) id: String,
    pub(crate) arn: String,
    /// If the resource is a cache replication group: the Availability Zone in which its nodes lose power.
    pub(crate) zone: Option<ZoneName>,
    /// For a global table: its other regions.
    pub(crate) regions: Vec<RegionName>,
}

impl Experiment {
    /// The resources into which this FIS action injects its fault.
    pub(crate) fn resources_of(&self, action: &str) -> Vec<&ResolvedTarget> {
        let targets = self.plan.actions[action].targets.values();
        let resolved = targets.filter_map(|target| self.resolved.get(target));
        resolved.flatten().collect()
    }

    /// The lasting fault that an FIS action injects into a resource. It derives from the experiment's record alone, so any gateway
    /// can undo it.
    pub(crate) fn hold(
        &self,
        id: &str,
        name: &str,
        resource: &ResolvedTarget,
    ) -> Option<SharedFaultClaim> {
        let action = &self.plan.actions[name];
        let fault = match offerings::offer(&action.action_id)?.deed {
            ActionKind::InterruptPower => ReversibleFault::Power {
                group: resource.id.clone(),
                zone: resource.zone.clone()?,
            },
            ActionKind::PauseReplication => ReversibleFault::Isolation(resource.regions.clone()),
            ActionKind::AssertAlarms
            | ActionKind::Wait
            | ActionKind::Failover
            | ActionKind::Reboot => return None,
        };
        Some(SharedFaultClaim {
            id: format!("{id}{}", digest(&format!("{name} {}", resource.arn))),
            fault,
            duration: action.duration()?,
        })
    }

    /// Ends the experiment, together with its unfinished actions.
    pub(crate) fn end(&mut self, status: ExperimentStatus, reason: &str, now: UnixMillis) {
        for action in self.actions.values_mut() {
            if action.status == ExperimentStatus::Pending {
                let why = "The experiment ended before this action started.";
                action.go(ExperimentStatus::Cancelled, why, now);
            } else if !action.status.has_ended() {
                action.go(status, reason, now);
            }
        }
        self.progress.go(status, reason, now);
    }
}

/// A hash of the text, as sixteen hexadecimal digits.
pub(crate) fn digest(text: &str) -> String {
    use sha2::Digest;
    hex::encode(&sha2::Sha256::digest(text)[..8])
}
