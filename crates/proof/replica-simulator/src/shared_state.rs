//! A simulated world's shared state: the time, the event log, in-flight messages, and violations.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::NodeId;
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::RpcError;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::oneshot;

use crate::invariants::InvariantViolation;

/// The network address of the simulated clients and controller.
pub(crate) const OUTSIDE: usize = 99;
/// The RPC method for requests from the simulated clients and controller.
pub(crate) const ASK: &str = "simulated.ask";
/// Maximum lines kept in a simulation's event log.
const STORY_LINES_MAX: usize = 20_000;

pub(crate) type RpcResult = Result<Vec<u8>, RpcError>;
/// The channel for an RPC's response. The first response consumes it, so duplicates are dropped.
pub(crate) type RpcReplySender = Arc<Mutex<Option<oneshot::Sender<RpcResult>>>>;

/// A message in flight on the simulated network.
#[derive(Clone)]
pub(crate) enum InFlightRpcMessage {
    Question {
        from: usize,
        to: usize,
        method: &'static str,
        bytes: Vec<u8>,
        reply: RpcReplySender,
    },
    Answer {
        from: usize,
        to: usize,
        answer: RpcResult,
        reply: RpcReplySender,
    },
}

/// The network's fault rates, in thousandths.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NetworkFaultRates {
    pub(crate) lost: u32,
    pub(crate) late: u32,
    pub(crate) twice: u32,
}

impl NetworkFaultRates {
    pub(crate) const CALM: NetworkFaultRates = NetworkFaultRates {
        lost: 0,
        late: 0,
        twice: 0,
    };
    pub(crate) const USUAL: NetworkFaultRates = NetworkFaultRates {
        lost: 10,
        late: 25,
        twice: 15,
    };
    pub(crate) const STORM: NetworkFaultRates = NetworkFaultRates {
        lost: 150,
        late: 250,
        twice: 100,
    };
}

/// The simulation's shared mutable state: its time, network faults, event log and violations.
pub(crate) struct SimulationState {
    pub(crate) now_us: u64,
    pub(crate) fault_rates: NetworkFaultRates,
    /// The cut network links, as (from, to), each with the number of active faults that cut it.
    pub(crate) cut: BTreeMap<(usize, usize), u32>,
    pub(crate) breaches: Vec<InvariantViolation>,
    pub(crate) story: Vec<String>,
    /// The nodes whose Raft host has stopped by itself, each with the node's incarnation at that time.
    pub(crate) stopped: BTreeSet<(usize, u32)>,
    pub(crate) messages: u64,
    hash: u64,
    echo: bool,
    rng: ChaCha8Rng,
    order: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    on_way: BTreeMap<u64, InFlightRpcMessage>,
}

impl SimulationState {
    fn digest(&mut self, line: &str) {
        // FNV-1a is enough: the hash only tells simulations apart, and needs no cryptographic strength.
        for byte in line.as_bytes() {
            self.hash = (self.hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3);
        }
    }

    /// A hash of all events so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Adds a line to the event log.
    pub(crate) fn note(&mut self, line: impl Into<String>) {
        let line = format!("{:9.3} {}", self.now_us as f64 / 1e6, line.into());
        self.digest(&line);
        if self.echo {
            eprintln!("{line}");
        }
        if self.story.len() < STORY_LINES_MAX {
            self.story.push(line);
        }
    }

    /// Adds a minor event to the simulation's determinism hash, without keeping it in the event log.
    fn detail(&mut self, line: &str) {
        let line = format!("{} {line}", self.now_us);
        self.digest(&line);
        if self.echo {
            eprintln!("{line}");
        }
    }

    pub(crate) fn breach(&mut self, breach: InvariantViolation) {
        self.note(format!("BREACH {breach:?}"));
        self.breaches.push(breach);
    }

    fn unlucky(&mut self, of_thousand: u32) -> bool {
        of_thousand > 0 && self.rng.random_range(0..1_000) < of_thousand
    }

    fn post(&mut self, due_us: u64, message: InFlightRpcMessage) {
        self.order += 1;
        self.queue.push(Reverse((due_us, self.order)));
        self.on_way.insert(self.order, message);
    }

    fn delay_us(&mut self) -> u64 {
        let late = self.fault_rates.late;
        let more = if self.unlucky(late) {
            self.rng.random_range(5_000..900_000)
        } else {
            0
        };
        self.rng.random_range(100..3_000) + more
    }

