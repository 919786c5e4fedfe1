//! The commands that move an Aurora reader's mount to a later LSN of the volume, or promote it. Only PostgreSQL's readers use them.

use std::sync::{Arc, Weak};
use std::time::Instant;

use anyhow::{Context, ensure};
use quorate_aurora::mount_protocol::{MountEvent, ReaderMountControlMessage};
use quorate_postgres::standby_page_sharing;
use quorate_volume::{VolumeReadView, VolumeSegmentLayout, WritableVolume};
use quorate_volume_fs::{
    FileSharingRules, FileSystem, ReaderFileSystem, ReaderWriteRedundancyRule,
};
use tokio::task::spawn_blocking;

use super::process::report;
use super::storage::{MountStorage, VIEW_WITHIN};

pub(super) const SHARING: FileSharingRules = FileSharingRules {
    kind_of,
    version_of: standby_page_sharing::page_version,
    checkpoint_file: standby_page_sharing::CONTROL_FILE,
    checkpoint_bytes: standby_page_sharing::CHECKPOINT_BYTES,
};

fn kind_of(path: &str) -> Option<ReaderWriteRedundancyRule> {
    if standby_page_sharing::has_versions(path) {
        Some(ReaderWriteRedundancyRule::Versioned)
    } else if standby_page_sharing::is_log(path) {
        Some(ReaderWriteRedundancyRule::Log)
    } else {
        standby_page_sharing::is_replayed(path).then_some(ReaderWriteRedundancyRule::Plain)
    }
}

fn check_settled(reader: &FileSystem, volume: &FileSystem) -> anyhow::Result<()> {
    let control = |files: &FileSystem| {
        let file = files
            .find(standby_page_sharing::CONTROL_FILE)
            .context("there is no control file")?;
        anyhow::Ok(files.read(file, 0, usize::MAX)?)
    };
    ensure!(
        standby_page_sharing::is_settled(&control(reader)?, &control(volume)?, |path| volume
            .find(path)
            .is_some()),
        "the volume's last writer has not finished its first checkpoint"
    );
    Ok(())
}

type BlockingReaderMountCommand = fn(&MountStorage, &ReaderFileSystem) -> anyhow::Result<()>;

impl MountStorage {
    /// Executes one command of a reader's mount, and reports its result. A returned error ends the mount.
    pub(super) async fn take_step(
        self: Arc<Self>,
        number: u64,
        step: ReaderMountControlMessage,
    ) -> anyhow::Result<()> {
        let begun = Instant::now();
        let follower = self
            .state()
            .follower
            .clone()
            .context("the mount does not follow the volume")?;
        let blocking = |step: BlockingReaderMountCommand| {
            let storage = self.clone();
            let follower = follower.clone();
            spawn_blocking(move || step(&storage, &follower))
        };
        let done = match &step {
            ReaderMountControlMessage::OpenView(layout) => {
                self.open_view(follower.clone(), layout.clone()).await
            }
            ReaderMountControlMessage::MoveView => blocking(MountStorage::move_view).await?,
            ReaderMountControlMessage::Seal(epoch, layout) => {
                self.open_volume(*epoch, layout.clone()).await?;
                Ok(())
            }
            ReaderMountControlMessage::InheritLog => blocking(MountStorage::inherit_log).await?,
            ReaderMountControlMessage::HandOver => blocking(MountStorage::hand_over).await?,
            ReaderMountControlMessage::Remount => blocking(|storage, _| storage.remount()).await?,
        };
        let is_handed_over = step == ReaderMountControlMessage::HandOver && done.is_ok();
        self.report_status();
        report(&MountEvent::Done(
            number,
            done.map_err(|e| format!("{e:#}")),
        ));
        if is_handed_over {
            tracing::info!(took = ?begun.elapsed(), "the reader's files are the volume's");
            blocking(|_, follower| Ok(follower.drain()?)).await??;
            tracing::info!(took = ?begun.elapsed(), "the volume has all of the reader's pages");
        }
        Ok(())
    }

    async fn open_view(
        &self,
        follower: Arc<ReaderFileSystem>,
        layout: VolumeSegmentLayout,
    ) -> anyhow::Result<()> {
        let stamp = spawn_blocking(move || follower.stamp()).await?;
        let caller = self.caller.clone();
        let own = self.spec.node.clone();
        let view =
            VolumeReadView::open_acknowledged(caller, layout, own, rand::random(), VIEW_WITHIN)
                .await?;
        let view = self.adopt_view(view);
        let files = spawn_blocking(|| FileSystem::open_read_only(view)).await??;
        let mut state = self.state();
        ensure!(
            !self.volume.initialized(),
            "the reader is taking the volume over"
        );
        state.next_view = Some((files, stamp));
        Ok(())
    }

    fn move_view(&self, follower: &ReaderFileSystem) -> anyhow::Result<()> {
        let (view, stamp) = self.state().next_view.take().context("no view is open")?;
        check_settled(follower.files(), &view)?;
        Ok(follower.move_onto(&view, stamp)?)
    }

    fn sealed_volume(&self) -> anyhow::Result<Arc<WritableVolume>> {
        self.state().next_view = None;
        self.volume
            .get()
            .cloned()
            .context("the volume is not sealed")
    }

    fn inherit_log(&self, follower: &ReaderFileSystem) -> anyhow::Result<()> {
        let volume = FileSystem::open_read_only(self.sealed_volume()?)?;
        check_settled(follower.files(), &volume)?;
        for files in [&volume, follower.files()] {
            let slots = files
                .find(standby_page_sharing::SLOTS_FOLDER)
                .context("the folder of slots is missing")?;
            ensure!(
                files.entries(slots)?.is_empty(),
                "replication slots are read only at a start"
            );
        }
        follower.inherit_log(&volume)?;
        self.state().sealed = Some(volume);
        Ok(())
    }

    fn hand_over(&self, follower: &ReaderFileSystem) -> anyhow::Result<()> {
        let volume = self
            .state()
            .sealed
            .take()
            .context("the reader lacks the volume's log")?;
        Ok(follower.hand_over(&volume)?)
    }

    fn remount(&self) -> anyhow::Result<()> {
        self.detach()?;
        self.state().follower = None;
        self.state().overlay = Weak::new();
        self.state().sealed = None;
        self.mount_volume(self.sealed_volume()?, false)
    }
}
