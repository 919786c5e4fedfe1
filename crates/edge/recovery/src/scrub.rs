//! Scrubs the backup archive: finds damaged objects before a restore needs them, and has new backups taken.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_base::{AccountId, RegionName, UnixMillis};
use quorate_control::{
    BackupDamage, Catalog, CatalogError, CatalogReplica, CatalogRewriteDraft, DamagedBackupRemedy,
    NodeLeaseHandle, Record,
};
use quorate_region::transport::RpcRouter;

use crate::archive_reconciliation::{change, withdraw};
use crate::backup_verify_and_fetch::names;
use crate::service_hooks::{ListedResourceBackup, listed};

/// The RPC method that verifies a resource's backups now. It takes the resource's kind and name, and returns [`ArchiveScrubResult`].
pub const SCRUB_METHOD: &str = "recovery.scrub";

/// The number of passes that read every object once. A bucket takes more, because reading it costs money.
const ROUNDS_FOR_FOLDER: u64 = 7;
const ROUNDS_FOR_BUCKET: u64 = 30;
/// Maximum delay before the first scrub, so that even a node that restarts daily runs one.
const FIRST_ROUND_AFTER: Duration = Duration::from_secs(3_600);

/// An object that was found damaged, while a backup has it. Id in the catalog: its name.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct DamagedObject {
    /// Whether a new backup was ordered, with which the latest time is restored without this object.
    is_superseded: bool,
}

impl Record for DamagedObject {
    const TABLE: &'static str = "region/damaged-object";
    const VERSION: u32 = 1;
}

/// The result of a scrub of backups.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ArchiveScrubResult {
    /// The number of backups that were read.
    pub backups: usize,
    /// A sentence for each backup that cannot be read, unless an earlier scrub has had it superseded.
    pub damaged: Vec<String>,
    /// Likewise for those.
    pub superseded: Vec<String>,
}

/// Verifies the backups of a region.
#[derive(Clone)]
pub struct ArchiveScrubber {
    /// The region's archive.
    pub archive: Archive,
    /// Its catalog.
    pub catalog: Catalog,
    /// Its name, for events.
    pub region: RegionName,
    /// The account of its resources, for events.
    pub account: AccountId,
}

impl ArchiveScrubber {
    /// Registers [`SCRUB_METHOD`].
    pub fn route(&self, router: &mut RpcRouter) {
        let scrub = self.clone();
        router.on(SCRUB_METHOD, move |_, (kind, name): (String, String)| {
            let scrub = scrub.clone();
            async move {
                let is_own =
                    |it: &ListedResourceBackup| it.kind == kind && it.backup.resource == name;
                scrub
                    .pass(is_own, |_| true)
                    .await
                    .map_err(|error| format!("{error:#}"))
            }
        });
    }

    /// Verifies a share of the objects in each period, while `voter` leads the catalog. Runs until the future is dropped.
    pub async fn run(self, voter: Arc<CatalogReplica>, lease: NodeLeaseHandle, every_ms: u64) {
        let Some(first) = UnixMillis::now().0.checked_div(every_ms) else {
            return std::future::pending().await;
        };
        let every = Duration::from_millis(every_ms);
        let rounds = self
            .archive
            .local_path()
            .map_or(ROUNDS_FOR_BUCKET, |_| ROUNDS_FOR_FOLDER);
        let mut warning = None;
        tokio::time::sleep(every.min(FIRST_ROUND_AFTER)).await;
        for round in first..u64::MAX {
            // A former leader keeps scrubbing while it warns, so that its warning stays accurate.
            if voter.sessions().is_ok() || warning.is_some() {
                let is_due = |name: &ObjectName| {
                    (name.as_str().bytes().map(u64::from).sum::<u64>() + round)
                        .is_multiple_of(rounds)
                };
                warning = match self.routine_pass(is_due).await {
                    Ok(findings) => findings.warning(),
                    Err(error) => Some(format!("The backups cannot be checked: {error:#}.")),
                };
            }
            lease.warn("backups", warning.clone());
            tokio::time::sleep(every).await;
        }
    }

    async fn routine_pass(
        &self,
        is_due: impl Fn(&ObjectName) -> bool,
    ) -> anyhow::Result<ArchiveScrubResult> {
        let findings = self.pass(|_| true, is_due).await?;
        if findings.warning().is_none() && !self.catalog.view().table::<DamagedObject>()?.is_empty()
        {
            change(&self.catalog, |draft| {
                draft.discard_if(|_: &DamagedObject| true)
            })
            .await?;
        }
        Ok(findings)
    }

