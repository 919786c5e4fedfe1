//! Garbage collection of the archive: removes objects that no cluster snapshot or backup refers to. It is slow, so it runs beside
//! the controller.
//!
//! Each piece of work starts from the records and is idempotent: object names are never reused.

use std::sync::Arc;
use std::time::Duration;

use quorate_archive::Archive;
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, CatalogReplica, StoredRecord, Txn, key_of};
use quorate_rds::clusters::model::{ClusterContinuousBackup, ClusterSnapshot};
use quorate_rds::controller::{SnapshotCleanupError, remove_old_log};
use quorate_rds::events::{RegionAccount, snapshot_event};
use quorate_rds::model::{EventCategory, SnapshotStatus};

const POLL_EVERY: Duration = Duration::from_secs(5);

/// Removes the cluster snapshots that are marked for deletion, whenever this node leads the catalog. Runs until the future is
/// dropped.
pub async fn run_snapshot_upkeep(
    replica: Arc<CatalogReplica>,
    archive: Option<Archive>,
    owner: RegionAccount,
) {
    let mut wakeup = replica.catalog().view().watch(&[
        key_of::<ClusterSnapshot>(""),
        key_of::<ClusterContinuousBackup>(""),
    ]);
    loop {
        wakeup.mark_unchanged();
        let all_done = match poll(&replica, archive.as_ref(), &owner).await {
            Ok(all_done) => all_done,
            Err(e) => {
                tracing::debug!(error = %e, "the maintenance of cluster snapshots failed");
                false
            }
        };
        tokio::select! {
            _ = wakeup.changed(), if all_done => {}
            () = tokio::time::sleep(POLL_EVERY) => {}
        }
    }
}

/// Runs one pass of the archive's garbage collection for Aurora clusters. Returns true if nothing is left to remove.
async fn poll(
    replica: &Arc<CatalogReplica>,
    archive: Option<&Archive>,
    owner: &RegionAccount,
) -> Result<bool, CatalogError> {
    let Ok(sessions) = replica.sessions() else {
        return Ok(true);
    };
    let view = replica.catalog().view().clone();
    if view
        .find(|it: &ClusterSnapshot| it.status == SnapshotStatus::Deleting)?
        .is_none()
        && view
            .find(|it: &ClusterContinuousBackup| !it.going.is_empty())?
            .is_none()
    {
        return Ok(true);
    }
    let mut all_done = true;
    let snapshots: Vec<StoredRecord<ClusterSnapshot>> = replica.catalog().list().await?;
    let going = snapshots
        .iter()
        .filter(|snapshot| snapshot.record.status == SnapshotStatus::Deleting);
    for snapshot in going {
        match remove(replica, archive, owner, sessions.term, snapshot).await {
            Ok(()) => tracing::info!(snapshot = %snapshot.id, "a cluster snapshot is removed"),
            Err(e) => {
                tracing::warn!(snapshot = %snapshot.id, error = %e, "a cluster snapshot could not be removed");
                all_done = false;
            }
        }
    }
    let backups: Vec<StoredRecord<ClusterContinuousBackup>> = replica.catalog().list().await?;
    for backup in backups {
        let id = backup.id.clone();
        if let Err(e) = remove_old_log(replica, archive, sessions.term, backup).await {
            tracing::warn!(backup = %id, error = %e, "old log could not be removed");
            all_done = false;
        }
    }
    Ok(all_done)
}

/// Removes a snapshot's archive objects, unless another snapshot shares them, and then its record.
async fn remove(
    replica: &Arc<CatalogReplica>,
    archive: Option<&Archive>,
    owner: &RegionAccount,
    term: u64,
    snapshot: &StoredRecord<ClusterSnapshot>,
) -> Result<(), SnapshotCleanupError> {
    // List the snapshots afresh: one that shared archive folders with this snapshot may just have been removed.
    let all: Vec<StoredRecord<ClusterSnapshot>> = replica.catalog().list().await?;
    for folder in unshared_folders(snapshot, &all) {
        let archive = archive.ok_or(SnapshotCleanupError::NoArchive)?;
        archive.remove_below(&folder.parse()?).await?;
    }
    let (id, event) = snapshot_event(
        UnixMillis::now(),
        owner,
        &snapshot.id,
        &format!("{} cluster snapshot deleted", snapshot.record.word()),
        EventCategory::Deletion,
    );
    let txn = Txn::new().remove(snapshot).put(&id, &event);
    replica.commit_in_term(term, txn).await?;
    Ok(())
}

/// The archive folders that only this snapshot uses. A snapshot that was never started has none.
fn unshared_folders(
    snapshot: &StoredRecord<ClusterSnapshot>,
    all: &[StoredRecord<ClusterSnapshot>],
) -> Vec<String> {
    let record = &snapshot.record;
    let folder = match &record.image {
        Some(image) => image.folder.clone(),
        None if record.attempt.is_none() => return Vec::new(),
        None => record.folder(),
    };
    let has = |other: &StoredRecord<ClusterSnapshot>| {
        let image = other.record.image.as_ref();
        other.id != snapshot.id && image.is_some_and(|image| image.folder == folder)
    };
    if all.iter().any(has) {
        return Vec::new();
    }
    vec![folder]
}
