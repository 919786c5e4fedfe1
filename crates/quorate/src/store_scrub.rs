//! Scrubs a node's stores, daily and when the operator asks, and has a damaged one refilled.
//!
//! Invariant: a store that still serves is quarantined only while the region is otherwise healthy, and by one node at a time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{NodeLeaseHandle, RemoteCatalog};
use quorate_disposal::{RetiredCopy, RetiredCopyStore};
use quorate_dynamodb::operator_table_status::TableStatusCollector;
use quorate_installation::config::InstallationConfig;
use quorate_journal::note_damage;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};
use quorate_views::status::region_status;
use quorate_volume::SegmentHost;
use quorate_volume::protocol::VolumeId;

use crate::node_keys_and_stores::NodeContext;
use crate::store_quarantine::NodeStoreKind;

/// The RPC method. It takes a [`StoreMaintenanceRequest`], and returns [`NodeStoreReport`].
pub(crate) const STORE_METHOD: &str = "node.stores";

/// The RPC method that scrubs a volume's pages. It takes the volume's id, and returns the number of damaged ones.
pub(crate) const PAGES_METHOD: &str = "node.scrub-pages";

const SUBJECT: &str = "damage";
/// The delay before the first scrub. Nodes that restart more often than the scrub interval must still scrub.
const FIRST_SCRUB_AFTER: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_secs(3);
/// Consecutive polls that must find the region healthy. A restarted node is alive some seconds before it votes again.
const HEALTHY_POLLS_MIN: u32 = 3;

/// An order that a node carries out before it describes its stores.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum StoreMaintenanceRequest {
    Describe,
    Scrub(NodeStoreKind),
    /// Treat the store as damaged.
    Rebuild(NodeStoreKind),
}

/// The last scrub of a store since its node started.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoreScrubResult {
    pub(crate) began_at: UnixMillis,
    /// The database in it that is to be refilled, and why.
    pub(crate) damage: Option<(PathBuf, String)>,
}

/// The state of a node's stores, and the copies that it keeps out of service.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeStoreReport {
    pub(crate) scrubs: BTreeMap<NodeStoreKind, StoreScrubResult>,
    pub(crate) retired: Vec<RetiredCopy>,
}

/// The scrubs of one node's stores.
#[derive(Clone)]
pub(crate) struct StoreScrubber {
    folder: PathBuf,
    last: watch::Sender<BTreeMap<NodeStoreKind, StoreScrubResult>>,
}

impl StoreScrubber {
    pub(crate) fn route(
        folder: &Path,
        segments: Arc<SegmentHost>,
        router: &mut RpcRouter,
    ) -> StoreScrubber {
        router.on(
            PAGES_METHOD,
            move |_: AuthenticatedRpcCaller, volume: String| {
                let segments = segments.clone();
                async move {
                    segments
                        .scrub_volume(&VolumeId(volume))
                        .await
                        .map_err(|error| error.to_string())
                }
            },
        );
        let scrubs = StoreScrubber {
            folder: folder.to_owned(),
            last: watch::Sender::default(),
        };
        let serving = scrubs.clone();
        router.on(
            STORE_METHOD,
            move |_: AuthenticatedRpcCaller, order: StoreMaintenanceRequest| {
                let serving = serving.clone();
                async move {
                    serving
                        .answer(order)
                        .await
                        .map_err(|error| error.to_string())
                }
            },
        );
        scrubs
    }

    async fn answer(&self, order: StoreMaintenanceRequest) -> io::Result<NodeStoreReport> {
        match order {
            StoreMaintenanceRequest::Describe => {}
            StoreMaintenanceRequest::Scrub(store) => self.scrub(store).await,
            StoreMaintenanceRequest::Rebuild(store) => {
                let first = store
                    .databases(&self.folder)
                    .into_iter()
                    .find(|it| it.exists());
                let first = first.ok_or_else(|| io::Error::other("this node has no such copy"))?;
                let why = String::from("the operator has asked for a fresh copy");
                self.record(store, UnixMillis::now(), Some((first, why)));
            }
        }
        let retired = RetiredCopyStore::of_node(&self.folder).list()?;
        Ok(NodeStoreReport {
            scrubs: self.last.borrow().clone(),
            retired,
        })
    }

    async fn scrub(&self, store: NodeStoreKind) {
        let began_at = UnixMillis::now();
        self.record(store, began_at, store.scrub(&self.folder).await);
    }

    fn record(
        &self,
        store: NodeStoreKind,
        began_at: UnixMillis,
        damage: Option<(PathBuf, String)>,
    ) {
        self.last.send_modify(|last| {
            // Damage that was found stands until the store is refilled.
            let damage = last.remove(&store).and_then(|it| it.damage).or(damage);
            last.insert(store, StoreScrubResult { began_at, damage });
        });
    }

    /// Scrubs the stores regularly. Returns a description of the damage once the node should restart, which moves the damaged store
    /// aside.
    pub(crate) async fn watch(
        &self,
        own: &NodeContext,
        lease: &NodeLeaseHandle,
        config: &InstallationConfig,
    ) -> io::Result<String> {
        let (database, why) = tokio::select! {
            damage = self.first_damage() => damage?,
            never = self.keep_scrubbing(Duration::from_millis(config.scrub_every_ms)) => match never {},
        };
        let warning =
            format!("A copy is damaged: {why}. It is refilled once the region lacks nothing else.");
        lease.warn(SUBJECT, Some(warning));
        await_turn(own).await;
        note_damage(&database, &why).map(|()| why)
    }

    async fn first_damage(&self) -> io::Result<(PathBuf, String)> {
        let mut last = self.last.subscribe();
        loop {
            let damage = last
                .borrow_and_update()
                .values()
                .find_map(|it| it.damage.clone());
            match damage {
                Some(damage) => return Ok(damage),
                None => last.changed().await.map_err(io::Error::other)?,
            }
        }
    }

    async fn keep_scrubbing(&self, every: Duration) -> ! {
        if every.is_zero() {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(every.min(FIRST_SCRUB_AFTER)).await;
        loop {
            for store in NodeStoreKind::ALL {
                self.scrub(store).await;
            }
            tokio::time::sleep(every).await;
        }
    }
}

async fn await_turn(own: &NodeContext) {
    let region = own.region();
    let (remote, surveyor) = (region.remote.clone(), region.partition_status_client());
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

async fn is_turn(
    own: &NodeId,
    remote: &Arc<RemoteCatalog>,
    surveyor: &TableStatusCollector,
) -> bool {
    let status = region_status(&own.zone().region(), remote, Some(surveyor)).await;
    status.is_ok_and(|status| {
        let first = status
            .nodes
            .iter()
            .find(|node| node.warnings.contains_key(SUBJECT));
        status.missing_redundancy().is_empty() && first.is_some_and(|first| first.node == *own)
    })
}
