//! The simulated world: storage nodes, database hosts, readers, and the event queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use quorate_volume::protocol::{GroupIndex, PageId, SegmentPageSourceDecision, VolumeEpoch};

use crate::catalog::SimulatedCatalog;
use crate::checks::{copy_is_intact, page_is_right};
use crate::database_host::SimulatedDatabaseHost;
use crate::ground_truth::GroundTruth;
use crate::injected_bugs::InjectedBugs;
use crate::message::{ActorIndex, MessageBody, SegmentAddress};
use crate::network::SimulatedNetwork;
use crate::node::SimulatedStorageNode;
use crate::reader::SimulatedReader;
use crate::rng::SeededRng;
use crate::shared_state::{EventCounters, SimulationState};

const HOSTS: usize = 3;
const READERS: usize = 2;
/// The number of ids reserved for each volume snapshot (view), which uses a new id each time that it queries the segments.
const VIEW_NUMBERS: u64 = 1_000;
/// In one of this many seeds, a simulated power cut crashes all nodes at once.
const POWER_FAILS_EVERY: u64 = 10;

#[derive(Debug)]
pub(crate) enum SimulationEvent {
    Deliver {
        from: ActorIndex,
        to: ActorIndex,
        body: Box<MessageBody>,
    },
    SyncEnd {
        node: usize,
        boot: u64,
        up_to: u64,
    },
    Restart {
        node: usize,
    },
    NodeTick(usize),
    HostTick(usize),
    ReaderTick(usize),
    Control,
    Fault,
    Heal,
    /// Every node crashes.
    PowerFails,
    /// Reconnects the storage nodes that were cut off, cuts off the nodes in `cut`, and makes another host the volume's writer.
    Swap {
        cut: BTreeSet<usize>,
        damaged: Vec<usize>,
    },
}

#[derive(Debug)]
pub(crate) struct Simulation {
    pub(crate) stage: SimulationState,
    pub(crate) nodes: Vec<SimulatedStorageNode>,
    pub(crate) hosts: Vec<SimulatedDatabaseHost>,
    readers: Vec<SimulatedReader>,
    pub(crate) network: SimulatedNetwork,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, SimulationEvent>,
    next_event: u64,
    next_view: u64,
    pull_records_max: usize,
    fault_gap_ms: u64,
    /// The probability, per poll, that a lagging segment pulls missing records from a peer.
    pub(crate) pull_percent: u64,
    pub(crate) double_percent: u64,
    pub(crate) swap_percent: u64,
    pub(crate) grow_percent: u64,
    pub(crate) groups_max: u32,
    /// Whether random faults are injected.
    pub(crate) breaks: bool,
    pub(crate) hash: u64,
}

impl Simulation {
    pub(crate) fn new(seed: u64, rules: InjectedBugs, with_story: bool) -> Simulation {
        let mut chance = SeededRng::new(seed);
        let groups = chance.between(1, 3) as u32;
        let nodes = [3, 6, 6, 9][chance.below(4)];
        let network = SimulatedNetwork::of_seed(&mut chance);
        let nodes = (0..nodes).map(|node| {
            let slowest = if chance.percent(20) { 60 } else { 4 };
            SimulatedStorageNode::new(node % 3, chance.between(1, slowest))
        });
        let nodes = nodes.collect();
        let pull_records_max = chance.between(2, 30) as usize;
        let fault_gap_ms = chance.between(30, 200);
        let double_percent = [3, 10, 25, 80][chance.below(4)];
        let swap_percent = [0, 5, 20, 70][chance.below(4)];
        let pull_percent = [3, 10, 40, 100][chance.below(4)];
        let stage = SimulationState {
            now: 0,
            rules,
            groups,
            pages_per_group: chance.between(2, 4),
            chance,
            catalog: SimulatedCatalog::new(groups),
            ledger: GroundTruth::default(),
            places: BTreeMap::new(),
            damaged: BTreeMap::new(),
            lost: BTreeSet::new(),
            views: BTreeMap::new(),
            is_quiet: false,
            counts: EventCounters::default(),
            out: Vec::new(),
            breaches: Vec::new(),
            story: with_story.then(Vec::new),
        };
        let mut world = Simulation {
            stage,
            nodes,
            hosts: (0..HOSTS)
                .map(|_| SimulatedDatabaseHost::default())
                .collect(),
            readers: (0..READERS).map(|_| SimulatedReader::default()).collect(),
            network,
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_event: 0,
            next_view: 0,
            pull_records_max,
            fault_gap_ms,
            pull_percent,
            double_percent,
            swap_percent,
            grow_percent: 2,
            groups_max: 4,
            breaks: true,
            hash: 0xcbf2_9ce4_8422_2325,
        };
        world.bias_towards_bug();
        world.populate();
        if seed % POWER_FAILS_EVERY == POWER_FAILS_EVERY - 1 {
            let at = 400 + seed / POWER_FAILS_EVERY * 37 % 1_400;
            world.schedule(at, SimulationEvent::PowerFails);
        }
        world
    }

