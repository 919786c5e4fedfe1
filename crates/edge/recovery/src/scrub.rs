//! Scrubs the backup archive: finds damaged objects before a restore needs them. Damage cannot be repaired, so the operator gets a
//! warning.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::{Archive, ObjectName};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Draft, Lease, Replica};

use crate::objects::names;
use crate::services::{Listed, listed};

/// The number of scrub passes needed to read every archive object once. Each reads only a share, because reading a bucket costs
/// money.
const ROUNDS_FOR_ALL: u64 = 30;
/// Maximum delay before the first scrub, so that even a node that restarts daily runs one.
const FIRST_ROUND_AFTER: Duration = Duration::from_secs(3_600);

/// Periodically verifies a share of the backups' archive objects, while `voter` leads the catalog. Runs until the future is
/// dropped.
pub async fn scrub_archive(archive: Archive, voter: Arc<Replica>, lease: Lease, every_ms: u64) {
    let Some(round) = UnixMillis::now().0.checked_div(every_ms) else {
        return std::future::pending().await;
    };
    let every = Duration::from_millis(every_ms);
    let mut scrub = Scrub {
        archive,
        round,
        damaged: BTreeSet::new(),
        whole: BTreeSet::new(),
    };
    tokio::time::sleep(every.min(FIRST_ROUND_AFTER)).await;
    loop {
        // A former leader keeps scrubbing while it knows of damaged objects, so that its warning stays accurate.
        if voter.sessions().is_ok() || !scrub.damaged.is_empty() {
            let warning = scrub
                .round(&voter)
                .await
                .unwrap_or_else(|error| Some(format!("The backups cannot be checked: {error}.")));
            lease.warn("backups", warning);
        } else {
            lease.warn("backups", None);
        }
        scrub.round += 1;
        tokio::time::sleep(every).await;
    }
}

struct Scrub {
    archive: Archive,
    round: u64,
    /// The archive objects found damaged, which every scrub pass checks again.
    damaged: BTreeSet<ObjectName>,
    /// The archive objects that this scrub pass has already read. Snapshots share objects, and each is read only once.
    whole: BTreeSet<ObjectName>,
}

impl Scrub {
    async fn round(&mut self, voter: &Arc<Replica>) -> Result<Option<String>, CatalogError> {
        let mut found = Vec::new();
        // Check the backups a second time if some look damaged. A backup that expired during the first pass lacks objects, but the
        // second pass no longer lists it.
        for _ in 0..2 {
            found.clear();
            for backup in listed(&Draft::of(voter.catalog().view()))? {
                if let Err(why) = self.check(&backup).await {
                    found.push(format!("{} {}: {why}", backup.kind, backup.backup.resource));
                }
            }
            if found.is_empty() {
                self.damaged.clear();
                break;
            }
        }
        self.whole.clear();
        Ok(found.first().map(|first| {
            format!(
                "Backups that cannot be read: {}. The first is of {first}. Take new ones.",
                found.len()
            )
        }))
    }

    async fn check(&mut self, listed: &Listed) -> anyhow::Result<()> {
        for name in names(&self.archive, listed.service, &listed.backup.objects).await? {
            let sum: u64 = name.as_str().bytes().map(u64::from).sum();
            let is_due =
                (sum + self.round).is_multiple_of(ROUNDS_FOR_ALL) || self.damaged.contains(&name);
            if is_due && !self.whole.contains(&name) {
                if let Err(error) = self.archive.verify(&name).await {
                    self.damaged.insert(name);
                    return Err(error.into());
                }
                self.whole.insert(name);
            }
        }
        Ok(())
    }
}
