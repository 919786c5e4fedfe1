//! Compares the catalog's backups with the archive, so that the API offers only what can be restored
//! (`docs/design/damage.md`).
//!
//! A backup that lacks objects is hidden, and reinstated if they return. Only a "not found" answer counts: an archive that is
//! unreachable or refuses access changes nothing.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_archive::{Archive, ArchiveError};
use quorate_base::UnixMillis;
use quorate_control::{
    Catalog, CatalogError, CatalogRewriteDraft, ObjectsNeededForRestore, Record, View, retry,
};

use crate::backup_verify_and_fetch::probe;
use crate::service_hooks::{ListedResourceBackup, SERVICES, listed};

const DAY_MS: u64 = 86_400_000;
/// How long a missing backup causes a warning, and how long its record is kept in case its objects return.
const WARN_MS: u64 = DAY_MS;
const KEEP_MS: u64 = 35 * DAY_MS;

/// A backup whose objects were not in the archive. Id in the catalog: its kind and its id.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct MissingBackupMarker {
    kind: String,
    resource: String,
    since: UnixMillis,
    /// The catalog record of a backup that was hidden because archive objects are missing, kept in case they return. None for an
    /// archived log, which cannot be reinstated.
    set_aside: Option<HiddenIncompleteBackup>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct HiddenIncompleteBackup {
    key: String,
    json: String,
    sample: Vec<String>,
    manifest: Option<String>,
    /// An object that has failed its checksum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    damaged: Option<String>,
}

impl Record for MissingBackupMarker {
    const TABLE: &'static str = "region/missing-backup";
    const VERSION: u32 = 1;
}

/// The archive objects of a backup to spot-check: the manifest, and the first and last of each folder. A log has thousands, and the
/// periodic scrub reads the rest.
fn sample(objects: &ObjectsNeededForRestore) -> BTreeSet<&String> {
    fn folder(name: &str) -> Option<&str> {
        name.rsplit_once('/').map(|(folder, _)| folder)
    }
    let folders = objects
        .names
        .chunk_by(|one, next| folder(one) == folder(next));
    let ends = folders
        .flat_map(|names| [names.first(), names.last()])
        .flatten();
    ends.chain(&objects.manifest).collect()
}

