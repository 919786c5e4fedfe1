//! Fetches a snapshot from the archive into a folder that a server can start on.

use std::fs;

use tokio::task::spawn_blocking;

use quorate_archive::{Archive, ObjectName};
use quorate_engines::{EngineError, MemberPaths, data_tarball};
use quorate_rds::model::{InstanceRestoreSource, Snapshot, SnapshotObject};
use quorate_rds::snapshot_pack_storage;

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;
use crate::snapshot_attempt::PACKED;

impl LocalMember {
    /// Fills a restored DB instance's data folder: fetches its snapshot, and replays archived log if the restore has any.
    pub(crate) async fn restore_data_folder(
        &self,
        assignment: &MemberAssignment,
        restore: &InstanceRestoreSource,
    ) -> Result<(), ReconcileError> {
        let place = self.fetch(assignment, restore).await?;
        let engine = assignment.engine();
        if let Some(log) = &restore.log {
            engine.replay(self, assignment, &place, log, None).await?;
        } else if self.restores_replica(assignment)? {
            engine.drop_unapplied(self, assignment, &place).await?;
        }
        Ok(self.paths.take_image(&self.replaced_at_creation())?)
    }

    /// Whether the instance is being restored from a read replica's backup.
    pub(crate) fn restores_replica(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        let Some(restore) = &assignment.instance().restore else {
            return Ok(false);
        };
        let base = self
            .host
            .catalog
            .view()
            .read::<Snapshot>(&restore.snapshot)?;
        Ok(base.is_some_and(|base| base.record.is_of_replica))
    }

    /// Fetches a snapshot into a staging folder beside the member's data, and returns that folder.
    pub(crate) async fn fetch(
        &self,
        assignment: &MemberAssignment,
        restore: &InstanceRestoreSource,
    ) -> Result<MemberPaths, ReconcileError> {
        self.make_space_for_copy()?;
        let place = self.paths.prepare_image(&self.host.account)?;
        let prepare = async {
            self.prepare_place(&place)?;
            assignment
                .engine()
                .prepare_copy(self, assignment, &place)
                .await
        };
        self.host.fetch_snapshot(restore, &place, prepare).await?;
        Ok(place)
    }
}

impl NodeAgentContext {
    /// Restores a snapshot's files into an empty data folder. `prepare` runs if the snapshot still needs the backup tool's prepare
    /// phase.
    ///
    /// # Errors
    /// If the archive cannot be read, or the folder cannot be written.
    pub async fn fetch_snapshot(
        &self,
        restore: &InstanceRestoreSource,
        place: &MemberPaths,
        prepare: impl Future<Output = Result<(), ReconcileError>>,
    ) -> Result<(), ReconcileError> {
        let failed = |e| match e {
            SnapshotError::Engine(e) => ReconcileError::Engine(e),
            other => ReconcileError::Configuration(format!(
                "snapshot {} was not restored: {other}",
                restore.snapshot
            )),
        };
        if self.unpack(&restore.object, place).await.map_err(failed)? {
            prepare.await?;
            self.chown_and_sync(place).await.map_err(failed)?;
        }
        Ok(())
    }

    pub(crate) fn archive(&self) -> Result<Archive, SnapshotError> {
        self.archive
            .clone()
            .ok_or_else(|| SnapshotError::NoArchive(self.config.node.to_string()))
    }

    /// Unpacks a snapshot. Returns true if the data still needs the backup tool's prepare phase.
    async fn unpack(
        &self,
        object: &SnapshotObject,
        place: &MemberPaths,
    ) -> Result<bool, SnapshotError> {
        let archive = self.archive()?;
        let data = place.data();
        let account = self.account.clone();
        if object.is_manifest() {
            account.make_private_dir(&data)?;
            let is_unprepared = snapshot_pack_storage::unpack(&archive, object, &data).await?;
            self.chown_and_sync(place).await?;
            return Ok(is_unprepared);
        }
        let (name, file): (ObjectName, _) = (object.name.parse()?, place.root().join(PACKED));
        archive.fetch_file(&name, &file, None).await?;
        let packed = file.clone();
        spawn_blocking(move || data_tarball::unpack(&packed, &data, &account)).await??;
        fs::remove_file(&file).map_err(EngineError::io("remove the unpacked files"))?;
        Ok(false)
    }

    /// Makes the engines' OS user the owner of the data, and fsyncs it.
    async fn chown_and_sync(&self, place: &MemberPaths) -> Result<(), SnapshotError> {
        let data = place.data();
        let account = self.account.clone();
        Ok(spawn_blocking(move || data_tarball::chown_and_sync(&data, &account)).await??)
    }
}
