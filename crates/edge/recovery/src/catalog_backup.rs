//! One backup of a catalog in the archive.
//!
//! ```text
//! catalog/REGION/HISTORY/000000000042     "QCAT" [format 1] [postcard of CatalogBackup]
//! ```

use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_base::{RegionName, UnixMillis};
use quorate_cipher::EncryptionKey;
use quorate_control::{CatalogRewriteDraft, View};

use crate::archive_key::{ArchiveKeysRecord, FOR_CATALOG};
use crate::catalog_timeline::CatalogTimeline;
use crate::service_hooks::{ListedResourceBackup, backups_of, listed};

pub(crate) const ROOT: &str = "catalog";
const HEAD: &[u8] = b"QCAT\x01";
const COMPRESSION_LEVEL: i32 = 1;

/// A snapshot of a region's catalog.
#[derive(Serialize, Deserialize)]
pub struct CatalogBackup {
    /// The region whose catalog was backed up.
    pub region: RegionName,
    /// The id of the catalog's timeline. As in PostgreSQL, each disaster recovery starts a new one.
    pub history: String,
    /// When this catalog timeline began. A timeline begins when the region is created, and at each disaster recovery.
    pub since: UnixMillis,
    /// When this backup of the catalog was made.
    pub written_at: UnixMillis,
    pub(crate) token: u64,
    /// The catalog records that describe the resources' backups, compressed but not encrypted.
    backups: Vec<u8>,
    /// All catalog records, compressed and encrypted. Empty while the region has no archive key.
    encrypted: Vec<u8>,
}

pub(crate) fn folder_of(
    region: &RegionName,
    history: &CatalogTimeline,
) -> Result<ObjectName, ArchiveError> {
    format!("{ROOT}/{region}/{:08x}", history.id).parse()
}

/// The folder by which a region knows its archive: that of its catalog's copies, once one of them is stored for certain.
pub fn marker_folder_of(region: &RegionName, catalog: &View) -> Result<Option<ObjectName>, String> {
    let stored = catalog.read::<CatalogTimeline>(CatalogTimeline::ID);
    let stored = stored.map_err(|error| error.to_string())?;
    let history = stored.and_then(|stored| stored.record.before_last_copy());
    let folder = history.map(|history| folder_of(region, &history));
    folder.transpose().map_err(|error| error.to_string())
}

/// The archive object name of the newest catalog backup that `history` has recorded. Names sort by backup number.
pub(crate) fn name_of(
    region: &RegionName,
    history: &CatalogTimeline,
) -> Result<ObjectName, ArchiveError> {
    format!("{}/{:012}", folder_of(region, history)?, history.copy).parse()
}

fn pack(catalog: CatalogRewriteDraft) -> std::io::Result<Vec<u8>> {
    zstd::bulk::compress(&catalog.encode(), COMPRESSION_LEVEL)
}

fn unpack(bytes: &[u8]) -> anyhow::Result<CatalogRewriteDraft> {
    CatalogRewriteDraft::decode(&zstd::decode_all(bytes)?)
        .map_err(|why| anyhow!("the catalog's copy cannot be read: {why}"))
}

