//! The changes of a cluster's record that agents make, and the endpoints that follow from a record.
//!
//! Invariants
//! - Endpoints are a function of the cluster's record ([`endpoints`]). Every transaction that writes a cluster goes through
//!   [`change`], which writes the endpoints that differ with it; nothing else writes them.
//! - A change that an agent makes names the epoch that its engine runs at, and is refused (`None`) when the record has
//!   another one or the member is not what the agent takes it for.
//!
//! Pure over records: no clock, no catalog.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_control::{Endpoint, StoredRecord, Txn};

use crate::clusters::model::{
    Cluster, ClusterMajorUpgrade, ClusterMember, MemberDeletionIntent, QueuedMemberOperation,
    VolumeRecord,
};
use crate::model::{
    DesiredInstanceState, EngineParameterStatus, InstanceMemberLifecycle, MasterUserSecret,
};
use crate::offerings::EngineProgram;

/// Replaces a cluster's record, with the endpoints that differ from those of the record as read.
pub fn change(stored: &StoredRecord<Cluster>, record: &Cluster) -> Txn {
    change_in(Txn::new(), stored, record)
}

/// Adds to `txn` the replacement of a cluster's record, and of the endpoints that change with it.
pub fn change_in(txn: Txn, stored: &StoredRecord<Cluster>, record: &Cluster) -> Txn {
    let before = endpoints(&stored.id, &stored.record);
    let after = endpoints(&stored.id, record);
    write_endpoints(txn.replace(stored, record), &before, &after)
}

/// Adds the creation of a cluster and its endpoints to a transaction.
pub fn insertion(txn: Txn, id: &str, record: &Cluster) -> Txn {
    let txn = txn.insert(id, record);
    endpoints(id, record)
        .iter()
        .fold(txn, |txn, (id, endpoint)| txn.insert(id, endpoint))
}

/// Puts a cluster under another identifier, with its endpoints.
pub fn renaming(stored: &StoredRecord<Cluster>, new_id: &str, record: &Cluster) -> Txn {
    let before = endpoints(&stored.id, &stored.record);
    let after = endpoints(new_id, record);
    let txn = Txn::new().remove(stored).insert(new_id, record);
    write_endpoints(txn, &before, &after)
}

/// Removes a cluster with its endpoints.
pub fn removal(stored: &StoredRecord<Cluster>) -> Txn {
    let mut txn = Txn::new().remove(stored);
    if let Some(secret) = &stored.record.settings.master_secret {
        txn = txn.discard::<MasterUserSecret>(secret);
    }
    write_endpoints(
        txn,
        &endpoints(&stored.id, &stored.record),
        &BTreeMap::new(),
    )
}

pub(crate) fn write_endpoints(
    mut txn: Txn,
    before: &BTreeMap<String, Endpoint>,
    after: &BTreeMap<String, Endpoint>,
) -> Txn {
    for gone in before.keys().filter(|id| !after.contains_key(*id)) {
        txn = txn.discard::<Endpoint>(gone);
    }
    for (id, endpoint) in after {
        if before.get(id) != Some(endpoint) {
            txn = txn.put(id, endpoint);
        }
    }
    txn
}

/// The author of a change to a cluster's record: a member, its node and its epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAgentAtEpoch<'a> {
    /// The member, by its DB instance identifier.
    pub member: &'a str,
    /// The agent's node.
    pub node: &'a NodeId,
    /// The epoch at which the member has mounted the volume.
    pub epoch: Epoch,
    /// The time of the change.
    pub now: UnixMillis,
}

/// Records that the writer's engine accepts writes at `address`, and marks the volume as initialized. A writer that finds it
/// uninitialized formats it, since nothing in it can have been acknowledged.
///
/// None when the member is not the writer on this node at this epoch, or engines should not run.
#[must_use]
pub fn writer_serves(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    address: SocketAddr,
) -> Option<Cluster> {
    if !cluster.is_writer(at.member) || cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let mut record = running(cluster, at, address)?;
    record.serving = Some(at.epoch);
    record.created = true;
    record.instance_snapshot = None;
    Some(record)
}

