//! RPC links between regions, which fault injection can cut or slow down. Must not know what flows over them.
//!
//! A region calls a linked region with a token that this other region has issued. So neither trusts the other's CA.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use quorate_base::{RegionName, Revision};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcError, RpcRouter};
use quorate_region::{IdentityError, NodeContactInfo, ProcessTlsIdentity};

use crate::{CatalogError, DecodedTableCache, NodeRecord, Record, StoredRecord, View};

/// The RPC method that returns once the node's catalog view has reached a given revision.
const SEEN: &str = "links.seen";
/// The timeout for a node's reply, excluding the link's injected delay.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

/// The link from this region to another. Id in the catalog: that region's name.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionLink {
    /// The secret token with which this region authenticates to the other. None once that region was declared lost.
    pub token: Option<String>,
    /// Whether a cut is injected on the link, so that this region's calls to the other fail. The other region's calls are still
    /// answered.
    pub is_cut: bool,
    /// The latency injected into this region's requests and replies.
    pub delay_ms: u64,
}

impl Record for RegionLink {
    const TABLE: &'static str = "region/link";
    const VERSION: u32 = 1;
}

/// Why another region has not answered.
#[derive(Debug, thiserror::Error)]
pub enum RegionLinkError {
    /// This region has no link to the other region.
    #[error("there is no link to {0}")]
    Missing(RegionName),
    /// The region was declared permanently lost.
    #[error("{0} was unlinked")]
    GivenUp(RegionName),
    /// The link to the other region was cut on purpose, as an injected fault.
    #[error("the link to {0} is cut")]
    Cut(RegionName),
    /// The other region's nodes do not answer.
    #[error(transparent)]
    Call(#[from] RpcError),
    /// The token with which this region authenticates to the other one is unusable.
    #[error(transparent)]
    Token(#[from] IdentityError),
    /// The link's catalog record cannot be read.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

struct LinkedRegionClient {
    token: String,
    caller: RpcClient,
    nodes: Vec<NodeContactInfo>,
    /// An index into `nodes`, which advances when the current node fails to respond.
    turn: AtomicUsize,
}

/// One process's calls to other regions.
pub struct CrossRegionCaller {
    view: View,
    records: Mutex<DecodedTableCache<RegionLink>>,
    neighbours: Mutex<BTreeMap<RegionName, Arc<LinkedRegionClient>>>,
}

impl CrossRegionCaller {
    /// Creates a client for the links in this catalog view.
    #[must_use]
    pub fn new(view: View) -> Arc<CrossRegionCaller> {
        Arc::new(CrossRegionCaller {
            view,
            records: Mutex::default(),
            neighbours: Mutex::default(),
        })
    }

    /// The names of the regions that are linked.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn regions(&self) -> Result<Vec<String>, CatalogError> {
        Ok(self
            .view
            .list::<RegionLink>()?
            .into_iter()
            .filter_map(|link| link.record.token.and(Some(link.id)))
            .collect())
    }

    fn link(&self, to: &RegionName) -> Result<Option<Arc<StoredRecord<RegionLink>>>, CatalogError> {
        let mut records = self.records.lock().expect("no holder panics");
        records.refresh(&self.view)?;
        Ok(records.shared(to.as_str()))
    }

    fn neighbour(
        &self,
        region: &RegionName,
        token: &str,
    ) -> Result<Arc<LinkedRegionClient>, IdentityError> {
        let mut neighbours = self.neighbours.lock().expect("no holder panics");
        if let Some(known) = neighbours.get(region).filter(|known| known.token == token) {
            return Ok(known.clone());
        }
        let identity = ProcessTlsIdentity::from_token(token)?;
        let neighbour = Arc::new(LinkedRegionClient {
            token: token.to_owned(),
            caller: RpcClient::new(&identity)?,
            nodes: identity.map.nodes,
            turn: AtomicUsize::new(0),
        });
        neighbours.insert(region.clone(), neighbour.clone());
        Ok(neighbour)
    }

    /// Sends an RPC to any node of another region.
    ///
    /// # Errors
    /// After `Call` the request may have been executed.
    pub async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        to: &RegionName,
        method: &'static str,
        question: &Q,
    ) -> Result<A, RegionLinkError> {
        let link = self
            .link(to)?
            .ok_or_else(|| RegionLinkError::Missing(to.clone()))?;
        let token = link
            .record
            .token
            .as_ref()
            .ok_or_else(|| RegionLinkError::GivenUp(to.clone()))?;
        if link.record.is_cut {
            return Err(RegionLinkError::Cut(to.clone()));
        }
        let LinkedRegionClient {
            caller,
            nodes,
            turn,
            ..
        } = &*self.neighbour(to, token)?;
        travel(link.record.delay_ms).await;
        let first = turn.load(Ordering::Relaxed);
        let mut failed = RegionLinkError::Missing(to.clone());
        for at in first..first + nodes.len() {
            let node = &nodes[at % nodes.len()];
            match caller
                .call(&node.id, node.address, method, question, ANSWER_TIMEOUT)
                .await
            {
                Ok((delay_ms, answer)) => {
                    travel(delay_ms).await;
                    return Ok(answer);
                }
                Err(error) => failed = error.into(),
            }
            turn.fetch_max(at + 1, Ordering::Relaxed);
            if !matches!(failed, RegionLinkError::Call(RpcError::Unreachable { .. })) {
                break;
            }
        }
        Err(failed)
    }

    /// Registers an RPC handler for other regions.
    pub fn offer<Q, A, Fut>(
        self: &Arc<Self>,
        router: &mut RpcRouter,
        method: &'static str,
        handle: impl Fn(RegionName, Q) -> Fut + Send + Sync + 'static,
    ) where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize,
        Fut: Future<Output = A> + Send + 'static,
    {
        let links = self.clone();
        router.offer_to_neighbours(method);
        router.on(
            method,
            move |requester: AuthenticatedRpcCaller, question| {
                let begun = requester
                    .neighbour()
                    .map(|from| (links.link(from), handle(from.clone(), question)));
                async move {
                    let (back, answer) = begun.ok_or("only other regions may send this request")?;
                    let back = back.map_err(|error| error.to_string())?;
                    // Return the injected delay for the caller to sleep, so that it does not count against the RPC's timeout.
                    Ok((back.map_or(0, |link| link.record.delay_ms), answer.await))
                }
            },
        );
    }

    /// Registers the node's RPC handler that returns once its catalog view has reached a revision, for `wait_until_seen`.
    pub fn route(&self, router: &mut RpcRouter) {
        let view = self.view.clone();
        router.on(SEEN, move |_, revision: Revision| {
            let view = view.clone();
            async move {
                view.reach(revision).await;
                Ok(())
            }
        });
    }

    /// Waits until every reachable node has seen a change of the links.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub async fn wait_until_seen(
        view: &View,
        caller: &Arc<RpcClient>,
        revision: Revision,
    ) -> Result<(), CatalogError> {
        let mut calls = JoinSet::new();
        for StoredRecord { id, record, .. } in view.list::<NodeRecord>()? {
            let caller = caller.clone();
            calls.spawn(async move {
                if let Ok(node) = id.parse()
                    && let Err(error) = caller
                        .call::<_, ()>(&node, record.address, SEEN, &revision, ANSWER_TIMEOUT)
                        .await
                {
                    tracing::debug!(%error, "a node could not be notified of the link: it finds out when it is back");
                }
            });
        }
        calls.join_all().await;
        Ok(())
    }
}

async fn travel(delay_ms: u64) {
    if delay_ms > 0 {
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
    }
}
