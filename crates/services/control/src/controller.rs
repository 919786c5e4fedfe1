//! The controllers' reconcile loop: reads the state, and commits the changes that are due.
//!
//! A controller runs only on the catalog's leader. Each change is conditional on the records that it was based on, and on the
//! term of the sessions that it read. So a deposed controller does no harm.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use quorate_base::{BoxedFuture, Revision};

use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::node_downtime::NodeDownSinceTimes;
use crate::recently_changed_keys::ChangedKeys;
use crate::record::key_of;
use crate::recovery_hooks::NodesAwaitedAfterRestore;
use crate::replica::CatalogReplica;
use crate::roster::NodeRoster;
use crate::txn::Txn;

/// The most commits in flight: the failovers of a zone do not wait for each other's round trips.
const COMMITS_AT_ONCE: usize = 16;

/// In a calm region, a controller's full reconcile passes are spaced at this multiple of their duration. So a large region costs
/// little more than a small one. Calm means that all nodes are up, and the controller has been idle for `CALM_AFTER`.
const CALM_FACTOR: u32 = 1_000;
const BUSY_FACTOR: u32 = 20;
const CALM_AFTER: Duration = Duration::from_secs(3);
/// Nodes' reports wake a controller only if its polling interval is at most this long.
const REPORTS_MATTER_BELOW: Duration = Duration::from_secs(10);
const ROUTINE_WAIT_MAX: Duration = Duration::from_secs(1);

/// A catalog change that a controller has planned: its transaction, and a description for the log.
#[derive(Debug, Clone)]
pub struct PlannedCatalogChange {
    /// The transaction to commit.
    pub txn: Txn,
    /// The change's description for the log, as in `db1: status available`.
    pub what: String,
}

/// A service's controller, which plans catalog changes from the catalog's records and the nodes' state.
pub trait Controller: Send {
    /// The changes that are due, at most one to each record.
    ///
    /// # Errors
    /// The catalog cannot be read.
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError>;

    /// Plans only for the resources whose records are in `changed`. The next full pass handles any effects on others.
    ///
    /// # Errors
    /// The catalog cannot be read.
    fn plans_for(
        &mut self,
        view: &View,
        roster: NodeRoster,
        _changed: &ChangedKeys,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        self.plans(view, roster)
    }

    /// The longest interval until the controller's next reconcile pass, if the last one found nothing to do and nothing changes.
    fn rest(&self) -> Duration;

    /// The keys of the catalog, as for [`View::watch`], whose changes wake the controller at once. A controller whose passes are
    /// cheap needs none.
    fn inputs(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Runs a controller's reconcile loop whenever this node leads the catalog, until the future is dropped.
/// [`CatalogReplica::monitor_sessions`] must run too.
pub fn run_controller(
    replica: Arc<CatalogReplica>,
    controller: impl Controller + 'static,
) -> BoxedFuture<'static, ()> {
    boxed_reconcile_loop(replica, Box::new(controller))
}

/// Not generic, so that the loop is compiled once, in this crate.
#[inline(never)]
fn boxed_reconcile_loop(
    replica: Arc<CatalogReplica>,
    controller: Box<dyn Controller>,
) -> BoxedFuture<'static, ()> {
    Box::pin(reconcile_loop(replica, controller))
}

async fn reconcile_loop(replica: Arc<CatalogReplica>, controller: Box<dyn Controller>) {
    let view = replica.catalog().view().clone();
    let mut wakeup = view.subscribe();
    let mut inputs = view.watch(
        &[
            controller.inputs(),
            vec![key_of::<NodesAwaitedAfterRestore>("")],
        ]
        .concat(),
    );
    let mut passes = ControllerLoop {
        replica: &replica,
        view,
        controller,
        absence: NodeDownSinceTimes::default(),
        seen: Revision::default(),
    };
    let mut urgent = replica.watch_urgent();
    let mut busy_at = Instant::now();
    loop {
        wakeup.mark_unchanged();
        inputs.mark_unchanged();
        let Ok(Some(seen)) = urgent
            .wait_for(Option::is_some)
            .await
            .map(|state| state.clone())
        else {
            return;
        };
        let began = Instant::now();
        if passes.run(None).await {
            busy_at = Instant::now();
            continue;
        }
        let cost = began.elapsed();
        loop {
            let is_calm = busy_at.elapsed() > CALM_AFTER && seen.are_all_alive();
            let factor = if is_calm { CALM_FACTOR } else { BUSY_FACTOR };
            let due = began + (cost * factor).min(ROUTINE_WAIT_MAX);
            let rest = passes.controller.rest();
            let routine = async {
                tokio::select! {
                    _ = wakeup.changed() => {}
                    () = replica.reported(), if rest <= REPORTS_MATTER_BELOW => {}
                    () = tokio::time::sleep(rest) => {}
                }
                tokio::time::sleep_until(due).await;
            };

            tokio::select! {
                () = routine => break,
                _ = urgent.changed() => break,
                _ = inputs.changed() => {}
            }
            busy_at = Instant::now();
            wakeup.mark_changed();
            passes.run(passes.view.changed_since(passes.seen)).await;
        }
    }
}

struct ControllerLoop<'a> {
    replica: &'a CatalogReplica,
    view: View,
    controller: Box<dyn Controller>,
    absence: NodeDownSinceTimes,
    /// The catalog view's revision before the last reconcile pass.
    seen: Revision,
}

impl ControllerLoop<'_> {
    /// Runs one reconcile pass over the changed resources, or over all. True if any catalog change was due.
    async fn run(&mut self, only: Option<ChangedKeys>) -> bool {
        self.seen = self.view.revision();
        self.decide(only).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "a controller could not write a decision");
            false
        })
    }

    async fn decide(&mut self, only: Option<ChangedKeys>) -> Result<bool, CatalogError> {
        let ControllerLoop {
            replica,
            view,
            controller,
            absence,
            ..
        } = self;
        replica.catch_up().await;
        // Only the catalog's leader has the nodes' sessions, and only it runs controllers.
        let Ok(sessions) = replica.sessions() else {
            return Ok(false);
        };
        if replica.may_be_isolated(&sessions)
            || view
                .read::<NodesAwaitedAfterRestore>(NodesAwaitedAfterRestore::ID)?
                .is_some()
        {
            return Ok(false);
        }
        let term = sessions.term;
        let away = absence.note(&sessions, Instant::now());
        let roster = NodeRoster::new(view, sessions, away)?;
        let plans = match &only {
            Some(changed) => controller.plans_for(view, roster, changed)?,
            None => controller.plans(view, roster)?,
        };
        for batch in plans.chunks(COMMITS_AT_ONCE) {
            let commits = batch
                .iter()
                .map(|plan| replica.commit_in_term(term, plan.txn.clone()));
            for (plan, committed) in batch.iter().zip(join_all(commits).await) {
                match committed {
                    Ok(_) => tracing::info!(decision = %plan.what, "decided"),
                    // A concurrent write won; the next pass sees it.
                    Err(CatalogError::Conflict { .. }) => {}
                    Err(e) => return Err(e),
                }
            }
        }
        Ok(!plans.is_empty())
    }
}
