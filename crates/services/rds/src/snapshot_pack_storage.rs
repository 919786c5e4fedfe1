//! Uploads and downloads snapshots as packs, which are archive objects of file chunks (`docs/design/instance-backups.md`).
//!
//! Invariants
//! - A manifest is stored after all packs that it names.
//! - Each attempt uses object names that no other attempt uses.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_backup::{
    ChunkPacker, ChunkUnpacker, CompletedChunkPack, PACK_BYTES, PackedSnapshotManifest,
};
use quorate_base::UnixMillis;

use crate::model::SnapshotObject;

/// Why a snapshot's data files (packs) could not be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotPackStorageError {
    /// An archive operation failed.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// Reading or writing the data's files, or their stored form, failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl SnapshotPackStorageError {
    /// Whether the error is permanent, because the archive object is missing or damaged.
    fn is_final(&self) -> bool {
        match self {
            SnapshotPackStorageError::Archive(error) => matches!(
                error,
                ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. }
            ),
            SnapshotPackStorageError::Io(error) => error.kind() == io::ErrorKind::InvalidData,
        }
    }
}

/// Groups file chunks into packs, and passes each full pack on for upload.
pub type SnapshotChunkPacker =
    ChunkPacker<Box<dyn FnMut(CompletedChunkPack) -> io::Result<()> + Send>>;

/// Uploads the files that `fill` adds, as archive objects (packs) whose names begin with `stem`. Chunks that the snapshot `earlier`
/// has are not stored again; with `true` beside it, only once their packs were verified. The new snapshot is complete once its
/// manifest is stored too.
pub async fn store_packs(
    archive: &Archive,
    stem: &str,
    earlier: Option<(&SnapshotObject, bool)>,
    fill: impl FnOnce(&mut SnapshotChunkPacker) -> io::Result<()> + Send + 'static,
) -> Result<PackedSnapshotManifest, SnapshotPackStorageError> {
    let now = UnixMillis::now();
    let (sender, mut full) = mpsc::channel::<CompletedChunkPack>(1);
    let hand_on = move |pack| {
        sender
            .blocking_send(pack)
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    };
    let mut packer = SnapshotChunkPacker::new(stem.to_owned(), now, PACK_BYTES, Box::new(hand_on))?;
    if let Some((earlier, verifies)) = earlier
        && let Some(manifest) = read_if_intact(archive, earlier).await?
    {
        let shared = present_packs(archive, &manifest, now, verifies).await?;
        packer.share(manifest, |pack| shared.contains(&pack.name));
    }
    let packing = spawn_blocking(move || fill(&mut packer).and_then(|()| packer.finish()));
    while let Some(pack) = full.recv().await {
        archive
            .store_bytes(&pack.name.parse()?, pack.bytes.into())
            .await?;
    }
    Ok(packing.await.map_err(io::Error::from)??)
}

/// The earlier snapshot's data files (packs) that are worth sharing and still exist. Those written by another timeline of the
/// region, such as a restored copy, are excluded.
async fn present_packs(
    archive: &Archive,
    manifest: &PackedSnapshotManifest,
    now: UnixMillis,
    verifies: bool,
) -> Result<BTreeSet<String>, SnapshotPackStorageError> {
    let mut present = BTreeSet::new();
    let owned = archive.owned().await?;
    for pack in manifest.reusable_packs(now) {
        let name = pack.name.parse()?;
        let mark = async {
            if verifies {
                archive.verify(&name).await?;
            }
            archive.owner_tag_of(&name).await
        };
        match mark.await.map_err(SnapshotPackStorageError::from) {
            Ok(mark) => present.extend(owned.contains(&mark).then(|| pack.name.clone())),
            Err(error) if error.is_final() => {
                tracing::warn!(%error, "a pack of an earlier snapshot is lost")
            }
            Err(error) => return Err(error),
        }
    }
    Ok(present)
}

/// Stores the manifest that lists a snapshot's data files (packs), whose names begin with `stem`. Returns the manifest's name.
pub async fn store_manifest(
    archive: &Archive,
    stem: &str,
    manifest: &PackedSnapshotManifest,
) -> Result<ObjectName, SnapshotPackStorageError> {
    let name = format!("{stem}{}", SnapshotObject::MANIFEST_ENDING).parse()?;
    archive
        .store_bytes(&name, manifest.encode()?.into())
        .await?;
    Ok(name)
}

async fn read_manifest(
    archive: &Archive,
    object: &SnapshotObject,
) -> Result<PackedSnapshotManifest, SnapshotPackStorageError> {
    let bytes = archive.fetch_bytes(&object.name.parse()?).await?;
    let read = spawn_blocking(move || PackedSnapshotManifest::decode(&bytes)).await;
    Ok(read.map_err(io::Error::from)??)
}

/// Reads a snapshot's manifest from the archive. None if the manifest is missing or damaged, and for a single tarball (format 1),
/// which has none.
pub(crate) async fn read_if_intact(
    archive: &Archive,
    object: &SnapshotObject,
) -> Result<Option<PackedSnapshotManifest>, SnapshotPackStorageError> {
    if !object.is_manifest() {
        return Ok(None);
    }
    match read_manifest(archive, object).await {
        Err(error) if error.is_final() => {
            tracing::warn!(%error, "the manifest of a snapshot is lost");
            Ok(None)
        }
        read => read.map(Some),
    }
}

/// Restores a snapshot's files into an empty folder, without fsync. True if the backup tool must still prepare them.
pub async fn unpack(
    archive: &Archive,
    object: &SnapshotObject,
    folder: &Path,
) -> Result<bool, SnapshotPackStorageError> {
    let manifest = read_manifest(archive, object).await?;
    let folder = folder.to_owned();
    let begun = spawn_blocking(move || ChunkUnpacker::begin(manifest, &folder)).await;
    let unpacker = Arc::new(begun.map_err(io::Error::from)??);
    let mut laying = None;
    for (number, pack) in unpacker.manifest().packs().iter().enumerate() {
        // Fetch the next pack while this one is written.
        let fetched = async { archive.fetch_bytes(&pack.name.parse()?).await }.await;
        finish(laying.take()).await?;
        let unpacker = unpacker.clone();
        let bytes = fetched?;
        laying = Some(spawn_blocking(move || {
            unpacker.unpack_chunks(number, &bytes)
        }));
    }
    finish(laying).await?;
    Ok(unpacker.manifest().is_unprepared())
}

async fn finish(work: Option<tokio::task::JoinHandle<io::Result<()>>>) -> io::Result<()> {
    match work {
        Some(work) => work.await?,
        None => Ok(()),
    }
}
