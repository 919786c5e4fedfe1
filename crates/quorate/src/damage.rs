//! Quarantines a node's corrupt stores, so that the other zones replicate them anew.
//!
//! Invariants
//! - A corrupt store is renamed, never removed: the other replicas may be corrupt too.
//! - A store that still serves is quarantined only while the region is otherwise healthy, and by one node at a time.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{Lease, Remote};
use quorate_dynamodb::survey::Surveyor;
use quorate_installation::config::Config;
use quorate_installation::reach::voters;
use quorate_installation::region_setup::make_own_folder;
use quorate_journal::{damage_in, note_damage, scrub};
use quorate_views::status::region_status;

use crate::node::NodeContext;

const SET_ASIDE: &str = ".damaged-";
const SUBJECT: &str = "damage";
/// The delay before the first scrub. Nodes that restart more often than the scrub interval must still scrub.
const FIRST_SCRUB_AFTER: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_secs(3);
/// Consecutive polls that must find the region healthy. A restarted node is alive some seconds before it votes again.
const HEALTHY_POLLS_MIN: u32 = 3;
/// Timeout of the scrub that looks for corruption after one of the node's logs has failed.
const LAST_SCRUB_MAX: Duration = Duration::from_secs(120);

/// One of a node's replicated data stores: the catalog, DynamoDB's tables, or Aurora's segments.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Store {
    Catalog,
    Tables,
    Segments,
}

impl Store {
    const ALL: [Store; 3] = [Store::Catalog, Store::Tables, Store::Segments];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Store::Catalog => "raft",
            Store::Tables => "dynamodb",
            Store::Segments => "segments",
        }
    }

    fn databases(self, node: &Path) -> Vec<PathBuf> {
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

    fn leave_if_damaged(self, node: &Path) -> anyhow::Result<bool> {
        let Some(why) = self
            .databases(node)
            .iter()
            .find_map(|database| damage_in(database))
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
    async fn scrub(self, node: &Path) -> Option<(PathBuf, String)> {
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

/// Periodically scrubs the node's data stores for corruption. Returns a description of the damage once the node should restart,
/// which moves the damaged store aside.
pub(crate) async fn watch(
    node: &Path,
    own: &NodeContext,
    lease: &Lease,
    config: &Config,
) -> std::io::Result<String> {
    let every = Duration::from_millis(config.scrub_every_ms);
    if every.is_zero() {
        return std::future::pending().await;
    }
    tokio::time::sleep(every.min(FIRST_SCRUB_AFTER)).await;
    loop {
        for store in Store::ALL {
            if let Some((database, why)) = store.scrub(node).await {
                lease.warn(SUBJECT, Some(format!("A copy is damaged: {why}. It is refilled once the region lacks nothing else.")));
                await_turn(own).await;
                return note_damage(&database, &why).map(|()| why);
            }
        }
        tokio::time::sleep(every).await;
    }
}

async fn await_turn(own: &NodeContext) {
    let remote = Remote::follow(voters(&own.identity.map), own.caller.clone());
    let surveyor = Surveyor::new(remote.catalog(), own.caller.clone());
    let mut polls = 0;
    while polls < HEALTHY_POLLS_MIN {
        tokio::time::sleep(POLL_EVERY).await;
        polls = if is_turn(&own.info.id, &remote, &surveyor).await {
            polls + 1
        } else {
            0
        };
    }
}

async fn is_turn(own: &NodeId, remote: &Arc<Remote>, surveyor: &Surveyor) -> bool {
    let status = region_status(&own.zone().region(), remote, Some(surveyor)).await;
    status.is_ok_and(|status| {
        let first = status
            .nodes
            .iter()
            .find(|node| node.warnings.contains_key(SUBJECT));
        status.lacks().is_empty() && first.is_some_and(|first| first.node == *own)
    })
}
