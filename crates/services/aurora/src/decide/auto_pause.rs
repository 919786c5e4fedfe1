//! Decides when serverless members pause and resume, except for resuming on a client's connection.
//!
//! Invariant: the writer pauses only together with all readers, and resumes when any member is awake.

use std::collections::BTreeSet;

use quorate_base::{NodeId, UnixMillis};
use quorate_rds::clusters::model::{
    AutoPauseState, Cluster, ClusterMember, ClusterStatus, ServerlessScaling,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{DesiredInstanceState, InstanceMemberLifecycle, InstanceStatus};

/// The minimum time that a resumed member stays awake. Its last idleness report may predate the connection that resumed it.
const AWAKE_MS_MIN: u64 = 2_000;

/// The inputs for deciding a cluster's pauses.
pub struct AutoPauseInputs<'a> {
    /// The Aurora cluster whose serverless instances may pause or resume.
    pub cluster: &'a Cluster,
    /// The nodes that renew their sessions.
    pub alive: &'a BTreeSet<NodeId>,
    /// The nodes that are being decommissioned.
    pub leaving: &'a BTreeSet<NodeId>,
    /// Whether a member's agent reports it as idle.
    pub is_idle: &'a dyn Fn(&ClusterMember) -> bool,
    /// Whether the cluster needs a running writer: for replication, for archiving its log, or for replacing a segment.
    pub needs_writer: bool,
    /// Whether a backup or a clone in progress relies on the running writer. That delays pausing the cluster, but does not resume a
    /// paused instance.
    pub is_read: bool,
    /// The current time.
    pub now: UnixMillis,
}

/// The cluster's record after pausing or resuming the members for which that is due. None if nothing changes.
#[must_use]
pub fn decide_pauses(facts: &AutoPauseInputs<'_>) -> Option<Cluster> {
    let cluster = facts.cluster;
    let is_awake = |name: &String| !cluster.members[name].is_paused();
    let resumes = |name: &String| {
        is_needed(facts, name)
            || (cluster.goes_with_writer(name) && cluster.members.keys().any(is_awake))
    };
    record_changes::resumed(cluster, resumes)
        .or_else(|| end_resuming(facts))
        .or_else(|| begin_pauses(facts))
}

fn is_needed(facts: &AutoPauseInputs<'_>, name: &str) -> bool {
    let cluster = facts.cluster;
    let member = &facts.cluster.members[name];
    !cluster
        .scaling_of(member)
        .is_some_and(ServerlessScaling::pauses)
        || !matches!(
            cluster.status,
            ClusterStatus::Available | ClusterStatus::BackingUp
        )
        || member.status != InstanceStatus::Available
        || member.order.is_some()
        || member
            .node
            .as_ref()
            .is_some_and(|node| facts.leaving.contains(node))
        || (cluster.is_writer(name)
            && (facts.needs_writer
                || cluster.failover.is_some()
                || cluster.pending.upgrade.is_some()))
}

/// Clears the resuming state of a member that runs or cannot start, so that connections stop waiting for it.
fn end_resuming(facts: &AutoPauseInputs<'_>) -> Option<Cluster> {
    let cluster = facts.cluster;
    let (name, _) = cluster.members.iter().find(|(_, member)| {
        let can_come = cluster.desired == DesiredInstanceState::Running
            && member.state != InstanceMemberLifecycle::Failed
            && member
                .node
                .as_ref()
                .is_some_and(|node| facts.alive.contains(node));
        member.pause == Some(AutoPauseState::Resuming) && (cluster.runs(member) || !can_come)
    })?;
    let mut record = cluster.clone();
    let member = record.members.get_mut(name)?;
    (member.pause, member.since) = (None, facts.now);
    Some(record)
}

fn begin_pauses(facts: &AutoPauseInputs<'_>) -> Option<Cluster> {
    let cluster = facts.cluster;
    let may_pause = |name: &String| {
        let member = &cluster.members[name];
        cluster.runs(member)
            && member.pause.is_none()
            && facts.now.millis_since(member.since) >= AWAKE_MS_MIN
            && !is_needed(facts, name)
            && (facts.is_idle)(member)
    };
    let all_may = !facts.is_read
        && cluster
            .members
            .iter()
            .all(|(name, member)| member.is_paused() || may_pause(name));
    let mut changed = None;
    for name in cluster
        .members
        .keys()
        .filter(|name| may_pause(name) && (all_may || !cluster.goes_with_writer(name)))
    {
        changed
            .get_or_insert_with(|| cluster.clone())
            .members
            .get_mut(name)?
            .pause = Some(AutoPauseState::Paused);
    }
    changed
}
