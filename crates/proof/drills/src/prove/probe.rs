//! The clients that probe one database, shard or node: writers, a reader that samples fresh writes, and a reader that polls for
//! missed ones.
//!
//! The readers are two, so that a late write does not hold up the next sample. One reader would count a long stall once.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{WriteHistory, check_ledger};
use quorate_oracle::read_freshness::ReadAfterWriteSample;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout};

use super::guarantees::{AllowedDataLoss, ServiceGuarantees};
use super::scenario_checker::{FaultPhaseTimes, ProbeObservations};
use crate::workload::{
    ReadSession, ReadableLedger, RunningWorkload, TestWriteStore, WorkloadConfig, WriteRecorder,
};

/// Writers for each probed database, shard or node. The load is light, because all services share one machine with their clients.
const WRITERS: u32 = 2;
const WRITE_EVERY: Duration = Duration::from_millis(25);
const SAMPLE_EVERY: Duration = Duration::from_millis(25);
/// A write that a read missed is polled again after a tenth of its age, within these bounds.
const ASK_AGAIN_MIN: Duration = Duration::from_millis(1);
const ASK_AGAIN_MAX: Duration = Duration::from_millis(20);
/// How long a replica may take to catch up after the last test write.
const READ_BACK_WITHIN: Duration = Duration::from_secs(60);
const READ_BACK_EVERY: Duration = Duration::from_millis(200);

/// A unit that accepts writes independently: a database, a shard, a node of a cache, or one region of a global table.
pub struct IndependentWriteUnit {
    name: String,
    ledger: Arc<dyn TestWriteStore>,
    reads: Arc<dyn ReadableLedger>,
    promise: ServiceGuarantees,
}

impl IndependentWriteUnit {
    /// Describes a database, shard or node to probe. `name` appears in messages, as in "shard 2". `ledger`, which takes the test
    /// writes, must be empty.
    pub fn new(
        name: &str,
        ledger: impl TestWriteStore + ReadableLedger + 'static,
        promise: ServiceGuarantees,
    ) -> IndependentWriteUnit {
        let ledger = Arc::new(ledger);
        IndependentWriteUnit {
            name: name.to_owned(),
            reads: ledger.clone(),
            ledger,
            promise,
        }
    }

    /// Reads all test writes back. A replica that may lag gets time to catch up.
    async fn read_back(&self, history: &WriteHistory) -> Result<Vec<WriteId>, String> {
        let catches_up =
            !self.promise.fresh_reads && self.promise.loses == AllowedDataLoss::Nothing;
        let deadline = Instant::now() + READ_BACK_WITHIN;
        loop {
            let rows = self.ledger.read_back().await;
            let is_final = |rows: &Vec<_>| !catches_up || check_ledger(history, rows).lost == 0;
            if rows.as_ref().is_ok_and(is_final) || Instant::now() >= deadline {
                return rows.map_err(|error| format!("{error:#}"));
            }
            sleep(READ_BACK_EVERY).await;
        }
    }
}

/// The writers and readers that run against one database, shard or node. Dropping it stops them.
pub(super) struct ProbeClients {
    part: IndependentWriteUnit,
    pub(super) workload: RunningWorkload,
    pub(super) fault_times: FaultPhaseTimes,
    readings: Arc<Mutex<ReadSamples>>,
    readers: JoinSet<()>,
}

impl ProbeClients {
    pub(super) fn start(part: IndependentWriteUnit) -> ProbeClients {
        let config = WorkloadConfig {
            clients: WRITERS,
            pause: WRITE_EVERY,
            backoff_max: Duration::from_millis(50),
            ..WorkloadConfig::default()
        };
        let workload = RunningWorkload::start(&part.ledger, config);
        let readings = Arc::<Mutex<ReadSamples>>::default();
        let client = || ReadAfterWriteSampler {
            reads: part.reads.clone(),
            reader: None,
            recorder: workload.recorder(),
            readings: readings.clone(),
        };
        // The channel needs no bound: it holds at most the writes sampled during one injected fault.
        let (missed, to_chase) = mpsc::unbounded_channel();
        let mut readers = JoinSet::new();
        readers.spawn(client().sample(missed));
        readers.spawn(client().poll_missed(to_chase));
        ProbeClients {
            part,
            workload,
            fault_times: FaultPhaseTimes::default(),
            readings,
            readers,
        }
    }

