//! Quarantines a node's corrupt stores, so that the other zones replicate them anew.
//!
//! Invariant: a corrupt store is retired, as the other replicas may be corrupt too.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};

use quorate_disposal::{CopyOwner, DisposalReason, RetiredCopyStore};
use quorate_installation::region_setup::make_own_folder;
use quorate_journal::{damage_in, note_damage, scrub};

/// Timeout of the scrub that looks for corruption after one of the node's logs has failed.
const LAST_SCRUB_MAX: Duration = Duration::from_secs(120);

/// One of a node's replicated data stores: the catalog, DynamoDB's tables, or Aurora's segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum NodeStoreKind {
    Catalog,
    Tables,
    Segments,
}

impl NodeStoreKind {
    pub(crate) const ALL: [NodeStoreKind; 3] = [
        NodeStoreKind::Catalog,
        NodeStoreKind::Tables,
        NodeStoreKind::Segments,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            NodeStoreKind::Catalog => "raft",
            NodeStoreKind::Tables => "dynamodb",
            NodeStoreKind::Segments => "segments",
        }
    }

    pub(crate) fn databases(self, node: &Path) -> Vec<PathBuf> {
        let folder = node.join(self.name());
        match self {
            NodeStoreKind::Catalog => vec![folder],
            NodeStoreKind::Tables => quorate_dynamodb::host::databases(&folder),
            NodeStoreKind::Segments => vec![folder.join("pages")],
        }
    }

    pub(crate) fn owner(self) -> CopyOwner {
        CopyOwner::Store(self.name().to_owned())
    }

    /// Whether a copy of this store is retired in a node's folder.
    pub(crate) fn was_set_aside(self, node: &Path) -> std::io::Result<bool> {
        Ok(RetiredCopyStore::of_node(node)
            .list()?
            .iter()
            .any(|copy| copy.owner == self.owner()))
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
        let part = (self == NodeStoreKind::Tables)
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
        tracing::error!(
            why,
            store = self.name(),
            "a damaged copy is set aside, and refilled from the other zones"
        );
        let replaced = DisposalReason::Replaced {
            retired: RetiredCopyStore::of_node(node),
            owner: self.owner(),
            member: self.name().to_owned(),
            why: why.clone(),
        };
        let retired = replaced.remove(&node.join(self.name()));
        retired.with_context(|| format!("cannot set a damaged copy aside: {why}"))?;
        Ok(true)
    }

    /// Scrubs the store, and returns the first damaged database with its damage. Runs on a detached thread, so that shutdown does
    /// not wait.
    pub(crate) async fn scrub(self, node: &Path) -> Option<(PathBuf, String)> {
        let (databases, folder) = (self.databases(node), node.join(self.name()));
        let verify = move |database: &Path| match scrub(database).map_err(std::io::Error::other)? {
            None if self == NodeStoreKind::Segments => quorate_volume::store::scrub_log(&folder),
            damage => Ok(damage),
        };
        let (found, finding) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            found.send(databases.into_iter().find_map(|database| match verify(&database) {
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
