//! The simulated world's state and event queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use quorate_control::{CatalogKeyValueMap, LeaseConfig, Txn, TxnOutcome};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::catalog::SimulatedCatalog;
use crate::database_record::NODES;
use crate::engine::SyncStandbySetting;
use crate::faults::Fault;
use crate::history_and_violations::HistoryAndViolations;
use crate::node::{NodeClockTime, SimulatedNode};
use crate::switches::SimulationSwitches;

#[derive(Debug, Clone)]
pub(crate) struct CatalogProposal {
    pub(crate) from: usize,
    pub(crate) boot: u32,
    pub(crate) txn: Txn,
    /// The agent's request counter, by which it ignores stale replies. None if the controller made the proposal.
    pub(crate) turn: Option<u64>,
    /// The Raft term in which the proposal must be made, if that matters.
    pub(crate) term: Option<u64>,
    /// The deadline for retrying the proposal while no quorum answers.
    pub(crate) until: u64,
}

#[derive(Debug, Clone)]
pub(crate) enum SimulationEvent {
    /// A node's agent polls the catalog and its engine, unless it is busy.
    Poll(usize, u64),
    /// A node's agent carries out its next queued action.
    Act(usize, u64),
    /// A simulated agent's wait for a reply times out.
    GiveUp(usize, u64),
    /// The reply to a linearizable catalog read, with the state that was read.
    Newest(usize, u64, CatalogKeyValueMap),
    /// A linearizable catalog read reaches the leader.
    AskNewest(usize, u32, u64),
    /// A proposed transaction reaches the simulated catalog.
    Propose(CatalogProposal),
    /// The outcome of an agent's proposal arrives.
    Answered(usize, u64, TxnOutcome, CatalogKeyValueMap),
    /// The outcome of a controller's proposal arrives.
    Decided(usize),
    /// A node's watch of the catalog delivers this newer catalog state to it.
    Watch(usize, CatalogKeyValueMap),
    /// A node renews its lease with the catalog's leader.
    Renew(usize),
    /// A lease renewal reaches the catalog's leader. Holds the node, its incarnation, the send time by its clock, and the receiver.
    Renewal(usize, u32, NodeClockTime, usize),
    /// The catalog's leader confirms a node's lease renewal with its quorum. Holds the fields of `Renewal`, the time of receipt by
    /// the leader's clock, and the Raft term.
    Confirm(usize, u32, NodeClockTime, usize, NodeClockTime, u64),
    /// The leader's reply to a lease renewal: when the renewal was sent, and the catalog that the view must reach.
    Renewed(usize, NodeClockTime, CatalogKeyValueMap),
    /// The controller on this node, which considers itself the catalog's leader, polls.
    Control(usize),
    /// The catalog's Raft voters check whether they need to elect a new leader.
    Election,
    /// A node's engine runs one step of replication: it connects to its source, and sends log to its replicas.
    Stream(usize),
    /// A replica's connection request reaches its source. Holds the replica's node, the unique id of its engine's start, the
    /// source's node, and the connection's number.
    Connect(usize, u64, usize, u64),
    /// A chunk of replicated log arrives: from, to, connection, position, writes, timelines.
    Log(usize, usize, u64, usize, Vec<u64>, Vec<(u32, usize)>),
    /// A replica's flush report reaches its source. Holds the replica's node, the source's node, the connection's number, and the
    /// log position.
    Flushed(usize, usize, u64, usize),
    /// The timer of an engine's lease watchdog fires. Holds the node, and the unique id of the engine's start.
    Guard(usize, u64),
    /// A configuration reload takes effect. Holds the node, the unique id of the engine's start, and the new synchronous standby.
    Reload(usize, u64, Option<SyncStandbySetting>),
    /// A primary that was wrongly considered dead has had time to hear of its successor's epoch.
    Outlived(usize, u64),
    /// A node that was considered dead responds again.
    Answers(usize),
    /// A simulated client writes to the database.
    Write,
    /// The gateway's view of the catalog advances to this state. The gateway routes the database's endpoint by that view.
    Gateway(CatalogKeyValueMap),
    /// The simulation injects a random fault.
    Break,
    /// A node is killed, and stays down for this many milliseconds.
    Kill(usize, u64),
    /// A fault heals.
    Heal(Fault),
}