/// Records that a reader's engine serves queries at `address`, on a snapshot of the volume at this epoch.
///
/// None when the member is the writer or not on this node, the epoch is over, or engines should not run.
#[must_use]
pub fn reader_runs(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    address: SocketAddr,
) -> Option<Cluster> {
    if cluster.is_writer(at.member) || cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    running(cluster, at, address)
}

fn running(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>, address: SocketAddr) -> Option<Cluster> {
    let mut record = cluster.clone();
    let member = member_at(&mut record, at)?;
    if member.desired != MemberDeletionIntent::Running {
        return None;
    }
    member.address = Some(address);
    member.draining = None;
    member.following = Some(at.epoch);
    set_state(member, InstanceMemberLifecycle::Running, at.now);
    Some(record)
}

/// Records that a member's engine is not serving: it is being started, mounted or rebuilt. Endpoints stop routing to it. None
/// when the record says so already, or the member is not on this node at this epoch.
#[must_use]
pub fn member_builds(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    with_state(cluster, at, InstanceMemberLifecycle::Building)
}

/// Records that a member's engine was stopped on request, its mount is gone. None as for [`member_builds`].
#[must_use]
pub fn member_stopped(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    with_state(cluster, at, InstanceMemberLifecycle::Stopped)
}

/// Records that a member cannot run on its node; `why` goes to the cluster's detail. None as for [`member_builds`].
#[must_use]
pub fn member_failed(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>, why: &str) -> Option<Cluster> {
    let mut record = with_state(cluster, at, InstanceMemberLifecycle::Failed)?;
    record.status_detail = Some(format!("{}: {why}", at.member));
    Some(record)
}

/// Records that the writer runs engine version `runs` instead of `recorded`. None if the record no longer has `recorded`.
#[must_use]
pub fn version_taken(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    recorded: &str,
    runs: &str,
) -> Option<Cluster> {
    if !cluster.is_writer(at.member) || cluster.settings.engine_version != recorded {
        return None;
    }
    let mut record = cluster.clone();
    runs.clone_into(&mut record.settings.engine_version);
    Some(record)
}

/// Commits a major upgrade, once the volume has all data in the target version. The next writer to open the volume swaps that data
/// in, at a new epoch. None if the member is not the writer at this epoch, or no upgrade is in progress.
#[must_use]
pub fn upgraded(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let writes = cluster.is_writer(at.member) && cluster.epoch == at.epoch;
    if !writes || cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let mut record = cluster.clone();
    let ClusterMajorUpgrade {
        major,
        member_group,
        ..
    } = record.upgrades.present.take()?;
    record.epoch = cluster.epoch.next();
    record.upgrades.last = Some(record.epoch);
    record.upgrades.unfinished = EngineProgram::of_version(&major.to)
        .traits()
        .is_renewed_after_upgrade;
    record.serving = None;
    record.settings.engine_version = major.to;
    record.settings.version_asked = major.reported;
    record.settings.parameter_group = major.parameter_group;
    for member in record.members.values_mut() {
        if let Some(group) = &member_group {
            member.parameter_group.clone_from(group);
        }
        if member.state == InstanceMemberLifecycle::Running {
            // After a major upgrade, engines of the old version can no longer follow the writer, so they must start again.
            set_state(member, InstanceMemberLifecycle::Building, at.now);
        }
    }
    Some(record)
}

fn with_state(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    state: InstanceMemberLifecycle,
) -> Option<Cluster> {
    let mut record = cluster.clone();
    let member = member_at(&mut record, at)?;
    if member.state == state {
        return None;
    }
    set_state(member, state, at.now);
    Some(record)
}

/// Whether a deleted member's engine may stop. A writer keeps running until another member has taken over, if there is one that
/// should.
#[must_use]
pub fn may_stop_deleted_member(cluster: &Cluster, id: &str) -> bool {
    let deleted = |member: &ClusterMember| member.desired == MemberDeletionIntent::Deleted;
    let handed_over = !cluster.is_writer(id)
        || cluster.desired != DesiredInstanceState::Running
        || cluster.members.values().all(deleted);
    handed_over && cluster.members.get(id).is_some_and(deleted)
}

