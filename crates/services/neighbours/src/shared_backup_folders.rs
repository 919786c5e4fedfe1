//! The folders of this region's archive that a linked region may read: those of the backups that it copies or replicates.
//!
//! Invariant: another region's read permission (share) expires between half a day and a day after its last use.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, CatalogError, Record, StoredRecord, Txn};

const TTL_MS: u64 = 24 * 3_600_000;

/// Another region's permission to read one backup. Id in the catalog: the region, and the name of the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct BackupReadGrant {
    region: RegionName,
    folders: BTreeSet<String>,
    used_at: UnixMillis,
}

impl Record for BackupReadGrant {
    const TABLE: &'static str = "region/share";
    const VERSION: u32 = 1;
}

/// One linked region's permissions to read this region's backups, as of one time.
pub struct LinkedRegionBackupAccess<'a> {
    catalog: &'a Catalog,
    region: &'a RegionName,
    now: UnixMillis,
}

impl<'a> LinkedRegionBackupAccess<'a> {
    /// A region's current permissions to read this region's backups.
    #[must_use]
    pub fn of(catalog: &'a Catalog, region: &'a RegionName) -> LinkedRegionBackupAccess<'a> {
        LinkedRegionBackupAccess {
            catalog,
            region,
            now: UnixMillis::now(),
        }
    }

    fn age_ms(&self, share: &BackupReadGrant) -> u64 {
        self.now.millis_since(share.used_at)
    }

    /// Lets the other region read a backup that lies in one folder.
    ///
    /// # Errors
    /// When the catalog does not answer.
    pub async fn open_folder(&self, folder: String) -> Result<(), CatalogError> {
        self.open(&folder, async { Ok([folder.clone()].into()) })
            .await
    }

    /// Lets the other region read a backup's folders. `folders` is not polled if the backup is already shared.
    ///
    /// # Errors
    /// When `folders` fails, or the catalog does not answer.
    pub async fn open(
        &self,
        backup: &str,
        folders: impl Future<Output = Result<BTreeSet<String>, CatalogError>>,
    ) -> Result<(), CatalogError> {
        let id = format!("{}/{backup}", self.region);
        let view = self.catalog.view();
        if let Some(known) = view.read(&id)? {
            return self.renew(known).await;
        }
        let share = BackupReadGrant {
            region: self.region.clone(),
            folders: folders.await?,
            used_at: self.now,
        };
        let ended = view.select(|share: &BackupReadGrant| self.age_ms(share) > TTL_MS)?;
        let txn = ended.iter().take(16).fold(Txn::new(), |txn, old| {
            txn.discard::<BackupReadGrant>(&old.id)
        });
        self.catalog.commit(txn.put(&id, &share)).await.map(drop)
    }

    async fn renew(
        &self,
        StoredRecord { id, record, .. }: StoredRecord<BackupReadGrant>,
    ) -> Result<(), CatalogError> {
        if self.age_ms(&record) > TTL_MS / 2 {
            self.catalog
                .commit(Txn::new().put(
                    &id,
                    &BackupReadGrant {
                        used_at: self.now,
                        ..record
                    },
                ))
                .await?;
        }
        Ok(())
    }

    /// Whether the linked region may read this archive object. If so, its read permission (share) is renewed.
    pub(crate) async fn admit(&self, object: &str) -> Result<bool, CatalogError> {
        let holds = |folder: &String| {
            object
                .strip_prefix(folder)
                .is_some_and(|rest| rest.starts_with('/'))
        };
        let covers = |share: &BackupReadGrant| {
            share.region == *self.region
                && self.age_ms(share) <= TTL_MS
                && share.folders.iter().any(holds)
        };
        match self.catalog.view().find(covers)? {
            Some(share) => self.renew(share).await.map(|()| true),
            None => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_read() {
        let stored = r#"{"region":"us-west-2","folders":["rds/a"],"used_at":7}"#;
        let share: BackupReadGrant = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&share).unwrap(), stored);
    }

    #[tokio::test]
    async fn a_region_reads_only_the_folders_that_it_was_given_while_it_uses_them() {
        let catalog = Catalog::in_memory();
        let [west, south] = ["us-west-2", "sa-east-1"].map(|name| name.parse().unwrap());
        let at = |region, hours: u64| LinkedRegionBackupAccess {
            catalog: &catalog,
            region,
            now: UnixMillis(hours * 3_600_000),
        };
        at(&west, 0).open_folder("rds/a".into()).await.unwrap();
        for (region, hours, object, is_open) in [
            (&south, 0, "rds/a/1", false),
            (&west, 0, "rds/ab/1", false),
            (&west, 20, "rds/a/1", true),
            (&west, 40, "rds/a/2", true),
            (&west, 65, "rds/a/3", false),
        ] {
            assert_eq!(
                at(region, hours).admit(object).await.unwrap(),
                is_open,
                "{object}"
            );
        }
        at(&south, 65).open_folder("rds/b".into()).await.unwrap();
        assert_eq!(catalog.view().list::<BackupReadGrant>().unwrap().len(), 1);
    }
}
