//! The list of a snapshot's objects, itself an object: JSON with format and version. The archive keeps its checksum.

use serde::{Deserialize, Serialize};

use quorate_archive::{ObjectFingerprint, ObjectName};
use quorate_rds::model::PasswordVerifier;
use quorate_volume::protocol::Lsn;

use crate::agent::volume_copy::error::VolumeCopyError;

const FORMAT: &str = "quorate-cluster-snapshot";
const VERSION: u32 = 1;

/// A snapshot's manifest, which is enough to restore it without the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SnapshotManifest {
    /// The identifier of the Aurora cluster that the snapshot was taken from.
    pub(super) cluster: String,
    pub(super) cluster_resource_id: String,
    pub(super) engine_version: String,
    pub(super) master_username: String,
    pub(super) master_verifier: PasswordVerifier,
    pub(super) database_name: Option<String>,
    /// The LSN as of which the pages were read.
    pub(super) lsn: Lsn,
    pub(super) page_bytes: u32,
    pub(super) pages_per_group: u64,
    /// The number of the volume's protection groups.
    pub(super) groups: u32,
    /// The archive files that hold the snapshot's pages. A page in a later file replaces the same page in an earlier one.
    pub(super) parts: Vec<ManifestPageFile>,
}

/// One archive file that holds pages of a cluster snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ManifestPageFile {
    pub(super) object: ObjectName,
    pub(super) pages: u64,
    pub(super) info: ObjectFingerprint,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct VersionedManifest<M> {
    format: String,
    version: u32,
    snapshot: M,
}

/// The manifest's format and version, which are parsed before the rest.
#[derive(Deserialize)]
struct ManifestHeader {
    format: String,
    version: u32,
}

/// Parses a cluster snapshot's manifest, and returns the names of the archive objects that it lists. The error says why it cannot
/// be parsed.
pub(crate) fn parts_of(manifest: &[u8]) -> Result<Vec<String>, String> {
    let manifest = SnapshotManifest::decode(manifest).map_err(|error| error.to_string())?;
    Ok(manifest
        .parts
        .iter()
        .map(|part| part.object.to_string())
        .collect())
}

/// Rewrites a cluster snapshot's manifest so that it names its files below `folder`. Also returns their former names (see
/// [`quorate_rds::cross_region::ManifestRewriter`]).
///
/// # Errors
/// Why the manifest cannot be read.
pub fn move_manifest(bytes: &[u8], folder: &str) -> Result<(Vec<u8>, Vec<String>), String> {
    let mut manifest = SnapshotManifest::decode(bytes).map_err(|error| error.to_string())?;
    for part in &mut manifest.parts {
        let name = format!("{folder}{}", part.object).parse::<ObjectName>();
        part.object = name.map_err(|error| error.to_string())?;
    }
    Ok((manifest.encode(), parts_of(bytes)?))
}

impl SnapshotManifest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let written = VersionedManifest {
            format: FORMAT.to_owned(),
            version: VERSION,
            snapshot: self,
        };
        serde_json::to_vec_pretty(&written).expect("text and numbers are always JSON")
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<SnapshotManifest, VolumeCopyError> {
        let unreadable = |e: serde_json::Error| VolumeCopyError::Manifest(e.to_string());
        let head: ManifestHeader = serde_json::from_slice(bytes).map_err(unreadable)?;
        if head.format != FORMAT || head.version != VERSION {
            return Err(VolumeCopyError::Manifest(format!(
                "it has format {} {}",
                head.format, head.version
            )));
        }
        let written: VersionedManifest<SnapshotManifest> =
            serde_json::from_slice(bytes).map_err(unreadable)?;
        Ok(written.snapshot)
    }

    /// The size of the pages in the snapshot's files before compression, in bytes.
    pub(super) fn size_bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.pages).sum::<u64>() * u64::from(self.page_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A version 1 manifest: existing archives must stay readable.
    const VERSION_1: &str = r#"{
        "format": "quorate-cluster-snapshot", "version": 1, "snapshot": {
            "cluster": "c", "cluster_resource_id": "cluster-TEST", "engine_version": "15.18",
            "master_username": "admin1", "master_verifier": "SCRAM-SHA-256$4096:a$b:c",
            "database_name": "shop", "lsn": 12, "page_bytes": 8192, "pages_per_group": 64, "groups": 2,
            "parts": [{"object": "a/b.pages", "pages": 3, "info": {"size_bytes": 9, "sha256":
                "0707070707070707070707070707070707070707070707070707070707070707"}}]
        }
    }"#;

    #[test]
    fn version_1_is_read_and_written() {
        let manifest = SnapshotManifest::decode(VERSION_1.as_bytes()).unwrap();
        assert_eq!((manifest.lsn, manifest.size_bytes()), (Lsn(12), 3 * 8192));
        assert_eq!(
            SnapshotManifest::decode(&manifest.encode()).unwrap(),
            manifest
        );
        let same: serde_json::Value = serde_json::from_slice(&manifest.encode()).unwrap();
        assert_eq!(
            same,
            serde_json::from_str::<serde_json::Value>(VERSION_1).unwrap()
        );
    }

    #[test]
    fn another_version_is_refused_by_its_name() {
        let later = VERSION_1.replacen("\"version\": 1", "\"version\": 2", 1);
        let error = SnapshotManifest::decode(later.as_bytes()).unwrap_err();
        assert!(error.to_string().contains("quorate-cluster-snapshot 2"));
    }
}
