//! Records the clients' write attempts while a workload runs.

use std::sync::Mutex;
use std::time::Duration;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{WriteAttempt, WriteHistory, WriteOutcome};
use tokio::sync::watch;
use tokio::time::Instant;

/// Records the test clients' write attempts, timed on one monotonic clock.
#[derive(Debug)]
pub(crate) struct WriteRecorder {
    start: Instant,
    attempts: Mutex<Vec<WriteAttempt>>,
    /// The latest start time of any acknowledged write.
    newest_acknowledged: watch::Sender<Option<u64>>,
    /// The write that was acknowledged last, and when.
    latest: watch::Sender<Option<(WriteId, u64)>>,
}

impl WriteRecorder {
    pub(crate) fn new() -> WriteRecorder {
        WriteRecorder {
            start: Instant::now(),
            attempts: Mutex::default(),
            newest_acknowledged: watch::Sender::new(None),
            latest: watch::Sender::new(None),
        }
    }

    /// Microseconds since the workload began.
    pub(crate) fn now_us(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub(crate) fn note(&self, id: WriteId, start_us: u64, outcome: WriteOutcome) {
        let end_us = self.now_us();
        let attempt = WriteAttempt {
            id,
            start_us,
            end_us,
            outcome,
        };
        self.attempts
            .lock()
            .expect("no holder of the lock panics")
            .push(attempt);
        if outcome == WriteOutcome::Acknowledged {
            self.newest_acknowledged
                .send_modify(|newest| *newest = (*newest).max(Some(start_us)));
            self.latest.send_replace(Some((id, end_us)));
        }
    }

    /// Subscribes to the most recently acknowledged write, with the time of its acknowledgement.
    pub(crate) fn latest(&self) -> watch::Receiver<Option<(WriteId, u64)>> {
        self.latest.subscribe()
    }

    /// Waits until a write that began at or after `at_us` is acknowledged. False if none is within the timeout.
    pub(crate) async fn acknowledged_since(&self, at_us: u64, within: Duration) -> bool {
        let mut newest = self.newest_acknowledged.subscribe();
        let wait = newest.wait_for(|newest| newest.is_some_and(|start| start >= at_us));
        matches!(tokio::time::timeout(within, wait).await, Ok(Ok(_)))
    }

    pub(crate) fn history(&self) -> WriteHistory {
        let attempts = self
            .attempts
            .lock()
            .expect("no holder of the lock panics")
            .clone();
        WriteHistory { attempts }
    }
}
