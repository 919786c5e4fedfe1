//! The catalog client of a process that is not a voter: a gateway, or an additional node of a zone.
//!
//! It watches every voter at once, and takes whichever reports a change first. So a stopped or partitioned voter delays nothing.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;

use quorate_base::Revision;
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::RpcClient;

use crate::catalog::{BoxedFuture, Catalog, CatalogBackend};
use crate::error::CatalogError;
use crate::key_value_map::TxnOutcome;
use crate::leader_client::{CatalogLeaderClient, RpcRetrySafety};
use crate::local_catalog_copy::View;
use crate::messages::{
    BARRIER, COMMIT, NodeSessions, SESSIONS, WATCH, WatchRequest, WatchResponse,
};
use crate::replica::reach;
use crate::timing_config::{CATALOG_TIMEOUT, WATCH_WAIT};
use crate::txn::Txn;

/// Pause after a voter did not answer a watch.
const WATCH_PAUSE: Duration = Duration::from_millis(200);
/// The pauses after the first unanswered catalog watches. They are shorter than `WATCH_PAUSE`, because voters often start together
/// with this process.
const FIRST_PAUSES: [Duration; 40] = [Duration::from_millis(25); 40];

/// A catalog backend that uses RPCs to the voters.
pub struct RemoteCatalog {
    leader: Arc<CatalogLeaderClient>,
    view: View,
    watchers: Vec<AbortHandle>,
}

impl RemoteCatalog {
    /// Creates a catalog client that watches these voters, and keeps a local copy of their catalog. Must run within a tokio
    /// runtime.
    #[must_use]
    pub fn follow(voters: Vec<VoterNodeAddress>, caller: Arc<RpcClient>) -> Arc<RemoteCatalog> {
        let view = View::default();
        let leader = Arc::new(CatalogLeaderClient::new(caller, voters));
        let watchers = leader
            .voters()
            .iter()
            .map(|voter| {
                let task = watch_voter(leader.caller().clone(), voter.clone(), view.clone());
                tokio::spawn(task).abort_handle()
            })
            .collect();
        Arc::new(RemoteCatalog {
            leader,
            view,
            watchers,
        })
    }

    /// The catalog, for services in this process.
    #[must_use]
    pub fn catalog(self: &Arc<Self>) -> Catalog {
        Catalog::new(self.clone())
    }

    /// The sessions of all nodes, from the catalog's leader.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    pub async fn sessions(&self) -> Result<NodeSessions, CatalogError> {
        self.leader
            .ask(SESSIONS, &(), RpcRetrySafety::Harmless, CATALOG_TIMEOUT)
            .await
    }
}

impl Drop for RemoteCatalog {
    fn drop(&mut self) {
        for watcher in &self.watchers {
            watcher.abort();
        }
    }
}

impl CatalogBackend for RemoteCatalog {
    fn commit(&self, txn: Txn) -> BoxedFuture<'_, Result<TxnOutcome, CatalogError>> {
        Box::pin(async move {
            let outcome = self
                .leader
                .ask(COMMIT, &txn, RpcRetrySafety::Never, CATALOG_TIMEOUT)
                .await?;
            if let TxnOutcome::Committed(revision) = outcome {
                reach(&self.view, revision).await?;
            }
            Ok(outcome)
        })
    }

    fn read_barrier(&self) -> BoxedFuture<'_, Result<(), CatalogError>> {
        Box::pin(async move {
            let revision: Revision = self
                .leader
                .ask(BARRIER, &(), RpcRetrySafety::Harmless, CATALOG_TIMEOUT)
                .await?;
            reach(&self.view, revision).await
        })
    }

    fn sessions(&self, within: Duration) -> BoxedFuture<'_, Result<NodeSessions, CatalogError>> {
        Box::pin(
            self.leader
                .ask(SESSIONS, &(), RpcRetrySafety::Harmless, within),
        )
    }

    fn view(&self) -> &View {
        &self.view
    }
}

async fn watch_voter(caller: Arc<RpcClient>, voter: VoterNodeAddress, view: View) {
    let mut first_pauses = FIRST_PAUSES.iter();
    loop {
        let since = view.revision();
        let question = WatchRequest { since };
        let timeout = WATCH_WAIT + Duration::from_secs(2);
        match caller
            .call(&voter.node, voter.address, WATCH, &question, timeout)
            .await
        {
            Ok(WatchResponse::Changes(revision, changes)) => view.follow(since, revision, &changes),
            Ok(WatchResponse::Whole(store)) => view.replace(store),
            Err(e) => {
                tracing::debug!(voter = %voter.node, error = %e, "a watch was not answered");
                tokio::time::sleep(*first_pauses.next().unwrap_or(&WATCH_PAUSE)).await;
            }
        }
    }
}