/// Records that a deleted member's engine has ended and its node keeps nothing of it. The controller then takes it out of the
/// cluster. None when it may not end ([`may_stop_deleted_member`]), or is not on this node.
#[must_use]
pub fn member_cleaned_up(cluster: &Cluster, member: &str, node: &NodeId) -> Option<Cluster> {
    if !may_stop_deleted_member(cluster, member) {
        return None;
    }
    let mut record = cluster.clone();
    let member = record.members.get_mut(member)?;
    if member.node.as_ref() != Some(node) {
        return None;
    }
    member.node = None;
    member.address = None;
    Some(record)
}

/// Records that the writer is about to open the volume. None when it was opened at this epoch, or somebody else writes.
#[must_use]
pub fn volume_opened(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let is_free = cluster.epoch == at.epoch
        && cluster.is_writer(at.member)
        && cluster.opened < Some(at.epoch);
    is_free.then(|| Cluster {
        opened: Some(at.epoch),
        ..cluster.clone()
    })
}

/// Records that a member's engine has rebooted as requested. None if no reboot was requested.
#[must_use]
pub fn member_rebooted(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let mut record = cluster.clone();
    let member = member_at(&mut record, at)?;
    member
        .order
        .take_if(|order| *order == QueuedMemberOperation::Reboot)?;
    Some(record)
}

/// Records that a member's engine was started or reloaded with these parameters. None when the record says so already.
#[must_use]
pub fn parameters_taken(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    applied: &EngineParameterStatus,
) -> Option<Cluster> {
    let mut record = cluster.clone();
    let member = member_at(&mut record, at)?;
    if member.parameters_applied == *applied {
        return None;
    }
    member.parameters_applied = applied.clone();
    Some(record)
}

/// Records that the writer's engine was given the master verifier with this fingerprint. None when the record says so already, or
/// the member is not the writer at this epoch.
#[must_use]
pub fn credentials_taken(
    cluster: &Cluster,
    at: &MemberAgentAtEpoch<'_>,
    fingerprint: &str,
) -> Option<Cluster> {
    let mut record = cluster.clone();
    member_at(&mut record, at)?;
    if !cluster.is_writer(at.member) || cluster.credentials_applied.as_deref() == Some(fingerprint)
    {
        return None;
    }
    record.credentials_applied = Some(fingerprint.to_owned());
    Some(record)
}

/// Updates a volume's record to request this number of protection groups. None if it already requests that many or more: the number
/// never decreases.
#[must_use]
pub fn request_protection_groups(volume: &VolumeRecord, groups: u32) -> Option<VolumeRecord> {
    (groups > volume.wanted_groups).then(|| VolumeRecord {
        wanted_groups: groups,
        ..volume.clone()
    })
}

/// The member that `at` names, if the cluster's record still has the node and the epoch in `at`.
fn member_at<'c>(
    cluster: &'c mut Cluster,
    at: &MemberAgentAtEpoch<'_>,
) -> Option<&'c mut ClusterMember> {
    let epoch = cluster.epoch;
    cluster
        .members
        .get_mut(at.member)
        .filter(|member| member.node.as_ref() == Some(at.node) && at.epoch == epoch)
}

/// Sets a member's state, and the time of its last change.
pub fn set_state(member: &mut ClusterMember, state: InstanceMemberLifecycle, now: UnixMillis) {
    if member.state != state {
        member.state = state;
        member.since = now;
    }
}

mod backup;
mod derived_endpoints;
mod pause;
mod volume_copy;

pub use backup::{
    ArchivedVolumeLogFile, archiver_attempt, log_archived, log_begun, log_ended, log_idle,
};
pub use derived_endpoints::{
    custom_endpoint_id, endpoints, global_endpoint_id, member_endpoint_id, move_endpoint,
    protocol_of, reader_endpoint_id, writer_endpoint_id,
};
pub use pause::{member_falls_asleep, member_sleeps, resumed, resumed_for_endpoint};
pub(crate) use volume_copy::without_seed;
pub use volume_copy::{
    attempt_failed, attempt_progress, restore_attempt, restored, snapshot_attempt, snapshot_taken,
};

#[cfg(test)]
mod tests;