impl CatalogBackup {
    pub(crate) fn encode(
        region: RegionName,
        history: &CatalogTimeline,
        catalog: CatalogRewriteDraft,
    ) -> anyhow::Result<Vec<u8>> {
        let copy = CatalogBackup {
            region,
            history: format!("{:08x}", history.id),
            since: history.since,
            written_at: UnixMillis::now(),
            token: history.token,
            backups: pack(backups_of(catalog.clone())?)?,
            encrypted: match catalog.read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)? {
                Some(encryption) => encryption.key.encrypt(pack(catalog)?),
                None => Vec::new(),
            },
        };
        let mut bytes = HEAD.to_vec();
        postcard::to_extend(&copy, &mut bytes)?;
        Ok(bytes)
    }

    /// Downloads a catalog backup. None if it is corrupt or missing.
    pub(crate) async fn fetch(
        archive: &Archive,
        name: &ObjectName,
    ) -> anyhow::Result<Option<CatalogBackup>> {
        let bytes = match archive.fetch_bytes(name).await {
            Err(error @ (ArchiveError::Corrupt { .. } | ArchiveError::NotFound { .. })) => {
                tracing::error!(%error, "a copy of the catalog is passed over");
                return Ok(None);
            }
            fetched => fetched?,
        };
        let body = bytes
            .strip_prefix(HEAD)
            .with_context(|| format!("`{name}` was written by a newer release"))?;
        Ok(Some(postcard::from_bytes(body)?))
    }

    /// The newest intact catalog backup of each timeline in an archive, where each disaster recovery starts a timeline. An archive
    /// without any is an error.
    pub async fn newest(archive: &Archive) -> anyhow::Result<Vec<CatalogBackup>> {
        let names = archive.list(Some(&ROOT.parse()?)).await?;
        ensure!(
            !names.is_empty(),
            "{archive} has no copy of a catalog: it is no archive, or its region has never run this release"
        );
        let folder = |name: &ObjectName| {
            name.as_str()
                .rsplit_once('/')
                .map(|(folder, _)| folder.to_owned())
        };
        let mut copies = Vec::new();
        'histories: for history in names.chunk_by(|one, other| folder(one) == folder(other)) {
            for name in history.iter().rev() {
                if let Some(copy) = CatalogBackup::fetch(archive, name).await? {
                    copies.push(copy);
                    continue 'histories;
                }
            }
            // Fail instead of skipping a timeline whose catalog backups are unreadable, or an older timeline would be mistaken for
            // the newest.
            bail!(
                "`{}` and all copies beside it are damaged. Move their folder away to use another history",
                history[0]
            );
        }
        Ok(copies)
    }

    pub(crate) fn backups(&self) -> anyhow::Result<CatalogRewriteDraft> {
        unpack(&self.backups)
    }

    /// Lists the resources' backups that this catalog backup describes.
    pub fn list(&self) -> anyhow::Result<Vec<ListedResourceBackup>> {
        Ok(listed(&self.backups()?)?)
    }

    pub(crate) fn has_key(&self) -> bool {
        !self.encrypted.is_empty()
    }

    pub(crate) fn opens_with(&self, key: &EncryptionKey) -> bool {
        key.derive(FOR_CATALOG).decrypt(&self.encrypted).is_ok()
    }

    pub(crate) fn open(&self, key: &EncryptionKey) -> anyhow::Result<CatalogRewriteDraft> {
        unpack(&key.derive(FOR_CATALOG).decrypt(&self.encrypted)?)
    }
}

/// Chooses the catalog timelines to restore: the `named` ones, or else each region's latest. It never picks between two that ran
/// concurrently, since one may be a restore rehearsal.
pub(crate) fn choose_histories(
    mut copies: Vec<CatalogBackup>,
    named: &[String],
) -> anyhow::Result<Vec<CatalogBackup>> {
    for name in named {
        ensure!(
            copies.iter().any(|copy| copy.history == *name),
            "there is no history {name}, or it has another key"
        );
    }
    copies.retain(|copy| named.is_empty() || named.contains(&copy.history));
    copies.sort_by_key(|copy| std::cmp::Reverse(copy.written_at));
    let mut chosen: BTreeMap<RegionName, CatalogBackup> = BTreeMap::new();
    for copy in copies {
        match chosen.get(&copy.region) {
            Some(last) => ensure!(
                copy.written_at < last.since,
                "two histories of {} ran side by side: {} ({} to {}) and {} ({} to {}). Name one with --history",
                copy.region,
                last.history,
                last.since,
                last.written_at,
                copy.history,
                copy.since,
                copy.written_at
            ),
            None => _ = chosen.insert(copy.region.clone(), copy),
        }
    }
    Ok(chosen.into_values().collect())
}

#[cfg(test)]
pub(crate) mod tests;
