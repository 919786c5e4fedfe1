//! Chooses the writer of a cluster's volume.
//!
//! Invariants
//! - The volume epoch fences writers, not this decision. Each change uses a new epoch, and segments refuse older ones. So a
//!   failover on mere suspicion is safe, and any member can take over without loss.
//! - A cluster that should not run, or whose volume is being filled, gets no new writer. Nor does one whose volume cannot be
//!   opened: a reader that is made the writer stops serving reads, and would wait for segments that are down.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_base::NodeId;
use quorate_rds::clusters::model::{
    AutoPauseState, Cluster, ClusterMember, MemberDeletionIntent, QueuedClusterOperation,
};
use quorate_rds::model::DesiredInstanceState;

/// The inputs for choosing a cluster's writer: one consistent snapshot of the catalog and of the nodes' sessions.
#[derive(Debug, Clone)]
pub struct WriterChoiceInputs<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The nodes that renew their sessions.
    pub alive: &'a BTreeSet<NodeId>,
    /// The nodes that are being decommissioned.
    pub leaving: &'a BTreeSet<NodeId>,
    /// Whether the writer's agent reports that its mount or engine exited at the current epoch, and will not restart at that epoch.
    pub writer_gave_up: bool,
    /// Whether every protection group has a write quorum of segments on nodes that were heard of and are alive.
    pub writable: bool,
}

/// The decision about a cluster's writer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriterDecision {
    /// The cluster keeps its current writer.
    Stay,
    /// The cluster has no writer, so this member becomes the writer at the current epoch.
    Begin {
        /// The DB instance identifier of the member that becomes the writer.
        member: String,
    },
    /// This member becomes the writer, at the next epoch.
    Promote {
        /// The DB instance identifier of the member that is promoted to writer.
        to: String,
        /// Why the member is promoted to writer, in a few words.
        reason: &'static str,
    },
    /// The writer remounts the volume on the same node, at the next epoch.
    Remount {
        /// Why the writer remounts the volume, in a few words.
        reason: &'static str,
    },
    /// The writer's node is lost and no reader can take over, so the writer is recreated on another node, at the next epoch.
    PlaceAnew {
        /// Why the writer is recreated on another node, in a few words.
        reason: &'static str,
    },
    /// Drop the user's failover request, because it cannot be carried out: there is no writer, no write quorum, or no running
    /// target reader.
    DropOrder,
}

const SILENT: &str = "the writer's node does not answer";
const GAVE_UP: &str = "the database engine of the writer stopped";
const DELETED: &str = "the writer is being deleted";
const ORDERED: &str = "a user asked for it";
const LEAVES: &str = "the writer's node is leaving the region";

/// Decides whether to keep, remount or replace a cluster's writer.
#[must_use]
pub fn decide_writer(facts: &WriterChoiceInputs<'_>) -> WriterDecision {
    let cluster = facts.cluster;
    if cluster.desired != DesiredInstanceState::Running || cluster.restore.is_some() {
        return WriterDecision::Stay;
    }
    let writer = cluster.writer_member();
    if cluster.order.is_some() && (writer.is_none() || cluster.unwritable.is_some()) {
        return WriterDecision::DropOrder;
    }
    if !facts.writable {
        return WriterDecision::Stay;
    }
    let Some(writer) = writer else {
        return first_writer(facts);
    };
    // A paused writer is replaced only when it is needed again, so that the loss of a zone resumes no cluster.
    let Some(node) = writer.node.as_ref().filter(|_| !writer.is_paused()) else {
        return WriterDecision::Stay;
    };
    let promote = |to: &String, reason| WriterDecision::Promote {
        to: to.clone(),
        reason,
    };
    let running = best_reader(facts, None).filter(|(_, member)| cluster.runs(member));
    if !facts.alive.contains(node) {
        return match best_reader(facts, None) {
            Some((to, _)) => promote(to, SILENT),
            None if writer.desired == MemberDeletionIntent::Deleted => WriterDecision::Stay,
            None => WriterDecision::PlaceAnew { reason: SILENT },
        };
    }
    if facts.writer_gave_up && writer.desired == MemberDeletionIntent::Running {
        return match running {
            Some((to, _)) => promote(to, GAVE_UP),
            None => WriterDecision::Remount { reason: GAVE_UP },
        };
    }
    if writer.desired == MemberDeletionIntent::Deleted {
        return match best_reader(facts, None) {
            Some((to, _)) => promote(to, DELETED),
            None => WriterDecision::Stay,
        };
    }
    let leaves = facts.leaving.contains(node) && cluster.is_serving();
    match &cluster.order {
        None if leaves => match running.filter(|(_, member)| stays(facts, member)) {
            Some((to, _)) => promote(to, LEAVES),
            None => WriterDecision::PlaceAnew { reason: LEAVES },
        },
        None => WriterDecision::Stay,
        Some(QueuedClusterOperation::Failover { to }) => {
            let best = best_reader(facts, to.as_deref());
            match best.filter(|(_, member)| cluster.runs(member)) {
                Some((to, _)) => promote(to, ORDERED),
                None if best
                    .is_some_and(|(_, member)| member.pause == Some(AutoPauseState::Resuming)) =>
                {
                    WriterDecision::Stay
                }
                None => WriterDecision::DropOrder,
            }
        }
    }
}

/// Chooses the earliest created member among those placed on a node.
fn first_writer(facts: &WriterChoiceInputs<'_>) -> WriterDecision {
    let placed = facts
        .cluster
        .members
        .iter()
        .filter(|(_, member)| can_be_writer(facts, member));
    placed
        .min_by_key(|(id, member)| (member.created_at, *id))
        .map_or(WriterDecision::Stay, |(id, _)| WriterDecision::Begin {
            member: id.clone(),
        })
}

/// Chooses the reader to promote: a running one first, then the lowest promotion tier, the largest class, and the first by name.
/// With `only`, that reader or none.
fn best_reader<'a>(
    facts: &WriterChoiceInputs<'a>,
    only: Option<&str>,
) -> Option<(&'a String, &'a ClusterMember)> {
    let cluster = facts.cluster;
    let memory = |member| {
        cluster
            .class_of(member)
            .map_or(0, |class| class.memory_bytes)
    };
    cluster
        .readers()
        .filter(|(id, member)| only.is_none_or(|only| only == *id) && can_be_writer(facts, member))
        .min_by_key(|(id, member)| {
            (
                !cluster.runs(member),
                !stays(facts, member),
                member.promotion_tier,
                Reverse(memory(member)),
                *id,
            )
        })
}

fn stays(facts: &WriterChoiceInputs<'_>, member: &ClusterMember) -> bool {
    let leaves = |node: &NodeId| facts.leaving.contains(node);
    !member.node.as_ref().is_some_and(leaves)
}

fn can_be_writer(facts: &WriterChoiceInputs<'_>, member: &ClusterMember) -> bool {
    let alive = |node: &NodeId| facts.alive.contains(node);
    member.desired == MemberDeletionIntent::Running && member.node.as_ref().is_some_and(alive)
}

#[cfg(test)]
mod tests;
