//! The changes of a cluster's record by which serverless members pause and resume.
//!
//! Invariants
//! - An engine is stopped only after the record has removed it from the endpoints' targets. A member that resumes before that
//!   keeps its engine.
//! - A writer that resumes from a pause opens the volume at an epoch that nobody has had.

use crate::clusters::model::{AutoPauseState, Cluster};
use crate::clusters::record_changes::derived_endpoints::routes;
use crate::clusters::record_changes::{MemberAgentAtEpoch, member_at, set_state};
use crate::model::InstanceMemberLifecycle;

/// Resumes the paused members for which `is_needed` holds, along with the writer and the members that pause with it. None if no
/// needed member is paused.
#[must_use]
pub fn resumed(cluster: &Cluster, is_needed: impl Fn(&String) -> bool) -> Option<Cluster> {
    cluster
        .members
        .iter()
        .find(|(name, member)| member.is_paused() && is_needed(name))?;
    let mut record = cluster.clone();
    for (name, member) in &mut record.members {
        if member.is_paused() && (is_needed(name) || cluster.goes_with_writer(name)) {
            member.pause = Some(AutoPauseState::Resuming);
        }
    }
    Some(record)
}

/// Resumes the paused members that a connection waiting at `endpoint` needs. None if none of them is paused.
#[must_use]
pub fn resumed_for_endpoint(id: &str, cluster: &Cluster, endpoint: &str) -> Option<Cluster> {
    let route = routes(id, cluster).remove(endpoint)?;
    resumed(cluster, |name| route.members.contains(&name))
}

/// Records that a paused member's engine is about to stop. None if the member is needed again.
#[must_use]
pub fn member_falls_asleep(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let mut record = cluster.clone();
    set_state(
        member_at(&mut record, at).filter(|member| member.is_paused())?,
        InstanceMemberLifecycle::Building,
        at.now,
    );
    record.serving.take_if(|_| cluster.is_writer(at.member));
    Some(record)
}

/// Records that a paused member's engine and mount have stopped, even if the member is already needed again.
#[must_use]
pub fn member_sleeps(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let mut record = cluster.clone();
    set_state(
        member_at(&mut record, at)?,
        InstanceMemberLifecycle::Stopped,
        at.now,
    );
    if cluster.is_writer(at.member) {
        (record.epoch, record.serving) = (cluster.epoch.next(), None);
    }
    Some(record)
}