    /// Biases the simulation towards the rare conditions that expose the injected bug.
    fn bias_towards_bug(&mut self) {
        let rules = self.stage.rules;
        if rules.settles_unfilled {
            (self.pull_percent, self.double_percent) = (3, 80);
            (self.swap_percent, self.fault_gap_ms) = (5, 300);
        }
        if rules.uses_groups_of_others {
            (self.grow_percent, self.groups_max) = (30, 12);
            self.swap_percent = 0;
        }
    }

    fn populate(&mut self) {
        for group in self.stage.group_indices() {
            self.place_group(group);
        }
        for node in 0..self.nodes.len() {
            self.schedule(5 + node as u64, SimulationEvent::NodeTick(node));
        }
        for host in 0..HOSTS {
            self.schedule(1 + host as u64, SimulationEvent::HostTick(host));
        }
        for reader in 0..READERS {
            self.schedule(50, SimulationEvent::ReaderTick(reader));
        }
        self.schedule(1, SimulationEvent::Control);
        self.schedule(100, SimulationEvent::Fault);
    }

    /// Places a group's six copies, two in each zone.
    pub(crate) fn place_group(&mut self, group: GroupIndex) {
        for copy in 0..6 {
            let place = SegmentAddress { group, copy };
            let node = copy as usize % self.nodes.len();
            self.stage.places.insert(place, node);
            self.nodes[node].place(place);
        }
    }

    pub(crate) fn endpoints(&self) -> usize {
        self.nodes.len() + HOSTS + READERS
    }

    /// The number of network endpoints of nodes and hosts. Readers are numbered after them.
    pub(crate) fn without_readers(&self) -> usize {
        self.nodes.len() + HOSTS
    }

    pub(crate) fn host_endpoint(&self, host: usize) -> ActorIndex {
        self.nodes.len() + host
    }

    pub(crate) fn schedule(&mut self, after_ms: u64, event: SimulationEvent) {
        let key = (self.stage.now + after_ms, self.next_event);
        self.queue.push(Reverse(key));
        self.events.insert(self.next_event, event);
        self.next_event += 1;
    }

    /// Sends the outbox's messages from this endpoint over the simulated network.
    pub(crate) fn flush(&mut self, from: ActorIndex) {
        for (to, body) in std::mem::take(&mut self.stage.out) {
            let is_quiet = self.stage.is_quiet;
            let chance = &mut self.stage.chance;
            for delay in self.network.arrivals(from, to, chance, is_quiet) {
                let body = Box::new(body.clone());
                self.schedule(delay, SimulationEvent::Deliver { from, to, body });
            }
        }
    }