    /// Queues a message for delivery, unless the simulated network drops it.
    pub(crate) fn send(&mut self, message: InFlightRpcMessage) {
        let (from, to, what) = match &message {
            InFlightRpcMessage::Question {
                from,
                to,
                method,
                bytes,
                ..
            } => (*from, *to, format!("{method} {}", bytes.len())),
            InFlightRpcMessage::Answer {
                from, to, answer, ..
            } => (*from, *to, format!("answer {}", said(answer))),
        };
        self.messages += 1;
        let lost = self.fault_rates.lost;
        let gone = self.cut.contains_key(&(from, to)) || self.unlucky(lost);
        self.detail(&format!("{from}>{to} {what} {gone}"));
        if gone {
            return self.refuse_some(message);
        }
        let due_us = self.now_us + self.delay_us();
        // The network never duplicates a client's request, which in production is one HTTP stream.
        let repeats =
            matches!(&message, InFlightRpcMessage::Question { method, .. } if *method != ASK);
        let twice = self.fault_rates.twice;
        if repeats && self.unlucky(twice) {
            let again_us = due_us + self.rng.random_range(100..400_000);
            self.post(again_us, message.clone());
        }
        self.post(due_us, message);
    }

    /// For one in four dropped requests, returns an "unreachable" error instead of silence.
    pub(crate) fn refuse_some(&mut self, message: InFlightRpcMessage) {
        let reported = self.rng.random_range(0..4) == 0;
        if let InFlightRpcMessage::Question {
            from, to, reply, ..
        } = message
            && reported
        {
            let answer = Err(RpcError::Unreachable {
                node: node_id(to),
                why: String::from("no connection"),
            });
            let due_us = self.now_us + 1_000;
            let (from, to) = (to, from);
            self.post(
                due_us,
                InFlightRpcMessage::Answer {
                    from,
                    to,
                    answer,
                    reply,
                },
            );
        }
    }

    /// The next message that is due.
    pub(crate) fn due(&mut self) -> Option<InFlightRpcMessage> {
        let Reverse((due_us, order)) = *self.queue.peek()?;
        if due_us > self.now_us {
            return None;
        }
        self.queue.pop();
        self.on_way.remove(&order)
    }
}

fn said(answer: &RpcResult) -> String {
    match answer {
        Ok(bytes) => bytes.len().to_string(),
        Err(e) => e.to_string(),
    }
}

/// The name of a node.
pub(crate) fn node_id(index: usize) -> NodeId {
    let region: quorate_base::RegionName = "us-east-1".parse().expect("a region's name");
    let letter = ('a'..='z').nth(index).unwrap_or('z');
    region.zone(letter).node(1)
}

/// A simulated node's identity and address as a Raft voter.
pub(crate) fn voter(index: usize) -> VoterNodeAddress {
    let port = 7_000 + u16::try_from(index).expect("few nodes");
    VoterNodeAddress {
        node: node_id(index),
        address: ([127, 0, 0, 1], port).into(),
    }
}

/// A handle on the simulation's shared state: time, event log and network. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SimulationHandle {
    scene: Arc<Mutex<SimulationState>>,
}

impl SimulationHandle {
    pub(crate) fn new(seed: u64) -> SimulationHandle {
        SimulationHandle {
            scene: Arc::new(Mutex::new(SimulationState {
                now_us: 0,
                fault_rates: NetworkFaultRates::USUAL,
                cut: BTreeMap::new(),
                breaches: Vec::new(),
                story: Vec::new(),
                stopped: BTreeSet::new(),
                messages: 0,
                hash: 0xCBF2_9CE4_8422_2325,
                echo: std::env::var_os("TRACE").is_some(),
                rng: ChaCha8Rng::seed_from_u64(seed ^ 0x4E45_5457),
                order: 0,
                queue: BinaryHeap::new(),
                on_way: BTreeMap::new(),
            })),
        }
    }

    pub(crate) fn scene(&self) -> MutexGuard<'_, SimulationState> {
        self.scene.lock().expect("no holder panics")
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.scene().now_us
    }

    pub(crate) fn note(&self, line: impl Into<String>) {
        self.scene().note(line);
    }

    /// Sends an RPC over the simulated network. The response may never arrive.
    pub(crate) fn ask(
        &self,
        from: usize,
        to: usize,
        method: &'static str,
        bytes: Vec<u8>,
    ) -> oneshot::Receiver<RpcResult> {
        let (answer, waiting) = oneshot::channel();
        self.scene().send(InFlightRpcMessage::Question {
            from,
            to,
            method,
            bytes,
            reply: Arc::new(Mutex::new(Some(answer))),
        });
        waiting
    }

    /// Sends a request as a simulated client or the controller, with a timeout.
    pub(crate) async fn ask_from_outside(
        &self,
        to: usize,
        bytes: Vec<u8>,
        timeout: Duration,
    ) -> RpcResult {
        let waiting = self.ask(OUTSIDE, to, ASK, bytes);
        match tokio::time::timeout(timeout, waiting).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) | Err(_) => Err(RpcError::NoAnswer {
                node: node_id(to),
                why: String::from("no answer in time"),
            }),
        }
    }
}
