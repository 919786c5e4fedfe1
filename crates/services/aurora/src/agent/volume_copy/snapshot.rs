//! Takes a cluster snapshot: uploads the pages of a consistent read view in files, then the manifest that lists them.

use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::mpsc;

use quorate_archive::{Archive, ObjectName};
use quorate_base::UnixMillis;
use quorate_cipher::ScratchFile;
use quorate_control::{CatalogError, Txn};
use quorate_rds::clusters::model::{
    ClusterSnapshot, SnapshotArchiveLayout, VolumeCopyAttempt, VolumeCopyAttemptId,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::snapshot_event;
use quorate_rds::model::EventCategory;
use quorate_volume::image::{SnapshotPageFileError, SnapshotPageFileWriter, SnapshotPageReader};
use quorate_volume::protocol::{PageId, VolumeId};
use quorate_volume::{PageDevice, VolumeReadView};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::catalog_retry::retry_without_quorum;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::manifest::{ManifestPageFile, SnapshotManifest};
use crate::agent::volume_copy::progress::VolumeCopyPurpose;
use crate::volume_format::common_format;

/// The size at which a page file is closed and the next one begins.
const PART_BYTES: u64 = 64 << 20;
/// The same before compression. Progress is recorded only between files.
const PART_PLAIN_BYTES: u64 = 256 << 20;
/// The most page files queued for upload.
const PARTS_WAITING_MAX: usize = 1;

/// A local file of snapshot pages that awaits upload.
struct PageFileAwaitingUpload {
    file: ScratchFile,
    pages: u64,
    /// The total number of pages read when this file was closed.
    pages_read: u64,
}

impl AuroraAgentContext {
    /// Runs one attempt to take a cluster snapshot, and records its completion in the catalog.
    pub(super) async fn take_snapshot(
        self: &Arc<Self>,
        subject: &VolumeCopyPurpose,
        id: &str,
        snapshot: &ClusterSnapshot,
        attempt: &VolumeCopyAttempt,
        run: VolumeCopyAttemptId,
    ) -> Result<(), VolumeCopyError> {
        let archive = self.archive_or_error()?;
        let volume = VolumeId(snapshot.cluster_resource_id.clone());
        let (view, _following) = self.open_view(&volume, attempt.reading_epoch).await?;
        let complete_at = UnixMillis::now();
        tracing::info!(snapshot = %id, lsn = %view.at(), attempt = run.number, "a snapshot is taken");
        let folder = snapshot.folder();
        let prefix = format!("{folder}/{}-{:016x}", run.number, run.run);
        let mut manifest = self.describe(snapshot, &view)?;
        let (sender, mut parts) = mpsc::channel(PARTS_WAITING_MAX);
        let plan = self.plan_snapshot(snapshot, &view, &prefix).await?;
        manifest.parts = plan.parts;
        let total = plan.source.pages();
        let page_bytes = manifest.page_bytes;
        let place = self.config.transfers.clone();
        let format = common_format(self.base.catalog.view())?;
        let reader = tokio::task::spawn_blocking(move || {
            read_parts(plan.source, page_bytes, format, place, sender)
        });
        while let Some(part) = parts.recv().await {
            let name = format!("{prefix}/{:08}.pages", manifest.parts.len());
            let object: ObjectName = name.parse()?;
            let info = archive.store_scratch(&object, &part.file).await?;
            manifest.parts.push(ManifestPageFile {
                object,
                pages: part.pages,
                info,
            });
            self.note_progress(subject, run, part.pages_read, total)
                .await?;
        }
        reader.await.expect("reading pages does not panic")?;
        let name: ObjectName = format!("{prefix}/manifest.json").parse()?;
        plan.listing.store(archive, &name).await?;
        self.store_manifest(archive, &name, &manifest).await?;
        let image = SnapshotArchiveLayout {
            folder,
            manifest: name.to_string(),
            page_bytes: manifest.page_bytes,
            pages_per_group: manifest.pages_per_group,
            size_bytes: manifest.size_bytes(),
            lsn: Some(manifest.lsn),
            complete_at: Some(complete_at),
        };
        retry_without_quorum(|| self.note_taken(subject, run, &image)).await
    }

    pub(in crate::agent) fn archive_or_error(&self) -> Result<&Archive, VolumeCopyError> {
        let node = || VolumeCopyError::NoArchive(self.base.config.node.to_string());
        self.archive.as_ref().ok_or_else(node)
    }

    fn describe(
        &self,
        snapshot: &ClusterSnapshot,
        view: &VolumeReadView,
    ) -> Result<SnapshotManifest, VolumeCopyError> {
        let settings = &snapshot.settings;
        let page_bytes = u32::try_from(view.page_bytes()).expect("pages are small");
        Ok(SnapshotManifest {
            cluster: snapshot.cluster.clone(),
            cluster_resource_id: snapshot.cluster_resource_id.clone(),
            engine_version: settings.engine_version.clone(),
            master_username: settings.master_username.clone(),
            master_verifier: settings.master_verifier.clone(),
            database_name: settings.database_name.clone(),
            lsn: view.at(),
            page_bytes,
            pages_per_group: view.pages_per_group(),
            groups: u32::try_from(view.groups().len()).expect("groups are counted in 32 bits"),
            parts: Vec::new(),
        })
    }

    async fn store_manifest(
        &self,
        archive: &Archive,
        name: &ObjectName,
        manifest: &SnapshotManifest,
    ) -> Result<(), VolumeCopyError> {
        archive.store_bytes(name, manifest.encode().into()).await?;
        Ok(())
    }

    async fn note_taken(
        &self,
        subject: &VolumeCopyPurpose,
        run: VolumeCopyAttemptId,
        image: &SnapshotArchiveLayout,
    ) -> Result<(), VolumeCopyError> {
        let VolumeCopyPurpose::Snapshot(id, resource_id) = subject else {
            return Err(VolumeCopyError::Overruled);
        };
        loop {
            let stored = self.read_snapshot(id, resource_id).await?;
            let stored = stored.ok_or(VolumeCopyError::Overruled)?;
            let next = record_changes::snapshot_taken(&stored.record, run, image);
            let next = next.ok_or(VolumeCopyError::Overruled)?;
            let message = format!("{} cluster snapshot created", next.word());
            let (event_id, event) = snapshot_event(
                UnixMillis::now(),
                &self.base.config.owner,
                id,
                &message,
                EventCategory::Backup,
            );
            let txn = Txn::new().replace(&stored, &next).put(&event_id, &event);
            match self.base.catalog.commit(txn).await {
                // The snapshot's record changed concurrently, as when its tags are edited. Retry.
                Err(CatalogError::Conflict { .. }) => {}
                other => return Ok(other.map(|_| ())?),
            }
        }
    }
}

/// Copies all of a volume snapshot's pages into local files, and sends each file to `sender` for upload. It blocks, and ends early
/// if the receiver is gone.
fn read_parts(
    mut source: SnapshotPageReader,
    page_bytes: u32,
    volume_format: u32,
    place: PathBuf,
    sender: mpsc::Sender<PageFileAwaitingUpload>,
) -> Result<(), VolumeCopyError> {
    let send = |part| {
        sender
            .blocking_send(part)
            .map_err(|_| VolumeCopyError::Overruled)
    };

    let mut open: Option<SnapshotPageScratchFile> = None;
    while let Some(pages) = source.next_pages()? {
        for (page, bytes) in pages {
            let part = match &mut open {
                Some(part) => part,
                None => open.insert(SnapshotPageScratchFile::new(
                    &place,
                    page_bytes,
                    volume_format,
                )?),
            };
            part.put(page, &bytes)?;
        }
        if let Some(part) = open.take_if(|part| part.is_full(page_bytes)) {
            send(part.finish(source.pages_read())?)?;
        }
    }
    if let Some(part) = open {
        send(part.finish(source.pages_read())?)?;
    }
    Ok(())
}

/// A page file that is being written. It is deleted when dropped.
struct SnapshotPageScratchFile(SnapshotPageFileWriter<BufWriter<ScratchFile>>);

impl SnapshotPageScratchFile {
    fn new(
        place: &Path,
        page_bytes: u32,
        volume_format: u32,
    ) -> Result<SnapshotPageScratchFile, VolumeCopyError> {
        let file = BufWriter::with_capacity(1 << 16, ScratchFile::new_in(place)?);
        Ok(SnapshotPageScratchFile(SnapshotPageFileWriter::new(
            file,
            page_bytes,
            volume_format,
        )?))
    }

    fn put(&mut self, page: PageId, bytes: &[u8]) -> Result<(), SnapshotPageFileError> {
        self.0.put(page, bytes)
    }

    fn is_full(&self, page_bytes: u32) -> bool {
        self.0.bytes() >= PART_BYTES || self.0.pages() * u64::from(page_bytes) >= PART_PLAIN_BYTES
    }

    fn finish(self, pages_read: u64) -> Result<PageFileAwaitingUpload, VolumeCopyError> {
        let pages = self.0.pages();
        let file = self.0.finish()?.into_inner();
        Ok(PageFileAwaitingUpload {
            file: file.map_err(|e| VolumeCopyError::Io(e.into_error()))?,
            pages,
            pages_read,
        })
    }
}
