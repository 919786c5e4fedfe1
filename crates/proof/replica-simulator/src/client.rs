//! Clients: puts, conditional puts, counters, items that are written once, strong reads; and their recorded responses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_dynamo_lang::json::read_item;
use quorate_dynamo_lang::{
    AttributeValue, Condition, ConditionParameterKind, Item, ParsedUpdate, Placeholders,
};
use quorate_dynamo_store::{HashRange, WriteOp};
use quorate_oracle::linearizability::{RegisterOperation, RegisterRequest, RegisterResponse};
use quorate_region::transport::RpcError;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::catalog::{SimulatedCatalog, spec};
use crate::node_process::{NodeRequest, NodeResponse};
use crate::shared_state::SimulationHandle;

const REGISTERS: u32 = 4;
const COUNTERS: u32 = 2;
/// Longest wait for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(3_500);
/// How long a simulated client keeps retrying an operation whose attempts definitely had no effect.
const TRY_FOR_US: u64 = 3_000_000;

/// The outcome of a simulated client's counter increment or write-once insert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    Done,
    NotDone,
    Unknown,
}

/// The operations of all simulated clients and their responses, for the checks at the end of the simulation.
#[derive(Default)]
pub(crate) struct ClientHistory {
    pub(crate) operations: Vec<RegisterOperation>,
    /// The outcome of each write-once item's insert, by key.
    pub(crate) uniques: BTreeMap<String, WriteOutcome>,
    /// For each counter, its acknowledged increments and those of unknown outcome.
    pub(crate) added: BTreeMap<String, (u64, u64)>,
    /// The counters' final values.
    pub(crate) final_value: BTreeMap<String, u64>,
    /// For each write-once item, whether it was present at the end of the simulation.
    pub(crate) found: BTreeMap<String, bool>,
    pub(crate) acknowledged: u64,
    last_seen: BTreeMap<String, Option<u64>>,
    pub(crate) stops: bool,
    pub(crate) at_work: u32,
}

/// The state that the simulated clients and controller share: network, catalog, history and leader hints. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SharedClientState {
    pub(crate) stage: SimulationHandle,
    pub(crate) catalog: Arc<Mutex<SimulatedCatalog>>,
    pub(crate) history: Arc<Mutex<ClientHistory>>,
    hints: Arc<Mutex<BTreeMap<u64, usize>>>,
}

/// The final outcome of a request that was retried after each definite failure.
pub(crate) enum FinalRequestOutcome {
    Said(NodeResponse),
    NotDone,
    Unknown,
}

