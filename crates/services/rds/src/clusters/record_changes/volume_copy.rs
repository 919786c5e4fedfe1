//! The record changes that agents make while they copy a volume's pages.

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, Txn, View};

use crate::clusters::model::CrossRegionClusterSource;
use crate::clusters::model::{
    CREDENTIALS_OF_SOURCE, Cluster, ClusterRestore, ClusterSnapshot, SnapshotArchiveLayout,
    VolumeCopyAttempt, VolumeCopyAttemptId,
};
use crate::model::DesiredInstanceState;
use crate::model::SnapshotStatus;

/// Applies `change` to the current attempt to take this snapshot. None if this node does not own the attempt, or nothing changes.
#[must_use]
pub fn snapshot_attempt(
    snapshot: &ClusterSnapshot,
    node: &NodeId,
    change: impl Fn(&VolumeCopyAttempt) -> Option<VolumeCopyAttempt>,
) -> Option<ClusterSnapshot> {
    let attempt = open_attempt(snapshot.attempt.as_ref(), node)?;
    if snapshot.status != SnapshotStatus::Creating {
        return None;
    }
    Some(ClusterSnapshot {
        attempt: Some(change(attempt)?),
        ..snapshot.clone()
    })
}

/// Marks a snapshot as taken. None if this agent's attempt to take it was superseded.
#[must_use]
pub fn snapshot_taken(
    snapshot: &ClusterSnapshot,
    run: VolumeCopyAttemptId,
    image: &SnapshotArchiveLayout,
) -> Option<ClusterSnapshot> {
    let attempt = snapshot.attempt.as_ref()?;
    if snapshot.status != SnapshotStatus::Creating || !attempt.is_of(run) {
        return None;
    }
    Some(ClusterSnapshot {
        status: SnapshotStatus::Available,
        image: Some(image.clone()),
        ..snapshot.clone()
    })
}

/// Applies `change` to the cluster's restore attempt. None if this node does not own the attempt, or nothing changes.
#[must_use]
pub fn restore_attempt(
    cluster: &Cluster,
    node: &NodeId,
    change: impl Fn(&VolumeCopyAttempt) -> Option<VolumeCopyAttempt>,
) -> Option<Cluster> {
    let restore = cluster.restore.as_ref()?;
    let attempt = open_attempt(restore.attempt.as_ref(), node)?;
    if cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let restore = ClusterRestore {
        attempt: Some(change(attempt)?),
        ..restore.clone()
    };
    Some(Cluster {
        restore: Some(restore),
        ..cluster.clone()
    })
}

/// Marks a cluster's volume as restored, so that a writer may open it. None if this agent's attempt was superseded.
#[must_use]
pub fn restored(cluster: &Cluster, run: VolumeCopyAttemptId) -> Option<Cluster> {
    let restore = cluster.restore.as_ref()?;
    let is_own = restore.attempt.as_ref().is_some_and(|a| a.is_of(run));
    if !is_own || cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let credentials = restore
        .holds_files
        .then(|| CREDENTIALS_OF_SOURCE.to_owned());
    Some(Cluster {
        restore: None,
        created: restore.holds_files,
        credentials_applied: credentials,
        // A managed password must be that of its secret, which the backup may be older than.
        inherited_password: (cluster.settings.master_secret.is_none())
            .then(|| cluster.settings.master_verifier.fingerprint()),
        ..cluster.clone()
    })
}

pub(super) fn open_attempt<'a>(
    attempt: Option<&'a VolumeCopyAttempt>,
    node: &NodeId,
) -> Option<&'a VolumeCopyAttempt> {
    attempt.filter(|attempt| attempt.is_open() && attempt.node == *node)
}

/// Records the progress of an attempt to copy a volume. None if this agent no longer owns the attempt, or the percentage has not
/// risen.
#[must_use]
pub fn attempt_progress(
    attempt: &VolumeCopyAttempt,
    run: VolumeCopyAttemptId,
    percent: u8,
) -> Option<VolumeCopyAttempt> {
    (attempt.is_of(run) && attempt.percent < percent).then(|| VolumeCopyAttempt {
        percent,
        ..attempt.clone()
    })
}

/// Marks an attempt to copy a volume as failed. None if this agent no longer owns the attempt.
#[must_use]
pub fn attempt_failed(
    attempt: &VolumeCopyAttempt,
    run: VolumeCopyAttemptId,
    why: &str,
    now: UnixMillis,
) -> Option<VolumeCopyAttempt> {
    attempt
        .is_of(run)
        .then(|| attempt.failed(why.to_owned(), now))
}

/// Adds a write to `txn` that marks a replica cluster's initial snapshot (its seed) for deletion.
pub(crate) fn without_seed(view: &View, txn: Txn, replica: &str) -> Result<Txn, CatalogError> {
    let status = SnapshotStatus::Deleting;
    Ok(
        match view.read::<ClusterSnapshot>(&CrossRegionClusterSource::seed(replica))? {
            Some(seed) if seed.record.status != status => txn.replace(
                &seed,
                &ClusterSnapshot {
                    status,
                    ..seed.record.clone()
                },
            ),
            _ => txn,
        },
    )
}