impl SimulationEvent {
    /// The node whose process must run for this event to happen.
    fn process(&self) -> Option<usize> {
        match self {
            SimulationEvent::Poll(n, _)
            | SimulationEvent::Act(n, _)
            | SimulationEvent::GiveUp(n, _)
            | SimulationEvent::Newest(n, ..)
            | SimulationEvent::Answered(n, ..)
            | SimulationEvent::Decided(n)
            | SimulationEvent::Watch(n, _)
            | SimulationEvent::Renew(n)
            | SimulationEvent::Renewed(n, ..)
            | SimulationEvent::Control(n) => Some(*n),
            SimulationEvent::Renewal(.., to) | SimulationEvent::Confirm(_, _, _, to, ..) => {
                Some(*to)
            }
            _ => None,
        }
    }

    /// The node whose database engine or lease watchdog must be running for this event to happen.
    fn zone(&self) -> Option<usize> {
        match self {
            SimulationEvent::Guard(n, _)
            | SimulationEvent::Reload(n, ..)
            | SimulationEvent::Stream(n) => Some(*n),
            SimulationEvent::Connect(_, _, to, _)
            | SimulationEvent::Log(_, to, ..)
            | SimulationEvent::Flushed(_, to, ..) => Some(*to),
            _ => None,
        }
    }
}

/// The entire simulated world.
pub(crate) struct Simulation {
    pub(crate) rules: SimulationSwitches,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: u64,
    pub(crate) lease: LeaseConfig,
    pub(crate) nodes: Vec<SimulatedNode>,
    pub(crate) region: SimulatedCatalog,
    pub(crate) gateway: CatalogKeyValueMap,
    /// Pairs of zones that do not reach each other.
    pub(crate) cut: BTreeMap<(usize, usize), u32>,
    /// When each node's process was reported as exited, rightly or wrongly.
    pub(crate) ended: [Option<u64>; NODES],
    /// When each node was last wrongly considered dead.
    pub(crate) taken_for_ended: [u64; NODES],
    /// Whether faults are being injected.
    pub(crate) faulty: bool,
    pub(crate) observed: HistoryAndViolations,
    /// A counter that supplies unique ids for engine processes and connections.
    pub(crate) serial: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<(u64, u64), SimulationEvent>,
    order: u64,
}

