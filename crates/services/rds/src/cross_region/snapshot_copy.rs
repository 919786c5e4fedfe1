//! Brings the objects of a snapshot from another region's archive into this one's.
//!
//! A copy has its source's name below this region's folder of copies. So regions may share an archive, and snapshots that share
//! data files (packs) in the source's region share them here too.

use std::io::{Read, Write};

use quorate_archive::{ArchiveError, ObjectName};
use quorate_backup::PackedSnapshotManifest;
use quorate_base::{Arn, RegionName, UnixMillis};
use quorate_cipher::ScratchFile;
use quorate_control::{Record, Txn};
use quorate_neighbours::{CrossRegionCallError, NeighbourRegion};

use super::messages::{CrossRegionLookupRequest, FIND, arn_in, for_this_region};
use super::poller::{CrossRegionPollError, CrossRegionPoller};
use crate::clusters::model::ClusterSnapshot;
use crate::events::{RegionAccount, instance_snapshot_event, snapshot_event};
use crate::model::{Event, EventCategory, Snapshot, SnapshotObject, SnapshotStatus, resource_id};

/// Rewrites a manifest so that it names its parts below a folder. Returns it with the parts' former names, or why it cannot be read.
pub type ManifestRewriter = fn(&[u8], &str) -> Result<(Vec<u8>, Vec<String>), String>;

pub(crate) fn folder_of_copies(region: &RegionName) -> String {
    format!("rds/copies/{region}/")
}

/// The initial record of this region's copy of the snapshot `id`, which is in the region `from`.
pub fn pending_copy(
    here: &RegionAccount,
    from: &RegionName,
    id: &str,
    snapshot: &Snapshot,
) -> Snapshot {
    let moved = |object: SnapshotObject| SnapshotObject {
        name: folder_of_copies(&here.region) + &object.name,
        ..object
    };
    Snapshot {
        resource_id: resource_id("dbsnapshot"),
        status: SnapshotStatus::Creating,
        settings: for_this_region(&snapshot.settings),
        object: snapshot.object.clone().map(moved),
        copied_from: Some(arn_in(from, &here.account, format!("snapshot:{id}"))),
        ..snapshot.clone()
    }
}

/// The record of a copy that is to be made of a cluster's snapshot, which has this ARN.
pub fn pending_cluster_copy(
    here: &RegionName,
    arn: String,
    mut snapshot: ClusterSnapshot,
) -> ClusterSnapshot {
    if let Some(image) = &mut snapshot.image {
        let folder = folder_of_copies(here);
        image.folder.insert_str(0, &folder);
        image.manifest.insert_str(0, &folder);
    }
    ClusterSnapshot {
        resource_id: resource_id("dbcluster-snapshot"),
        status: SnapshotStatus::Creating,
        attempt: None,
        copied_from: Some(arn),
        ..snapshot
    }
}

fn move_packs(bytes: &[u8], folder: &str) -> Result<(Vec<u8>, Vec<String>), String> {
    let mut manifest = PackedSnapshotManifest::decode(bytes).map_err(|error| error.to_string())?;
    let names = manifest
        .packs()
        .iter()
        .map(|pack| pack.name.clone())
        .collect();
    manifest.move_below(folder);
    Ok((manifest.encode().map_err(|error| error.to_string())?, names))
}

type SnapshotCopyEventFn =
    fn(UnixMillis, &RegionAccount, &str, &str, EventCategory) -> (String, Event);

/// A DB snapshot or DB cluster snapshot that can be copied from another region.
pub(super) trait CopyableSnapshot: Record {
    const EVENT: SnapshotCopyEventFn;
    const WANTED: fn(String) -> CrossRegionLookupRequest;

    fn status(&mut self) -> &mut SnapshotStatus;

    /// The ARN of the snapshot that this one is a copy of.
    fn source(&self) -> Option<&str>;

    /// The snapshot's root object, and the function that reads it if it is a manifest.
    fn root(&self, of_clusters: ManifestRewriter) -> Option<(&str, Option<ManifestRewriter>)>;
}

impl CopyableSnapshot for Snapshot {
    const EVENT: SnapshotCopyEventFn = instance_snapshot_event;
    const WANTED: fn(String) -> CrossRegionLookupRequest = CrossRegionLookupRequest::Snapshot;

    fn status(&mut self) -> &mut SnapshotStatus {
        &mut self.status
    }

    fn source(&self) -> Option<&str> {
        self.copied_from.as_deref()
    }

    fn root(&self, _: ManifestRewriter) -> Option<(&str, Option<ManifestRewriter>)> {
        let object = self.object.as_ref()?;
        Some((&object.name, object.is_manifest().then_some(move_packs)))
    }
}

impl CopyableSnapshot for ClusterSnapshot {
    const EVENT: SnapshotCopyEventFn = snapshot_event;
    const WANTED: fn(String) -> CrossRegionLookupRequest =
        CrossRegionLookupRequest::ClusterSnapshot;

    fn status(&mut self) -> &mut SnapshotStatus {
        &mut self.status
    }

    fn source(&self) -> Option<&str> {
        self.copied_from.as_deref()
    }