    /// Reads the due objects of the chosen backups, and those that are known to be damaged.
    async fn pass(
        &self,
        is_chosen: impl Fn(&ListedResourceBackup) -> bool,
        is_due: impl Fn(&ObjectName) -> bool,
    ) -> anyhow::Result<ArchiveScrubResult> {
        let known = self.catalog.view().list::<DamagedObject>()?.into_iter();
        let known = BTreeMap::from_iter(known.map(|it| (it.id, it.record.is_superseded)));
        let is_due = |name: &ObjectName| is_due(name) || known.contains_key(name.as_str());
        // Snapshots share objects, and each is read only once.
        let (mut findings, mut intact) = (ArchiveScrubResult::default(), BTreeSet::new());
        for backup in listed(&CatalogRewriteDraft::of(self.catalog.view()))?
            .into_iter()
            .filter(is_chosen)
        {
            findings.backups += 1;
            for (name, why) in self.damage_in(&backup, &is_due, &mut intact).await? {
                let sentence = format!("{} {}: {why}", backup.kind, backup.backup.resource);
                if known.get(&name) == Some(&true) && backup.backup.earliest < backup.backup.latest
                {
                    findings.superseded.push(sentence);
                } else if self
                    .report(&backup, &name, &why, known.contains_key(&name))
                    .await?
                {
                    findings.damaged.push(sentence);
                }
            }
        }
        Ok(findings)
    }

    /// The names of a backup's objects that are damaged or missing, with the reason.
    async fn damage_in(
        &self,
        listed: &ListedResourceBackup,
        is_due: impl Fn(&ObjectName) -> bool,
        intact: &mut BTreeSet<ObjectName>,
    ) -> anyhow::Result<Vec<(String, String)>> {
        let is_damage = |error: &ArchiveError| {
            matches!(
                error,
                ArchiveError::Corrupt { .. } | ArchiveError::NotFound { .. }
            )
        };
        let objects = &listed.backup.objects;
        let mut damaged = Vec::new();
        match (
            names(&self.archive, listed.service, objects).await,
            &objects.manifest,
        ) {
            (Err(error), Some(manifest)) if error.downcast_ref().is_none_or(is_damage) => {
                damaged.push((manifest.clone(), error.to_string()))
            }
            (names, _) => {
                for name in names?.into_iter().filter(is_due) {
                    if intact.contains(&name) {
                        continue;
                    }
                    match self.archive.verify(&name).await {
                        Ok(()) => drop(intact.insert(name)),
                        Err(error) if is_damage(&error) => {
                            damaged.push((name.to_string(), error.to_string()))
                        }
                        Err(error) => return Err(error.into()),
                    }
                }
            }
        }
        if let Some((name, _)) = damaged.first() {
            // In an empty folder at the archive's place, all objects seem to be missing.
            self.archive
                .check_landmark("verifying", &name.parse()?)
                .await?;
        }
        Ok(damaged)
    }

    /// Has a backup's service mend it, once. False if the backup has expired while it was read.
    async fn report(
        &self,
        listed: &ListedResourceBackup,
        name: &str,
        why: &str,
        is_known: bool,
    ) -> Result<bool, CatalogError> {
        let has_it = |draft: &CatalogRewriteDraft| {
            let is_same = |it: &ListedResourceBackup| {
                let (now, then) = (&it.backup.objects, &listed.backup.objects);
                let is_named = |names: &[String]| names.iter().any(|it| it == name);
                now.manifest == then.manifest && is_named(&now.names) == is_named(&then.names)
            };
            let mut backups = crate::service_hooks::listed(draft)?.into_iter();
            Ok::<_, CatalogError>(
                backups.any(|it| it.backup.id == listed.backup.id && is_same(&it)),
            )
        };
        if !has_it(&CatalogRewriteDraft::of(self.catalog.current_view().await?))? {
            return Ok(false);
        }
        let damage = BackupDamage {
            region: self.region.clone(),
            account: self.account.clone(),
            message: format!("A backup is damaged, and restores that need it will fail: {why}"),
            at: UnixMillis::now(),
        };
        change(&self.catalog, |draft| {
            let mut mended = draft.clone();
            let remedy = listed.service.mend(&mut mended, &listed.backup, &damage)?;
            if remedy == DamagedBackupRemedy::None && is_known {
                return Ok(());
            }
            *draft = mended;
            draft.put(
                name,
                &DamagedObject {
                    is_superseded: remedy != DamagedBackupRemedy::None,
                },
            );
            match remedy {
                DamagedBackupRemedy::Replacement => {
                    withdraw(draft, listed, &BTreeSet::new(), Some(name), damage.at)
                }
                _ => Ok(()),
            }
        })
        .await?;
        Ok(true)
    }
}

impl ArchiveScrubResult {
    fn warning(&self) -> Option<String> {
        let count = self.damaged.len() + self.superseded.len();
        let advice = if self.damaged.is_empty() {
            "Newer backups do without them"
        } else {
            "Take new ones"
        };
        let first = self.damaged.iter().chain(&self.superseded).next()?;
        Some(format!(
            "Backups that cannot be read: {count}. The first is of {first}. {advice}."
        ))
    }
}
