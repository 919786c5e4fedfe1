//! One blue/green deployment.

use std::collections::BTreeMap;

use quorate_base::{Epoch, UnixMillis};
use quorate_control::Record;
use quorate_engines::CutoverLogPosition;
use serde::{Deserialize, Serialize};

use crate::clusters::model::ClusterMember;
use crate::model::{Instance, Tag};

/// A blue/green deployment. Id in the catalog: `BlueGreenDeploymentIdentifier`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BlueGreenDeployment {
    /// The time spent scanning tables in the current stage. Scans block no client, so they do not count against the switchover's
    /// timeout.
    #[serde(default)]
    pub scan_ms: u64,
    /// `BlueGreenDeploymentName`.
    pub name: String,
    /// When the deployment was requested.
    pub created_at: UnixMillis,
    /// The deployment's tags.
    pub tags: Vec<Tag>,
    /// The suffix of the identifiers of the blue/green deployment's green side.
    pub suffix: String,
    /// The side that serves before the switchover.
    pub blue: BlueGreenSideState,
    /// The side that serves after the switchover.
    pub green: BlueGreenSideState,
    /// The changes that the green side gets.
    pub target: GreenSettings,
    /// How far the deployment has come.
    pub stage: BlueGreenStage,
    /// The log position at which the green side was detached from the blue one.
    pub fork: CutoverLogPosition,
    /// Why the last switchover was canceled.
    pub canceled: Option<String>,
    /// The green side's read replicas and readers, whose creation waits until it is upgraded. Their endpoints exist from the
    /// start.
    pub later_replicas: BTreeMap<String, Instance>,
    /// The green side's readers, where it is a cluster; see `later_replicas`.
    pub later_readers: BTreeMap<String, ClusterMember>,
}

/// The blue or green side's state, and the report of its writer's agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlueGreenSideState {
    /// The resource id of the side's instance or cluster.
    pub resource_id: String,
    /// This side's last ARN, which is still reported after the side is deleted.
    pub arn: String,
    /// Why the writer's agent cannot do its part of the current stage.
    pub trouble: Option<String>,
    /// Whether this side's logical replication (publications or subscriptions) was removed when the deployment ended.
    pub is_unlinked: bool,
}

/// The settings that the green side gets once it is detached from the blue side's physical replication.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GreenSettings {
    /// The green side's engine version.
    pub version: String,
    /// The version that users see in place of `version`.
    pub version_asked: Option<String>,
    /// Whether the green side gets another major version.
    pub is_major: bool,
    /// The green side's DB instance class.
    pub class: String,
    /// The green side's DB parameter group.
    pub instance_group: String,
    /// The green side's DB cluster parameter group, where it is a cluster.
    pub cluster_group: Option<String>,
}

/// The stage of a blue/green deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlueGreenStage {
    /// The blue side is validated, and begins to retain its changes for replication. The green side is still its read replica.
    Publishing,
    /// The green side replays the blue side's log up to this position, from which the blue side retains its changes.
    Copying(CutoverLogPosition),
    /// The green replica is being promoted, at this log position or later.
    Detaching(CutoverLogPosition),
    /// The green side is changed to its target engine version, instance class and parameter groups.
    Upgrading,
    /// The green side's standby, replicas and readers are created, and it subscribes to the blue side's changes.
    Subscribing,
    /// The green side replicates the blue side's changes.
    Following,
    /// The green side is closed to clients, and its tables are compared with the blue side's. The field is the switchover's
    /// deadline.
    Comparing(UnixMillis),
    /// Both sides are closed to clients, and the last changes are applied. The switchover is canceled at this deadline, or if the
    /// blue side's epoch changes from this one.
    Closed(UnixMillis, Epoch),
    /// The green side has all changes, and opens to clients. The switchover can no longer be canceled.
    Opening,
    /// The switchover is complete: the green side has the blue side's names.
    Completed,
    /// The deployment cannot go on, for this reason.
    Invalid(String),
    /// The blue/green deployment is being deleted: both sides stop replicating, and then its record is removed.
    Deleting,
}

impl BlueGreenStage {
    /// Whether a switchover is in progress.
    pub fn is_switching(&self) -> bool {
        matches!(
            self,
            BlueGreenStage::Comparing(_) | BlueGreenStage::Closed(..) | BlueGreenStage::Opening
        )
    }

    /// Whether replication from the blue side to the green side has ended permanently.
    pub fn is_over(&self) -> bool {
        matches!(
            self,
            BlueGreenStage::Completed | BlueGreenStage::Invalid(_) | BlueGreenStage::Deleting
        )
    }
}

impl BlueGreenDeployment {
    /// The identifier of the green copy of the instance or cluster `blue`.
    pub fn green_name(&self, blue: &str) -> String {
        format!("{blue}{}", self.suffix)
    }

    /// The troubles that the two sides' agents report, as one message.
    pub fn reported_trouble(&self) -> Option<String> {
        let reports = Vec::from_iter(
            [&self.blue, &self.green]
                .into_iter()
                .filter_map(|it| it.trouble.as_deref()),
        );
        (!reports.is_empty()).then(|| reports.join(" "))
    }

    /// Invalidates the blue/green deployment after disaster recovery, because its sides are restored to different points in time.
    /// The controller then opens the blue side to clients.
    pub fn abandon(&mut self) {
        if !self.stage.is_over() {
            self.stage = BlueGreenStage::Invalid(String::from(
                "The region was recovered from a disaster. Create the deployment again.",
            ));
        }
    }

    /// Whether the blue/green deployment still needs the writers of both sides to run.
    pub fn needs_writers(&self) -> bool {
        !self.blue.is_unlinked || !self.green.is_unlinked
    }
}

impl Record for BlueGreenDeployment {
    const TABLE: &'static str = "rds/blue-green";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.blue.resource_id, &self.green.resource_id]
    }
}
