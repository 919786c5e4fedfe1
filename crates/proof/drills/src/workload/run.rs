//! Runs a drill's writing clients.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::Backoff;
use quorate_oracle::WriteId;
use quorate_oracle::durability::WriteHistory;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::workload::client::{TestWriteStore, WriteSession};
use crate::workload::recorder::WriteRecorder;

/// The number and pacing of a drill's writing clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkloadConfig {
    /// The number of clients that write concurrently; 1 to 10,000.
    pub clients: u32,
    /// The pause between two writes of one drill client.
    pub pause: Duration,
    /// A drill client's initial backoff after it fails to connect. The backoff doubles with each failure.
    pub backoff_min: Duration,
    /// Longest pause after a connection could not be made.
    pub backoff_max: Duration,
}

impl Default for WorkloadConfig {
    fn default() -> WorkloadConfig {
        WorkloadConfig {
            clients: 8,
            pause: Duration::from_millis(5),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_millis(200),
        }
    }
}

/// A drill's running clients. Dropping this stops them, and discards their operation history.
pub struct RunningWorkload {
    recorder: Arc<WriteRecorder>,
    stop: watch::Sender<bool>,
    clients: JoinSet<()>,
}

impl RunningWorkload {
    /// Starts the clients.
    #[must_use]
    pub fn start(ledger: &Arc<dyn TestWriteStore>, config: WorkloadConfig) -> RunningWorkload {
        let recorder = Arc::new(WriteRecorder::new());
        let stop = watch::Sender::new(false);
        let mut clients = JoinSet::new();
        for client in 0..config.clients.clamp(1, 10_000) {
            let writer = WorkloadWriter {
                client,
                number: 0,
                ledger: ledger.clone(),
                recorder: recorder.clone(),
                config,
                stop: stop.subscribe(),
            };
            clients.spawn(writer.run());
        }
        RunningWorkload {
            recorder,
            stop,
            clients,
        }
    }

    /// Microseconds since the workload began.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.recorder.now_us()
    }

    /// Waits until a write that began at or after `at_us` is acknowledged. False if none is within the timeout.
    pub async fn acknowledged_since(&self, at_us: u64, within: Duration) -> bool {
        self.recorder.acknowledged_since(at_us, within).await
    }

    pub(crate) fn recorder(&self) -> Arc<WriteRecorder> {
        self.recorder.clone()
    }

    /// The clients' write attempts so far, with their outcomes.
    #[must_use]
    pub fn history(&self) -> WriteHistory {
        self.recorder.history()
    }

    /// Tells the clients to stop, waits until the last write has ended, and returns the operation history.
    pub async fn stop(mut self) -> WriteHistory {
        self.stop.send_replace(true);
        while let Some(ended) = self.clients.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, "a client of the workload did not stop cleanly");
            }
        }
        self.recorder.history()
    }
}

struct WorkloadWriter {
    client: u32,
    number: u64,
    ledger: Arc<dyn TestWriteStore>,
    recorder: Arc<WriteRecorder>,
    config: WorkloadConfig,
    stop: watch::Receiver<bool>,
}

impl WorkloadWriter {
    async fn run(mut self) {
        while let Some(session) = self.connect().await {
            self.write_on(session).await;
        }
    }

    /// Connects, retrying until that succeeds. None if the client is told to stop first.
    async fn connect(&mut self) -> Option<Box<dyn WriteSession>> {
        let mut backoff = Backoff::new(self.config.backoff_min, self.config.backoff_max);
        loop {
            if *self.stop.borrow() {
                return None;
            }
            match self.ledger.connect().await {
                Ok(session) => return Some(session),
                Err(error) => tracing::debug!(client = self.client, %error, "no connection"),
            }
            tokio::select! {
                () = tokio::time::sleep(backoff.next_pause()) => {}
                _ = self.stop.changed() => {}
            }
        }
    }

