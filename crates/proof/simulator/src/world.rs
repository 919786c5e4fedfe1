//! The simulated world's state and event queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use quorate_control::{LeaseConfig, Outcome, Store, Txn};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::catalog::Region;
use crate::engine::SyncName;
use crate::faults::Fault;
use crate::node::{Local, Node};
use crate::observe::Observed;
use crate::record::NODES;
use crate::rules::Rules;

/// A proposal to the catalog.
#[derive(Debug, Clone)]
pub(crate) struct Proposal {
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

/// A simulation event.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// A node's agent polls the catalog and its engine, unless it is busy.
    Poll(usize, u64),
    /// A node's agent carries out its next queued action.
    Act(usize, u64),
    /// A simulated agent's wait for a reply times out.
    GiveUp(usize, u64),
    /// The reply to a linearizable catalog read, with the state that was read.
    Newest(usize, u64, Store),
    /// A linearizable catalog read reaches the leader.
    AskNewest(usize, u32, u64),
    /// A proposed transaction reaches the simulated catalog.
    Propose(Proposal),
    /// The outcome of an agent's proposal arrives.
    Answered(usize, u64, Outcome, Store),
    /// The outcome of a controller's proposal arrives.
    Decided(usize),
    /// A node's watch of the catalog delivers this newer catalog state to it.
    Watch(usize, Store),
    /// A node renews its lease with the catalog's leader.
    Renew(usize),
    /// A lease renewal reaches the catalog's leader. Holds the node, its incarnation, the send time by its clock, and the receiver.
    Renewal(usize, u32, Local, usize),
    /// The catalog's leader confirms a node's lease renewal with its quorum. Holds the fields of `Renewal`, the time of receipt by
    /// the leader's clock, and the Raft term.
    Confirm(usize, u32, Local, usize, Local, u64),
    /// The leader's reply to a lease renewal: when the renewal was sent, and the catalog that the view must reach.
    Renewed(usize, Local, Store),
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
    Reload(usize, u64, Option<SyncName>),
    /// A primary that was wrongly considered dead has had time to hear of its successor's epoch.
    Outlived(usize, u64),
    /// A node that was considered dead responds again.
    Answers(usize),
    /// A simulated client writes to the database.
    Write,
    /// The gateway's view of the catalog advances to this state. The gateway routes the database's endpoint by that view.
    Gateway(Store),
    /// The simulation injects a random fault.
    Break,
    /// A node is killed, and stays down for this many milliseconds.
    Kill(usize, u64),
    /// A fault heals.
    Heal(Fault),
}

impl Event {
    /// The node whose process must run for this event to happen.
    fn process(&self) -> Option<usize> {
        match self {
            Event::Poll(n, _)
            | Event::Act(n, _)
            | Event::GiveUp(n, _)
            | Event::Newest(n, ..)
            | Event::Answered(n, ..)
            | Event::Decided(n)
            | Event::Watch(n, _)
            | Event::Renew(n)
            | Event::Renewed(n, ..)
            | Event::Control(n) => Some(*n),
            Event::Renewal(.., to) | Event::Confirm(_, _, _, to, ..) => Some(*to),
            _ => None,
        }
    }

    /// The node whose database engine or lease watchdog must be running for this event to happen.
    fn zone(&self) -> Option<usize> {
        match self {
            Event::Guard(n, _) | Event::Reload(n, ..) | Event::Stream(n) => Some(*n),
            Event::Connect(_, _, to, _) | Event::Log(_, to, ..) | Event::Flushed(_, to, ..) => {
                Some(*to)
            }
            _ => None,
        }
    }
}

/// The entire simulated world.
pub(crate) struct World {
    pub(crate) rules: Rules,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: u64,
    pub(crate) lease: LeaseConfig,
    pub(crate) nodes: Vec<Node>,
    pub(crate) region: Region,
    pub(crate) gateway: Store,
    /// Pairs of zones that do not reach each other.
    pub(crate) cut: BTreeMap<(usize, usize), u32>,
    /// When each node's process was reported as exited, rightly or wrongly.
    pub(crate) ended: [Option<u64>; NODES],
    /// When each node was last wrongly considered dead.
    pub(crate) taken_for_ended: [u64; NODES],
    /// Whether faults are being injected.
    pub(crate) faulty: bool,
    pub(crate) observed: Observed,
    /// A counter that supplies unique ids for engine processes and connections.
    pub(crate) serial: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<(u64, u64), Event>,
    order: u64,
}