    /// Runs the next event. False if the queue is empty.
    pub(crate) fn step(&mut self) -> bool {
        let Some(Reverse((now, number))) = self.queue.pop() else {
            return false;
        };
        let Some(event) = self.events.remove(&number) else {
            return false;
        };
        self.stage.now = now;
        match event {
            SimulationEvent::Deliver { from, to, body } => self.deliver(from, to, body),
            SimulationEvent::SyncEnd { node, boot, up_to } => self.sync_end(node, boot, up_to),
            SimulationEvent::Restart { node } => self.restart(node),
            SimulationEvent::NodeTick(node) => self.node_tick(node),
            SimulationEvent::HostTick(host) => self.host_tick(host),
            SimulationEvent::ReaderTick(reader) => self.reader_tick(reader),
            SimulationEvent::Control => {
                self.control();
                self.schedule(40, SimulationEvent::Control);
            }
            SimulationEvent::Fault if self.stage.is_quiet || !self.breaks => {}
            SimulationEvent::Fault => {
                self.fault();
                let after = self.stage.chance.between(5, 2 * self.fault_gap_ms);
                self.schedule(after, SimulationEvent::Fault);
            }
            SimulationEvent::Heal => self.network.heal(),
            SimulationEvent::PowerFails if !self.breaks => {}
            SimulationEvent::PowerFails => self.crash_all(),
            SimulationEvent::Swap { .. } if self.stage.is_quiet => {}
            SimulationEvent::Swap { cut, damaged } => self.swap(&cut, &damaged),
        }
        true
    }

    fn deliver(&mut self, from: ActorIndex, to: ActorIndex, body: Box<MessageBody>) {
        for number in [self.stage.now, from as u64, to as u64] {
            self.hash = (self.hash ^ number).wrapping_mul(0x0100_0000_01b3);
        }
        self.stage.counts.messages += 1;
        if let Some(node) = self.nodes.get_mut(to) {
            if !node.up {
                return;
            }
            let copies = matches!(&*body, MessageBody::Pulled { followers, .. } if followers.pages.is_some());
            self.stage.counts.copied += u64::from(copies);
            let rules = self.stage.rules;
            let out = &mut self.stage.out;
            let handled = node.handle(from, *body, self.pull_records_max, rules, out);
            if let Some((place, voided)) = handled {
                self.stage.counts.voided += voided as u64;
                self.check_copy(to, place);
            }
            self.after_node(to);
            return;
        }
        let host = to - self.nodes.len();
        if let Some(host) = self.hosts.get_mut(host) {
            if host.paused_until > self.stage.now {
                let after = host.paused_until - self.stage.now + self.stage.chance.between(0, 5);
                self.schedule(after, SimulationEvent::Deliver { from, to, body });
                return;
            }
            if host.handle(*body, &mut self.stage) {
                self.check_recovered(to - self.nodes.len());
            }
        } else if let Some(reader) = self.readers.get_mut(host - HOSTS) {
            reader.handle(*body, &mut self.stage);
        }
        self.flush(to);
    }

    fn after_node(&mut self, node: usize) {
        if let Some((takes, up_to)) = self.nodes[node].begin_sync() {
            let boot = self.nodes[node].boot;
            self.schedule(takes, SimulationEvent::SyncEnd { node, boot, up_to });
        }
        self.flush(node);
    }

    fn sync_end(&mut self, node: usize, boot: u64, up_to: u64) {
        if self.nodes[node].up && self.nodes[node].boot == boot {
            self.nodes[node].end_sync(up_to, &mut self.stage.out);
            self.after_node(node);
        }
    }

    fn restart(&mut self, node: usize) {
        if self.nodes[node].up {
            return;
        }
        self.nodes[node].restart();
        self.stage.trace(|| format!("node {node} starts"));
        let places: Vec<SegmentAddress> = self.nodes[node].copies.keys().copied().collect();
        for place in places {
            self.check_copy(node, place);
        }
    }