    /// Writes until the session breaks, or told to stop.
    async fn write_on(&mut self, mut session: Box<dyn WriteSession>) {
        while !*self.stop.borrow() {
            let id = WriteId::of(self.client, self.number);
            self.number += 1;
            let start_us = self.recorder.now_us();
            let end = session.write(id).await;
            self.recorder.note(id, start_us, end.outcome);
            if let Some(why) = &end.why {
                tracing::debug!(%id, outcome = ?end.outcome, why, "a write was not acknowledged");
            }
            if !end.session_usable {
                return;
            }
            tokio::select! {
                () = tokio::time::sleep(self.config.pause) => {}
                _ = self.stop.changed() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Mutex;

    use quorate_oracle::durability::{WriteOutcome, check_ledger};

    use super::*;
    use crate::region::BoxedFuture;
    use crate::workload::client::WriteResult;

    /// A mock store whose first writes have scripted outcomes. Later ones are acknowledged.
    #[derive(Default)]
    struct ScriptedLedger {
        script: Arc<Mutex<VecDeque<WriteOutcome>>>,
        rows: Arc<Mutex<Vec<WriteId>>>,
        refusals: Mutex<u32>,
    }

    struct ScriptedSession {
        script: Arc<Mutex<VecDeque<WriteOutcome>>>,
        rows: Arc<Mutex<Vec<WriteId>>>,
    }

    impl WriteSession for ScriptedSession {
        fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
            let end = match self.script.lock().unwrap().pop_front() {
                None | Some(WriteOutcome::Acknowledged) => WriteResult::acknowledged(),
                Some(WriteOutcome::Failed) => WriteResult::failed(String::from("refused")),
                Some(WriteOutcome::Unknown) => WriteResult::unknown(String::from("cut")),
            };
            if end.outcome != WriteOutcome::Failed {
                self.rows.lock().unwrap().push(id);
            }
            Box::pin(std::future::ready(end))
        }
    }

    impl TestWriteStore for ScriptedLedger {
        fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
            let mut refusals = self.refusals.lock().unwrap();
            let answer: anyhow::Result<Box<dyn WriteSession>> = if *refusals > 0 {
                *refusals -= 1;
                Err(anyhow::anyhow!("nobody there"))
            } else {
                Ok(Box::new(ScriptedSession {
                    script: self.script.clone(),
                    rows: self.rows.clone(),
                }))
            };
            Box::pin(std::future::ready(answer))
        }

        fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
            Box::pin(std::future::ready(Ok(self.rows.lock().unwrap().clone())))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_reconnect_and_never_use_a_write_twice() {
        let scripted = ScriptedLedger::default();
        let script = [
            WriteOutcome::Unknown,
            WriteOutcome::Failed,
            WriteOutcome::Acknowledged,
            WriteOutcome::Failed,
        ];
        scripted.script.lock().unwrap().extend(script);
        *scripted.refusals.lock().unwrap() = 5;
        let ledger: Arc<dyn TestWriteStore> = Arc::new(scripted);
        let config = WorkloadConfig {
            clients: 3,
            ..WorkloadConfig::default()
        };
        let workload = RunningWorkload::start(&ledger, config);
        assert!(
            workload
                .acknowledged_since(500_000, Duration::from_secs(5))
                .await
        );
        let history = workload.stop().await;
        let rows = ledger.read_back().await.unwrap();
        let verdict = check_ledger(&history, &rows);
        assert!(verdict.is_kept(), "{verdict:?}");
        assert_eq!((verdict.failed, verdict.unknown_present), (2, 1));
        assert!(verdict.acknowledged > 10);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_an_acknowledgement_is_bounded() {
        let scripted = ScriptedLedger::default();
        *scripted.refusals.lock().unwrap() = u32::MAX;
        let ledger: Arc<dyn TestWriteStore> = Arc::new(scripted);
        let workload = RunningWorkload::start(&ledger, WorkloadConfig::default());
        assert!(!workload.acknowledged_since(0, Duration::from_secs(2)).await);
        assert_eq!(workload.stop().await, WriteHistory::default());
    }
}
