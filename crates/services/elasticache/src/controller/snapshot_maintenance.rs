//! Reconciles the archive with the snapshots' records: copies, removes and expires them. It is slow, so it runs beside the
//! controller.
//!
//! Each task starts from the record and is idempotent: object names are never reused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, CatalogReplica, StoredRecord, Txn, key_of};

use crate::decide::automated_snapshots::{
    SnapshotMaintenanceAction, decide_upkeep, is_last_backup,
};
use crate::events::add_snapshot_event;
use crate::model::{Cache, Snapshot, SnapshotStatus};

const POLL_EVERY: Duration = Duration::from_secs(5);
/// The most attempts at copying a snapshot.
const COPIES_MAX: u32 = 5;

/// Why copying, exporting or removing a snapshot failed.
#[derive(Debug, thiserror::Error)]
enum SnapshotMaintenanceError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error("no archive is configured on the node that leads the catalog")]
    NoArchive,
    #[error("the source snapshot `{0}` no longer exists")]
    NoSource(String),
}

/// Copies, exports, expires and deletes cache snapshots whenever this node is the catalog's Raft leader, until the future is
/// dropped.
pub async fn run_snapshot_upkeep(replica: Arc<CatalogReplica>, archive: Option<Archive>) {
    let mut maintenance = SnapshotMaintainer {
        replica,
        archive,
        failures: BTreeMap::new(),
    };
    let mut wakeup = maintenance
        .replica
        .catalog()
        .view()
        .watch(&[key_of::<Snapshot>(""), key_of::<Cache>("")]);
    loop {
        wakeup.mark_unchanged();
        if let Err(e) = maintenance.poll().await {
            tracing::debug!(error = %e, "the maintenance of snapshots failed");
        }
        tokio::select! {
            _ = wakeup.changed(), if maintenance.failures.is_empty() => {}
            () = tokio::time::sleep(POLL_EVERY) => {}
        }
    }
}

struct SnapshotMaintainer {
    replica: Arc<CatalogReplica>,
    archive: Option<Archive>,
    /// The number of failed background tasks of each snapshot, since this node became the catalog's leader.
    failures: BTreeMap<String, u32>,
}

impl SnapshotMaintainer {
    async fn poll(&mut self) -> Result<(), CatalogError> {
        let Ok(sessions) = self.replica.sessions() else {
            self.failures.clear();
            return Ok(());
        };
        let catalog = self.replica.catalog();
        // List snapshots before caches. Each listed snapshot that is still to be taken then has its request in a listed cache, and
        // does not look abandoned.
        let snapshots: Vec<StoredRecord<Snapshot>> = catalog.view().list()?;
        let caches: Vec<StoredRecord<Cache>> = catalog.view().list()?;
        let in_use = names_in_use(&snapshots, &caches);
        self.failures
            .retain(|id, _| snapshots.iter().any(|snapshot| snapshot.id == *id));
        for snapshot in &snapshots {
            let record = &snapshot.record;
            let own = caches
                .iter()
                .find(|c| c.record.resource_id == record.resource_id);
            let own = own.map(|cache| &cache.record);
            let all = snapshots.iter().map(|other| &other.record);
            let is_needed = in_use.contains(snapshot.id.as_str())
                || (own.is_some() && is_last_backup(record, all));
            let upkeep = decide_upkeep(&snapshot.id, record, own, is_needed, UnixMillis::now());
            if upkeep == SnapshotMaintenanceAction::Keep {
                continue;
            }
            match self.carry_out(sessions.term, snapshot, upkeep).await {
                Ok(()) => {
                    tracing::info!(snapshot = %snapshot.id, ?upkeep, "done");
                    self.failures.remove(&snapshot.id);
                }
                // A concurrent write won; the next poll sees it.
                Err(SnapshotMaintenanceError::Catalog(CatalogError::Conflict { .. })) => {}
                Err(e) => {
                    self.note_failure(sessions.term, snapshot, upkeep, &e)
                        .await?
                }
            }
        }
        Ok(())
    }

    async fn carry_out(
        &self,
        term: u64,
        snapshot: &StoredRecord<Snapshot>,
        upkeep: SnapshotMaintenanceAction,
    ) -> Result<(), SnapshotMaintenanceError> {
        let mut next = snapshot.record.clone();
        let txn = match upkeep {
            SnapshotMaintenanceAction::Keep => return Ok(()),
            SnapshotMaintenanceAction::Copy => {
                self.copy(snapshot, &mut next).await?;
                next.status = SnapshotStatus::Available;
                Txn::new().replace(snapshot, &next)
            }
            SnapshotMaintenanceAction::Export => {
                let message = self.export(snapshot).await;
                next.export_to = None;
                add_snapshot_event(
                    Txn::new().replace(snapshot, &next),
                    UnixMillis::now(),
                    &next,
                    &message,
                )
            }
            SnapshotMaintenanceAction::Remove => {
                self.remove(snapshot).await?;
                Txn::new().remove(snapshot)
            }
            SnapshotMaintenanceAction::Expire => {
                next.status = SnapshotStatus::Deleting;
                Txn::new().replace(snapshot, &next)
            }
            SnapshotMaintenanceAction::Abandon => {
                next.status = SnapshotStatus::Failed;
                next.takers.clear();
                Txn::new().replace(snapshot, &next)
            }
        };
        self.replica.commit_in_term(term, txn).await?;
        Ok(())
    }

