//! Creates a volume as a copy-on-write clone of another one.
//!
//! The nodes that hold the source's segments fork them (`agent/volumes`). The restoring agent chooses the fork point, and keeps it
//! readable until those nodes are done.

use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;

use quorate_base::Epoch;
use quorate_control::{CatalogError, Txn};
use quorate_rds::clusters::model::{Cluster, VolumeCopyAttempt, VolumeRecord};
use quorate_rds::clusters::record_changes;
use quorate_volume::VolumeReadView;
use quorate_volume::protocol::VolumeId;

use crate::agent::volume_copy::catalog_retry::retry_without_quorum;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::restore::VolumeRestoreAttempt;
use crate::decide::clone_placement::{CloneForkPoint, fork, may_share, unfork};

/// How long the nodes may take to fork a write quorum of each protection group's segments for a clone.
const FORKED_WITHIN: Duration = Duration::from_secs(60);
/// The most attempts at a clone that try a copy-on-write fork. Later attempts make a full copy.
const FORKS_MAX: u32 = 2;
/// How long a clone waits for its remaining segments after a write quorum is forked. A node that is down repairs its segments from
/// peers later.
const OTHERS_WITHIN: Duration = Duration::from_secs(5);
/// The polling interval.
const POLL_EVERY: Duration = Duration::from_millis(100);

impl VolumeRestoreAttempt<'_> {
    /// Whether this attempt to restore a cluster may clone the source volume copy-on-write, instead of copying all its pages.
    pub(super) fn may_fork(
        &self,
        source: &VolumeId,
        attempt: &VolumeCopyAttempt,
    ) -> Result<bool, CatalogError> {
        let volumes = self.host.base.catalog.view().list::<VolumeRecord>()?;
        let others = volumes.iter().filter(|volume| volume.id != self.volume.0);
        let others = others.map(|stored| &stored.record);
        Ok(attempt.number <= FORKS_MAX && may_share(&source.0, others))
    }

    /// Falls back from a copy-on-write clone to a full copy: replaces the segments that an earlier attempt meant to fork with empty
    /// ones.
    pub(super) async fn place_copies(&self) -> Result<(), VolumeCopyError> {
        let catalog = &self.host.base.catalog;
        loop {
            let stored = self.own_cluster().await?;
            let volume = catalog.read::<VolumeRecord>(&self.volume.0).await?;
            let volume = volume.ok_or(VolumeCopyError::Overruled)?;
            if volume.record.origin.is_none() {
                return Ok(());
            }
            let txn = Txn::new()
                .require(&stored)
                .replace(&volume, &unfork(&volume.record));
            match catalog.commit(txn).await {
                Err(CatalogError::Conflict { .. }) => {}
                other => return Ok(other.map(|_| ())?),
            }
        }
    }

    /// Creates the clone's segments as copy-on-write forks of the source volume's, and waits for the nodes to do so.
    pub(super) async fn fork_volume(
        &self,
        source: &VolumeId,
        attempt: &VolumeCopyAttempt,
    ) -> Result<(), VolumeCopyError> {
        // If the source has no writer, keep it open during the fork, so that its segments learn the complete LSN.
        let _opened = match attempt.reading_epoch {
            Some(epoch) => Some(self.host.open_volume(source, epoch).await?),
            None => None,
        };
        let id = rand::rng().random();
        let (view, _following) = self.host.open_view_as(id, source).await?;
        view.keep_records().await;
        retry_without_quorum(|| self.place_forks(source, &view, id)).await?;
        tracing::info!(volume = %self.volume, from = %source, lsn = %view.at(), "a volume is being cloned");
        self.wait_forked().await
    }

    /// Records in the catalog that a cloned volume's segments are on the same nodes as those of its source volume. The clone's
    /// first writer gets a higher epoch than all of the source's writers.
    async fn place_forks(
        &self,
        source: &VolumeId,
        view: &VolumeReadView,
        id: u64,
    ) -> Result<(), VolumeCopyError> {
        let catalog = &self.host.base.catalog;
        loop {
            let stored = self.own_cluster().await?;
            let volume = catalog.read::<VolumeRecord>(&self.volume.0).await?;
            let volume = volume.ok_or(VolumeCopyError::Overruled)?;
            let origin = volume.record.origin.as_ref();
            // The placement is already recorded: an earlier catalog transaction succeeded, although its reply was lost.
            if origin.is_some_and(|origin| origin.view == id) {
                return Ok(());
            }
            let of = catalog.read::<VolumeRecord>(&source.0).await?;
            let of = of.ok_or(VolumeCopyError::Late("the source is gone"))?;
            let forked = fork(
                &volume.record,
                CloneForkPoint {
                    volume: &source.0,
                    record: &of.record,
                    view: id,
                    complete: &view.complete(),
                },
            );
            let forked = forked.ok_or(VolumeCopyError::Late("the source has no segments"))?;
            let writer = self.host.read_cluster(&source.0).await?;
            let written_at = writer.map_or(Epoch(0), |stored| stored.record.epoch);
            let next = Cluster {
                epoch: stored.record.epoch.max(written_at).next(),
                ..stored.record.clone()
            };
            let txn = record_changes::change(&stored, &next).replace(&volume, &forked);
            match catalog.commit(txn).await {
                Err(CatalogError::Conflict { .. }) => {}
                other => return Ok(other.map(|_| ())?),
            }
        }
    }

    async fn wait_forked(&self) -> Result<(), VolumeCopyError> {
        let began = Instant::now();
        let mut enough_since = None;
        loop {
            let volume = self
                .host
                .base
                .catalog
                .view()
                .read::<VolumeRecord>(&self.volume.0)?;
            let volume = volume.ok_or(VolumeCopyError::Overruled)?.record;
            let (made, all) = progress(&volume);
            if made == all {
                return Ok(());
            }
            self.host
                .note_progress(self.subject, self.run, made, all)
                .await?;
            let now = Instant::now();
            if (0..volume.groups.len()).all(|group| volume.is_forked(group)) {
                let since = *enough_since.get_or_insert(now);
                if now.saturating_duration_since(since) > OTHERS_WITHIN {
                    return Ok(());
                }
            }
            if now.saturating_duration_since(began) > FORKED_WITHIN {
                return Err(VolumeCopyError::Late("too few segments could be forked"));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Reads the cluster that is being restored. Fails if another attempt at the restore has superseded this one.
    async fn own_cluster(&self) -> Result<quorate_control::StoredRecord<Cluster>, VolumeCopyError> {
        let stored = self.host.read_cluster(&self.volume.0).await?;
        let is_own = |cluster: &Cluster| {
            let attempt = cluster.restore.as_ref().and_then(|r| r.attempt.as_ref());
            attempt.is_some_and(|attempt| attempt.is_of(self.run))
        };
        let stored = stored.filter(|stored| is_own(&stored.record));
        stored.ok_or(VolumeCopyError::Overruled)
    }
}

/// How many of a volume's placed segments have been created, and their total.
fn progress(volume: &VolumeRecord) -> (u64, u64) {
    let mut made = 0;
    let mut all = 0;
    for group in &volume.groups {
        let segments = group.segments();
        all += segments.len() as u64;
        let is_made = |place: &&&quorate_rds::clusters::model::SegmentPlacement| {
            group.made.contains(&place.copy)
        };
        made += segments.iter().filter(is_made).count() as u64;
    }
    (made, all)
}