    fn node_tick(&mut self, node: usize) {
        let after = self.stage.chance.between(15, 30);
        self.schedule(after, SimulationEvent::NodeTick(node));
        if !self.nodes[node].up {
            return;
        }
        if !self.stage.rules.without_page_holders {
            self.nodes[node]
                .memberships
                .clone_from(&self.stage.catalog.groups);
        }
        let places: Vec<SegmentAddress> = self.nodes[node].copies.keys().copied().collect();
        for place in places {
            if self.stage.chance.percent(25) && self.nodes[node].coalesce(place, self.stage.rules) {
                self.stage.counts.coalesced += 1;
                self.check_copy(node, place);
            }
            let wants_pages = self.nodes[node].duty(place) == SegmentPageSourceDecision::Fetch;
            let lacks = wants_pages || self.nodes[node].copies[&place].segment.lacks_records();
            let peers = self.stage.members(place.group);
            let asks = match (lacks, self.stage.is_quiet) {
                (true, true) => 100,
                (true, false) => self.pull_percent,
                (false, _) => self.pull_percent / 10,
            };
            if !self.stage.chance.percent(asks) {
                continue;
            }
            let Some(to) = self.stage.chance.pick(&peers).filter(|to| *to != place) else {
                continue;
            };
            let pull = self.nodes[node].copies[&place].segment.pull();
            let boot = self.nodes[node].boot;
            let body = MessageBody::Pull {
                to,
                asker: place,
                boot,
                pull,
                wants_pages,
            };
            self.stage.send(to, body);
        }
        self.after_node(node);
    }

    fn host_tick(&mut self, host: usize) {
        let after = self.stage.chance.between(6, 12);
        self.schedule(after, SimulationEvent::HostTick(host));
        if self.hosts[host].paused_until <= self.stage.now {
            self.hosts[host].tick(&mut self.stage);
            self.flush(self.host_endpoint(host));
        }
    }

    fn reader_tick(&mut self, reader: usize) {
        self.schedule(20, SimulationEvent::ReaderTick(reader));
        self.forget_repaired();
        self.next_view += VIEW_NUMBERS;
        let writers: Vec<usize> = (0..HOSTS)
            .filter(|host| self.hosts[*host].session().is_some())
            .collect();
        let chosen = self.stage.chance.pick(&writers);
        let session = chosen.and_then(|host| self.hosts[host].session());
        let writer = session.map(|session| &session.writer);
        self.readers[reader].tick(self.next_view, writer, &mut self.stage);
        self.flush(self.nodes.len() + HOSTS + reader);
    }

    pub(crate) fn check_copy(&mut self, node: usize, place: SegmentAddress) {
        let Some(copy) = self.nodes[node].copies.get(&place) else {
            return;
        };
        let promised = self.nodes[node].promised.get(&place).copied();
        let checked = copy_is_intact(
            copy.segment.state(),
            copy.base,
            copy.segment.scl(),
            &copy.records,
            promised.unwrap_or_default(),
        );
        self.stage.check(checked);
    }

    fn check_recovered(&mut self, host: usize) {
        let Some(session) = self.hosts[host].session() else {
            return;
        };
        let epoch = session.epoch();
        for group in self.stage.group_indices() {
            self.check_pages(host, group, epoch);
        }
    }

    /// Checks the pages of each segment that has adopted the writer's log truncations and caught up with its log.
    pub(crate) fn check_pages(&mut self, host: usize, group: GroupIndex, epoch: VolumeEpoch) {
        let Some(session) = self.hosts[host].session() else {
            return;
        };
        let history = session.writer.history().clone();
        let tail = session.writer.complete(group).tail;
        let per_group = self.stage.pages_per_group;
        let first = u64::from(group.0) * per_group;
        for place in self.stage.members(group) {
            let node = self.stage.places.get(&place).copied();
            let copy = node.and_then(|node| self.nodes[node].copies.get(&place));
            let Some(copy) = copy.filter(|copy| {
                !copy.is_log_only
                    && copy.segment.state().history.epoch() == epoch
                    && copy.segment.reaches(tail)
            }) else {
                continue;
            };
            for page in (first..first + per_group).map(PageId) {
                let (_, value) = copy.build(page, tail);
                let checked = page_is_right(&self.stage.ledger, page, &history, tail, &value);
                self.stage.check(checked);
            }
        }
    }
}
