//! Opens the source and target volumes of snapshots and restores.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use quorate_base::Epoch;
use quorate_control::{CatalogError, Txn};
use quorate_rds::clusters::{model, record_changes};
use quorate_volume::protocol::{VolumeEpoch, VolumeId};
use quorate_volume::{VolumeOpenOptions, VolumeReadView, VolumeSegmentLayout, WritableVolume};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::segment_locations::layout_of;
use crate::agent::volume_copy::catalog_retry::retry_without_quorum;
use crate::agent::volume_copy::error::VolumeCopyError;

/// The timeout for segments to learn which writes were acknowledged.
const VIEW_WITHIN: Duration = Duration::from_secs(60);
/// How long the opening of a volume may take.
const OPEN_WITHIN: Duration = Duration::from_secs(60);
/// How long a volume may take to have as many protection groups as are needed.
const GROUPS_WITHIN: Duration = Duration::from_secs(120);
/// The polling interval for a volume's layout.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The page cache size of a volume that is opened for a restore. It is small, because pages are written whole and never read.
const CACHE_BYTES: usize = 4 << 20;

/// Aborts a task when dropped.
pub(in crate::agent) struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl AuroraAgentContext {
    fn transfer_layout(&self, volume: &VolumeId) -> Result<VolumeSegmentLayout, VolumeCopyError> {
        let layout = layout_of(self.base.catalog.view(), volume)?;
        layout.ok_or(VolumeCopyError::Late("the volume is not placed"))
    }

    /// Opens a read snapshot (view) of an Aurora volume that has all acknowledged writes. If `epoch` is given, the volume is first
    /// opened for writing at it. Without a writer, segments may not know up to which LSN the log is complete.
    pub(in crate::agent) async fn open_view(
        self: &Arc<Self>,
        volume: &VolumeId,
        epoch: Option<Epoch>,
    ) -> Result<(Arc<VolumeReadView>, AbortOnDrop), VolumeCopyError> {
        // Keep the volume open until the read snapshot exists, so that segments learn the complete LSN.
        let _opened = match epoch {
            Some(epoch) => Some(self.open_volume(volume, epoch).await?),
            None => None,
        };
        let id = rand::rng().random();
        let deadline = Instant::now() + VIEW_WITHIN;
        while Instant::now() < deadline {
            let (view, following) = self.open_view_as(id, volume).await?;
            // The volume may have grown since its layout was read. A read snapshot would return zeros for a protection group that
            // it lacks.
            if view.groups().len() >= retry_without_quorum(|| self.count_groups(volume)).await? {
                return Ok((view, following));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Err(VolumeCopyError::Late("the volume's layout kept changing"))
    }

    /// The number of the volume's protection groups, read from the catalog's leader. No writer can have used more.
    async fn count_groups(&self, volume: &VolumeId) -> Result<usize, VolumeCopyError> {
        let stored = self
            .base
            .catalog
            .read::<model::VolumeRecord>(&volume.0)
            .await?;
        let stored = stored.ok_or(VolumeCopyError::Late("the volume is not placed"))?;
        Ok(stored.record.groups.len())
    }

    /// Opens a read snapshot (view) of a volume with all acknowledged writes, under the given id.
    pub(super) async fn open_view_as(
        self: &Arc<Self>,
        id: u64,
        volume: &VolumeId,
    ) -> Result<(Arc<VolumeReadView>, AbortOnDrop), VolumeCopyError> {
        let view = VolumeReadView::open_acknowledged(
            self.caller.clone(),
            self.transfer_layout(volume)?,
            self.base.config.node.clone(),
            id,
            VIEW_WITHIN,
        );
        let view = Arc::new(view.await?);
        let reported = view.clone();
        let following = self.follow(volume, move |layout| reported.set_layout(layout));
        Ok((view, following))
    }

    /// Opens a volume for writing.
    pub(super) async fn open_volume(
        self: &Arc<Self>,
        volume: &VolumeId,
        epoch: Epoch,
    ) -> Result<(Arc<WritableVolume>, AbortOnDrop), VolumeCopyError> {
        let options = VolumeOpenOptions {
            own: self.base.config.node.clone(),
            epoch: VolumeEpoch(epoch.0),
            cache_bytes: CACHE_BYTES,
        };
        let layout = self.transfer_layout(volume)?;
        let groups = layout.groups.len();
        let opening = WritableVolume::open(self.caller.clone(), layout, &options, drop);
        let opened = tokio::time::timeout(OPEN_WITHIN, opening).await;
        let late = |_| VolumeCopyError::Late("too few segments of the volume answer");
        let volume_open = Arc::new(opened.map_err(late)??);
        let reported = volume_open.clone();
        // Pass on changes of segment placement, but not new protection groups. No epoch has fenced their segments yet, and this
        // restore attempt may be superseded.
        let following = self.follow(volume, move |layout| {
            if layout.groups.len() == groups {
                reported.set_layout(layout);
            }
        });
        Ok((volume_open, following))
    }

    /// Passes each changed layout to a callback.
    fn follow(
        self: &Arc<Self>,
        volume: &VolumeId,
        report: impl Fn(VolumeSegmentLayout) + Send + 'static,
    ) -> AbortOnDrop {
        let host = self.clone();
        let volume = volume.clone();
        let task = tokio::spawn(async move {
            let mut reported = None;
            loop {
                match layout_of(host.base.catalog.view(), &volume) {
                    Ok(Some(layout)) if reported.as_ref() != Some(&layout) => {
                        reported = Some(layout.clone());
                        report(layout);
                    }
                    Ok(_) => {}
                    Err(e) => tracing::warn!(%volume, error = %e, "a layout cannot be read"),
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
        });
        AbortOnDrop(task.abort_handle())
    }

    /// Asks the controller to grow a volume to this number of protection groups, and waits until it has them.
    pub(super) async fn want_groups(
        &self,
        volume: &VolumeId,
        groups: u32,
    ) -> Result<(), VolumeCopyError> {
        let deadline = Instant::now() + GROUPS_WITHIN;
        loop {
            let stored = self
                .base
                .catalog
                .read::<model::VolumeRecord>(&volume.0)
                .await?;
            let stored = stored.ok_or(VolumeCopyError::Overruled)?;
            if let Some(record) = record_changes::request_protection_groups(&stored.record, groups)
            {
                match self
                    .base
                    .catalog
                    .commit(Txn::new().replace(&stored, &record))
                    .await
                {
                    Ok(_) | Err(CatalogError::Conflict { .. }) => {}
                    Err(e) => return Err(e.into()),
                }
            }
            let layout = layout_of(self.base.catalog.view(), volume)?;
            let there = layout.map_or(0, |layout| layout.groups.len());
            if there >= groups as usize {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(VolumeCopyError::Late("the volume did not grow in time"));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}