    pub(super) fn promise(&self) -> ServiceGuarantees {
        self.part.promise
    }

    /// Stops the clients, and reads all their writes back.
    pub(super) async fn finish(mut self) -> ProbeObservations {
        let history = self.workload.stop().await;
        let rows = self.part.read_back(&history).await;
        self.readers.shutdown().await;
        let readings = std::mem::take(&mut *locked(&self.readings));
        ProbeObservations {
            name: self.part.name,
            promise: self.part.promise,
            fault_times: self.fault_times,
            history,
            rows,
            sightings: readings.sightings,
            answered_us: readings.answered_us,
            failed_reads: readings.failed,
        }
    }
}

#[derive(Default)]
struct ReadSamples {
    sightings: Vec<ReadAfterWriteSample>,
    answered_us: Vec<u64>,
    failed: usize,
}

fn locked(readings: &Mutex<ReadSamples>) -> MutexGuard<'_, ReadSamples> {
    readings.lock().expect("no holder of the lock panics")
}

/// An acknowledged test write that a read did not find.
struct UnseenAcknowledgedWrite {
    id: WriteId,
    acknowledged_us: u64,
    /// The index of this write in the list of read samples.
    sighting: usize,
}

struct ReadAfterWriteSampler {
    reads: Arc<dyn ReadableLedger>,
    reader: Option<Box<dyn ReadSession>>,
    recorder: Arc<WriteRecorder>,
    readings: Arc<Mutex<ReadSamples>>,
}

impl ReadAfterWriteSampler {
    /// Reads each sampled write right after its acknowledgement. Without new writes it rereads the last one, to show that reads
    /// still work.
    async fn sample(mut self, missed: mpsc::UnboundedSender<UnseenAcknowledgedWrite>) {
        let mut latest = self.recorder.latest();
        loop {
            sleep(SAMPLE_EVERY).await;
            latest.mark_unchanged();
            let is_new = timeout(2 * WRITE_EVERY, latest.changed()).await.is_ok();
            let Some((id, acknowledged_us)) = *latest.borrow() else {
                continue;
            };
            let Some(is_there) = self.ask(id).await.filter(|_| is_new) else {
                continue;
            };
            let lag_us = (!is_there).then(|| self.recorder.now_us() - acknowledged_us);
            let mut readings = locked(&self.readings);
            let write = UnseenAcknowledgedWrite {
                id,
                acknowledged_us,
                sighting: readings.sightings.len(),
            };
            readings.sightings.push(ReadAfterWriteSample { id, lag_us });
            if !is_there && missed.send(write).is_err() {
                return;
            }
        }
    }

    /// Polls the writes that a read missed, round robin, until each is visible. A lost write never appears, and must not block
    /// the others.
    async fn poll_missed(mut self, mut missed: mpsc::UnboundedReceiver<UnseenAcknowledgedWrite>) {
        let mut awaited = VecDeque::new();
        loop {
            awaited.extend(std::iter::from_fn(|| missed.try_recv().ok()));
            let next = match awaited.pop_front() {
                None => missed.recv().await,
                some => some,
            };
            let Some(write) = next else { return };
            let answer = self.ask(write.id).await;
            let lag_us = self.recorder.now_us() - write.acknowledged_us;
            locked(&self.readings).sightings[write.sighting].lag_us = Some(lag_us);
            if answer != Some(true) {
                awaited.push_back(write);
                sleep(Duration::from_micros(lag_us / 10).clamp(ASK_AGAIN_MIN, ASK_AGAIN_MAX)).await;
            }
        }
    }

    /// Reads one test write, and returns whether it is visible; none if the read got no response.
    async fn ask(&mut self, id: WriteId) -> Option<bool> {
        let began_us = self.recorder.now_us();
        let answer = async {
            let mut reader = match self.reader.take() {
                Some(reader) => reader,
                None => self.reads.reader().await?,
            };
            let is_there = reader.has(id).await?;
            self.reader = Some(reader);
            anyhow::Ok(is_there)
        };
        match answer.await {
            Ok(is_there) => {
                locked(&self.readings).answered_us.push(began_us);
                Some(is_there)
            }
            Err(error) => {
                tracing::debug!(%id, "a read got no answer: {error:#}");
                // The client's own timeout does not count as a failed read.
                locked(&self.readings).failed += usize::from(!error.is::<Elapsed>());
                None
            }
        }
    }
}
