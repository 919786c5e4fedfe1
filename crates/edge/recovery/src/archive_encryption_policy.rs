//! Which objects of the archive are encrypted, and with which key.
//!
//! Invariants
//! - The objects' key is derived from the operator's archive key. A region without an archive key encrypts nothing: nobody could
//!   decrypt it after a disaster.
//! - Nothing is encrypted before every node can read encrypted objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_archive::{Archive, ArchiveKeyProvider, ObjectName};
use quorate_cipher::EncryptionKey;
use quorate_control::{
    Catalog, CatalogError, CatalogReplica, CatalogRewriteDraft, NodeLeaseHandle, NodeRecord,
    Record, Txn, View,
};

use crate::archive_key::ArchiveKeysRecord;
use crate::backup_verify_and_fetch::names;
use crate::catalog_backup::{CatalogBackup, ROOT};
use crate::service_hooks::{ListedResourceBackup, SERVICES, listed};

const POLL_EVERY: Duration = Duration::from_secs(10);
/// The longest backoff before retrying to encrypt old backups. It is long because requests to a bucket cost money.
const RETRY_AFTER: Duration = Duration::from_secs(300);
const SUBJECT: &str = "unsealed backups";

/// The archive encryption keys that a region's catalog holds.
pub struct CatalogArchiveKeys(pub View);

impl CatalogArchiveKeys {
    /// The key for new objects, once the region encrypts any.
    pub(crate) fn current(&self) -> Result<Option<EncryptionKey>, CatalogError> {
        let all_read = self
            .0
            .find(|node: &NodeRecord| !node.reads_sealed)?
            .is_none();
        Ok(self.known()?.into_iter().next().filter(|_| all_read))
    }

    fn known(&self) -> Result<Vec<EncryptionKey>, CatalogError> {
        Ok(self
            .0
            .read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)?
            .map(|stored| stored.record.object_keys())
            .unwrap_or_default())
    }

    fn choose(&self, name: &str) -> Result<Option<EncryptionKey>, CatalogError> {
        for service in SERVICES {
            if service.is_unencrypted(&self.0, name)? {
                return Ok(None);
            }
        }
        // Do not encrypt a catalog backup as an archive object. It has its own encryption, which covers all but the list of
        // backups.
        Ok(self
            .current()?
            .filter(|_| name.split('/').next() != Some(ROOT)))
    }
}

impl ArchiveKeyProvider for CatalogArchiveKeys {
    fn for_object(&self, name: &ObjectName) -> Result<Option<EncryptionKey>, String> {
        self.choose(name.as_str())
            .map_err(|error| error.to_string())
    }

    fn all(&self) -> Result<Vec<EncryptionKey>, String> {
        self.known().map_err(|error| error.to_string())
    }
}

/// Collects the archive's encryption keys from each catalog backup that the operator's key decrypts.
pub fn keys_of_copies(
    copies: &[CatalogBackup],
    key: &EncryptionKey,
) -> anyhow::Result<Vec<EncryptionKey>> {
    let mut keys = Vec::new();
    for copy in copies.iter().filter(|copy| copy.opens_with(key)) {
        keys.extend(
            copy.open(key)?
                .read(ArchiveKeysRecord::ID)?
                .iter()
                .flat_map(ArchiveKeysRecord::object_keys),
        );
    }
    Ok(keys)
}

/// The backups found to be fully encrypted. They are not checked again.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct FullyEncryptedBackupIds(BTreeSet<String>);

impl Record for FullyEncryptedBackupIds {
    const TABLE: &'static str = "region/sealed-backups";
    const VERSION: u32 = 1;
}

/// Encrypts the backups of encrypted resources that were stored unencrypted: those of an older release, and those that an encrypted
/// copy shares with its source. Works while `voter` leads the catalog, until the future is dropped.
pub async fn encrypt_old_backups(
    archive: Archive,
    voter: Arc<CatalogReplica>,
    lease: NodeLeaseHandle,
) {
    let catalog = voter.catalog();
    let mut settled_at = None;
    let mut failures = 0;
    loop {
        tokio::time::sleep((POLL_EVERY * (failures + 1)).min(RETRY_AFTER)).await;
        let revision = Some(catalog.view().revision());
        if voter.sessions().is_err() {
            lease.warn(SUBJECT, None);
            settled_at = None;
        } else if settled_at != revision {
            let result = pass(&archive, &catalog, &lease).await;
            settled_at = revision.filter(|_| matches!(result, Ok(true)));
            failures = if result.is_err() { failures + 1 } else { 0 };
            match result {
                // Warn only on repeated failures: a single one may come from a backup that has just expired.
                Err(why) if failures > 1 => lease.warn(
                    SUBJECT,
                    Some(format!(
                        "Backups of encrypted resources may not be encrypted: {why:#}."
                    )),
                ),
                Err(why) => tracing::debug!(%why, "backups could not be encrypted"),
                Ok(_) => {}
            }
        }
    }
}

