//! How far the log is on disk, and whether the store has stopped.

use std::sync::{Arc, Condvar, Mutex, PoisonError};

use tokio::sync::watch;

use super::error::SegmentStoreError;
use super::log_entry::AppendedLogEnd;

#[derive(Debug, Clone, Default)]
struct LogSyncState {
    durable: u64,
    failed: Option<Arc<str>>,
}

/// The log's synced position, which its writer updates and all waiters watch.
pub(super) struct LogSyncProgress {
    reached: watch::Sender<LogSyncState>,
    /// The mutex on which blocking threads wait for the log's synced position. Held while `reached` changes.
    changing: Mutex<()>,
    changed: Condvar,
}

impl LogSyncProgress {
    pub(super) fn new(durable: u64) -> LogSyncProgress {
        LogSyncProgress {
            reached: watch::Sender::new(LogSyncState {
                durable,
                failed: None,
            }),
            changing: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    fn change(&self, change: impl FnOnce(&mut LogSyncState)) {
        let held = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        self.reached.send_modify(change);
        drop(held);
        self.changed.notify_all();
    }

    pub(super) fn durable(&self) -> u64 {
        self.reached.borrow().durable
    }

    pub(super) fn set_durable(&self, to: u64) {
        self.change(|reached| reached.durable = to);
    }

    /// Marks the segment store as permanently failed, with this reason.
    pub(super) fn fail(&self, why: &str) {
        tracing::error!(why, "the segment store stops");
        self.change(|reached| {
            reached.failed.get_or_insert_with(|| Arc::from(why));
        });
    }

    pub(super) fn check(&self) -> Result<(), SegmentStoreError> {
        match &self.reached.borrow().failed {
            Some(why) => Err(SegmentStoreError::Stopped(Arc::clone(why))),
            None => Ok(()),
        }
    }

    /// Passes `result` through, and stops the store for good if it is a disk error.
    pub(super) fn poison_on_error<T, E>(&self, result: Result<T, E>) -> Result<T, SegmentStoreError>
    where
        E: Into<SegmentStoreError>,
    {
        result.map_err(Into::into).inspect_err(|error| {
            if matches!(
                error,
                SegmentStoreError::Io(_) | SegmentStoreError::Pages(_)
            ) {
                self.fail(&error.to_string());
            }
        })
    }

    fn is_there(
        &self,
        reached: &LogSyncState,
        position: AppendedLogEnd,
    ) -> Option<Result<(), SegmentStoreError>> {
        match &reached.failed {
            Some(why) => Some(Err(SegmentStoreError::Stopped(Arc::clone(why)))),
            None => (reached.durable >= position.0).then_some(Ok(())),
        }
    }

    pub(super) async fn wait(&self, position: AppendedLogEnd) -> Result<(), SegmentStoreError> {
        let mut seen = self.reached.subscribe();
        let reached = seen
            .wait_for(|reached| self.is_there(reached, position).is_some())
            .await
            .map_err(|_| SegmentStoreError::Stopped(Arc::from("the store is closed")))?;
        self.is_there(&reached, position).unwrap_or(Ok(()))
    }

    pub(super) fn wait_blocking(&self, position: AppendedLogEnd) -> Result<(), SegmentStoreError> {
        let mut held = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(answer) = self.is_there(&self.reached.borrow(), position) {
                return answer;
            }
            held = self
                .changed
                .wait(held)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    pub(super) async fn wait_failed(&self) -> Arc<str> {
        let mut seen = self.reached.subscribe();
        match seen.wait_for(|reached| reached.failed.is_some()).await {
            Ok(reached) => reached.failed.clone().unwrap_or_else(|| Arc::from("")),
            Err(_) => Arc::from("the store is closed"),
        }
    }
}
