//! Quarantines a node's corrupt stores, so that the other zones replicate them anew.
//!
//! Invariant: a corrupt store is renamed, never removed. The other replicas may be corrupt too.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Lease;
use quorate_installation::region_setup::make_own_folder;
use quorate_journal::{damage_in, note_damage, scrub};

const SET_ASIDE: &str = ".damaged-";
const POLL_EVERY: Duration = Duration::from_secs(3);
/// Timeout of the scrub that looks for corruption after one of the node's logs has failed.
const LAST_SCRUB_MAX: Duration = Duration::from_secs(120);

/// One of a node's replicated data stores: the catalog, DynamoDB's tables, or Aurora's segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Store {
    Catalog,
    Tables,
    Segments,
}

impl Store {
    pub(crate) const ALL: [Store; 3] = [Store::Catalog, Store::Tables, Store::Segments];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Store::Catalog => "raft",
            Store::Tables => "dynamodb",
            Store::Segments => "segments",
        }
    }

    pub(crate) fn databases(self, node: &Path) -> Vec<PathBuf> {
        let folder = node.join(self.name());
        match self {
            Store::Catalog => vec![folder],
            Store::Tables => quorate_dynamodb::host::databases(&folder),
            Store::Segments => vec![folder.join("pages")],
        }
    }

    /// Lists this store's damaged copies that were set aside in a node's folder.
    pub(crate) fn set_aside(self, node: &Path) -> std::io::Result<Vec<PathBuf>> {
        let prefix = format!("{}{SET_ASIDE}", self.name());
        let mut entries = std::fs::read_dir(node)?.collect::<Result<Vec<_>, _>>()?;
        entries.retain(|entry| entry.file_name().to_string_lossy().starts_with(&prefix));
        Ok(entries.iter().map(std::fs::DirEntry::path).collect())
    }

    /// Opens this data store in a node's folder. A damaged store is moved aside, and an empty one is opened in its place.
    pub(crate) async fn open<T>(
        self,
        node: &Path,
        open: impl AsyncFn(PathBuf) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let folder = node.join(self.name());
        let attempt = async || {
            make_own_folder(&folder)?;
            open(folder.clone()).await
        };
        self.leave_if_damaged(node)?;
        let opened = match attempt().await {
            Err(_) if self.leave_if_damaged(node)? => attempt().await,
            opened => opened,
        };
        opened.with_context(|| {
            format!(
                "cannot open {}. If it is damaged, move it out of the node's folder and start the node again. It is then refilled \
                 from the other zones",
                folder.display()
            )
        })
    }

    /// Names what the store lacks, if the rest of it would be discarded for that.
    fn missing_part(self, node: &Path) -> Option<String> {
        let part = (self == Store::Tables)
            .then(|| quorate_dynamodb::host::missing_half(&node.join(self.name())))??;
        Some(format!("{} is missing", part.display()))
    }

    fn leave_if_damaged(self, node: &Path) -> anyhow::Result<bool> {
        let Some(why) = self
            .databases(node)
            .iter()
            .find_map(|database| damage_in(database))
            .or_else(|| self.missing_part(node))
        else {
            return Ok(false);
        };
        let aside = node.join(format!("{}{SET_ASIDE}{}", self.name(), UnixMillis::now().0));
        tracing::error!(why, to = %aside.display(), "a damaged copy is set aside, and refilled from the other zones");
        std::fs::rename(node.join(self.name()), &aside)
            .with_context(|| format!("cannot set a damaged copy aside: {why}"))?;
        File::open(node)?.sync_all()?;
        Ok(true)
    }

    /// Scrubs the store, and returns the first damaged database with its damage. Runs on a detached thread, so that shutdown does
    /// not wait.
    pub(crate) async fn scrub(self, node: &Path) -> Option<(PathBuf, String)> {
        let (databases, (found, finding)) = (self.databases(node), tokio::sync::oneshot::channel());
        std::thread::spawn(move || {
            found.send(databases.into_iter().find_map(|database| match scrub(&database) {
                Ok(damage) => Some((database, damage?)),
                Err(error) => {
                    tracing::warn!(%error, database = %database.display(), "a copy cannot be checked");
                    None
                }
            }))
        });
        finding.await.ok()?
    }

    /// Checks whether corruption has stopped this store, and marks it as damaged. Otherwise the node would fail on it after each
    /// restart.
    pub(crate) async fn find_cause(self, node: &Path) -> std::io::Result<()> {
        match tokio::time::timeout(LAST_SCRUB_MAX, self.scrub(node)).await {
            Ok(Some((database, why))) => note_damage(&database, &why),
            Ok(None) | Err(_) => Ok(()),
        }
    }
}

/// Warns of damaged data stores that were moved aside in the node's folder, until the operator has removed them.
pub(crate) async fn report_set_aside(node: PathBuf, lease: Lease) {
    // Ignore listing errors: the node has just listed this folder, and a mere warning is no reason to stop.
    let first = || {
        Store::ALL
            .iter()
            .flat_map(|store| store.set_aside(&node))
            .flatten()
            .next()
    };
    while let Some(folder) = first() {
        let folder = folder.display();
        lease.warn(
            "set aside",
            Some(format!(
                "A damaged copy was set aside. Remove {folder} once `quorate wait` returns."
            )),
        );
        tokio::time::sleep(POLL_EVERY).await;
    }
    lease.warn("set aside", None);
}
