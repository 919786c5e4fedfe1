//! Checks the objects of a backup, and copies them into another region's archive.

use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};

use quorate_archive::{Archive, ArchiveError, ArchiveObjectOwnership, ObjectName};
use quorate_cipher::EncryptionKey;
use quorate_control::{Catalog, CatalogRewriteDraft, ObjectsNeededForRestore};

use crate::archive_encryption_policy::CatalogArchiveKeys;
use crate::catalog_backup::CatalogBackup;
use crate::catalog_timeline::CatalogTimeline;
use crate::service_hooks::{ListedResourceBackup, RecoverableService};

const PROBES_AT_ONCE: usize = 32;

/// The names of all of a backup's objects, with the manifest last.
pub(crate) async fn names(
    archive: &Archive,
    service: RecoverableService,
    objects: &ObjectsNeededForRestore,
) -> anyhow::Result<Vec<ObjectName>> {
    let mut names = objects.names.clone();
    if let Some(manifest) = &objects.manifest {
        let parts = service.parts(&archive.fetch_bytes(&manifest.parse()?).await?);
        names.extend(parts.map_err(|why| anyhow!("`{manifest}` cannot be read: {why}"))?);
        names.push(manifest.clone());
    }
    Ok(names
        .iter()
        .map(|name| name.parse())
        .collect::<Result<_, _>>()?)
}

/// Checks that all objects are there at their full length.
pub(crate) async fn probe(
    archive: &Archive,
    service: RecoverableService,
    objects: &ObjectsNeededForRestore,
) -> anyhow::Result<()> {
    let names = names(archive, service, objects).await?;
    let probes = stream::iter(names).map(|name| async move { archive.probe(&name).await });
    Ok(probes.buffered(PROBES_AT_ONCE).try_collect().await?)
}

/// Reads all objects of a backup, and compares them with their checksums.
pub async fn verify_backup(archive: &Archive, listed: &ListedResourceBackup) -> anyhow::Result<()> {
    for name in names(archive, listed.service, &listed.backup.objects).await? {
        archive.verify(&name).await?;
    }
    Ok(())
}

/// Makes a backup of another region a manual one of this region, and returns its name here. `from` is only read.
pub async fn fetch_backup(
    from: &Archive,
    (copy, listed): (&CatalogBackup, &ListedResourceBackup),
    key: Option<&EncryptionKey>,
    to: &Archive,
    catalog: &Catalog,
    scratch: &Path,
) -> anyhow::Result<String> {
    let history = catalog.read::<CatalogTimeline>(CatalogTimeline::ID).await?;
    let history = history
        .context("this region has no archive of its own yet")?
        .record;
    let own_copies = CatalogBackup::newest(to).await.unwrap_or_default();
    ensure!(
        own_copies
            .iter()
            .any(|own| own.history == format!("{:08x}", history.id)),
        "{to} is not this region's archive: name its configuration with --config"
    );
    let (backups, encrypts_with) = match key.filter(|key| copy.opens_with(key)) {
        _ if !listed.backup.encrypted => (copy.backups()?, None),
        None if copy.has_key() => {
            bail!("this backup is encrypted: name the archive.key of its region with --key")
        }
        key => (
            key.map_or_else(|| copy.backups(), |key| copy.open(key))?,
            CatalogArchiveKeys(catalog.view().clone()).current()?,
        ),
    };
    let to = to.clone().with_keys(Vec::from_iter(encrypts_with));
    let before = CatalogRewriteDraft::of(catalog.view());
    let mut after = before.clone();
    let name = listed
        .service
        .receive(&backups, &listed.backup.id, &mut after)?;
    let name = name.context("this region has a backup of that name already")?;
    to.set_owner(ArchiveObjectOwnership {
        mark: Some(history.id),
        owns: Ok(history.owns),
    });
    for name in names(from, listed.service, &listed.backup.objects).await? {
        match to.owner_tag_of(&name).await {
            Err(ArchiveError::NotFound { .. }) => {
                to.store_scratch(&name, &from.fetch_scratch(&name, scratch, None).await?)
                    .await?;
            }
            // The object already exists: an earlier attempt copied it, or both regions share the archive.
            there => ensure!(
                there?.is_some(),
                "an older release wrote `{name}` into this same archive, and this region would take it for its own. \
                 Give this region another archive"
            ),
        }
    }
    catalog.commit(after.changes_since(&before)).await?;
    Ok(name)
}
