//! Removes the snapshots of instances that are marked for deletion: their archive objects, then their records. It is slow, so it
//! runs beside the controller, and it is idempotent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, CatalogReplica, Record, StoredRecord, Txn, key_of};

use crate::clusters::model::ClusterContinuousBackup;
use crate::events::{RegionAccount, instance_snapshot_event};
use crate::model::{
    EventCategory, InstanceContinuousBackup, Snapshot, SnapshotObject, SnapshotStatus,
};
use crate::snapshot_pack_storage::{self, SnapshotPackStorageError};

const POLL_EVERY: Duration = Duration::from_secs(5);

/// Why a snapshot was not removed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotCleanupError {
    /// An archive operation failed.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// A snapshot's manifest could not be read.
    #[error(transparent)]
    Packs(#[from] SnapshotPackStorageError),
    /// A catalog operation failed.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// This node has no archive to remove the snapshot from.
    #[error("no archive can be used on the node that leads the catalog")]
    NoArchive,
}

/// Removes the instance snapshots that are marked for deletion, whenever this node leads the catalog. Runs until the future is
/// dropped.
pub async fn run_snapshot_upkeep(
    replica: Arc<CatalogReplica>,
    archive: Option<Archive>,
    owner: RegionAccount,
) {
    let mut wakeup = replica.catalog().view().watch(&[
        key_of::<Snapshot>(""),
        key_of::<InstanceContinuousBackup>(""),
    ]);
    loop {
        wakeup.mark_unchanged();
        let polled = poll(&replica, archive.as_ref(), &owner).await;
        if let Err(error) = &polled {
            tracing::warn!(%error, "snapshots of instances could not be removed");
        }
        tokio::select! {
            _ = wakeup.changed(), if polled.is_ok() => {}
            () = tokio::time::sleep(POLL_EVERY) => {}
        }
    }
}

async fn poll(
    replica: &Arc<CatalogReplica>,
    archive: Option<&Archive>,
    owner: &RegionAccount,
) -> Result<(), SnapshotCleanupError> {
    let Ok(sessions) = replica.sessions() else {
        return Ok(());
    };
    let is_going = |s: &StoredRecord<Snapshot>| s.record.status == SnapshotStatus::Deleting;
    let catalog = replica.catalog();
    let view = catalog.view();
    for backup in view.select(|backup: &InstanceContinuousBackup| !backup.going.is_empty())? {
        remove_old_log(replica, archive, sessions.term, backup).await?;
    }
    if !view.table::<Snapshot>()?.iter().any(is_going) {
        return Ok(());
    }
    let mut all: Vec<StoredRecord<Snapshot>> = replica.catalog().list().await?;
    while let Some(at) = all.iter().position(|one| is_removable(&one.record, &all)) {
        let snapshot = all.swap_remove(at);
        let record = &snapshot.record;
        match archive {
            Some(archive) => remove_objects(archive, record, &all).await?,
            None if record.object.is_some() => return Err(SnapshotCleanupError::NoArchive),
            None => {}
        }
        let (id, event) = instance_snapshot_event(
            UnixMillis::now(),
            owner,
            &snapshot.id,
            if record.automated {
                "Deleted automated snapshot"
            } else {
                "Deleted user snapshot"
            },
            EventCategory::Deletion,
        );
        let mut txn = Txn::new().remove(&snapshot);
        if record.replica.is_none() {
            txn = txn.put(&id, &event);
        }
        replica.commit_in_term(sessions.term, txn).await?;
        tracing::info!(snapshot = %snapshot.id, "a snapshot is removed");
    }
    Ok(())
}

/// A catalog record that describes archived log files.
pub trait LogFolderCleanupRecord: Record + Clone {
    /// The archive folders that are no longer needed, and await deletion.
    fn going(&mut self) -> &mut BTreeSet<String>;
}

impl LogFolderCleanupRecord for InstanceContinuousBackup {
    fn going(&mut self) -> &mut BTreeSet<String> {
        &mut self.going
    }
}

impl LogFolderCleanupRecord for ClusterContinuousBackup {
    fn going(&mut self) -> &mut BTreeSet<String> {
        &mut self.going
    }
}