    fn root(&self, of_clusters: ManifestRewriter) -> Option<(&str, Option<ManifestRewriter>)> {
        Some((&self.image.as_ref()?.manifest, Some(of_clusters)))
    }
}

impl CrossRegionPoller {
    /// A transaction with an event about a copied snapshot. It is empty for a replica's seed snapshot, which users do not see.
    pub(super) fn copy_event<S: CopyableSnapshot>(
        &self,
        id: &str,
        message: &str,
        category: EventCategory,
    ) -> Txn {
        if id.starts_with("seed:") {
            return Txn::new();
        }
        let (event_id, event) = S::EVENT(UnixMillis::now(), &self.owner, id, message, category);
        Txn::new().put(&event_id, &event)
    }

    /// Copies a snapshot's objects from another region, and marks it as available or failed. A transient error is retried at the
    /// next poll.
    pub(super) async fn copy<S: CopyableSnapshot>(
        &self,
        id: &str,
    ) -> Result<(), CrossRegionPollError> {
        let Some(stored) = self.catalog.view().read::<S>(id)? else {
            return Ok(());
        };
        let mut record = stored.record.clone();
        let Some((source, (object, reader))) = stored
            .record
            .source()
            .zip(stored.record.root(self.move_cluster_manifest))
            .filter(|_| *record.status() == SnapshotStatus::Creating)
        else {
            return Ok(());
        };
        let mut copied = self.copy_objects(source, object, reader).await;
        if let Err(CrossRegionPollError::Neighbour(CrossRegionCallError::Failed(_))) = copied {
            copied = self.ask_again::<S>(source).await.and(copied);
        }
        let (status, message, category) = match copied {
            Ok(()) => (
                SnapshotStatus::Available,
                format!("Finished copy of snapshot {source}"),
                EventCategory::Creation,
            ),
            Err(error) if error.is_final() => (
                SnapshotStatus::Failed,
                format!("The copy has failed: {error}"),
                EventCategory::Failure,
            ),

            Err(error) => return Err(error),
        };
        *record.status() = status;
        self.commit(
            self.copy_event::<S>(id, &message, category)
                .replace(&stored, &record),
        )
        .await
    }

    /// Asks the source region for the snapshot again, which renews this region's permission to read it. That permission expires in
    /// a long outage, and a copy begun by an earlier release has none.
    async fn ask_again<S: CopyableSnapshot>(
        &self,
        source: &str,
    ) -> Result<(), CrossRegionPollError> {
        if let Ok(arn) = source.parse::<Arn>()
            && let Some((_, id)) = arn.resource.split_once(':')
        {
            let found: Option<serde_json::Value> = NeighbourRegion::new(&self.links, &arn.region)
                .ask(FIND, &S::WANTED(id.to_owned()))
                .await?;
            found.ok_or_else(|| {
                CrossRegionCallError::Lost(format!("the snapshot {id} was deleted"))
            })?;
        }
        Ok(())
    }

    async fn copy_objects(
        &self,
        source: &str,
        object: &str,
        reader: Option<ManifestRewriter>,
    ) -> Result<(), CrossRegionPollError> {
        let folder = folder_of_copies(&self.owner.region);
        let (Ok(source), Some(original)) = (source.parse::<Arn>(), object.strip_prefix(&folder))
        else {
            return Err(CrossRegionPollError::Unusable(format!(
                "`{object}` is no copy of {source}"
            )));
        };
        let from = NeighbourRegion::new(&self.links, &source.region);
        let Some(reader) = reader else {
            return self.copy_object(&from, original).await;
        };
        let mut bytes = Vec::new();
        self.fetch(&from, original)
            .await?
            .reader()
            .read_to_end(&mut bytes)?;
        let (manifest, parts) = reader(&bytes, &folder).map_err(CrossRegionPollError::Unusable)?;
        // Copy the manifest first: the cleanup of a failed copy uses it to find the parts.
        let mut file = ScratchFile::new_in(&self.scratch)?;
        file.write_all(&manifest)?;
        self.store(&object.parse()?, &file).await?;
        for part in parts {
            self.copy_object(&from, &part).await?;
        }
        Ok(())
    }

    /// Copies one archive object from another region, unless this region's archive already has the copy.
    pub(super) async fn copy_object(
        &self,
        from: &NeighbourRegion,
        original: &str,
    ) -> Result<(), CrossRegionPollError> {
        let name = (folder_of_copies(&self.owner.region) + original).parse()?;
        match self.archive()?.head(&name).await {
            Err(ArchiveError::NotFound { .. }) => {
                self.store(&name, &self.fetch(from, original).await?).await
            }
            there => Ok(there.map(drop)?),
        }
    }

    async fn fetch(
        &self,
        from: &NeighbourRegion,
        name: &str,
    ) -> Result<ScratchFile, CrossRegionPollError> {
        std::fs::create_dir_all(&self.scratch)?;
        Ok(from.fetch_scratch(&name.parse()?, &self.scratch).await?)
    }

    async fn store(
        &self,
        name: &ObjectName,
        file: &ScratchFile,
    ) -> Result<(), CrossRegionPollError> {
        match self.archive()?.store_scratch(name, file).await {
            Ok(_) | Err(ArchiveError::AlreadyThere { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
