//! Which nodes hold an instance's data, who leads, and at which epoch.
//!
//! Invariants
//! - `epoch` grows by one with each change of primary, and with each change to another major version.
//! - `in_sync` is true only while every commit that the primary acknowledges waits for the standby.
//!   Only the primary's agent sets it, and clears it before PostgreSQL stops waiting.
//! - A member other than the primary becomes primary only by a transaction that saw `in_sync`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis, ZoneName};
use quorate_control::DiskRollbackCounter;

/// The nodes that hold a DB instance's data, and which of them is the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceTopology {
    /// The instance's failover epoch. It starts at 1, and is incremented by each promotion.
    pub epoch: Epoch,
    /// The primary's node at `epoch`. For a read replica, it is the node that the endpoint and the standby depend on. None until
    /// the controller has placed the instance.
    pub primary: Option<NodeId>,
    /// The epoch at which the primary's agent last reported that its engine serves clients.
    pub serving: Option<Epoch>,
    /// The epoch at which the primary became ready for followers, by writing the checkpoint that their base backups and rewinds
    /// start from.
    pub followable: Option<Epoch>,
    /// Whether the standby has every acknowledged commit and so may be promoted.
    pub in_sync: bool,
    /// Whether the primary's agent knows that its engine is dead and promised not to start it again at this epoch.
    pub primary_down: bool,
    /// The instance's data copies by node, including the primary's.
    pub members: BTreeMap<NodeId, InstanceMember>,
    /// The failover under way, from decision to the first report of the new primary.
    pub failover: Option<Failover>,
    /// The member that is to replace a standby or read replica whose node is leaving the region. It follows the primary until it
    /// has caught up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<NodeId>,
    /// The asynchronous second standby of a Multi-AZ DB cluster. It must swap roles with the synchronous one before it can be
    /// promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<NodeId>,
    /// The highest incarnation number given to any member's data. It is 0 before the first, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "is_none_yet")]
    pub last_incarnation: u32,
    /// The epoch at which the last major version upgrade was committed. Earlier log cannot be replayed past it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgraded: Option<Epoch>,
    /// Whether the primary may start on data that was primary at an earlier epoch, because no other member has served since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resumes: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde wants it so")]
fn is_none_yet(number: &u32) -> bool {
    *number == 0
}

/// One node's copy of a DB instance: its primary, a standby or a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceMember {
    /// The copy's lifecycle state.
    pub state: InstanceMemberLifecycle,
    /// Where its engine listens, chosen by its node.
    pub address: Option<SocketAddr>,
    /// The incarnation number of this member's data. The node discards data of another incarnation, and copies it afresh.
    pub incarnation: u32,
    /// When the controller placed it, or its state last changed.
    pub since: UnixMillis,
    /// Set while the copy may lack commits that it had acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<CopyDataLossEvidence>,
}

/// The evidence that a copy has lost commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyDataLossEvidence {
    /// The node's disk was rolled back, as by restoring a disk image, to a state before this stamp was written to it.
    Disk(DiskRollbackCounter),
    /// The member's log ends before what it had acknowledged, or its files are damaged otherwise.
    Log,
}

/// The lifecycle state of a member's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstanceMemberLifecycle {
    /// The member is assigned to a node, which has not created its data yet.
    Placed,
    /// The member's data is being copied, or rewound to follow a new primary.
    Building,
    /// The engine runs in the role that the topology assigns.
    Running,
    /// The member's engine was stopped at a user's request.
    Stopped,
    /// The node reports that the copy cannot run; events say why.
    Failed,
}

/// A member's current role, derived from the topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrimaryOrStandby {
    /// The instance's primary.
    Primary,
    /// The member is a standby, which replicates from the primary of its own instance.
    Standby,
}

/// A failover under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    /// The previous primary's node.
    pub from: NodeId,
    /// The failover's reason, as its event states it.
    pub reason: String,
    /// When the failover was decided.
    pub started_at: UnixMillis,
    /// Whether the failover was requested, so that the previous primary probably still runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_planned: bool,
}

impl InstanceTopology {
    /// A node's role in this topology; none when it holds no member.
    #[must_use]
    pub fn role_of(&self, node: &NodeId) -> Option<PrimaryOrStandby> {
        self.members.get(node)?;
        Some(if self.primary.as_ref() == Some(node) {
            PrimaryOrStandby::Primary
        } else {
            PrimaryOrStandby::Standby
        })
    }

    /// The synchronous standby, which may be promoted. Neither a replacement that is still being built nor the asynchronous second
    /// standby counts.
    #[must_use]
    pub fn standby(&self) -> Option<(&NodeId, &InstanceMember)> {
        let apart = [
            self.primary.as_ref(),
            self.successor.as_ref(),
            self.second.as_ref(),
        ];
        self.members
            .iter()
            .find(|(node, _)| !apart.contains(&Some(node)))
    }

    /// The members that follow the primary.
    pub fn followers(&self) -> impl Iterator<Item = &NodeId> {
        let primary = self.primary.as_ref();
        self.members
            .keys()
            .filter(move |node| primary != Some(*node))
    }

    /// Whether a node's copy may be promoted at any time.
    #[must_use]
    pub fn is_promotable(&self, node: &NodeId) -> bool {
        self.in_sync && self.standby().is_some_and(|(standby, _)| standby == node)
    }

    /// The record of the member that is the instance's primary.
    #[must_use]
    pub fn primary_member(&self) -> Option<&InstanceMember> {
        self.members.get(self.primary.as_ref()?)
    }

    /// Whether the primary has reported that it serves at the current epoch.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.serving == Some(self.epoch)
    }

    /// Whether the primary is ready for standbys and replicas to copy from it, rewind to it and replicate from it.
    #[must_use]
    pub fn is_followable(&self) -> bool {
        self.followable == Some(self.epoch) && !self.is_primary_behind()
    }

    /// The zone of the primary.
    #[must_use]
    pub fn primary_zone(&self) -> Option<ZoneName> {
        self.primary.as_ref().map(NodeId::zone)
    }
}
