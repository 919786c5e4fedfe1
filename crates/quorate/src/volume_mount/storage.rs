//! The storage behind a FUSE mount: the writable volume, or read-only views of it at fixed LSNs.

use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use tokio::sync::SetOnce;
use tokio::task::spawn_blocking;

use quorate_aurora::mount_protocol::{MountEvent, MountMode, MountSpec};
use quorate_region::transport::RpcClient;
use quorate_volume::protocol::{Lsn, VolumeEpoch};
use quorate_volume::{
    PageDevice, PageIoError, VolumeOpenOptions, VolumeReadView, VolumeSegmentLayout, WritableVolume,
};
use quorate_volume_fs::fuse::{MountOptions, MountUser, MountedFileSystem, mount};
use quorate_volume_fs::{
    AttributeChanges, CopyOnWriteOverlay, FileSystem, FsError, Ino, OverlayWriteSequence,
    ReaderFileSystem,
};

use super::process::report;
use super::reader_commands::SHARING;

/// The progress message while a reader opens the volume without a writer.
const SURVEYED: &str = "waiting for three segments of each protection group to report their state";
/// The timeout for opening a read-only view of the volume from its segments.
pub(super) const VIEW_WITHIN: Duration = Duration::from_secs(20);
const RECENT_VIEW_WITHIN: Duration = Duration::from_secs(1);

pub(super) struct MountStorage {
    pub(super) spec: MountSpec,
    pub(super) caller: Arc<RpcClient>,
    pub(super) volume: SetOnce<Arc<WritableVolume>>,
    state: Mutex<MountViewsAndOverlay>,
}

#[derive(Default)]
pub(super) struct MountViewsAndOverlay {
    views: Vec<Weak<VolumeReadView>>,
    pub(super) overlay: Weak<CopyOnWriteOverlay>,
    mounted: Option<MountedFileSystem>,
    pub(super) follower: Option<Arc<ReaderFileSystem>>,
    /// The newer read-only snapshot (view) of the volume that this reader will switch to. Also the stamp of the reader's last local
    /// write before that snapshot was opened.
    pub(super) next_view: Option<(FileSystem, OverlayWriteSequence)>,
    /// The volume's file system, opened for writing during a reader's promotion. It is kept here until the reader's own files have
    /// replaced its contents.
    pub(super) sealed: Option<FileSystem>,
}