/// The sampled objects of the catalog's backups that the archive lacks.
pub(crate) async fn find_missing(
    archive: &Archive,
    view: &View,
) -> anyhow::Result<BTreeSet<String>> {
    let mut missing = BTreeSet::new();
    for ListedResourceBackup { backup, .. } in listed(&CatalogRewriteDraft::of(view))? {
        for name in sample(&backup.objects) {
            match archive.owner_tag_of(&name.parse()?).await {
                Err(ArchiveError::NotFound { .. }) => drop(missing.insert(name.clone())),
                // A corrupt object does not count as missing here: the scrub reports it.
                Ok(_) | Err(ArchiveError::Corrupt { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(missing)
}

/// Withdraws the backups that need one of these missing archive objects. Backups that have expired meanwhile are ignored.
pub(crate) async fn set_aside(
    catalog: &Catalog,
    missing: &BTreeSet<String>,
) -> Result<(), CatalogError> {
    let now = UnixMillis::now();
    change(catalog, |draft| {
        for listed in listed(draft)? {
            let objects = &listed.backup.objects;
            if objects
                .names
                .iter()
                .chain(&objects.manifest)
                .any(|name| missing.contains(name))
            {
                withdraw(draft, &listed, missing, None, now)?;
            }
        }
        Ok(())
    })
    .await
}

/// Withdraws one backup, because objects of it are missing or one is damaged.
pub(crate) fn withdraw(
    draft: &mut CatalogRewriteDraft,
    listed: &ListedResourceBackup,
    missing: &BTreeSet<String>,
    damaged: Option<&str>,
    now: UnixMillis,
) -> Result<(), CatalogError> {
    let ListedResourceBackup {
        kind,
        backup,
        service,
    } = listed;
    let set_aside = service.lose(draft, backup, missing, now)?.and_then(|key| {
        Some(HiddenIncompleteBackup {
            json: draft.take(&key)?,
            key,
            sample: sample(&backup.objects).into_iter().cloned().collect(),
            manifest: backup.objects.manifest.clone(),
            damaged: damaged.map(str::to_owned),
        })
    });
    let record = MissingBackupMarker {
        kind: (*kind).to_owned(),
        resource: backup.resource.clone(),
        since: now,
        set_aside,
    };
    draft.put(&format!("{kind}/{}/{}", backup.id, now.0), &record);
    Ok(())
}

/// Reinstates the hidden backups whose missing archive objects have returned. Drops the records of those that have been missing for
/// `KEEP_MS`.
pub(crate) async fn put_back(archive: &Archive, catalog: &Catalog) -> Result<(), CatalogError> {
    for stored in catalog.view().list::<MissingBackupMarker>()? {
        let returned = stored.record.returned(archive).await;
        if returned.is_some() || UnixMillis::now().millis_since(stored.record.since) > KEEP_MS {
            change(catalog, |draft| {
                if returned.is_none_or(|aside| draft.put_back(&aside.key, &aside.json)) {
                    draft.discard::<MissingBackupMarker>(&stored.id);
                }
                Ok(())
            })
            .await?;
        }
    }
    Ok(())
}

impl MissingBackupMarker {
    async fn returned(&self, archive: &Archive) -> Option<&HiddenIncompleteBackup> {
        let aside = self.set_aside.as_ref()?;
        if let Some(name) = &aside.damaged {
            archive.verify(&name.parse().ok()?).await.ok()?;
        }
        let service = SERVICES
            .into_iter()
            .find(|service| service.kind() == self.kind)?;
        let objects = ObjectsNeededForRestore {
            names: aside.sample.clone(),
            manifest: aside.manifest.clone(),
        };
        probe(archive, service, &objects)
            .await
            .is_ok()
            .then_some(aside)
    }
}

pub(crate) async fn change(
    catalog: &Catalog,
    edit: impl Fn(&mut CatalogRewriteDraft) -> Result<(), CatalogError>,
) -> Result<(), CatalogError> {
    retry(|| async {
        let before = CatalogRewriteDraft::of(catalog.view());
        let mut after = before.clone();
        edit(&mut after)?;
        catalog.commit(after.changes_since(&before)).await.map(drop)
    })
    .await
}

/// The operator's warning about backups that recently went missing from the archive, if any.
pub(crate) fn warning(view: &View) -> Result<Option<String>, CatalogError> {
    let now = UnixMillis::now();
    let recent = view.select(|it: &MissingBackupMarker| now.millis_since(it.since) < WARN_MS)?;
    Ok(recent.first().map(|first| format!(
        "Backups that are missing from the archive: {}. The first is of {} {}. They are not offered, and new automated ones are taken.",
        recent.len(), first.record.kind, first.record.resource
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_has_both_ends_of_each_folder_and_the_manifest() {
        let objects = ObjectsNeededForRestore {
            names: ["a/0", "a/1", "a/2", "b/0"].map(String::from).into(),
            manifest: Some(String::from("m")),
        };
        assert_eq!(Vec::from_iter(sample(&objects)), ["a/0", "a/2", "b/0", "m"]);
    }

    #[test]
    fn format_1_is_read() {
        let json = r#"{"v":1,"r":{"kind":"instance","resource":"shop","since":5,
            "set_aside":{"key":"rds/snapshot/a","json":"{}","sample":["a/0"],"manifest":"m"}}}"#;
        let mut draft = CatalogRewriteDraft::of(&View::default());
        assert!(draft.put_back("region/missing-backup/a", json));
        let read: MissingBackupMarker = draft.read("a").unwrap().unwrap();
        assert_eq!(read.set_aside.unwrap().sample, ["a/0"]);
    }
}
