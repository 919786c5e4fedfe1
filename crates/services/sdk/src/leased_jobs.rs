//! Long background jobs, which one of a region's gateways runs under a lease.
//!
//! Invariant: the lease's holder drops its jobs before another gateway may take the lease. A paused holder can still finish a call,
//! so jobs write conditionally.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_control::{Catalog, CatalogError, Record, Txn, View};
use serde::{Deserialize, Serialize};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout_at};

const RENEW_EVERY: Duration = Duration::from_secs(2);
const HELD_FOR: Duration = Duration::from_secs(9);
const TAKEN_AFTER: Duration = Duration::from_secs(10);
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// One kind of long background job, which one of a region's gateways runs under a lease.
pub trait LeasedJobs: Send + Sync + 'static {
    /// The name of the jobs' lease.
    const NAME: &'static str;
    /// The key that identifies a job. A job whose key changes is started again.
    type Key: Ord + Clone + Send + Sync;

    /// The keys of the jobs that should be running, according to the catalog view.
    fn wanted(&self, view: &View) -> Result<BTreeSet<Self::Key>, CatalogError>;

    /// Runs one job. It may be dropped at any time, and is called again for as long as it is wanted.
    fn run(&self, key: &Self::Key) -> impl Future<Output = Result<(), CatalogError>> + Send;
}

/// The lease that gives one gateway a kind of job. Id in the catalog: [`LeasedJobs::NAME`]. It exists only while there are jobs, and
/// each renewal writes it.
#[derive(Clone, Serialize, Deserialize)]
struct JobLease {
    holder: String,
}

impl Record for JobLease {
    const TABLE: &'static str = "region/job-lease";
    const VERSION: u32 = 1;
}

/// Runs the wanted jobs whenever this gateway holds their lease.
pub async fn run_jobs<J: LeasedJobs>(catalog: Catalog, jobs: Arc<J>) {
    let own = JobLease {
        holder: crate::new_uuid(),
    };
    loop {
        if let Err(error) = one_term(&catalog, &jobs, &own).await {
            tracing::debug!(jobs = J::NAME, %error, "the lease was not taken, or was lost");
            sleep(RETRY_AFTER).await;
        }
    }
}

async fn one_term<J: LeasedJobs>(
    catalog: &Catalog,
    jobs: &Arc<J>,
    own: &JobLease,
) -> Result<(), CatalogError> {
    let view = catalog.view();
    let mut changes = view.subscribe();
    while jobs.wanted(view)?.is_empty() {
        changes.changed().await.expect("the view is borrowed");
    }
    let txn = match view.read::<JobLease>(J::NAME)? {
        None => Txn::new().insert(J::NAME, own),
        Some(held) => {
            let changed = async {
                while view.revision_of::<JobLease>(J::NAME) == Some(held.revision) {
                    changes.changed().await.expect("the view is borrowed");
                }
            };
            if held.record.holder != own.holder
                && tokio::time::timeout(TAKEN_AFTER, changed).await.is_ok()
            {
                return Ok(());
            }
            Txn::new().replace(&held, own)
        }
    };
    let began = Instant::now();
    catalog.commit(txn).await?;
    tokio::select! {
        biased;
        lost = renew(catalog, J::NAME, own, began) => lost?,
        idle = supervise(view, jobs) => idle?,
    }
    if let Some(held) = view
        .read::<JobLease>(J::NAME)?
        .filter(|held| held.record.holder == own.holder)
    {
        catalog.commit(Txn::new().remove(&held)).await?;
    }
    Ok(())
}

/// Keeps renewing the lease, and returns when it is lost.
async fn renew(
    catalog: &Catalog,
    name: &str,
    own: &JobLease,
    mut renewed: Instant,
) -> Result<(), CatalogError> {
    loop {
        let renewal = async {
            sleep(RENEW_EVERY).await;
            let began = Instant::now();
            let stored = catalog
                .update(name, |lease: &mut JobLease| lease.holder == own.holder)
                .await?;
            Ok::<_, CatalogError>((stored.record.holder == own.holder).then_some(began))
        };
        match timeout_at(renewed + HELD_FOR, renewal).await {
            Ok(Ok(Some(began))) => renewed = began,
            Ok(Err(error)) => tracing::debug!(jobs = name, %error, "the lease was not renewed"),
            Ok(Ok(None)) | Err(_) => return Ok(()),
        }
    }
}

/// Runs the wanted jobs, and returns when there are none.
async fn supervise<J: LeasedJobs>(view: &View, jobs: &Arc<J>) -> Result<(), CatalogError> {
    let mut changes = view.subscribe();
    let mut tasks = JoinSet::new();
    let mut running = BTreeMap::<J::Key, AbortHandle>::new();
    loop {
        let wanted = jobs.wanted(view)?;
        if wanted.is_empty() {
            return Ok(());
        }
        running
            .iter()
            .filter(|(key, _)| !wanted.contains(key))
            .for_each(|(_, task)| task.abort());
        running.retain(|key, task| wanted.contains(key) && !task.is_finished());
        for key in wanted {
            running
                .entry(key.clone())
                .or_insert_with(|| tasks.spawn(repeat(jobs.clone(), key)));
        }
        changes.changed().await.expect("the view is borrowed");
        // A panic has been logged by its hook.
        while tasks.try_join_next().is_some() {}
    }
}

async fn repeat<J: LeasedJobs>(jobs: Arc<J>, key: J::Key) {
    loop {
        if let Err(error) = jobs.run(&key).await {
            tracing::info!(jobs = J::NAME, %error, "a job starts again");
        }
        sleep(RETRY_AFTER).await;
    }
}
