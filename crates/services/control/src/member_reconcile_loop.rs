//! The agents' reconcile loop. A node runs one loop (a driver) for each member, which is a copy of a database or cache that is
//! placed there or left over.
//!
//! A driver polls, executes the next step, and polls again: at once after a step, when something changes, or after an interval.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::future::Future;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use quorate_base::{Backoff, UnixMillis};

use crate::engine_polling::{EnginePollPacer, until_tick};
use crate::error::CatalogError;
use crate::local_catalog_copy::View;

/// The polling interval for a member in its desired state.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The polling interval while a member's next reconcile step waits for work elsewhere.
const WAIT_EVERY: Duration = Duration::from_millis(250);
const FAILED_STEP_BACKOFF: Backoff = Backoff::from_millis(200, 5_000);
/// The longest interval between scans for databases and caches that are placed on this node, but have no reconcile task yet.
const GATHER_EVERY: Duration = Duration::from_secs(2);
/// The retry delay after a node fails to register its capabilities in the catalog.
const REGISTER_AGAIN: Duration = Duration::from_millis(300);

/// The result of one reconcile pass over a node's copy of a database or cache (a member).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseMemberReconcileOutcome {
    /// A reconcile step was executed, so the member is polled again at once.
    Done,
    /// The database or cache copy is in its desired state.
    Steady,
    /// The member is in its desired state, and urgent events wake it. A node with many members polls it less often.
    Idle,
    /// The member runs no process, so it is polled again only after a catalog change.
    Asleep,
    /// The database or cache copy cannot take its next reconcile step until something happens elsewhere.
    Waiting,
    /// The database or cache copy is gone from the catalog and from the disk, so its reconcile loop ends.
    Gone,
}

/// A node's copy of a database or cache, which the agent's loop reconciles.
pub trait ReconcilableMember: Send + 'static {
    /// The error of a failed reconcile step.
    type Error: Display + Send;

    /// Polls the member's state, and executes the next step.
    fn poll(
        &mut self,
    ) -> impl Future<Output = Result<DatabaseMemberReconcileOutcome, Self::Error>> + Send;

    /// The catalog keys, as for [`View::watch`], whose changes must wake this member's reconcile loop at once. There is at least
    /// one.
    fn inputs(&self) -> Vec<String>;

    /// Waits for a local event, other than a catalog change, that should wake this member's reconcile loop. `after_failure` says
    /// that the last step failed, and is retried after its backoff.
    fn woken(&mut self, after_failure: bool) -> impl Future<Output = ()> + Send;

    /// Handles the error of a failed reconcile step, which is then retried.
    fn failed(&mut self, error: Self::Error) -> impl Future<Output = ()> + Send;

    /// Stops the member's processes cleanly, when the node shuts down.
    fn end(self) -> impl Future<Output = ()> + Send;
}

/// Runs a member's reconcile loop until the member is gone, or until `stop`.
async fn drive(
    mut member: impl ReconcilableMember,
    view: View,
    polling: EnginePollPacer,
    stop: CancellationToken,
) {
    let mut counted = None;
    let mut inputs = member.inputs();
    let mut wakeup = view.watch(&inputs);
    let mut backoff = FAILED_STEP_BACKOFF;
    loop {
        wakeup.mark_unchanged();
        let step = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            step = member.poll() => step,
        };
        let failed = step.is_err();
        if matches!(step, Ok(DatabaseMemberReconcileOutcome::Asleep)) {
            counted = None;
        } else {
            counted.get_or_insert_with(|| polling.count_member());
        }
        let pause = match step {
            Ok(DatabaseMemberReconcileOutcome::Gone) => return,
            Ok(DatabaseMemberReconcileOutcome::Done) => {
                backoff = FAILED_STEP_BACKOFF;
                continue;
            }
            Ok(DatabaseMemberReconcileOutcome::Steady) => {
                backoff = FAILED_STEP_BACKOFF;
                POLL_EVERY
            }
            Ok(DatabaseMemberReconcileOutcome::Idle) => {
                backoff = FAILED_STEP_BACKOFF;
                until_tick(UnixMillis::now(), polling.idle_period())
            }
            Ok(DatabaseMemberReconcileOutcome::Asleep) => Duration::MAX,
            // Do not reset the retry backoff while waiting: the wait may be a part of retrying a failed step.
            Ok(DatabaseMemberReconcileOutcome::Waiting) => WAIT_EVERY,
            Err(e) => {
                member.failed(e).await;
                backoff.next_pause()
            }
        };
        let current = member.inputs();
        if current != inputs {
            inputs = current;
            wakeup = view.watch(&inputs);
            // Poll again: a newly watched catalog key may have changed since the last poll.
            wakeup.mark_changed();
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = wakeup.changed() => {}
            () = member.woken(failed) => {}
            () = stop.cancelled() => break,
        }
    }
    member.end().await;
}

