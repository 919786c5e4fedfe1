//! Rebuilds a volume's pages from the archive: a snapshot, then the log after it. Restores and trial restores share this.

use std::future::Future;
use std::path::Path;

use bytes::Bytes;

use quorate_archive::Archive;
use quorate_cipher::ScratchFile;
use quorate_rds::clusters::model::SnapshotArchiveLayout;
use quorate_volume::image::{PageImageFileReader, VolumePageImporter};
use quorate_volume::protocol::{PageId, RedoRecord};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::log_replay::{RestoreLogRange, RestoreReplayProgress};
use crate::agent::volume_copy::manifest::SnapshotManifest;

/// Receives rebuilt pages. All calls block.
pub(in crate::agent) trait RebuiltPageSink: Send + 'static {
    /// The page size of the target that receives the rebuilt pages, in bytes.
    fn page_bytes(&self) -> usize;

    /// Stores a whole page.
    fn put(&mut self, page: PageId, bytes: Bytes) -> Result<(), VolumeCopyError>;

    /// Applies a record of the log to its page.
    fn apply(&mut self, record: RedoRecord) -> Result<(), VolumeCopyError>;
}

impl RebuiltPageSink for VolumePageImporter {
    fn page_bytes(&self) -> usize {
        VolumePageImporter::page_bytes(self)
    }

    fn put(&mut self, page: PageId, bytes: Bytes) -> Result<(), VolumeCopyError> {
        Ok(VolumePageImporter::put(self, page, bytes)?)
    }

    fn apply(&mut self, record: RedoRecord) -> Result<(), VolumeCopyError> {
        Ok(VolumePageImporter::apply(self, record)?)
    }
}

/// Rebuilds a volume's pages from a cluster snapshot, whose manifest it has already read.
pub(in crate::agent) struct ArchivePageRestorer<'a> {
    archive: &'a Archive,
    /// The local scratch folder for the archive object that is being read.
    place: &'a Path,
    manifest: SnapshotManifest,
}

impl<'a> ArchivePageRestorer<'a> {
    pub(in crate::agent) async fn open(
        host: &'a AuroraAgentContext,
        image: &SnapshotArchiveLayout,
    ) -> Result<ArchivePageRestorer<'a>, VolumeCopyError> {
        let archive = host.archive_or_error()?;
        let place = &host.config.transfers;
        let manifest =
            SnapshotManifest::decode(&archive.fetch_bytes(&image.manifest.parse()?).await?)?;
        Ok(ArchivePageRestorer {
            archive,
            place,
            manifest,
        })
    }

    /// The number of protection groups in the snapshot's volume.
    pub(super) fn groups(&self) -> u32 {
        self.manifest.groups
    }

    /// Writes the snapshot's pages to `target`, then applies the log. `progress` gets the number of archive objects done, and their
    /// total.
    pub(in crate::agent) async fn fill<T: RebuiltPageSink, F>(
        self,
        mut target: T,
        log: Option<RestoreLogRange<'_>>,
        progress: impl Fn(u64, u64) -> F,
    ) -> Result<T, VolumeCopyError>
    where
        F: Future<Output = Result<(), VolumeCopyError>>,
    {
        let archive = self.archive;
        let manifest = &self.manifest;
        let files = log.as_ref().map_or(0, RestoreLogRange::files);
        let total = manifest.parts.len() as u64 + files;
        for (done, part) in (1..).zip(&manifest.parts) {
            let file = archive
                .fetch_scratch(&part.object, self.place, Some(&part.info))
                .await?;
            let pages = part.pages;
            target = blocking(move || put_part(target, &file, pages)).await?;
            progress(done, total).await?;
        }
        let Some(log) = log else {
            return Ok(target);
        };
        let mut applying = RestoreReplayProgress::new(&log, manifest.lsn, manifest.page_bytes);
        for (done, (name, number)) in (manifest.parts.len() as u64..).zip(log.names()) {
            let file = archive
                .fetch_scratch(&name.parse()?, self.place, None)
                .await?;
            (target, applying) = blocking(move || applying.apply(target, &file, number)).await?;
            if applying.is_over() {
                break;
            }
            progress(done, total).await?;
        }
        applying.check()?;
        Ok(target)
    }
}

/// Writes the pages in one of a snapshot's page files to `target`. `pages` is the number of pages that the file should have.
fn put_part<T: RebuiltPageSink>(
    mut target: T,
    file: &ScratchFile,
    pages: u64,
) -> Result<T, VolumeCopyError> {
    let mut part = PageImageFileReader::new(file.reader())?;
    if part.page_bytes() as usize != target.page_bytes() {
        let why = "its page size differs from the volume's";
        return Err(VolumeCopyError::Manifest(String::from(why)));
    }
    let mut put = 0;
    while let Some((page, bytes)) = part.next_page()? {
        target.put(page, bytes)?;
        put += 1;
    }
    if put != pages {
        let why = format!("a file has {put} pages, not {pages}");
        return Err(VolumeCopyError::Manifest(why));
    }
    Ok(target)
}

/// Runs blocking work on a volume's pages, such as copying them, on tokio's blocking thread pool.
pub(in crate::agent) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, VolumeCopyError> + Send + 'static,
) -> Result<T, VolumeCopyError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.expect("copying pages does not panic")
}