    fn archive(&self) -> Result<&Archive, SnapshotMaintenanceError> {
        self.archive
            .as_ref()
            .ok_or(SnapshotMaintenanceError::NoArchive)
    }

    async fn copy(
        &self,
        snapshot: &StoredRecord<Snapshot>,
        next: &mut Snapshot,
    ) -> Result<(), SnapshotMaintenanceError> {
        let archive = self.archive()?;
        let name = snapshot.record.copied_from.clone().unwrap_or_default();
        let source = self.replica.catalog().read::<Snapshot>(&name).await?;
        let source = source.ok_or(SnapshotMaintenanceError::NoSource(name))?;
        next.shards.clear();
        for (shard, slots, object, bytes) in &source.record.shards {
            let copy = next.object(&snapshot.id, *shard, 1);
            match archive.copy(&object.parse()?, &copy.parse()?).await {
                Ok(_) | Err(ArchiveError::AlreadyThere { .. }) => {}
                Err(e) => return Err(e.into()),
            }
            next.shards.push((*shard, slots.clone(), copy, *bytes));
        }
        Ok(())
    }

    /// Exports a snapshot, and returns the event message. A failure is final: most are a missing bucket or missing permissions.
    async fn export(&self, snapshot: &StoredRecord<Snapshot>) -> String {
        let name = &snapshot.id;
        let bucket = snapshot.record.export_to.as_deref().unwrap_or_default();
        let exporting = async {
            for (shard, _, object, _) in &snapshot.record.shards {
                let key = format!("{name}-{:04}.rdb", shard.0);
                self.archive()?
                    .export(&object.parse()?, bucket, &key)
                    .await?;
            }
            Ok::<(), SnapshotMaintenanceError>(())
        };
        match exporting.await {
            Ok(()) => format!("Snapshot '{name}' was exported to the bucket {bucket}"),
            Err(error) => {
                format!("The export of snapshot '{name}' to the bucket {bucket} failed: {error}")
            }
        }
    }

    /// Deletes a snapshot's archive objects, including leftovers of failed attempts.
    async fn remove(
        &self,
        snapshot: &StoredRecord<Snapshot>,
    ) -> Result<(), SnapshotMaintenanceError> {
        let record = &snapshot.record;
        if record.shards.is_empty() && self.archive.is_none() {
            return Ok(());
        }
        let archive = self.archive()?;
        let folder: ObjectName = record.folder(&snapshot.id).parse()?;
        let mut objects = archive.list(Some(&folder)).await?;
        for (_, _, object, _) in &record.shards {
            objects.push(object.parse()?);
        }
        for object in objects {
            archive.remove(&object).await?;
        }
        Ok(())
    }

    /// Counts a failed snapshot task. A copy has a retry limit; a removal is retried until it frees the space.
    async fn note_failure(
        &mut self,
        term: u64,
        snapshot: &StoredRecord<Snapshot>,
        upkeep: SnapshotMaintenanceAction,
        error: &SnapshotMaintenanceError,
    ) -> Result<(), CatalogError> {
        tracing::warn!(snapshot = %snapshot.id, ?upkeep, error = %error, "a snapshot could not be processed");
        let failures = self.failures.entry(snapshot.id.clone()).or_default();
        *failures += 1;
        if upkeep != SnapshotMaintenanceAction::Copy || *failures < COPIES_MAX {
            return Ok(());
        }
        let mut next = snapshot.record.clone();
        next.status = SnapshotStatus::Failed;
        let message = format!("The copy to snapshot '{}' failed: {error}", snapshot.id);
        let txn = Txn::new().replace(snapshot, &next);
        let txn = add_snapshot_event(txn, UnixMillis::now(), &next, &message);
        match self.replica.commit_in_term(term, txn).await {
            Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
            Err(e) => Err(e),
        }
    }
}

/// Snapshots that a copy or a new cache is being made from.
fn names_in_use<'a>(
    snapshots: &'a [StoredRecord<Snapshot>],
    caches: &'a [StoredRecord<Cache>],
) -> BTreeSet<&'a str> {
    let copies = snapshots
        .iter()
        .filter(|s| s.record.status == SnapshotStatus::Copying);
    let sources = copies.filter_map(|s| s.record.copied_from.as_deref());
    let restoring = caches
        .iter()
        .filter_map(|c| c.record.restore_from.as_deref());
    sources.chain(restoring).collect()
}
