//! Records the extent of a member's files at each checkpoint, and verifies them against it (`docs/design/damage.md`).

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_engines::{EngineError, ScrubOrRebuildRequest, blocking, durable_files};
use quorate_integrity::{
    CheckpointLossCheckDepth, CheckpointRedoAndXid, DataFolderCheckpointBaseline, FirstBadPage,
};
use quorate_postgres::{KnownDroppedFiles, removed_by_wal};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::primary_log_loss_check::read_log;
use crate::reconcile_loop::ReconcileError;
use crate::scrub::ROUTINE_BYTES_PER_S;

const FORMAT: u32 = 1;
/// A transaction removes the files that it has dropped just after its end.
const UNLINK_WAIT: Duration = Duration::from_millis(200);

#[derive(Serialize, Deserialize)]
struct CheckpointFileSizesRecord {
    format: u32,
    extent: DataFolderCheckpointBaseline,
}

impl LocalMember {
    /// A record that is missing or damaged proves nothing.
    async fn checkpoint_extent(&self) -> Option<DataFolderCheckpointBaseline> {
        let bytes = tokio::fs::read(self.paths.checkpoint_extent()).await.ok()?;
        let stored: CheckpointFileSizesRecord = serde_json::from_slice(&bytes).ok()?;
        (stored.format == FORMAT).then_some(stored.extent)
    }

    /// Records the extent at the last checkpoint, unless that is at `recorded`. Returns the checkpoint that is on record.
    pub(super) async fn record_extent(
        &self,
        assignment: &MemberAssignment,
        recorded: Option<u64>,
    ) -> Result<Option<u64>, ReconcileError> {
        let mut settled = None;
        if let Ok(server) = self.host.postgres_server(&self.resource_id) {
            let (redo, has_settled) = server.last_checkpoint().await?;
            settled = redo.filter(|redo| has_settled && Some(redo.0) != recorded);
            if settled.is_none() {
                return Ok(recorded);
            }
            tokio::time::sleep(UNLINK_WAIT).await;
        }
        let control = self.tools(assignment)?.controldata().await?;
        if !settled.map_or(control.shut_down(), |redo| redo == control.redo) {
            return Ok(recorded);
        }
        let checkpoint = CheckpointRedoAndXid {
            redo: control.redo.0,
            oldest_running: control.oldest_running,
        };
        let known = self.checkpoint_extent().await.unwrap_or_default();
        // After a restart, the first record of this checkpoint is the one that knows of files lost since.
        if known.redo != checkpoint.redo {
            let (paths, host) = (self.paths.clone(), self.host.clone());
            let record = move || {
                let extent = known.advanced(&paths.data(), checkpoint)?;
                let text = serde_json::to_vec(&CheckpointFileSizesRecord {
                    format: FORMAT,
                    extent,
                })?;
                durable_files::write_atomically(
                    &paths.checkpoint_extent(),
                    &text,
                    0o600,
                    &host.account,
                )?;
                known.losses(&paths.data(), CheckpointLossCheckDepth::Lengths)
            };
            let shrunk = blocking(record)
                .await
                .map_err(EngineError::io("record the extent of the files"))?;
            if settled.is_some() && !shrunk.is_empty() {
                self.compare_shrunk(assignment, shrunk).await?;
            }
        }
        Ok(Some(checkpoint.redo))
    }

    /// The WAL that would account for these files is gone. Unless the other copy has dropped or truncated them too, they are lost.
    async fn compare_shrunk(
        &self,
        assignment: &MemberAssignment,
        shrunk: Vec<FirstBadPage>,
    ) -> Result<(), ReconcileError> {
        let files = Vec::from_iter(shrunk.into_iter().map(|bad| bad.file));
        if !self
            .compare_pages(assignment, Some(&files), ROUTINE_BYTES_PER_S)
            .await?
            .is_empty()
        {
            self.paths
                .ask_for(ScrubOrRebuildRequest::Scrub, &self.host.account)?;
        }
        Ok(())
    }

    /// The files that lack something which the last checkpoint had made durable.
    pub(super) async fn lost_since_checkpoint(
        &self,
        assignment: &MemberAssignment,
        check: CheckpointLossCheckDepth,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        let Some(extent) = self.checkpoint_extent().await else {
            return Ok(Vec::new());
        };
        let server = self.host.postgres_server(&self.resource_id).ok();
        // A file can have its length and still lack a page, so only checks of lengths build on each other.
        let server = server.filter(|_| check == CheckpointLossCheckDepth::Lengths);
        let (mut known, mut replayed) = (KnownDroppedFiles::default(), None);
        if let Some(server) = &server {
            known = server.removals.lock().await.clone();
            // A server that does not answer yet has its WAL read from the earlier position next time.
            replayed = server.flushed_wal().await.ok().and_then(|it| it.replayed);
        }
        if known.redo != extent.redo {
            known = KnownDroppedFiles {
                redo: extent.redo,
                ..KnownDroppedFiles::default()
            };
        }
        let data = self.paths.data();
        let losses = blocking(move || extent.losses(&data, check));
        let mut lost = losses
            .await
            .map_err(EngineError::io("verify the extent of the files"))?;
        lost.retain(|bad| !known.files.contains(&bad.file));
        if !lost.is_empty() {
            let Some(removed) = self.removed_among(assignment, &known, &lost).await? else {
                return Ok(Vec::new());
            };
            lost.retain(|bad| !removed.contains(&bad.file));
            known.files.extend(removed);
        }
        if let Some(server) = server.filter(|_| lost.is_empty()) {
            known.others_whole_at = replayed.or(known.others_whole_at);
            *server.removals.lock().await = known;
        }
        lost.truncate(quorate_integrity::BAD_PAGES_MAX);
        Ok(lost)
    }

    /// Those of the lost files that the WAL drops or truncates. None if a later checkpoint may have removed that WAL.
    async fn removed_among(
        &self,
        assignment: &MemberAssignment,
        known: &KnownDroppedFiles,
        lost: &[FirstBadPage],
    ) -> Result<Option<BTreeSet<PathBuf>>, ReconcileError> {
        let tools = self.tools(assignment)?;
        let control = tools.controldata().await?;
        if control.redo.0 != known.redo {
            return Ok(None);
        }
        let start = known.others_whole_at.unwrap_or(control.redo);
        let data = self.paths.data();
        let files = Vec::from_iter(lost.iter().map(|bad| bad.file.clone()));
        let removed = read_log(move || removed_by_wal(&data, &control, start, &files)).await?;
        let is_current = tools.controldata().await?.redo.0 == known.redo;
        Ok(is_current.then_some(removed))
    }
}
