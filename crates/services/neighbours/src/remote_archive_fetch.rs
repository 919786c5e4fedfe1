//! Fetches objects from another region's archive in parts, and serves such fetches.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_control::Catalog;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use quorate_archive::{Archive, ArchiveError, ObjectFingerprint, ObjectName};
use quorate_cipher::ScratchFile;
use quorate_control::CrossRegionCaller;
use quorate_region::transport::RpcRouter;

use crate::LinkedRegionBackupAccess;
use crate::region_client::{CrossRegionCallError, NeighbourRegion};

const PART: &str = "archive.part";
/// The size of one part in which an archive object is fetched from another region. All parts in flight must pass a 10 Mbit/s link
/// within the RPC timeout.
const PART_BYTES: usize = 1 << 20;
const PARTS_IN_FLIGHT: usize = 3;

#[derive(Serialize, Deserialize)]
enum CrossRegionArchiveReadReply {
    Read(ObjectFingerprint, Bytes),
    Lost(String),
    Failed(String),
}

/// Lets other regions read the objects of this node's archive that their [`LinkedRegionBackupAccess`] cover.
pub fn offer_objects(
    links: &Arc<CrossRegionCaller>,
    router: &mut RpcRouter,
    archive: Option<Archive>,
    catalog: Catalog,
) {
    links.offer(router, PART, move |from, (name, at): (ObjectName, u64)| {
        let archive = archive.clone();
        let catalog = catalog.clone();
        async move {
            match LinkedRegionBackupAccess::of(&catalog, &from)
                .admit(name.as_str())
                .await
            {
                Ok(true) => {}
                Ok(false) => {
                    return CrossRegionArchiveReadReply::Failed(format!(
                        "`{name}` is not being copied to {from}"
                    ));
                }
                Err(error) => return CrossRegionArchiveReadReply::Failed(error.to_string()),
            }
            let Some(archive) = archive else {
                return CrossRegionArchiveReadReply::Failed(format!(
                    "it has no archive that offers `{name}`"
                ));
            };
            match archive.fetch_part(&name, at, PART_BYTES as u64).await {
                Ok((info, bytes)) => CrossRegionArchiveReadReply::Read(info, bytes),
                Err(error @ (ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. })) => {
                    CrossRegionArchiveReadReply::Lost(error.to_string())
                }
                Err(error) => CrossRegionArchiveReadReply::Failed(error.to_string()),
            }
        }
    });
}

impl NeighbourRegion {
    /// Fetches an object of the region's archive into a temporary file in `folder`, and checks it.
    ///
    /// # Errors
    /// `Lost` if the object is gone or damaged.
    pub async fn fetch_scratch(
        &self,
        name: &ObjectName,
        folder: &Path,
    ) -> Result<ScratchFile, CrossRegionCallError> {
        let (info, first) = self.part(name, 0).await?;
        let starts = (0..info.size_bytes).step_by(PART_BYTES).skip(1);
        let mut rest = stream::iter(starts)
            .map(|at| self.part(name, at))
            .buffered(PARTS_IN_FLIGHT);
        let mut file = ScratchFile::new_in(folder)?;
        let mut sum = Sha256::new();
        let mut next = Some(first);
        while let Some(part) = next {
            sum.update(&part);
            file = tokio::task::spawn_blocking(move || file.write_all(&part).map(|()| file))
                .await
                .map_err(std::io::Error::from)??;
            next = rest.try_next().await?.map(|(_, part)| part);
        }
        if sum.finalize()[..] != info.sha256.as_bytes()[..] {
            return Err(CrossRegionCallError::Lost(format!(
                "the object `{name}` is damaged"
            )));
        }
        Ok(file)
    }

    async fn part(
        &self,
        name: &ObjectName,
        at: u64,
    ) -> Result<(ObjectFingerprint, Bytes), CrossRegionCallError> {
        match self.links.call(&self.region, PART, &(name, at)).await? {
            CrossRegionArchiveReadReply::Read(info, bytes) => Ok((info, bytes)),
            CrossRegionArchiveReadReply::Lost(why) => Err(CrossRegionCallError::Lost(why)),
            CrossRegionArchiveReadReply::Failed(why) => Err(CrossRegionCallError::Failed(why)),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_archive::ArchiveConfig;
    use quorate_base::RegionName;
    use quorate_control::{RegionLink, Txn};
    use quorate_region::transport::RpcServer;
    use quorate_region::{
        CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessRole, ProcessTlsIdentity,
    };

    use super::*;

    /// Serves the router as a node of us-east-1, and links `from` to it.
    async fn link(from: &RegionName, router: RpcRouter) -> NeighbourRegion {
        let region: RegionName = "us-east-1".parse().unwrap();
        let id = region.zone('a').node(1);
        let address = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let ca = CertificateAuthority::create(&region).unwrap();
        let map = InitialRegionLayout {
            region,
            nodes: vec![NodeContactInfo {
                id: id.clone(),
                address,
                voter: true,
            }],
        };
        let node = ProcessTlsIdentity::for_node(&ca, &map, &id).unwrap();
        tokio::spawn(RpcServer::bind(address, &node).await.unwrap().serve(router));
        let token = ProcessTlsIdentity::issue(&ca, &map, ProcessRole::Neighbour(from.clone()), 1)
            .unwrap()
            .token();
        let link = RegionLink {
            token: Some(token.0),
            is_cut: false,
            delay_ms: 0,
        };
        let catalog = Catalog::in_memory();
        catalog
            .commit(Txn::new().put(map.region.as_str(), &link))
            .await
            .unwrap();
        NeighbourRegion::new(&CrossRegionCaller::new(catalog.view().clone()), &map.region)
    }

    #[tokio::test]
    async fn a_link_serves_only_shared_objects() {
        let folder = tempfile::tempdir().unwrap();
        let archive = Archive::open(&ArchiveConfig::Folder(folder.path().into())).unwrap();
        let [shared, other]: [ObjectName; 2] =
            ["rds/a/1", "rds/b/1"].map(|name| name.parse().unwrap());
        for name in [&shared, &other] {
            archive
                .store_bytes(name, Bytes::from("rows"))
                .await
                .unwrap();
        }
        let catalog = Catalog::in_memory();
        let mut router = RpcRouter::default();
        offer_objects(
            &CrossRegionCaller::new(catalog.view().clone()),
            &mut router,
            Some(archive),
            catalog.clone(),
        );
        let west = "us-west-2".parse().unwrap();
        let east = link(&west, router).await;

        LinkedRegionBackupAccess::of(&catalog, &west)
            .open_folder("rds/a".into())
            .await
            .unwrap();
        assert_eq!(east.part(&shared, 0).await.unwrap().1, "rows");
        let refusal = east.part(&other, 0).await.unwrap_err().to_string();
        assert!(
            refusal.contains("is not being copied to us-west-2"),
            "{refusal}"
        );
    }
}