impl Simulation {
    pub(crate) fn new(seed: u64, rules: SimulationSwitches) -> Simulation {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // Clock rates differ by less than the ratio that the lease's safety margin allows: 2000/1800.
        let nodes = (0..NODES)
            .map(|_| SimulatedNode::new(rng.random_range(955..=1_045)))
            .collect();
        let mut world = Simulation {
            rules,
            rng,
            now: 10_000,
            lease: LeaseConfig::default(),
            nodes,
            region: SimulatedCatalog::default(),
            gateway: CatalogKeyValueMap::default(),
            cut: BTreeMap::new(),
            ended: [None; NODES],
            taken_for_ended: [0; NODES],
            faulty: true,
            observed: HistoryAndViolations::default(),
            serial: 0,
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            order: 0,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        self.found_catalog();
        for node in 0..NODES {
            self.after(node as u64, SimulationEvent::Renew(node));
            self.wake(node, 10);
            self.after(20, SimulationEvent::Control(node));
            self.after(15, SimulationEvent::Stream(node));
        }
        self.after(100, SimulationEvent::Election);
        self.after(3_000, SimulationEvent::Write);
        self.after(8_000, SimulationEvent::Break);
    }

    /// Schedules an event `ms` milliseconds from now.
    pub(crate) fn after(&mut self, ms: u64, event: SimulationEvent) {
        self.order += 1;
        let key = (self.now + ms.max(1), self.order);
        self.queue.push(Reverse(key));
        self.events.insert(key, event);
    }

    /// Returns true with a probability of `of_thousand` in 1,000, but only while faults are being injected.
    pub(crate) fn should_inject_fault(&mut self, of_thousand: u32) -> bool {
        self.faulty && self.rng.random_range(0..1_000) < of_thousand
    }

    /// A number from a range, both ends included.
    pub(crate) fn pick(&mut self, from: u64, to: u64) -> u64 {
        self.rng.random_range(from..=to)
    }

    pub(crate) fn new_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Whether the simulated network currently connects these two zones.
    pub(crate) fn linked(&self, one: usize, other: usize) -> bool {
        let pair = (one.min(other), one.max(other));
        one == other || !self.cut.contains_key(&pair)
    }

    /// Sends a message between two processes: it may be lost, late or repeated.
    pub(crate) fn send(&mut self, from: usize, to: usize, event: SimulationEvent) {
        if !self.linked(from, to) || self.should_inject_fault(20) {
            return;
        }
        let mut delay = self.pick(1, 8);
        if self.should_inject_fault(40) {
            delay += self.pick(10, 700);
        }
        if self.should_inject_fault(10) {
            let again = delay + self.pick(1, 400);
            self.after(again, event.clone());
        }
        self.after(delay, event);
    }

    /// Runs the next event.
    pub(crate) fn step(&mut self) {
        let Some(Reverse(key)) = self.queue.pop() else {
            return;
        };
        let event = self
            .events
            .remove(&key)
            .expect("each queued event is there");
        self.now = key.0;
        if let Some(node) = event.process() {
            let node = &mut self.nodes[node];
            if !node.up
                && !matches!(
                    event,
                    SimulationEvent::Renew(_) | SimulationEvent::Control(_)
                )
            {
                return;
            }
            if node.up && (node.process_paused || node.zone_paused) {
                node.deferred.push(event);
                return;
            }
        }
        if let Some(node) = event.zone() {
            let node = &mut self.nodes[node];
            if node.up && node.zone_paused {
                node.deferred.push(event);
                return;
            }
        }
        self.happen(event);
    }

    fn happen(&mut self, event: SimulationEvent) {
        match event {
            SimulationEvent::Poll(node, token) => self.poll_due(node, token),
            SimulationEvent::Act(node, turn) => self.act(node, turn),
            SimulationEvent::GiveUp(node, turn) => self.give_up(node, turn),
            SimulationEvent::Newest(node, turn, store) => self.newest(node, turn, store),
            SimulationEvent::AskNewest(node, boot, turn) => self.ask_newest(node, boot, turn),
            SimulationEvent::Propose(proposal) => self.propose(proposal),
            SimulationEvent::Answered(node, turn, outcome, store) => {
                self.answered(node, turn, outcome, store)
            }
            SimulationEvent::Decided(node) => self.decided(node),
            SimulationEvent::Watch(node, store) => self.watched(node, store),
            SimulationEvent::Renew(node) => self.renew(node),
            SimulationEvent::Renewal(node, boot, sent, to) => self.renewal(node, boot, sent, to),
            SimulationEvent::Confirm(node, boot, sent, to, received, term) => {
                self.confirm(node, boot, sent, to, (received, term));
            }
            SimulationEvent::Renewed(node, sent, store) => self.renewed(node, sent, store),
            SimulationEvent::Control(node) => self.control(node),
            SimulationEvent::Election => self.election(),
            SimulationEvent::Stream(node) => self.stream(node),
            SimulationEvent::Connect(from, run, to, connection) => {
                self.connect(from, run, to, connection)
            }
            SimulationEvent::Log(from, to, connection, at, writes, history) => {
                self.take_log(from, to, connection, at, (writes, history));
            }
            SimulationEvent::Flushed(from, to, connection, at) => {
                self.flushed(from, to, connection, at)
            }
            SimulationEvent::Guard(node, run) => self.guard(node, run),
            SimulationEvent::Reload(node, run, names) => self.reload(node, run, names),
            SimulationEvent::Outlived(old, epoch) => self.observe_outlived(old, epoch),
            SimulationEvent::Answers(node) => self.ended[node] = None,
            SimulationEvent::Write => self.write(),
            SimulationEvent::Gateway(store) => self.gateway_sees(store),
            SimulationEvent::Break => self.break_something(),
            SimulationEvent::Kill(node, lasts) => self.kill_late(node, lasts),
            SimulationEvent::Heal(fault) => self.heal(fault),
        }
    }
}
