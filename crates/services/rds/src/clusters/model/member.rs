//! A DB instance of a cluster: an engine on a node, over the cluster's volume.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis, ZoneName};
use quorate_control::{EndpointAddress, Record};

use crate::clusters::model::AutoPauseState;
use crate::model::{
    EngineParameterStatus, InstanceMemberLifecycle, InstanceStatus, StoredOptions, Tag,
};

/// One DB instance of a cluster. The cluster's record says whether it is the writer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    /// `DbiResourceId`, as in `db-ABCDEFGHIJKLMNOPQRSTUVWXYZ`. The agent keeps this member's local state under it.
    pub resource_id: String,
    /// When CreateDBInstance was answered.
    pub created_at: UnixMillis,
    /// As in `db.r6g.large`.
    pub class: String,
    /// `PromotionTier`, 0 to 15: the lowest is promoted first.
    pub promotion_tier: u8,
    /// The Availability Zone that the user requested for this DB instance, if any.
    pub zone: Option<ZoneName>,
    /// Name of the DB parameter group.
    pub parameter_group: String,
    /// `PreferredMaintenanceWindow`.
    pub maintenance_window: String,
    /// `AutoMinorVersionUpgrade`.
    pub auto_minor_version_upgrade: bool,
    /// `PubliclyAccessible`: recorded as asked.
    pub publicly_accessible: bool,
    /// `CopyTagsToSnapshot`.
    pub copy_tags_to_snapshot: bool,
    /// Changes that were accepted and are not in force.
    pub pending: PendingMemberChanges,
    /// Whether the member should be deleted, or should run whenever its cluster runs.
    pub desired: MemberDeletionIntent,
    /// The user's last one-off request, such as a reboot, until the member's agent has carried it out.
    pub order: Option<QueuedMemberOperation>,
    /// `DBInstanceStatus`.
    pub status: InstanceStatus,
    /// The node on which the member runs; none until the controller has placed it.
    pub node: Option<NodeId>,
    /// The member's lifecycle state. The controller sets `Building` when the node stops responding or the epoch changes; the agent
    /// sets `Running` again.
    pub state: InstanceMemberLifecycle,
    /// Where its engine listens, chosen by its node.
    pub address: Option<SocketAddr>,
    /// The cluster epoch at which the member's engine runs: as the writer, or as a reader of that epoch's volume.
    pub following: Option<Epoch>,
    /// Incremented to make the node discard the member's local state and rebuild it.
    pub incarnation: u32,
    /// When the controller placed the member on a node, or its state last changed.
    pub since: UnixMillis,
    /// The address of the DB instance's own endpoint.
    #[serde(rename = "endpoint_port")]
    pub endpoint: EndpointAddress,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The status of applying the cluster's and the instance's parameter groups to this instance's engine.
    pub parameters_applied: EngineParameterStatus,
    /// The settings that are only stored, and have no effect.
    #[serde(default)]
    pub recorded: StoredOptions,
    /// Set while a serverless member is paused or resumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause: Option<AutoPauseState>,
    /// The address of a reader's previous engine process, while that drains its sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draining: Option<SocketAddr>,
}

/// Changes of a member that were accepted and are not in force (`PendingModifiedValues`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingMemberChanges {
    /// Whether the controller applies the pending changes at once rather than in the maintenance window.
    pub apply_now: bool,
    /// `DBInstanceClass`.
    pub class: Option<String>,
    /// `NewDBInstanceIdentifier`.
    pub new_id: Option<String>,
}

impl PendingMemberChanges {
    /// Whether no change is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.class.is_none() && self.new_id.is_none()
    }
}

/// Whether a cluster's member should exist or be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberDeletionIntent {
    /// The member's engine runs whenever its cluster is meant to run.
    Running,
    /// `DeleteDBInstance`: the member's engine stops, its node removes its state, and then it is removed from the cluster's record.
    Deleted,
}

/// A one-off operation, ordered by a user or by the controller for a class change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueuedMemberOperation {
    /// The engine restarts with the current parameters, over the same mount, at the same epoch.
    Reboot,
}

impl ClusterMember {
    /// A replacement for this member, with the same settings and endpoint, a new resource id, and no node yet.
    pub fn unplaced(&self, now: UnixMillis) -> ClusterMember {
        ClusterMember {
            resource_id: crate::model::resource_id("db"),
            created_at: now,
            pending: PendingMemberChanges::default(),
            desired: MemberDeletionIntent::Running,
            order: None,
            status: InstanceStatus::Creating,
            node: None,
            state: InstanceMemberLifecycle::Placed,
            address: None,
            following: None,
            incarnation: 0,
            since: now,
            parameters_applied: EngineParameterStatus::default(),
            pause: None,
            draining: None,
            ..self.clone()
        }
    }

    /// Whether this DB instance's engine runs at this epoch of its cluster, according to the catalog.
    #[must_use]
    pub fn runs_at(&self, epoch: Epoch) -> bool {
        self.state == InstanceMemberLifecycle::Running
            && self.following == Some(epoch)
            && self.address.is_some()
            && self.desired == MemberDeletionIntent::Running
    }
}

/// Which cluster a DB instance identifier belongs to. Id in the catalog: the DB instance identifier, in lower case.
/// Written with the member; keeps the identifier from being given twice, since instances and members share one namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberIdentifierIndex {
    /// The resource id of the cluster that has the DB instance with this identifier.
    pub cluster: String,
}

impl Record for MemberIdentifierIndex {
    const TABLE: &'static str = "rds/cluster-member";
    const VERSION: u32 = 1;
}
