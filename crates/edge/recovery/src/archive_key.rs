//! The archive's key, which the operator keeps.
//!
//! Nodes get only a key that is derived from it, and encrypt the catalog's backups with that. The certificate authority is
//! encrypted with a second derived key before it enters the catalog, so no node can read it.

use std::fs::Permissions;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use quorate_cipher::EncryptionKey;
use quorate_control::{Catalog, CatalogRewriteDraft, Record, Txn, retry};
use quorate_installation::layout::{DataFolder, InitialAccessKey};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::load_ca;
use quorate_installation::wait_for_quorum::retry_until_quorum;
use quorate_region::{CertificateAuthority, write_secret};

pub(crate) const FOR_CATALOG: &[u8] = b"catalog";
const FOR_OBJECTS: &[u8] = b"objects";
const FOR_OFFICE: &[u8] = b"office";
const KEY_FILE_BYTES_MAX: u64 = 4_096;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ArchiveKeysRecord {
    pub(crate) key: EncryptionKey,
    /// The region's CA and first access key ([`FoundingHostSecrets`]), encrypted and hex-encoded.
    office: String,
    /// The region's previous archive keys. Objects may still be encrypted with them.
    #[serde(default)]
    former: Vec<EncryptionKey>,
}

impl Record for ArchiveKeysRecord {
    const TABLE: &'static str = "region/sealing";
    const VERSION: u32 = 1;
}

impl ArchiveKeysRecord {
    pub(crate) const ID: &'static str = "current";

    /// The keys of the archive's objects, the present one first.
    pub(crate) fn object_keys(&self) -> Vec<EncryptionKey> {
        std::iter::once(&self.key)
            .chain(&self.former)
            .map(|key| key.derive(FOR_OBJECTS))
            .collect()
    }
}

/// The secrets that only a region's founding host has: its CA and its first access key.
#[derive(Serialize, Deserialize)]
pub(crate) struct FoundingHostSecrets {
    pub(crate) ca: CertificateAuthority,
    pub(crate) credentials: Option<InitialAccessKey>,
}

impl FoundingHostSecrets {
    pub(crate) fn open(
        catalog: &CatalogRewriteDraft,
        key: &EncryptionKey,
    ) -> anyhow::Result<FoundingHostSecrets> {
        let encryption: Option<ArchiveKeysRecord> = catalog.read(ArchiveKeysRecord::ID)?;
        let encrypted = encryption
            .context("the catalog's copy has no certificate authority")?
            .office;
        Ok(serde_json::from_slice(
            &key.derive(FOR_OFFICE).decrypt(&hex::decode(encrypted)?)?,
        )?)
    }
}

/// The region's certificate authority, from its encrypted copy in the catalog.
pub async fn open_ca(
    catalog: &Catalog,
    key: &EncryptionKey,
) -> anyhow::Result<CertificateAuthority> {
    let encryption = retry_until_quorum(async || {
        catalog
            .read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)
            .await
    })
    .await?;
    ensure!(
        encryption.is_some_and(|encryption| encryption.record.key == key.derive(FOR_CATALOG)),
        "it is not this region's key"
    );
    Ok(FoundingHostSecrets::open(&CatalogRewriteDraft::of(catalog.view()), key)?.ca)
}

/// Reads a key file.
pub fn read_key(path: &Path) -> anyhow::Result<EncryptionKey> {
    let read = || {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?
            .take(KEY_FILE_BYTES_MAX)
            .read_to_end(&mut bytes)?;
        anyhow::Ok(String::from_utf8_lossy(&bytes).parse()?)
    };
    read().with_context(|| format!("cannot read the archive's key from {}", path.display()))
}

