//! An Aurora cluster's automated backups: which node archives its redo log, and which snapshots are base backups for point-in-time
//! recovery.

use std::collections::BTreeSet;

use quorate_backup::{BaseBackup, RestorableRange, record_idle_until, restorable};
use quorate_base::{NodeId, UnixMillis};
use quorate_control::StoredRecord;
use quorate_volume::protocol::Lsn;

use crate::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterSnapshot, VolumeCopyAttempt, VolumeLogChain,
};
use crate::model::SnapshotStatus;

/// The backoff after a failed log archiving attempt, multiplied by the attempt's number up to three. The cap is needed because
/// storage segments retain log for an archiver for only a minute.
pub const ARCHIVER_PAUSE_MS: u64 = 10_000;
const ARCHIVER_PAUSES_MAX: u32 = 3;
/// The next step in assigning a node to archive an Aurora cluster's redo log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RedoArchiverAssignmentStep {
    /// Leave the archiver as it is, for now.
    Wait,
    /// The current log archiving attempt has ended, for this reason.
    Over(String),
    /// Start a new log archiving attempt on a node.
    Begin {
        /// The node that is to archive the cluster's log.
        node: NodeId,
        /// The sequence number of the new log archiving attempt.
        number: u32,
    },
}

/// Decides which node archives an Aurora cluster's redo log. `nodes` are the candidates, the best first.
#[must_use]
pub fn decide_archiver(
    attempt: Option<&VolumeCopyAttempt>,
    is_wanted: bool,
    nodes: &[NodeId],
    alive: &BTreeSet<NodeId>,
    now: UnixMillis,
) -> RedoArchiverAssignmentStep {
    if let Some(open) = attempt.filter(|attempt| attempt.is_open()) {
        return if !is_wanted {
            RedoArchiverAssignmentStep::Over(String::from("the log is not archived any more"))
        } else if alive.contains(&open.node) {
            RedoArchiverAssignmentStep::Wait
        } else {
            RedoArchiverAssignmentStep::Over(format!("node {} does not answer", open.node))
        };
    }
    let is_early = attempt.is_some_and(|last| {
        let pause_ms = ARCHIVER_PAUSE_MS * u64::from(last.number.min(ARCHIVER_PAUSES_MAX));
        alive.contains(&last.node) && now.millis_since(last.since) < pause_ms
    });
    let number = attempt.map_or(0, |last| last.number);
    let able: Vec<&NodeId> = nodes.iter().filter(|node| alive.contains(node)).collect();
    // Rotate through the nodes: the cause of a failure may be local to one.
    match (number as usize).checked_rem(able.len()) {
        Some(turn) if is_wanted && !is_early => RedoArchiverAssignmentStep::Begin {
            node: able[turn].clone(),
            number: number.saturating_add(1),
        },
        _ => RedoArchiverAssignmentStep::Wait,
    }
}

/// The PITR base backups of the cluster with this resource id, among these snapshots.
#[must_use]
pub fn bases_of<'a>(
    snapshots: impl Iterator<Item = (&'a str, &'a ClusterSnapshot)>,
    resource_id: &str,
) -> Vec<BaseBackup<Lsn>> {
    let base = |(id, snapshot): (&str, &ClusterSnapshot)| {
        let is_own = snapshot.automated && snapshot.cluster_resource_id == resource_id;
        let image = snapshot.image.as_ref()?;
        (is_own && snapshot.status == SnapshotStatus::Available).then_some(BaseBackup {
            id: id.to_owned(),
            place: image.lsn?,
            at: image.complete_at?,
        })
    };
    snapshots.filter_map(base).collect()
}

/// Whether a serverless cluster is paused, and all of its log is archived. Its archiver then has nothing to report.
#[must_use]
pub fn is_archived_asleep(cluster: &Cluster, log: &ClusterContinuousBackup) -> bool {
    cluster
        .asleep_since()
        .zip(log.open_chain())
        .is_some_and(|(since, chain)| chain.until > since)
}

/// The gapless stretches (chains) of a cluster's archived log. For a paused cluster, the chain that is still open extends to `now`.
#[must_use]
pub fn chains_at(
    cluster: &Cluster,
    log: &ClusterContinuousBackup,
    now: UnixMillis,
) -> Vec<VolumeLogChain> {
    let mut chains = log.chains.clone();
    if is_archived_asleep(cluster, log) {
        assert!(record_idle_until(&mut chains, now), "its chain is open");
    }
    chains
}

/// The time ranges within which a cluster can be restored to any point, oldest first. `snapshots` may include those of other
/// clusters.
#[must_use]
pub fn restorable_to(
    cluster: &Cluster,
    log: Option<&ClusterContinuousBackup>,
    snapshots: &[StoredRecord<ClusterSnapshot>],
    now: UnixMillis,
) -> Vec<RestorableRange> {
    let snapshots = snapshots.iter().map(|s| (s.id.as_str(), &s.record));
    let chains = log
        .map(|log| chains_at(cluster, log, now))
        .unwrap_or_default();
    let bases = bases_of(snapshots, &cluster.resource_id);
    restorable(&chains, &bases, cluster.settings.backup_retention_days, now)
}

#[cfg(test)]
mod tests;