/// Runs a reconcile loop for each database or cache copy (member) on this node until `stop`, then stops them cleanly.
///
/// `here` lists the members that are placed on the node or left files there. `member` builds the state of one, if it can. `table`
/// is the catalog key prefix of the records that place members.
pub async fn drive_all<K, D>(
    view: &View,
    polling: &EnginePollPacer,
    table: String,
    stop: &CancellationToken,
    here: impl Fn() -> BTreeSet<K>,
    member: impl Fn(&K) -> Option<D>,
) where
    K: Ord + Debug,
    D: ReconcilableMember,
{
    let mut driving: BTreeMap<K, JoinHandle<()>> = BTreeMap::new();
    let mut wakeup = view.watch(&[table]);

    loop {
        wakeup.mark_unchanged();
        let (ended, running): (BTreeMap<_, _>, _) = driving
            .into_iter()
            .partition(|(_, task)| task.is_finished());
        driving = running;
        for (member, task) in ended {
            if let Err(error) = task.await {
                tracing::error!(?member, %error, "a driver has failed and is started again");
            }
        }
        for key in here() {
            if !driving.contains_key(&key)
                && let Some(member) = member(&key)
            {
                let task = drive(member, view.clone(), polling.clone(), stop.child_token());
                driving.insert(key, tokio::spawn(task));
            }
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = tokio::time::sleep(GATHER_EVERY.max(polling.idle_period())) => {}
            () = stop.cancelled() => break,
        }
    }
    for (member, task) in driving {
        if let Err(e) = task.await {
            tracing::error!(?member, error = %e, "a driver did not stop cleanly");
        }
    }
}

/// Registers a node's capabilities in the catalog, retrying until it succeeds. False if `stop` came first.
pub async fn register<F>(stop: &CancellationToken, mut report: impl FnMut() -> F) -> bool
where
    F: Future<Output = Result<(), CatalogError>>,
{
    while let Err(e) = report().await {
        tracing::debug!(error = %e, "the host is not registered yet");
        tokio::select! {
            () = tokio::time::sleep(REGISTER_AGAIN) => {}
            () = stop.cancelled() => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::time::Instant;

    use super::*;
    use crate::catalog::Catalog;

    /// The scripted results of a mock member's reconcile steps, and a log of the calls that it received.
    #[derive(Clone, Default)]
    struct MockMemberScript {
        answers: Arc<Mutex<Vec<Result<DatabaseMemberReconcileOutcome, String>>>>,
        reports: Arc<Mutex<Vec<(u128, String)>>>,
    }

    struct MockDatabaseMember {
        script: MockMemberScript,
        began: Instant,
    }

    impl MockDatabaseMember {
        fn note(&self, what: &str) {
            let at = self.began.elapsed().as_millis();
            self.script
                .reports
                .lock()
                .unwrap()
                .push((at, what.to_owned()));
        }
    }

    impl ReconcilableMember for MockDatabaseMember {
        type Error = String;

        async fn poll(&mut self) -> Result<DatabaseMemberReconcileOutcome, String> {
            self.note("look");
            let mut answers = self.script.answers.lock().unwrap();
            answers
                .pop()
                .unwrap_or(Ok(DatabaseMemberReconcileOutcome::Steady))
        }

        fn inputs(&self) -> Vec<String> {
            vec![String::from("table/a")]
        }

        async fn woken(&mut self, _: bool) {
            std::future::pending().await
        }

        async fn failed(&mut self, error: String) {
            self.note(&error);
        }

        async fn end(self) {
            self.note("end");
        }
    }

    fn member(
        answers: &[Result<DatabaseMemberReconcileOutcome, String>],
    ) -> (MockMemberScript, MockDatabaseMember) {
        let script = MockMemberScript::default();
        let reversed = answers.iter().rev().cloned();
        script.answers.lock().unwrap().extend(reversed);
        let began = Instant::now();
        let member = MockDatabaseMember {
            script: script.clone(),
            began,
        };
        (script, member)
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_that_fails_is_tried_after_growing_pauses() {
        let refused = || Err(String::from("no"));
        let answers = [
            refused(),
            refused(),
            Ok(DatabaseMemberReconcileOutcome::Done),
            refused(),
            Ok(DatabaseMemberReconcileOutcome::Gone),
        ];
        let (script, member) = member(&answers);
        let view = Catalog::in_memory().view().clone();
        drive(
            member,
            view,
            EnginePollPacer::default(),
            CancellationToken::new(),
        )
        .await;
        let reported = script.reports.lock().unwrap();
        let polls = reported.iter().filter(|(_, what)| what == "look");
        let at: Vec<u128> = polls.map(|(at, _)| *at).collect();
        assert_eq!(at.len(), 5);
        let pauses: Vec<u128> = at.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!((200..210).contains(&pauses[0]), "{pauses:?}");
        assert!((400..410).contains(&pauses[1]), "{pauses:?}");
        assert_eq!(pauses[2], 0);
        assert!((200..210).contains(&pauses[3]), "{pauses:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn members_are_driven_until_the_node_ends() {
        let (script, first) = member(&[]);
        let member = Mutex::new(Some(first));
        let stop = CancellationToken::new();
        let view = Catalog::in_memory().view().clone();
        let polling = EnginePollPacer::default();
        let ending = stop.clone();
        tokio::join!(
            drive_all(
                &view,
                &polling,
                String::from("table/"),
                &stop,
                || BTreeSet::from(["a"]),
                |_| member.lock().unwrap().take()
            ),
            async move {
                tokio::time::sleep(Duration::from_secs(10)).await;
                ending.cancel();
            }
        );
        let reported = script.reports.lock().unwrap();
        assert!(reported.len() > 10, "{reported:?}");
        assert_eq!(reported.last().unwrap().1, "end");
    }
}