impl World {
    pub(crate) fn new(seed: u64, rules: Rules) -> World {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // Clock rates differ by less than the ratio that the lease's safety margin allows: 2000/1800.
        let nodes = (0..NODES)
            .map(|_| Node::new(rng.random_range(955..=1_045)))
            .collect();
        let mut world = World {
            rules,
            rng,
            now: 10_000,
            lease: LeaseConfig::default(),
            nodes,
            region: Region::default(),
            gateway: Store::default(),
            cut: BTreeMap::new(),
            ended: [None; NODES],
            taken_for_ended: [0; NODES],
            faulty: true,
            observed: Observed::default(),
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
            self.after(node as u64, Event::Renew(node));
            self.wake(node, 10);
            self.after(20, Event::Control(node));
            self.after(15, Event::Stream(node));
        }
        self.after(100, Event::Election);
        self.after(3_000, Event::Write);
        self.after(8_000, Event::Break);
    }

    /// Schedules an event `ms` milliseconds from now.
    pub(crate) fn after(&mut self, ms: u64, event: Event) {
        self.order += 1;
        let key = (self.now + ms.max(1), self.order);
        self.queue.push(Reverse(key));
        self.events.insert(key, event);
    }

    /// Returns true with a probability of `of_thousand` in 1,000, but only while faults are being injected.
    pub(crate) fn unlucky(&mut self, of_thousand: u32) -> bool {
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
    pub(crate) fn send(&mut self, from: usize, to: usize, event: Event) {
        if !self.linked(from, to) || self.unlucky(20) {
            return;
        }
        let mut delay = self.pick(1, 8);
        if self.unlucky(40) {
            delay += self.pick(10, 700);
        }
        if self.unlucky(10) {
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
            if !node.up && !matches!(event, Event::Renew(_) | Event::Control(_)) {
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

    fn happen(&mut self, event: Event) {
        match event {
            Event::Poll(node, token) => self.poll_due(node, token),
            Event::Act(node, turn) => self.act(node, turn),
            Event::GiveUp(node, turn) => self.give_up(node, turn),
            Event::Newest(node, turn, store) => self.newest(node, turn, store),
            Event::AskNewest(node, boot, turn) => self.ask_newest(node, boot, turn),
            Event::Propose(proposal) => self.propose(proposal),
            Event::Answered(node, turn, outcome, store) => {
                self.answered(node, turn, outcome, store)
            }
            Event::Decided(node) => self.decided(node),
            Event::Watch(node, store) => self.watched(node, store),
            Event::Renew(node) => self.renew(node),
            Event::Renewal(node, boot, sent, to) => self.renewal(node, boot, sent, to),
            Event::Confirm(node, boot, sent, to, received, term) => {
                self.confirm(node, boot, sent, to, (received, term));
            }
            Event::Renewed(node, sent, store) => self.renewed(node, sent, store),
            Event::Control(node) => self.control(node),
            Event::Election => self.election(),
            Event::Stream(node) => self.stream(node),
            Event::Connect(from, run, to, connection) => self.connect(from, run, to, connection),
            Event::Log(from, to, connection, at, writes, history) => {
                self.take_log(from, to, connection, at, (writes, history));
            }
            Event::Flushed(from, to, connection, at) => self.flushed(from, to, connection, at),
            Event::Guard(node, run) => self.guard(node, run),
            Event::Reload(node, run, names) => self.reload(node, run, names),
            Event::Outlived(old, epoch) => self.observe_outlived(old, epoch),
            Event::Answers(node) => self.ended[node] = None,
            Event::Write => self.write(),
            Event::Gateway(store) => self.gateway_sees(store),
            Event::Break => self.break_something(),
            Event::Kill(node, lasts) => self.kill_late(node, lasts),
            Event::Heal(fault) => self.heal(fault),
        }
    }
}
