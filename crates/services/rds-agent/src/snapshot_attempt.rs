//! One background attempt at a snapshot: copies the engine's data, and uploads it to the archive.

use std::io;

use async_trait::async_trait;
use quorate_archive::Archive;
use quorate_base::UnixMillis;
use quorate_engines::{MemberPaths, data_tarball};
use quorate_mysql::ClientWaitDuringCopyReason;
use quorate_rds::model::{ArchivedLogOffset, ArchivedLogPosition, Snapshot, SnapshotObject};
use quorate_rds::snapshot_pack_storage;
use quorate_rds::snapshot_pack_storage::SnapshotChunkPacker;
use tokio::task::spawn_blocking;

use crate::snapshot::SnapshotError;

/// The file name of a snapshot that is stored as a single tarball.
pub(crate) const PACKED: &str = "data.tar.gz";

/// An engine's method of copying its data for one snapshot attempt.
#[async_trait]
pub(crate) trait SnapshotCopyMethod: Send {
    /// Copies the database's data into the archive, as one snapshot attempt.
    async fn take(
        self: Box<Self>,
        attempt: &SnapshotUploadContext,
    ) -> Result<UploadedSnapshot, SnapshotError>;
}

/// The parameters of a snapshot attempt, as passed to the engine.
pub(crate) struct SnapshotAttemptInputs<'a> {
    pub(crate) snapshot: &'a Snapshot,
    /// The snapshot attempt's working folder.
    pub(crate) place: &'a MemberPaths,
    /// Whether the snapshot streams to the archive, without a copy on the node's disk.
    pub(crate) streams: bool,
    /// Whether the instance is deleted or stopped after it.
    pub(crate) is_last: bool,
    /// The position up to which the instance's WAL or binlog is archived, if any is.
    pub(crate) archived: Option<&'a ArchivedLogPosition>,
}

/// A snapshot's storage format in the archive.
pub(crate) enum SnapshotObjectLayout {
    /// Format 1, a single tarball. It is used while some node of the region reads no later format.
    OneObject,
    /// Snapshot format 2 or 3: file chunks in archive objects (packs). The new snapshot may share packs with the snapshot
    /// `earlier`.
    Packs { earlier: Option<SnapshotObject> },
}

/// A snapshot attempt's working folder and its destination in the archive.
pub(crate) struct SnapshotUploadContext {
    pub(crate) place: MemberPaths,
    pub(crate) archive: Archive,
    /// The prefix of the names of this snapshot attempt's objects in the archive.
    pub(crate) stem: String,
    pub(crate) format: SnapshotObjectLayout,
    /// Whether packs are read before they are shared. A trial restore does that for automated snapshots.
    pub(crate) verifies_shared: bool,
    pub(crate) log_from: Option<ArchivedLogOffset>,
}

/// A snapshot that is in the archive.
pub(crate) struct UploadedSnapshot {
    pub(crate) object: SnapshotObject,
    /// Why clients had to wait for the snapshot, if the wait was long.
    pub(crate) wait: Option<ClientWaitDuringCopyReason>,
}

impl SnapshotUploadContext {
    /// Uploads the data that was just copied into the attempt's working folder.
    pub(crate) async fn store_folder(&self) -> Result<SnapshotObject, SnapshotError> {
        let data = self.place.data();
        let complete_at = UnixMillis::now();
        if let SnapshotObjectLayout::OneObject = self.format {
            let file = self.place.root().join(PACKED);
            let data_bytes = spawn_blocking(move || data_tarball::pack(&data, &file)).await??;
            return self.store_file(data_bytes, complete_at).await;
        }
        let fill = move |packer: &mut SnapshotChunkPacker| packer.add_tree(&data);
        self.store_packs(async { Ok(complete_at) }, fill).await
    }

    pub(crate) async fn store_file(
        &self,
        data_bytes: u64,
        complete_at: UnixMillis,
    ) -> Result<SnapshotObject, SnapshotError> {
        let name = self.stem.parse()?;
        let file = self.place.root().join(PACKED);
        Ok(SnapshotObject {
            name: self.stem.clone(),
            size_bytes: self.archive.store_file(&name, &file).await?.size_bytes,
            data_bytes,
            log_from: self.log_from,
            complete_at: Some(complete_at),
        })
    }

    /// Uploads the files that `fill` adds, as data files (packs). The future `copied` copies the engine's data concurrently, and
    /// returns its completion time.
    pub(crate) async fn store_packs(
        &self,
        copied: impl Future<Output = Result<UnixMillis, SnapshotError>>,
        fill: impl FnOnce(&mut SnapshotChunkPacker) -> io::Result<()> + Send + 'static,
    ) -> Result<SnapshotObject, SnapshotError> {
        let earlier = match &self.format {
            SnapshotObjectLayout::Packs { earlier } => earlier.as_ref(),
            SnapshotObjectLayout::OneObject => None,
        };
        let stored = async {
            Ok(snapshot_pack_storage::store_packs(
                &self.archive,
                &self.stem,
                earlier.map(|it| (it, self.verifies_shared)),
                fill,
            )
            .await?)
        };
        // Poll the data copy first: if it fails, its error is more informative than that of the upload that it has cut short.
        let (complete_at, manifest) = tokio::try_join!(biased; copied, stored)?;
        let name =
            snapshot_pack_storage::store_manifest(&self.archive, &self.stem, &manifest).await?;
        Ok(SnapshotObject {
            name: name.to_string(),
            size_bytes: manifest.packs().iter().map(|pack| pack.bytes).sum(),
            data_bytes: manifest.data_bytes(),
            log_from: self.log_from,
            complete_at: Some(complete_at),
        })
    }
}