/// Makes one pass of encrypting old backups. True if nothing was left to encrypt.
async fn pass(
    archive: &Archive,
    catalog: &Catalog,
    lease: &NodeLeaseHandle,
) -> anyhow::Result<bool> {
    let seen = CatalogRewriteDraft::of(catalog.view());
    let key = CatalogArchiveKeys(catalog.view().clone()).current()?;
    let before: FullyEncryptedBackupIds = seen.read(ArchiveKeysRecord::ID)?.unwrap_or_default();
    let mut ciphered = FullyEncryptedBackupIds::default();
    let mut open = BTreeSet::new();
    let mut failure = None;
    for listed in listed(&seen)?
        .iter()
        .filter(|listed| listed.backup.encrypted)
    {
        let id = identity_of(listed);
        let is_encrypted = match &key {
            None => Ok(false),
            Some(_) if before.0.contains(&id) => Ok(true),
            Some(key) => encrypt_backup(archive, listed, key, lease).await,
        };
        match is_encrypted {
            Ok(true) => ciphered.0.insert(id),
            other => {
                failure = failure.or(other.err());
                open.insert(id)
            }
        };
    }
    // Several gapless chains of archived log share one backup id, which counts as encrypted only if all of them are.
    ciphered.0.retain(|id| !open.contains(id));
    if ciphered != before {
        catalog
            .commit(Txn::new().put(ArchiveKeysRecord::ID, &ciphered))
            .await?;
    }
    if open.is_empty() {
        lease.warn(SUBJECT, None);
    } else if key.is_none() {
        lease.warn(SUBJECT, Some(String::from("Backups of encrypted resources are not encrypted until `quorate region archive-key` has run and all nodes are upgraded.")));
    }
    failure.map_or(Ok(open.is_empty()), Err)
}

/// A unique id for a backup. It includes the time, because a snapshot's name can be reused.
fn identity_of(ListedResourceBackup { kind, backup, .. }: &ListedResourceBackup) -> String {
    let taken_at = if backup.earliest == backup.latest {
        backup.latest.0
    } else {
        0
    };
    format!("{kind}/{}/{taken_at}", backup.id)
}

/// Encrypts a backup's objects. Returns whether all were already encrypted.
async fn encrypt_backup(
    archive: &Archive,
    listed: &ListedResourceBackup,
    key: &EncryptionKey,
    lease: &NodeLeaseHandle,
) -> anyhow::Result<bool> {
    let mut were_encrypted = true;
    for name in names(archive, listed.service, &listed.backup.objects).await? {
        if archive.encrypt_object(&name, key).await? {
            lease.warn(
                SUBJECT,
                Some(String::from(
                    "Older backups of encrypted resources are being encrypted.",
                )),
            );
            were_encrypted = false;
        }
    }
    Ok(were_encrypted)
}

#[cfg(test)]
mod tests {
    use quorate_base::UnixMillis;
    use quorate_control::RestorableBackupSummary;

    use super::*;

    #[test]
    fn a_released_mark_does_not_cover_a_later_snapshot_of_the_same_name() {
        assert_eq!(
            (
                FullyEncryptedBackupIds::TABLE,
                FullyEncryptedBackupIds::VERSION
            ),
            ("region/sealed-backups", 1)
        );
        let marks: FullyEncryptedBackupIds =
            serde_json::from_str(r#"["instance/nightly/5"]"#).unwrap();
        for (at, is_marked) in [(5, true), (6, false)] {
            let backup = RestorableBackupSummary::snapshot(
                "nightly",
                "a",
                UnixMillis(at),
                Default::default(),
                true,
            );
            let listed = ListedResourceBackup {
                kind: "instance",
                backup,
                service: SERVICES[0],
            };
            assert_eq!(marks.0.contains(&identity_of(&listed)), is_marked);
        }
    }
}