/// Deletes archived log files that are no longer needed, then their entries in the record.
///
/// # Errors
/// [`SnapshotCleanupError`]; the call can be retried.
pub async fn remove_old_log<R: LogFolderCleanupRecord>(
    replica: &Arc<CatalogReplica>,
    archive: Option<&Archive>,
    term: u64,
    mut backup: StoredRecord<R>,
) -> Result<(), SnapshotCleanupError> {
    let gone = std::mem::take(backup.record.going());
    if gone.is_empty() {
        return Ok(());
    }
    let archive = archive.ok_or(SnapshotCleanupError::NoArchive)?;
    for folder in &gone {
        let folder = folder.parse().map_err(SnapshotCleanupError::Archive)?;
        archive.remove_below(&folder).await?;
    }
    loop {
        let Some(stored) = replica.catalog().read::<R>(&backup.id).await? else {
            return Ok(());
        };
        let mut record = stored.record.clone();
        record.going().retain(|folder| !gone.contains(folder));
        let txn = Txn::new().replace(&stored, &record);
        match replica.commit_in_term(term, txn).await {
            // The log archiver changed the backup's record concurrently. The next cleanup pass retries.
            Err(CatalogError::Conflict { .. }) => {}
            other => return Ok(other.map(|_| ())?),
        }
    }
}

/// Whether a snapshot is marked for deletion and safe to remove. A snapshot in progress may share its data files (packs), and has
/// no manifest yet that would say so.
fn is_removable(snapshot: &Snapshot, all: &[StoredRecord<Snapshot>]) -> bool {
    let is_taken = |other: &StoredRecord<Snapshot>| {
        other.record.status == SnapshotStatus::Creating
            && other.record.instance_resource_id == snapshot.instance_resource_id
    };
    let has_packs = snapshot
        .object
        .as_ref()
        .is_some_and(SnapshotObject::is_manifest);
    snapshot.status == SnapshotStatus::Deleting && !(has_packs && all.iter().any(is_taken))
}

/// Removes a snapshot's archive objects, including leftovers of failed attempts, except those that another snapshot needs.
async fn remove_objects(
    archive: &Archive,
    snapshot: &Snapshot,
    others: &[StoredRecord<Snapshot>],
) -> Result<(), SnapshotCleanupError> {
    let mut needed = BTreeSet::new();
    for other in others.iter().map(|other| &other.record) {
        if other.instance_resource_id == snapshot.instance_resource_id {
            needed.extend(objects_of(archive, other).await?);
        }
    }
    for name in objects_of(archive, snapshot).await? {
        if !needed.contains(&name) {
            archive.remove(&name).await?;
        }
    }
    for name in archive.list(Some(&snapshot.folder().parse()?)).await? {
        if !needed.contains(&name) {
            archive.remove(&name).await?;
        }
    }
    Ok(())
}

/// The objects that a snapshot needs in the archive. Its manifest comes last, so that a removal that is cut short can go on.
async fn objects_of(
    archive: &Archive,
    snapshot: &Snapshot,
) -> Result<Vec<ObjectName>, SnapshotCleanupError> {
    let Some(object) = &snapshot.object else {
        return Ok(Vec::new());
    };
    let manifest = snapshot_pack_storage::read_if_intact(archive, object)
        .await?
        .unwrap_or_default();
    let names = manifest
        .packs()
        .iter()
        .map(|pack| &pack.name)
        .chain([&object.name]);
    Ok(names.map(|name| name.parse()).collect::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_region::TestRegion;

    #[tokio::test]
    async fn packs_stay_while_another_snapshot_of_their_instance_is_taken() {
        let region = TestRegion::with_instances(&["one", "two"]).await;
        let of = async |id: &str, status, name: &str| Snapshot {
            status,
            object: Some(SnapshotObject {
                name: name.to_owned(),
                size_bytes: 1,
                data_bytes: 1,
                log_from: None,
                complete_at: None,
            }),
            ..Snapshot::of(
                id,
                &region.instance(id).await,
                String::from("s"),
                UnixMillis(0),
            )
        };
        let taken = of("one", SnapshotStatus::Creating, "next").await;
        region
            .catalog
            .commit(Txn::new().insert("next", &taken))
            .await
            .unwrap();
        let all = region.catalog.list().await.unwrap();
        for (id, name, goes) in [
            ("one", "a.manifest", false),
            ("one", "a", true),
            ("two", "a.manifest", true),
        ] {
            let going = of(id, SnapshotStatus::Deleting, name).await;
            assert_eq!(is_removable(&going, &all), goes, "{id} {name}");
        }
    }
}