impl MountStorage {
    pub(super) fn new(spec: MountSpec, caller: Arc<RpcClient>) -> MountStorage {
        MountStorage {
            spec,
            caller,
            volume: SetOnce::new(),
            state: Mutex::default(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, MountViewsAndOverlay> {
        self.state.lock().expect("no holder panics")
    }

    /// Opens and mounts the volume as the mount's specification says. Returns the LSN of the mounted state.
    pub(super) async fn open(self: &Arc<Self>) -> anyhow::Result<Lsn> {
        let storage = self.clone();
        let layout = self.spec.layout.clone();
        match self.spec.mode.clone() {
            MountMode::Writer { epoch, format } => {
                let volume = self.open_volume(epoch, layout).await?;
                let at = volume.status().vdl;
                spawn_blocking(move || storage.mount_volume(volume, format)).await??;
                Ok(at)
            }
            MountMode::Reader {
                view,
                overlay,
                alone,
                follows,
            } => {
                let caller = self.caller.clone();
                let own = self.spec.node.clone();
                let view = if alone {
                    report(&MountEvent::Opening(SURVEYED.to_owned()));
                    VolumeReadView::open_surviving(caller, layout, own, view, VIEW_WITHIN).await?
                } else if follows {
                    self.open_recent_view(view).await?
                } else {
                    VolumeReadView::open(caller, layout, own, view).await?
                };
                let at = view.at();
                let overlay = Arc::new(CopyOnWriteOverlay::new(self.adopt_view(view), &overlay)?);
                spawn_blocking(move || storage.mount_overlay(overlay, follows)).await??;
                Ok(at)
            }
        }
    }

    /// Opens a read-only view of the volume, preferably at the latest checkpoint. Segments learn of a checkpoint only with the
    /// writer's next heartbeat, and the agent may just have waited for one. An older view works too, with more log to replay.
    async fn open_recent_view(&self, id: u64) -> Result<VolumeReadView, PageIoError> {
        let caller = &self.caller;
        let layout = &self.spec.layout;
        let own = &self.spec.node;
        match VolumeReadView::open_acknowledged(
            caller.clone(),
            layout.clone(),
            own.clone(),
            id,
            RECENT_VIEW_WITHIN,
        )
        .await
        {
            Ok(view) => Ok(view),
            Err(error) => {
                tracing::info!(%error, "the reader starts on an older view");
                VolumeReadView::open(caller.clone(), layout.clone(), own.clone(), id).await
            }
        }
    }

    pub(super) async fn open_volume(
        &self,
        epoch: VolumeEpoch,
        layout: VolumeSegmentLayout,
    ) -> anyhow::Result<Arc<WritableVolume>> {
        let options = VolumeOpenOptions {
            own: self.spec.node.clone(),
            epoch,
            cache_bytes: self.spec.cache_bytes,
        };
        let mut text = String::new();
        let opening = WritableVolume::open(self.caller.clone(), layout, &options, |progress| {
            if text != progress {
                report(&MountEvent::Opening(progress.clone()));
                text = progress;
            }
        });
        let volume = Arc::new(opening.await?);
        anyhow::ensure!(
            self.volume.set(volume.clone()).is_ok(),
            "the volume is open already"
        );
        Ok(volume)
    }

    pub(super) fn adopt_view(&self, view: VolumeReadView) -> Arc<VolumeReadView> {
        let view = Arc::new(view.reading_ahead(self.spec.cache_bytes).released_on_drop());
        let mut state = self.state();
        state.views.retain(|view| view.strong_count() > 0);
        state.views.push(Arc::downgrade(&view));
        view
    }

    pub(super) fn mount_volume(
        &self,
        volume: Arc<dyn PageDevice>,
        format: bool,
    ) -> anyhow::Result<()> {
        if format {
            FileSystem::format(&volume)?;
        }
        self.mount(Arc::new(FileSystem::open(volume)?), false)
    }

    fn mount_overlay(&self, overlay: Arc<CopyOnWriteOverlay>, follows: bool) -> anyhow::Result<()> {
        self.state().overlay = Arc::downgrade(&overlay);
        if !follows {
            return self.mount(Arc::new(FileSystem::open(overlay)?), false);
        }
        let follower = Arc::new(ReaderFileSystem::open(overlay, SHARING)?);
        self.state().follower = Some(follower.clone());
        self.mount(follower.files().clone(), true)
    }

    fn mount(&self, files: Arc<FileSystem>, direct: bool) -> anyhow::Result<()> {
        own(&files, self.spec.owner)?;
        let options = MountOptions {
            name: self.spec.layout.volume.to_string(),
            direct,
            user: Some(MountUser {
                uid: self.spec.engine_uid,
                gid: self.spec.owner.1,
                stored_uid: self.spec.owner.0,
            }),
            ..MountOptions::default()
        };
        let mounted = mount(files, &self.spec.mountpoint, &options)?;
        self.state().mounted = Some(mounted);
        Ok(())
    }

    pub(super) fn detach(&self) -> anyhow::Result<()> {
        let mounted = self.state().mounted.take();
        Ok(mounted.map_or(Ok(()), MountedFileSystem::detach)?)
    }

    pub(super) fn set_layout(&self, layout: VolumeSegmentLayout) {
        for view in self.state().views.iter().filter_map(Weak::upgrade) {
            view.set_layout(layout.clone());
        }
        if let Some(volume) = self.volume.get() {
            volume.set_layout(layout);
        }
    }

    pub(super) fn report_status(&self) {
        let overlay = self.state().overlay.upgrade();
        report(&MountEvent::Overlay(
            overlay.map_or(0, |overlay| overlay.bytes_used()),
        ));
        if let Some(volume) = self.volume.get() {
            report(&MountEvent::Status(volume.status()));
        }
    }

    /// Waits until the volume has been opened for writing and then stops accepting writes. Returns the reason.
    pub(super) async fn ended(&self) -> PageIoError {
        self.volume.wait().await.ended().await
    }
}

/// Makes the engine's OS account the owner of the volume's root directory, with mode 0700. Once the volume is mounted, only root
/// could change the owner.
fn own(files: &FileSystem, (uid, gid): (u32, u32)) -> Result<(), FsError> {
    let set = AttributeChanges {
        mode: Some(0o700),
        uid: Some(uid),
        gid: Some(gid),
        ..AttributeChanges::default()
    };
    files.set_attributes(Ino::ROOT, set)?;
    Ok(())
}
