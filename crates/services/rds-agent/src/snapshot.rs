//! Snapshots of an instance: the agent of its primary copies the data, and brings it to the archive.
//!
//! Engines are copied while they work. A MySQL or MariaDB is paused where that is brief, or where no online method exists.

use tokio::task::JoinHandle;

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_backup::{LogChain, LogPieceError, open_chain};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, HeavyWorkKind, NodeRecord, StoredRecord, Txn, retry};
use quorate_engines::EngineError;
use quorate_integrity::PageDamageKind;
use quorate_rds::events::{instance_snapshot_event, with_backup_event};
use quorate_rds::model::{
    EventCategory, HostEngineList, InstanceContinuousBackup, Snapshot, SnapshotObject,
    SnapshotStatus, resource_id,
};
use quorate_rds::snapshot_pack_storage::SnapshotPackStorageError;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::scrub::is_intact;
use crate::snapshot_attempt::{
    SnapshotAttemptInputs, SnapshotObjectLayout, SnapshotUploadContext, UploadedSnapshot,
};

/// The number of failed attempts after which a DB snapshot counts as failed.
const FAILURES_MAX: u32 = 3;

/// Why a snapshot was not taken, or not restored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Catalog(CatalogError),
    #[error(transparent)]
    Packs(#[from] SnapshotPackStorageError),
    #[error(transparent)]
    Piece(#[from] LogPieceError),
    #[error("{0} does not contain the expected log")]
    Misplaced(ObjectName),
    #[error("no archive is configured on node {0}")]
    NoArchive(String),
    #[error("the copy is damaged: {0}")]
    Damaged(String),
    #[error("the attempt ended: {0}")]
    Ended(#[from] tokio::task::JoinError),
}

impl SnapshotError {
    /// Whether the engine's tool, or our own check, has met a bad page.
    fn names_damage(&self) -> bool {
        matches!(self, SnapshotError::Damaged(_))
            || (matches!(self, SnapshotError::Engine(_)) && super::scrub::points_to_damage(self))
    }
}

/// The task that takes a snapshot. It is cancelled when dropped.
pub(crate) struct SnapshotTask {
    id: String,
    resource_id: String,
    task: JoinHandle<Result<UploadedSnapshot, SnapshotError>>,
}

impl Drop for SnapshotTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LocalMember {
    /// Records the outcome of the snapshot that was being taken, and starts the oldest pending snapshot.
    pub(crate) async fn keep_snapshots(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        if let Some(mut taking) = self.taking.take() {
            if !taking.task.is_finished() {
                self.taking = Some(taking);
                return Ok(());
            }
            let taken = (&mut taking.task).await.unwrap_or_else(|e| Err(e.into()));
            self.paths.discard_image()?;
            if taken.as_ref().is_err_and(SnapshotError::names_damage) {
                self.scrub_all_copies(assignment)?;
            }
            let wait = taken.as_ref().ok().and_then(|taken| taken.wait);
            let object = taken.map(|taken| taken.object);
            self.note_taken(&taking.id, &taking.resource_id, object)
                .await?;
            if let Some(wait) = wait {
                assignment
                    .emit_event(&self.host, &wait.to_string(), EventCategory::Backup)
                    .await?;
            }
        }
        let waiting = self
            .host
            .catalog
            .view()
            .lookup(&self.resource_id, |record: &Snapshot| {
                record.status == SnapshotStatus::Creating && record.copied_from.is_none()
            })?;
        let next = waiting
            .into_iter()
            .min_by_key(|snapshot| snapshot.record.created_at);
        // A snapshot that seeds a follower does not queue: it runs under that follower's permit for heavy work.
        let work = next
            .as_ref()
            .filter(|next| next.record.replica.is_none())
            .map(|_| HeavyWorkKind::Snapshot);
        let is_admitted = self.host.turns.admits(&mut self.snapshot_turn, work);
        let Some(next) = next.filter(|_| is_admitted) else {
            return Ok(());
        };
        let resource_id = next.record.resource_id.clone();
        match self.begin_taking(assignment, &next).await {
            Ok(task) => {
                tracing::info!(instance = %assignment.id(), snapshot = %next.id, "a snapshot is taken");
                let id = next.id;
                self.taking = Some(SnapshotTask {
                    id,
                    resource_id,
                    task,
                });
                Ok(())
            }
            Err(e) => self.note_taken(&next.id, &resource_id, Err(e)).await,
        }
    }

    async fn begin_taking(
        &self,
        assignment: &MemberAssignment,
        stored: &StoredRecord<Snapshot>,
    ) -> Result<JoinHandle<Result<UploadedSnapshot, SnapshotError>>, SnapshotError> {
        let (snapshot, is_last) = (
            &stored.record,
            assignment.instance().final_snapshot.as_ref() == Some(&stored.id),
        );
        let archive = self.archive()?;
        let in_packs = self.all_nodes_read_format(|host| host.reads_packs)?;
        let server = self.engine.as_ref().map(|engine| engine.server.clone());
        let server = server.ok_or_else(not_running)?;
        let streams = in_packs && server.streams_snapshot(self, snapshot)?;
        let image = match streams {
            true => self.paths.prepare_streamed_image(&self.host.account)?,
            false => {
                self.make_space_for_copy()?;
                self.paths.prepare_image(&self.host.account)?
            }
        };
        // Read the continuous backup's log position before the copy begins: earlier log is not needed.
        let backup = self.host.catalog.view().read(&self.resource_id);
        let backup: Option<StoredRecord<InstanceContinuousBackup>> =
            backup.map_err(SnapshotError::Catalog)?;
        let backup = backup.map(|backup| backup.record).unwrap_or_default();
        let backup = backup.since_upgrade(assignment.instance().topology.upgraded);
        let log_from = open_chain(&backup.chains).map(LogChain::end);
        let wanted = SnapshotAttemptInputs {
            snapshot,
            place: &image,
            streams,
            is_last,
            archived: backup.end.as_ref(),
        };
        let source = server.snapshot_source(self, assignment, wanted).await?;
        // Share no data with snapshots from before a failed trial restore, or from before damage was found.
        let is_suspect = backup.trial.is_some_and(|trial| trial.failure.is_some());
        let suspect_since = backup.suspect.map(|suspect| suspect.since);
        let earlier = self
            .newest_in_packs()?
            .filter(|earlier| !is_suspect && earlier.complete_at >= suspect_since);
        let attempt = SnapshotUploadContext {
            place: image,
            archive,
            stem: format!("{}/{}", snapshot.folder(), resource_id("data")),
            format: if in_packs {
                SnapshotObjectLayout::Packs { earlier }
            } else {
                SnapshotObjectLayout::OneObject
            },
            verifies_shared: !snapshot.automated,
            log_from,
        };
        let done = self.grown.clone();
        let own = LocalMember::new(self.host.clone(), &self.resource_id, self.paths.clone());
        Ok(tokio::spawn(async move {
            let taken = async {
                own.let_scrub_mend().await;
                own.refuse_damage(is_last).await?;
                source.take(&attempt).await
            };
            let taken = taken.await;
            done.notify_one();
            taken
        }))
    }

    /// Fails if this copy has lost something that no checksum shows. Before the last snapshot, all of it is compared with the standby.
    async fn refuse_damage(&self, is_last: bool) -> Result<(), SnapshotError> {
        if let Some(bad) = self
            .known_damage()
            .await
            .map_err(not_set_up)?
            .filter(|bad| bad.fault != PageDamageKind::Unopenable)
        {
            return Err(SnapshotError::Damaged(bad.to_string()));
        }
        if is_last
            && !is_intact(&self.host, &self.resource_id)
                .await
                .map_err(not_set_up)?
        {
            return Err(SnapshotError::Damaged(String::from("see `quorate scrub`")));
        }
        Ok(())
    }

    /// Whether every node of the region has reported that it reads a snapshot format. An older node would remove data files
    /// (packs) that snapshots share.
    pub(crate) fn all_nodes_read_format(
        &self,
        reads: impl Fn(&HostEngineList) -> bool,
    ) -> Result<bool, SnapshotError> {
        let view = self.host.catalog.view();
        let hosts = view
            .list::<HostEngineList>()
            .map_err(SnapshotError::Catalog)?;
        let nodes = view.list::<NodeRecord>().map_err(SnapshotError::Catalog)?;
        let has_reported = |node: &StoredRecord<NodeRecord>| {
            hosts
                .iter()
                .any(|host| host.id == node.id && reads(&host.record))
        };
        Ok(nodes.iter().all(has_reported))
    }

    /// The instance's newest snapshot whose data files (packs) the next snapshot may share. No snapshot is removed while the next
    /// one is `creating`.
    fn newest_in_packs(&self) -> Result<Option<SnapshotObject>, SnapshotError> {
        let all = self.host.catalog.view().list::<Snapshot>();
        let all = all
            .map_err(SnapshotError::Catalog)?
            .into_iter()
            .map(|stored| stored.record);
        let own = all.filter(|s| {
            s.instance_resource_id == self.resource_id && s.status == SnapshotStatus::Available
        });
        let objects =
            own.filter_map(|snapshot| snapshot.object.filter(SnapshotObject::is_manifest));
        Ok(objects.max_by_key(|object| object.complete_at))
    }

    pub(crate) fn archive(&self) -> Result<Archive, SnapshotError> {
        self.host.archive()
    }

    async fn note_taken(
        &self,
        id: &str,
        resource_id: &str,
        taken: Result<SnapshotObject, SnapshotError>,
    ) -> Result<(), ReconcileError> {
        let why = taken.as_ref().err().map(ToString::to_string);
        if let Some(why) = &why {
            tracing::warn!(snapshot = id, why, "a snapshot was not taken");
        }
        let object = taken.ok();
        let written = retry(|| async {
            let stored = self.host.catalog.read::<Snapshot>(id).await?;
            let is_open = |s: &StoredRecord<Snapshot>| {
                s.record.resource_id == resource_id && s.record.status == SnapshotStatus::Creating
            };
            let Some(stored) = stored.filter(is_open) else {
                return Ok(());
            };
            let mut snapshot = stored.record.clone();
            let word = snapshot.event_prefix();
            snapshot.object.clone_from(&object);
            let reported = if let Some(why) = &why {
                snapshot.failures += 1;
                let is_over = snapshot.failures >= FAILURES_MAX;
                is_over.then(|| {
                    snapshot.status = SnapshotStatus::Failed;
                    (
                        format!("{word} snapshot failed: {why}"),
                        EventCategory::Failure,
                    )
                })
            } else {
                snapshot.status = SnapshotStatus::Available;
                Some((format!("{word} snapshot created"), EventCategory::Creation))
            };
            let mut txn = Txn::new().replace(&stored, &snapshot);
            if let Some((message, category)) = reported.filter(|_| snapshot.replica.is_none()) {
                let owner = &self.host.config.owner;
                let now = UnixMillis::now();
                let (event_id, event) = instance_snapshot_event(now, owner, id, &message, category);
                txn = txn.put(&event_id, &event);
                if why.is_none() {
                    txn = with_backup_event(txn, now, owner, &snapshot);
                }
            }
            self.host.catalog.commit(txn).await.map(|_| ())
        });
        Ok(written.await?)
    }
}

pub(crate) fn is_last_attempt(snapshot: &Snapshot) -> bool {
    snapshot.failures + 1 >= FAILURES_MAX
}

pub(crate) fn not_set_up(error: ReconcileError) -> EngineError {
    EngineError::io("prepare the copy")(std::io::Error::other(error))
}

fn not_running() -> EngineError {
    EngineError::NotRunning {
        detail: String::from("it ended before its snapshot was taken"),
    }
}