/// Has a region encrypt its catalog backups with the data folder's archive key, which is made if it is missing.
pub async fn protect(
    layout: &DataFolder,
    region: &GatewayInternalRpcClients,
) -> anyhow::Result<()> {
    let office = FoundingHostSecrets {
        ca: load_ca(layout, region.name())?,
        // The first access key may be missing, since only `up` creates one.
        credentials: layout.credentials().ok(),
    };
    let path = layout.archive_key();
    if !path.try_exists()? {
        write_secret(&path, EncryptionKey::random().reveal().as_bytes())?;
    }
    let key = read_key(&path)?;
    let encryption = ArchiveKeysRecord {
        former: Vec::new(),
        key: key.derive(FOR_CATALOG),
        office: hex::encode(key.derive(FOR_OFFICE).encrypt(serde_json::to_vec(&office)?)),
    };
    let catalog = region.remote.catalog();
    let write = || async {
        let Some(stored) = catalog
            .read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)
            .await?
        else {
            return catalog
                .commit(Txn::new().insert(ArchiveKeysRecord::ID, &encryption))
                .await;
        };
        let former = stored
            .record
            .former
            .iter()
            .chain([&stored.record.key])
            .filter(|key| **key != encryption.key)
            .cloned()
            .collect();
        catalog
            .commit(Txn::new().replace(
                &stored,
                &ArchiveKeysRecord {
                    former,
                    ..encryption.clone()
                },
            ))
            .await
    };
    retry_until_quorum(async || retry(write).await).await?;
    Ok(())
}

/// Makes the archive key file private to its owner. A file restored from a backup may have looser permissions.
pub fn make_key_private(layout: &DataFolder) -> anyhow::Result<()> {
    let path = layout.archive_key();
    let closed = match path.metadata() {
        Ok(found) if found.permissions().mode() & 0o077 != 0 => {
            std::fs::set_permissions(&path, Permissions::from_mode(0o600))
        }
        Err(e) if e.kind() != ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    };
    closed.with_context(|| format!("cannot make {} private", path.display()))
}

/// Whether a region has an archive key, and whether this data folder holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveKeyPresence {
    /// The region has no archive key, so its catalog is not backed up.
    None,
    /// The data folder has the region's archive key.
    Here,
    /// The region has an archive key, but this data folder has no key file.
    Elsewhere,
    /// The data folder's key file is damaged, or holds a key other than the region's archive key.
    Differs,
}

/// Compares the data folder's key with a region's.
pub async fn key_state(
    layout: &DataFolder,
    catalog: &Catalog,
) -> anyhow::Result<ArchiveKeyPresence> {
    let encryption = retry_until_quorum(async || {
        catalog
            .read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)
            .await
    })
    .await?;
    let path = layout.archive_key();
    Ok(match (encryption, read_key(&path)) {
        (None, _) => ArchiveKeyPresence::None,
        (Some(encryption), Ok(key)) if key.derive(FOR_CATALOG) == encryption.record.key => {
            ArchiveKeyPresence::Here
        }
        _ if path.exists() => ArchiveKeyPresence::Differs,
        _ => ArchiveKeyPresence::Elsewhere,
    })
}

#[cfg(test)]
mod tests {
    use quorate_control::NodeRecord;

    use super::*;
    use crate::archive_encryption_policy::CatalogArchiveKeys;

    #[tokio::test]
    async fn objects_get_a_key_only_once_every_node_reads_them() {
        let catalog = Catalog::in_memory();
        let key = EncryptionKey::random();
        let encryption = ArchiveKeysRecord {
            key,
            office: String::new(),
            former: Vec::new(),
        };
        let older: NodeRecord = serde_json::from_str(
            r#"{"address":"127.0.0.1:1","voter":true,"started_at":0,"version":""}"#,
        )
        .unwrap();
        let newer = NodeRecord {
            reads_sealed: true,
            ..older.clone()
        };
        for other in [&older, &newer] {
            let txn = Txn::new()
                .put(ArchiveKeysRecord::ID, &encryption)
                .put("a", &newer)
                .put("b", other);
            catalog.commit(txn).await.unwrap();
            assert_eq!(
                CatalogArchiveKeys(catalog.view().clone())
                    .current()
                    .unwrap()
                    .is_some(),
                other.reads_sealed
            );
        }
    }
}
