//! An incremental snapshot: it begins with the previous snapshot's files, and adds the pages that have changed.
//!
//! The archive copies those files under the new snapshot's names, so either snapshot can be deleted without the other.
//!
//! Both must belong to the same gapless chain of archived log. A chain ends when LSNs restart or a backup is found damaged.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use quorate_archive::{Archive, ObjectName};
use quorate_base::UnixMillis;
use quorate_rds::clusters::model::{ClusterContinuousBackup, ClusterSnapshot};
use quorate_volume::VolumeReadView;
use quorate_volume::image::{PageIdRanges, SnapshotPageReader};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::manifest::{ManifestPageFile, SnapshotManifest};
use crate::agent::volume_copy::page_rebuild::blocking;

const VERSION: u32 = 1;
/// The most incremental snapshots after a full one. Each adds a file, however little has changed.
const INCREMENTS_MAX: u32 = 64;
const FILES_COPIED_AT_ONCE: usize = 4;

/// Metadata for incremental snapshots, stored beside a manifest. If it is missing, the next snapshot is a full one.
#[derive(Serialize, Deserialize)]
pub(super) struct IncrementalSnapshotMetadata {
    version: u32,
    /// The start time of the gapless chain of archived log that was being extended when the snapshot was taken.
    chain: Option<UnixMillis>,
    /// Incremental snapshots since the last full one.
    increments: u32,
    pages: PageIdRanges,
}

impl IncrementalSnapshotMetadata {
    fn name(manifest: &str) -> Result<ObjectName, VolumeCopyError> {
        let folder = manifest.rsplit_once('/').map_or("", |(folder, _)| folder);
        Ok(format!("{folder}/listing.json").parse()?)
    }

    pub(super) async fn store(
        &self,
        archive: &Archive,
        manifest: &ObjectName,
    ) -> Result<(), VolumeCopyError> {
        let bytes = serde_json::to_vec(self).expect("numbers are always JSON");
        archive
            .store_bytes(
                &IncrementalSnapshotMetadata::name(manifest.as_str())?,
                bytes.into(),
            )
            .await?;
        Ok(())
    }
}

/// The plan for a snapshot: the files that it reuses from the previous one, and the pages that it still has to store.
pub(super) struct IncrementalSnapshotPlan {
    pub(super) parts: Vec<ManifestPageFile>,
    pub(super) source: SnapshotPageReader,
    pub(super) listing: IncrementalSnapshotMetadata,
}

impl IncrementalSnapshotPlan {
    fn new(
        parts: Vec<ManifestPageFile>,
        source: SnapshotPageReader,
        chain: Option<UnixMillis>,
        increments: u32,
    ) -> IncrementalSnapshotPlan {
        let listing = IncrementalSnapshotMetadata {
            version: VERSION,
            chain,
            increments,
            pages: source.listed().clone(),
        };
        IncrementalSnapshotPlan {
            parts,
            source,
            listing,
        }
    }
}

/// Whether an incremental snapshot pays off. A restore also reads superseded pages, which may add at most 50%.
fn is_worth_it(stored_pages: u64, live_pages: u64) -> bool {
    stored_pages <= live_pages + live_pages / 2
}

/// Copies an earlier snapshot's file to `object`. With `verifies`, it reads the file first.
async fn copy_part(
    archive: &Archive,
    part: &ManifestPageFile,
    object: ObjectName,
    verifies: bool,
) -> Result<ManifestPageFile, VolumeCopyError> {
    if verifies {
        archive.verify(&part.object).await?;
    }
    archive.copy(&part.object, &object).await?;
    Ok(ManifestPageFile { object, ..*part })
}

impl AuroraAgentContext {
    /// Plans an incremental snapshot below `prefix` if that works, and otherwise a full one.
    pub(super) async fn plan_snapshot(
        &self,
        snapshot: &ClusterSnapshot,
        view: &Arc<VolumeReadView>,
        prefix: &str,
    ) -> Result<IncrementalSnapshotPlan, VolumeCopyError> {
        let cluster = &snapshot.cluster_resource_id;
        let backup = self
            .base
            .catalog
            .view()
            .read::<ClusterContinuousBackup>(cluster)?;
        let chain = backup.and_then(|backup| Some(backup.record.open_chain()?.since));
        if let Some(chain) = chain {
            match self
                .plan_increment(snapshot, view.clone(), prefix, chain)
                .await
            {
                Ok(Some(plan)) => return Ok(plan),
                Ok(None) => {}
                Err(error) => {
                    tracing::info!(%error, "a snapshot cannot build on the last one, and copies all pages")
                }
            }
        }
        let view = view.clone();
        let source = blocking(move || Ok(SnapshotPageReader::new(view)?)).await?;
        Ok(IncrementalSnapshotPlan::new(Vec::new(), source, chain, 0))
    }

    async fn plan_increment(
        &self,
        new: &ClusterSnapshot,
        view: Arc<VolumeReadView>,
        prefix: &str,
        chain: UnixMillis,
    ) -> Result<Option<IncrementalSnapshotPlan>, VolumeCopyError> {
        let archive = self.archive_or_error()?;
        let is_own = |snapshot: &ClusterSnapshot| {
            snapshot.cluster_resource_id == new.cluster_resource_id
                && snapshot.copied_from.is_none()
        };
        let snapshots = self.base.catalog.view().select(is_own)?;
        let images = snapshots
            .into_iter()
            .filter_map(|snapshot| snapshot.record.image);
        let Some(last) = images.max_by_key(|image| image.complete_at) else {
            return Ok(None);
        };
        let listing = archive
            .fetch_bytes(&IncrementalSnapshotMetadata::name(&last.manifest)?)
            .await?;
        let listing: IncrementalSnapshotMetadata = serde_json::from_slice(&listing)
            .map_err(|error| VolumeCopyError::Manifest(error.to_string()))?;
        let SnapshotManifest { lsn, parts, .. } =
            SnapshotManifest::decode(&archive.fetch_bytes(&last.manifest.parse()?).await?)?;
        if listing.version != VERSION
            || listing.chain != Some(chain)
            || listing.increments >= INCREMENTS_MAX
            || lsn > view.at()
        {
            return Ok(None);
        }
        let source =
            blocking(move || Ok(SnapshotPageReader::changed(view, lsn, &listing.pages)?)).await?;
        let stored: u64 = parts.iter().map(|part| part.pages).sum();
        if !is_worth_it(stored + source.pages(), source.listed().pages()) {
            return Ok(None);
        }
        let mut copies = Vec::new();
        for (number, part) in parts.iter().enumerate() {
            let object = format!("{prefix}/earlier-{number:08}.pages").parse()?;
            if !archive.has_key_for(&part.object, &object).await? {
                return Ok(None);
            }
            // A user may delete the cluster on the strength of this snapshot. A trial restore reads the automated ones.
            copies.push(copy_part(archive, part, object, !new.automated));
        }
        let parts = stream::iter(copies)
            .buffered(FILES_COPIED_AT_ONCE)
            .try_collect()
            .await?;
        Ok(Some(IncrementalSnapshotPlan::new(
            parts,
            source,
            Some(chain),
            listing.increments + 1,
        )))
    }
}