fn key_item(key: &str) -> Item {
    read_item(format!(r#"{{"pk":{{"S":"{key}"}}}}"#).as_bytes()).expect("an item")
}

fn placeholders(name: &str, value: u64) -> Placeholders {
    let values = format!(r#"{{"{name}":{{"N":"{value}"}}}}"#);
    let values = read_item(values.as_bytes()).expect("values");
    Placeholders::new(None, Some(values)).expect("placeholders")
}

fn condition(expected: Option<u64>) -> Condition {
    let kind = ConditionParameterKind::Condition;
    let parsed = match expected {
        Some(value) => Condition::parse(kind, "v = :e", &mut placeholders(":e", value)),
        None => {
            let mut none = Placeholders::new(None, None).expect("placeholders");
            Condition::parse(kind, "attribute_not_exists(pk)", &mut none)
        }
    };
    parsed.expect("a condition")
}

fn put(key: &str, value: u64, condition: Option<Condition>) -> WriteOp {
    let text = format!(r#"{{"pk":{{"S":"{key}"}},"v":{{"N":"{value}"}}}}"#);
    let item = read_item(text.as_bytes()).expect("an item");
    WriteOp::Put { item, condition }
}

fn add(key: &str) -> WriteOp {
    WriteOp::Update {
        key: key_item(key),
        update: ParsedUpdate::parse("ADD v :one", &mut placeholders(":one", 1)).expect("an update"),
        condition: None,
    }
}

/// The number that an item holds.
pub(crate) fn value_of(item: Option<&Item>) -> Option<u64> {
    match item?.get("v")? {
        AttributeValue::N(number) => number.to_string().parse().ok(),
        _ => None,
    }
}

impl SharedClientState {
    pub(crate) fn new(
        stage: SimulationHandle,
        catalog: Arc<Mutex<SimulatedCatalog>>,
    ) -> SharedClientState {
        SharedClientState {
            stage,
            catalog,
            history: Arc::default(),
            hints: Arc::default(),
        }
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, ClientHistory> {
        self.history.lock().expect("no holder panics")
    }

    pub(crate) fn hints(&self) -> MutexGuard<'_, BTreeMap<u64, usize>> {
        self.hints.lock().expect("no holder panics")
    }

    pub(crate) fn catalog(&self) -> MutexGuard<'_, SimulatedCatalog> {
        self.catalog.lock().expect("no holder panics")
    }

    /// Sends a request once, to the partition's last known leader or to a random replica.
    pub(crate) async fn ask_leader(
        &self,
        number: u64,
        ask: &NodeRequest,
        timeout: Duration,
        rng: &mut ChaCha8Rng,
    ) -> (usize, FinalRequestOutcome) {
        let hint = self.hints().get(&number).copied();
        let voters: Vec<usize> = match self.catalog().partitions.get(&number) {
            Some(placement) => placement.placed.iter().copied().collect(),
            None => return (0, FinalRequestOutcome::NotDone),
        };
        let any = voters[rng.random_range(0..voters.len())];
        // Some reads ignore the shared leader hint. Otherwise none would ever reach a deposed leader.
        let strays = matches!(ask, NodeRequest::Get(..)) && rng.random_bool(0.5);
        let to = hint
            .filter(|n| !strays && voters.contains(n))
            .unwrap_or(any);
        let bytes = postcard::to_vec(ask).expect("questions are plain data");
        let answer = self.stage.ask_from_outside(to, bytes, timeout).await;
        let tried = match answer {
            Ok(bytes) => match postcard::from_bytes(&bytes) {
                Ok(NodeResponse::NotDone(_)) => FinalRequestOutcome::NotDone,
                Ok(NodeResponse::Unknown(_)) | Err(_) => FinalRequestOutcome::Unknown,
                Ok(said) => FinalRequestOutcome::Said(said),
            },
            Err(RpcError::NoAnswer { .. }) => FinalRequestOutcome::Unknown,
            Err(_) => FinalRequestOutcome::NotDone,
        };
        if strays {
            return (to, tried);
        }
        if matches!(tried, FinalRequestOutcome::Said(_)) {
            self.hints().insert(number, to);
        } else {
            self.hints().remove(&number);
        }
        (to, tried)
    }

    async fn tried(
        &self,
        key: &str,
        ask: impl Fn(u64) -> NodeRequest,
        again: bool,
        rng: &mut ChaCha8Rng,
    ) -> FinalRequestOutcome {
        let position = spec(HashRange::ALL)
            .item_key(&key_item(key))
            .map_or(0, |key| key.position());
        let until_us = self.stage.now_us() + TRY_FOR_US;
        loop {
            let number = self.catalog().locate(position).map(|(number, _)| number);
            let number = number.expect("every position has a partition");
            let ask = ask(number);
            let call = self.ask_leader(number, &ask, ANSWER_TIMEOUT, rng);
            match call.await.1 {
                FinalRequestOutcome::Said(said) => return FinalRequestOutcome::Said(said),
                FinalRequestOutcome::Unknown if !again => return FinalRequestOutcome::Unknown,
                FinalRequestOutcome::Unknown | FinalRequestOutcome::NotDone => {}
            }
            if self.stage.now_us() > until_us && !again {
                return FinalRequestOutcome::NotDone;
            }
            let pause = rng.random_range(10..80);
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    }

    async fn write(&self, key: &str, write: &WriteOp, rng: &mut ChaCha8Rng) -> FinalRequestOutcome {
        let ask = |number| NodeRequest::Write(number, Box::new(write.clone()));
        self.tried(key, ask, false, rng).await
    }

    /// Runs one simulated client until it is told to stop.
    pub(crate) async fn run_client(self, client: u32, seed: u64) {
        self.history().at_work += 1;
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ (u64::from(client) << 32));
        let mut serial = u64::from(client) * 1_000_000;
        while !self.history().stops {
            let pause = rng.random_range(5..120);
            tokio::time::sleep(Duration::from_millis(pause)).await;
            serial += 1;
            match rng.random_range(0..10) {
                0 => self.count(&mut rng).await,
                1 | 2 => self.write_once(client, serial, &mut rng).await,
                kind => self.use_register(client, serial, kind, &mut rng).await,
            }
        }
        self.history().at_work -= 1;
    }

    async fn count(&self, rng: &mut ChaCha8Rng) {
        let key = format!("c{}", rng.random_range(0..COUNTERS));
        let tried = self.write(&key, &add(&key), rng).await;
        let mut history = self.history();
        let (acknowledged, unknown) = history.added.entry(key).or_default();
        match tried {
            FinalRequestOutcome::Said(NodeResponse::Written) => {
                *acknowledged += 1;
                history.acknowledged += 1;
            }
            FinalRequestOutcome::NotDone => {}
            FinalRequestOutcome::Said(_) | FinalRequestOutcome::Unknown => *unknown += 1,
        }
    }

    async fn write_once(&self, client: u32, serial: u64, rng: &mut ChaCha8Rng) {
        let key = format!("u{client}-{serial}");
        let tried = self.write(&key, &put(&key, serial, None), rng).await;
        let fate = match tried {
            FinalRequestOutcome::Said(NodeResponse::Written) => WriteOutcome::Done,
            FinalRequestOutcome::NotDone => WriteOutcome::NotDone,
            FinalRequestOutcome::Said(_) | FinalRequestOutcome::Unknown => WriteOutcome::Unknown,
        };
        let mut history = self.history();
        history.acknowledged += u64::from(fate == WriteOutcome::Done);
        history.uniques.insert(key, fate);
    }

    async fn use_register(&self, client: u32, value: u64, kind: u32, rng: &mut ChaCha8Rng) {
        let key = format!("r{}", rng.random_range(0..REGISTERS));
        let start_us = self.stage.now_us();
        let expected = self.history().last_seen.get(&key).copied().flatten();
        let (action, tried) = match kind {
            3 | 4 => {
                let tried = self.write(&key, &put(&key, value, None), rng).await;
                (RegisterRequest::Put(value), tried)
            }
            5 | 6 => {
                let write = put(&key, value, Some(condition(expected)));
                let tried = self.write(&key, &write, rng).await;
                (RegisterRequest::CompareAndSet { expected, value }, tried)
            }
            _ => {
                let ask = |number| NodeRequest::Get(number, key_item(&key));
                (
                    RegisterRequest::Read,
                    self.tried(&key, ask, false, rng).await,
                )
            }
        };
        let answer = match tried {
            FinalRequestOutcome::Said(NodeResponse::Written) => RegisterResponse::Done,
            FinalRequestOutcome::Said(
                NodeResponse::Item(item) | NodeResponse::ConditionFailed(item),
            ) => RegisterResponse::Found(value_of(item.as_ref())),
            FinalRequestOutcome::NotDone => RegisterResponse::Failed,
            FinalRequestOutcome::Said(_) | FinalRequestOutcome::Unknown => {
                RegisterResponse::Unknown
            }
        };
        self.record(key, client, start_us, action, answer);
    }

    fn record(
        &self,
        key: String,
        client: u32,
        start_us: u64,
        action: RegisterRequest,
        answer: RegisterResponse,
    ) {
        let end_us = self.stage.now_us();
        self.stage.note(format!(
            "client {client}: {key} {action:?} since {start_us}: {answer:?}"
        ));
        let mut history = self.history();
        let seen = match (action, answer) {
            (_, RegisterResponse::Found(found)) => Some(found),
            (
                RegisterRequest::Put(value) | RegisterRequest::CompareAndSet { value, .. },
                RegisterResponse::Done,
            ) => {
                history.acknowledged += 1;
                Some(Some(value))
            }
            _ => None,
        };
        if let Some(seen) = seen {
            history.last_seen.insert(key.clone(), seen);
        }
        history.operations.push(RegisterOperation {
            key,
            client,
            start_us,
            end_us,
            action,
            answer,
        });
    }

    /// Reads every key once the faults have ended.
    pub(crate) async fn read_all(self, seed: u64) {
        self.history().at_work += 1;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let registers = (0..REGISTERS).map(|n| format!("r{n}"));
        for key in registers {
            let start_us = self.stage.now_us();
            let item = self.read(&key, &mut rng).await;
            let answer = RegisterResponse::Found(value_of(item.as_ref()));
            self.record(key, 99, start_us, RegisterRequest::Read, answer);
        }
        for key in (0..COUNTERS).map(|n| format!("c{n}")) {
            let item = self.read(&key, &mut rng).await;
            let displayed = value_of(item.as_ref()).unwrap_or(0);
            self.history().final_value.insert(key, displayed);
        }
        let uniques: Vec<String> = self.history().uniques.keys().cloned().collect();
        for key in uniques {
            let found = self.read(&key, &mut rng).await.is_some();
            self.history().found.insert(key, found);
        }
        self.history().at_work -= 1;
    }

    async fn read(&self, key: &str, rng: &mut ChaCha8Rng) -> Option<Item> {
        let ask = |number| NodeRequest::Get(number, key_item(key));
        match self.tried(key, ask, true, rng).await {
            FinalRequestOutcome::Said(NodeResponse::Item(item)) => item,
            _ => None,
        }
    }
}
