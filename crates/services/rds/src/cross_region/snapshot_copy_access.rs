//! Grants read access to a snapshot's objects to the region that copies it.

use std::collections::BTreeSet;

use quorate_archive::{Archive, ArchiveError};
use quorate_base::RegionName;
use quorate_control::{Catalog, CatalogError};
use quorate_neighbours::LinkedRegionBackupAccess;

use super::snapshot_copy::{CopyableSnapshot, ManifestRewriter};

/// The dependencies of a node's RPC handlers for other regions.
#[derive(Clone)]
pub struct CrossRegionHandlerContext {
    /// This region's catalog.
    pub catalog: Catalog,
    /// This region's archive.
    pub archive: Option<Archive>,
    /// The function that parses a cluster snapshot's manifest, and rewrites it for a copy in another folder.
    pub move_cluster_manifest: ManifestRewriter,
}

impl CrossRegionHandlerContext {
    /// Lets another region read a snapshot's archive objects. Some may be in earlier snapshots' folders, so the manifest is read to
    /// find them.
    pub(super) async fn share(
        &self,
        with: &RegionName,
        snapshot: &impl CopyableSnapshot,
    ) -> Result<(), CatalogError> {
        let Some((object, reader)) = snapshot.root(self.move_cluster_manifest) else {
            return Ok(());
        };
        let folders = async {
            let parts = self
                .parts(object, reader)
                .await
                .map_err(|error| CatalogError::Unavailable(error.to_string()))?;
            let names = parts.iter().map(String::as_str).chain([object]);
            Ok(BTreeSet::from_iter(names.filter_map(|name| {
                Some(name.rsplit_once('/')?.0.to_owned())
            })))
        };
        LinkedRegionBackupAccess::of(&self.catalog, with)
            .open(object, folders)
            .await
    }

    /// The archive objects that a snapshot's manifest lists; none if it is lost or damaged. The copying region then hits the same
    /// fault, and reports it.
    async fn parts(
        &self,
        object: &str,
        reader: Option<ManifestRewriter>,
    ) -> Result<Vec<String>, ArchiveError> {
        let Some((archive, reader)) = self.archive.as_ref().zip(reader) else {
            return Ok(Vec::new());
        };
        match archive.fetch_part(&object.parse()?, 0, u64::MAX).await {
            Ok((_, bytes)) => Ok(reader(&bytes, "")
                .map(|(_, parts)| parts)
                .unwrap_or_default()),
            Err(ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}
