//! The drill's clients, and the operation history that they record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{WriteAttempt, WriteHistory, WriteOutcome};
use quorate_oracle::linearizability::{RegisterOperation, RegisterRequest, RegisterResponse};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::dynamodb::DynamoDbDrillConfig;
use crate::dynamodb::table_access_trait::{CallOutcome, DrillTable, ReadConsistency};

/// The number of keys that all clients share. It is small, to provoke contention.
const KEYS: u64 = 4;
/// Pause of a client between two operations.
const PAUSE: Duration = Duration::from_millis(3);

/// The record of one eventually consistent read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EventualReadRecord {
    pub(crate) key: String,
    pub(crate) start_us: u64,
    pub(crate) end_us: u64,
    /// The value read, or the error.
    pub(crate) found: Result<Option<u64>, String>,
}

/// The operation history of all clients of a DynamoDB drill.
#[derive(Debug, Clone, Default)]
pub(crate) struct DynamoDbHistory {
    pub(crate) operations: Vec<RegisterOperation>,
    pub(crate) eventual: Vec<EventualReadRecord>,
    pub(crate) ledger: WriteHistory,
    /// The number of occurrences of each error.
    pub(crate) errors: BTreeMap<String, u64>,
}

/// The drill's running clients.
pub(crate) struct RunningTableClients {
    begun: Instant,
    history: Arc<Mutex<DynamoDbHistory>>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl RunningTableClients {
    pub(crate) fn start(
        table: &Arc<dyn DrillTable>,
        drill: &DynamoDbDrillConfig,
    ) -> RunningTableClients {
        let stop = watch::Sender::new(false);
        let history = Arc::new(Mutex::new(DynamoDbHistory::default()));
        let begun = Instant::now();
        let mut tasks = JoinSet::new();
        for client in 0..drill.clients.clamp(1, 256) {
            let client = TableClient {
                client,
                table: table.clone(),
                history: history.clone(),
                begun,
                draws: SeededRng(drill.seed ^ (u64::from(client) << 32)),
                written: 0,
                seen: BTreeMap::new(),
                strong: if drill.broken_reads {
                    ReadConsistency::Eventual
                } else {
                    ReadConsistency::Strong
                },
            };
            tasks.spawn(client.run(stop.subscribe()));
        }
        RunningTableClients {
            begun,
            history,
            stop,
            tasks,
        }
    }

    /// Microseconds since the workload began.
    pub(crate) fn now_us(&self) -> u64 {
        micros(self.begun)
    }

    /// Stops the clients, waits for them, and returns their operation history.
    pub(crate) async fn stop(mut self) -> DynamoDbHistory {
        self.stop.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, "a client of the drill did not stop cleanly");
            }
        }
        std::mem::take(&mut *self.history.lock().expect("no holder panics"))
    }
}

fn micros(begun: Instant) -> u64 {
    u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX)
}

/// A seeded random number generator: SplitMix64 (Steele, Lea and Flood, 2014).
struct SeededRng(u64);

impl SeededRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % bound
    }
}

struct TableClient {
    client: u32,
    table: Arc<dyn DrillTable>,
    history: Arc<Mutex<DynamoDbHistory>>,
    begun: Instant,
    draws: SeededRng,
    /// The number of writes that this client has attempted.
    written: u64,
    /// The value that this client last saw for each DynamoDB key.
    seen: BTreeMap<String, Option<u64>>,
    strong: ReadConsistency,
}

impl TableClient {
    async fn run(mut self, stop: watch::Receiver<bool>) {
        while !*stop.borrow() {
            let key = format!("key-{}", self.draws.below(KEYS));
            match self.draws.below(10) {
                0..2 => self.operate(key, RegisterRequest::Put(0)).await,
                2..4 => {
                    let expected = self.seen.get(&key).copied().flatten();
                    let swap = RegisterRequest::CompareAndSet { expected, value: 0 };
                    self.operate(key, swap).await;
                }
                4..7 => self.operate(key, RegisterRequest::Read).await,
                7 => self.read_eventually(key).await,
                _ => self.append().await,
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn next(&mut self) -> WriteId {
        self.written += 1;
        WriteId::of(self.client, self.written)
    }

    fn note(&self, error: Option<&String>, write_down: impl FnOnce(&mut DynamoDbHistory)) {
        let mut history = self.history.lock().expect("no holder panics");
        if let Some(error) = error {
            *history.errors.entry(error.clone()).or_default() += 1;
        }
        write_down(&mut history);
    }

    /// Runs and records an operation for the linearizability check. It chooses the value, so that each value is written only
    /// once.
    async fn operate(&mut self, key: String, action: RegisterRequest) {
        let value = self.next().0;
        let start_us = micros(self.begun);
        let table = self.table.clone();
        let client = self.client;
        let (action, reply) = match action {
            RegisterRequest::Put(_) => (
                RegisterRequest::Put(value),
                table.put(client, &key, value).await,
            ),
            RegisterRequest::CompareAndSet { expected, .. } => (
                RegisterRequest::CompareAndSet { expected, value },
                table.compare_and_set(client, &key, expected, value).await,
            ),
            RegisterRequest::Read => (
                RegisterRequest::Read,
                table.read(client, &key, self.strong).await,
            ),
        };
        let end_us = micros(self.begun);
        let (answer, error) = match reply {
            CallOutcome::Done => (RegisterResponse::Done, None),
            CallOutcome::Found(found) => {
                self.seen.insert(key.clone(), found);
                (RegisterResponse::Found(found), None)
            }
            CallOutcome::Failed(e) => (RegisterResponse::Failed, Some(e)),
            CallOutcome::Unknown(e) => (RegisterResponse::Unknown, Some(e)),
        };
        let operation = RegisterOperation {
            key,
            client,
            start_us,
            end_us,
            action,
            answer,
        };
        self.note(error.as_ref(), |history| history.operations.push(operation));
    }

    async fn read_eventually(&mut self, key: String) {
        let start_us = micros(self.begun);
        let reply = self
            .table
            .read(self.client, &key, ReadConsistency::Eventual)
            .await;
        let end_us = micros(self.begun);
        let found = match reply {
            CallOutcome::Found(found) => Ok(found),
            CallOutcome::Done => Err(String::from("a read was answered as a write")),
            CallOutcome::Failed(e) | CallOutcome::Unknown(e) => Err(e),
        };
        let error = found.as_ref().err().map(|e| format!("eventual read: {e}"));
        let read = EventualReadRecord {
            key,
            start_us,
            end_us,
            found,
        };
        self.note(error.as_ref(), |history| history.eventual.push(read));
    }

    async fn append(&mut self) {
        let id = self.next();
        let start_us = micros(self.begun);
        let reply = self.table.append(self.client, id).await;
        let end_us = micros(self.begun);
        let (outcome, error) = match reply {
            CallOutcome::Done => (WriteOutcome::Acknowledged, None),
            // Nobody else writes this key, so the condition failed on a retry of this same write. Its outcome is unknown.
            CallOutcome::Found(_) => (WriteOutcome::Unknown, Some(String::from("appended twice"))),
            CallOutcome::Failed(e) => (WriteOutcome::Failed, Some(e)),
            CallOutcome::Unknown(e) => (WriteOutcome::Unknown, Some(e)),
        };
        let attempt = WriteAttempt {
            id,
            start_us,
            end_us,
            outcome,
        };
        self.note(error.as_ref(), |history| {
            history.ledger.attempts.push(attempt)
        });
    }
}
