//! Fills the volume of a cluster that is restored.

use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_control::CatalogError;
use quorate_rds::clusters::model::{
    ClusterRestore, ClusterRestoreSource, SnapshotArchiveLayout, VolumeCopyAttempt,
    VolumeCopyAttemptId,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::cluster_event;
use quorate_rds::model::EventCategory;
use quorate_volume::image::{SnapshotPageReader, VolumePageImporter};
use quorate_volume::protocol::VolumeId;

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::catalog_retry::retry_without_quorum;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::log_replay::RestoreLogRange;
use crate::agent::volume_copy::page_rebuild::{ArchivePageRestorer, blocking};
use crate::agent::volume_copy::progress::VolumeCopyPurpose;

/// The number of page batches that a volume restore copies between two progress reports.
const NOTE_EVERY: u32 = 32;

/// One running attempt to restore an Aurora cluster's volume.
pub(super) struct VolumeRestoreAttempt<'a> {
    pub(super) host: &'a Arc<AuroraAgentContext>,
    pub(super) subject: &'a VolumeCopyPurpose,
    pub(super) run: VolumeCopyAttemptId,
    pub(super) volume: VolumeId,
}

impl AuroraAgentContext {
    /// Runs one attempt to restore a cluster's volume, and records its completion in the catalog.
    pub(super) async fn fill_volume(
        self: &Arc<Self>,
        subject: &VolumeCopyPurpose,
        restore: &ClusterRestore,
        attempt: &VolumeCopyAttempt,
        run: VolumeCopyAttemptId,
    ) -> Result<(), VolumeCopyError> {
        let VolumeCopyPurpose::Restore(resource_id) = subject else {
            return Err(VolumeCopyError::Overruled);
        };
        let filling = VolumeRestoreAttempt {
            host: self,
            subject,
            run,
            volume: VolumeId(resource_id.clone()),
        };
        if restore.holds_files {
            match &restore.from {
                ClusterRestoreSource::Snapshot { image, .. } => {
                    let missing = || VolumeCopyError::Manifest(String::from("there is none"));
                    let image = image.as_ref().ok_or_else(missing)?;
                    filling.fill_from_archive(image, None, attempt).await?;
                }
                ClusterRestoreSource::Time { image, .. } => {
                    let log = RestoreLogRange::of(&restore.from);
                    filling.fill_from_archive(image, log, attempt).await?;
                }
                ClusterRestoreSource::Cluster {
                    resource_id,
                    shares_pages,
                    ..
                } => {
                    let source = VolumeId(resource_id.clone());
                    if *shares_pages && filling.may_fork(&source, attempt)? {
                        filling.fork_volume(&source, attempt).await?;
                    } else {
                        retry_without_quorum(|| filling.place_copies()).await?;
                        filling.fill_from_volume(&source, attempt).await?;
                    }
                }
            }
        }
        retry_without_quorum(|| self.note_restored(resource_id, run, restore)).await
    }

    async fn note_restored(
        &self,
        resource_id: &str,
        run: VolumeCopyAttemptId,
        restore: &ClusterRestore,
    ) -> Result<(), VolumeCopyError> {
        let message = match &restore.from {
            ClusterRestoreSource::Snapshot { id, .. } => format!("Restored from snapshot {id}"),
            ClusterRestoreSource::Cluster { id, .. } => format!("Restored from DB cluster {id}"),
            ClusterRestoreSource::Time { id, to, .. } => {
                format!("Restored from DB cluster {id} as it was at {to}")
            }
        };
        loop {
            let stored = self.read_cluster(resource_id).await?;
            let stored = stored.ok_or(VolumeCopyError::Overruled)?;
            let next =
                record_changes::restored(&stored.record, run).ok_or(VolumeCopyError::Overruled)?;
            let (event_id, event) = cluster_event(
                UnixMillis::now(),
                &self.base.config.owner,
                &stored.id,
                &message,
                EventCategory::Notification,
            );
            let txn = record_changes::change(&stored, &next).put(&event_id, &event);
            match self.base.catalog.commit(txn).await {
                // The cluster's record was changed concurrently, for example one of its DB instances or tags. Retry.
                Err(CatalogError::Conflict { .. }) => {}
                other => return Ok(other.map(|_| ())?),
            }
        }
    }
}

impl VolumeRestoreAttempt<'_> {
    /// Opens and empties the volume that is being restored, and returns a sink for its pages.
    async fn sink(
        &self,
        attempt: &VolumeCopyAttempt,
        groups: u32,
    ) -> Result<(VolumePageImporter, super::open_volumes::AbortOnDrop), VolumeCopyError> {
        let epoch = attempt.filling_epoch.ok_or(VolumeCopyError::Overruled)?;
        retry_without_quorum(|| self.host.want_groups(&self.volume, groups)).await?;
        let (volume, following) = self.host.open_volume(&self.volume, epoch).await?;
        let (present, _) = self.host.open_view(&self.volume, None).await?;
        let sink = blocking(move || Ok(VolumePageImporter::new(volume, &present)?)).await?;
        Ok((sink, following))
    }

    async fn fill_from_archive(
        &self,
        image: &SnapshotArchiveLayout,
        log: Option<RestoreLogRange<'_>>,
        attempt: &VolumeCopyAttempt,
    ) -> Result<(), VolumeCopyError> {
        let rebuild = ArchivePageRestorer::open(self.host, image).await?;
        let groups = log.as_ref().map_or(0, |log| log.groups);
        let (sink, _following) = self.sink(attempt, rebuild.groups().max(groups)).await?;
        let progress = |done, total| self.host.note_progress(self.subject, self.run, done, total);
        let sink = rebuild.fill(sink, log, progress).await?;
        blocking(move || Ok(sink.finish()?)).await
    }

    async fn fill_from_volume(
        &self,
        source: &VolumeId,
        attempt: &VolumeCopyAttempt,
    ) -> Result<(), VolumeCopyError> {
        let (view, _reading) = self.host.open_view(source, attempt.reading_epoch).await?;
        let groups = u32::try_from(view.groups().len()).expect("groups are counted in 32 bits");
        let (mut sink, _following) = self.sink(attempt, groups).await?;
        tracing::info!(volume = %self.volume, from = %source, lsn = %view.at(), "a volume is copied");
        let mut source = blocking(move || Ok(SnapshotPageReader::new(view)?)).await?;
        loop {
            let is_over;
            (source, sink, is_over) = blocking(move || copy_batch(source, sink)).await?;
            if is_over {
                break;
            }
            let done = source.pages_read();
            let total = source.pages();
            self.host
                .note_progress(self.subject, self.run, done, total)
                .await?;
        }
        blocking(move || Ok(sink.finish()?)).await
    }
}

/// Copies a batch of pages, and returns whether it was the last.
fn copy_batch(
    mut source: SnapshotPageReader,
    mut sink: VolumePageImporter,
) -> Result<(SnapshotPageReader, VolumePageImporter, bool), VolumeCopyError> {
    for _ in 0..NOTE_EVERY {
        let Some(pages) = source.next_pages()? else {
            return Ok((source, sink, true));
        };
        for (page, bytes) in pages {
            sink.put(page, bytes)?;
        }
    }
    Ok((source, sink, false))
}
