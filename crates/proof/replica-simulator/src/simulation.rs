//! The simulated world: all nodes run in one thread, each with its own clock, and time advances in small steps.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_consensus::{MultiRaftHost, RaftHostConfig, simulate_clock};
use quorate_region::transport::RpcError;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::catalog::SimulatedCatalog;
use crate::client::SharedClientState;
use crate::crashable_item_store::PersistentItemStore;
use crate::disk::SimulatedDisk;
use crate::injected_bugs::InjectedBugs;
use crate::invariants::{InvariantViolation, ObservedRaftHistory};
use crate::node_process::{NodeProcess, SimulatedNetworkLink};
use crate::shared_state::{ASK, InFlightRpcMessage, SimulationHandle, node_id, voter};

/// The simulated time that passes in one step.
const STEP_US: u64 = 2_000;
const CLIENTS: u32 = 5;

/// A Tokio runtime with its own simulated clock, which may drift from the simulation's true time.
pub(crate) struct DriftingClockRuntime {
    pub(crate) runtime: Runtime,
    base: Instant,
    /// The time elapsed on this runtime's own clock.
    own_us: u64,
    /// The clock's rate, in thousandths of true simulated time.
    rate: u64,
    carry: u64,
}

impl DriftingClockRuntime {
    fn new(rate: u64) -> io::Result<DriftingClockRuntime> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let base = {
            let _inside = runtime.enter();
            Instant::now()
        };
        Ok(DriftingClockRuntime {
            runtime,
            base,
            own_us: 0,
            rate,
            carry: 0,
        })
    }

    fn pass(&mut self, world_us: u64) {
        let whole = world_us * self.rate + self.carry;
        self.own_us += whole / 1_000;
        self.carry = whole % 1_000;
    }

    /// Advances this runtime's clock by `world_us` of true simulated time, and runs its tasks until then.
    fn run(&mut self, world_us: u64) {
        self.pass(world_us);
        simulate_clock(self.base);
        let until = self.base + Duration::from_micros(self.own_us);
        self.runtime
            .block_on(async { tokio::time::sleep_until(until).await });
    }

    /// Advances the clock without running any task, as for a paused process.
    fn jump(&mut self, world_us: u64) {
        self.pass(world_us);
        simulate_clock(self.base);
        let to = self.base + Duration::from_micros(self.own_us);
        self.runtime.block_on(async {
            let by = to.saturating_duration_since(Instant::now());
            tokio::time::advance(by).await;
        });
    }

    pub(crate) fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        simulate_clock(self.base);
        let _inside = self.runtime.enter();
        work()
    }
}

/// One incarnation of a node. Its fields drop in this order.
pub(crate) struct NodeIncarnation {
    pub(crate) clock: DriftingClockRuntime,
    pub(crate) site: Arc<NodeProcess>,
}

/// A simulated node, with the disks and other state that survive its crashes.
pub(crate) struct SimulatedNode {
    pub(crate) disk: Arc<SimulatedDisk>,
    items: Arc<PersistentItemStore>,
    pub(crate) incarnation: Option<NodeIncarnation>,
    incarnations: u32,
    rate: u64,
    /// The start and end time of the node's current pause, which simulates SIGSTOP.
    pub(crate) paused: Option<(u64, u64)>,
    /// The simulated time at which this node restarts, while it is down.
    pub(crate) starts_us: u64,
}

/// The entire simulated world.
pub(crate) struct Simulation {
    pub(crate) rules: InjectedBugs,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) stage: SimulationHandle,
    pub(crate) nodes: Vec<SimulatedNode>,
    pub(crate) outside: SharedClientState,
    pub(crate) people: DriftingClockRuntime,
    pub(crate) catalog: Arc<Mutex<SimulatedCatalog>>,
    pub(crate) observed: Arc<Mutex<ObservedRaftHistory>>,
    /// The active network partitions, each with its end time and the two nodes that it separates.
    pub(crate) cuts: Vec<(u64, usize, usize)>,
    pub(crate) next_fault_us: u64,
    pub(crate) weather_until_us: u64,
    pub(crate) slow_until_us: u64,
    /// The time of the next power cut, and the node that returns last from it.
    pub(crate) power_cut: Option<(u64, usize)>,
    folder: TempDir,
}

/// Creates a temporary folder, on a memory file system if there is one.
fn new_folder() -> io::Result<TempDir> {
    let memory = std::path::Path::new("/dev/shm");
    if memory.is_dir() {
        return TempDir::new_in(memory);
    }
    TempDir::new()
}

impl Simulation {
    pub(crate) fn new(seed: u64, rules: InjectedBugs) -> io::Result<Simulation> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let folder = new_folder()?;
        let stage = SimulationHandle::new(seed);
        let count = rng.random_range(3..=5);
        let nodes = (0..count).map(|index| {
            let rate = match (rules.clocks_apart, index) {
                (false, _) => rng.random_range(955..=1_045),
                (true, 0) => 500,
                (true, _) => 2_000,
            };
            let items = folder.path().join(format!("node-{index}"));
            SimulatedNode {
                disk: Arc::new(SimulatedDisk::new(rng.random(), rules.syncs_lie)),
                items: Arc::new(PersistentItemStore::new(items, rules.flushes_lie)),
                incarnation: None,
                incarnations: 0,
                rate,
                paused: None,
                starts_us: 0,
            }
        });
        let nodes: Vec<SimulatedNode> = nodes.collect();
        let mut catalog = SimulatedCatalog::default();
        let preferred = rng.random_range(0..3);
        // When testing clock drift, prefer node 0: only a slow clock at the leader makes its lease too long.
        let preferred = if rules.clocks_apart { 0 } else { preferred };
        catalog.create(BTreeSet::from([0, 1, 2]), preferred);
        let catalog = Arc::new(Mutex::new(catalog));
        let mut world = Simulation {
            rules,
            rng,
            outside: SharedClientState::new(stage.clone(), catalog.clone()),
            people: DriftingClockRuntime::new(1_000)?,
            stage,
            nodes,
            catalog,
            observed: Arc::default(),
            cuts: Vec::new(),
            next_fault_us: 2_000_000,
            weather_until_us: 0,
            slow_until_us: 0,
            power_cut: None,
            folder,
        };
        for node in 0..world.nodes.len() {
            world.start(node)?;
        }
        for client in 0..CLIENTS {
            let run = world.outside.clone().run_client(client, seed);
            world.people.runtime.spawn(run);
        }
        let control = world.outside.clone().control(world.nodes.len(), seed);
        world.people.runtime.spawn(control);
        Ok(world)
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.stage.now_us()
    }

    /// Starts a node's process.
    pub(crate) fn start(&mut self, index: usize) -> io::Result<()> {
        let node = &mut self.nodes[index];
        node.incarnations += 1;
        let incarnation = node.incarnations;
        let clock = DriftingClockRuntime::new(node.rate)?;
        let items = node.items.open()?;
        let wire = SimulatedNetworkLink {
            node: index,
            stage: self.stage.clone(),
        };
        let config = RaftHostConfig {
            flush_every_entries: 40,
            keep_entries: 12,
            ..RaftHostConfig::default()
        };
        if self.rules.commits_early {
            config.faults.commit_early();
        }
        let folder = self.folder.path().join(format!("host-{index}"));
        simulate_clock(clock.base);
        let opened = MultiRaftHost::open_simulated(
            voter(index),
            &folder,
            config,
            Arc::new(wire),
            node.disk.clone(),
        );
        let groups = clock.runtime.block_on(opened).map_err(io::Error::other)?;
        let (splits, done) = mpsc::unbounded_channel();
        let site = Arc::new(NodeProcess {
            node: index,
            incarnation,
            groups,
            items,
            stage: self.stage.clone(),
            catalog: self.catalog.clone(),
            observed: self.observed.clone(),
            rules: self.rules,
            replicas: Mutex::default(),
            splits,
        });
        clock.runtime.spawn(site.clone().run(done));
        clock.runtime.spawn(site.clone().watch());
        clock.runtime.spawn(site.clone().hold_leases());
        self.stage
            .note(format!("{index}: starts, life {incarnation}"));
        node.incarnation = Some(NodeIncarnation { clock, site });
        Ok(())
    }

    /// Ends a node's process at once: what was not synced or flushed is lost.
    pub(crate) fn crash(&mut self, index: usize, down_us: u64) {
        let now_us = self.now_us();
        let node = &mut self.nodes[index];
        let Some(incarnation) = node.incarnation.take() else {
            return;
        };
        let NodeIncarnation { clock, site } = incarnation;
        simulate_clock(clock.base);
        if self.rng.random_range(0..4) == 0 {
            // In one crash out of four, the item store happens to be fully flushed.
            if let Err(e) = site.items.flush() {
                self.stage.note(format!("{index}: {e}"));
            }
        }
        drop(clock);
        drop(site);
        let lost = node.disk.crash();
        node.paused = None;
        node.starts_us = now_us + down_us;
        self.stage
            .note(format!("{index}: is killed, {lost} writes lost"));
    }

    /// Advances the whole simulation by one time step.
    pub(crate) fn step(&mut self) -> io::Result<()> {
        let now_us = {
            let mut scene = self.stage.scene();
            scene.now_us += STEP_US;
            scene.now_us
        };
        self.deliver();
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            if node.incarnation.is_none() {
                if node.starts_us <= now_us {
                    self.start(index)?;
                }
                continue;
            }
            let paused = node.paused;
            let Some(incarnation) = &mut node.incarnation else {
                continue;
            };
            match paused {
                Some((_, until_us)) if until_us > now_us => continue,
                Some((since_us, _)) => {
                    incarnation.clock.jump(now_us - since_us);
                    node.paused = None;
                    self.stage.note(format!("{index}: goes on"));
                }
                None => incarnation.clock.run(STEP_US),
            }
        }
        self.people.run(STEP_US);
        self.poll(now_us);
        Ok(())
    }

    fn deliver(&mut self) {
        loop {
            let Some(message) = self.stage.scene().due() else {
                return;
            };
            match message {
                InFlightRpcMessage::Question {
                    from,
                    to,
                    method,
                    bytes,
                    reply,
                } => {
                    let Some(incarnation) = self.nodes.get(to).and_then(|n| n.incarnation.as_ref())
                    else {
                        let message = InFlightRpcMessage::Question {
                            from,
                            to,
                            method,
                            bytes,
                            reply,
                        };
                        self.stage.scene().refuse_some(message);
                        continue;
                    };
                    let site = incarnation.site.clone();
                    incarnation.clock.runtime.spawn(async move {
                        let answer = if method == ASK {
                            site.serve(&bytes).await
                        } else {
                            site.groups.receive(method, &bytes).await
                        };
                        let answer = answer.map_err(|why| RpcError::Refused {
                            node: node_id(to),
                            why,
                        });
                        site.stage.scene().send(InFlightRpcMessage::Answer {
                            from: to,
                            to: from,
                            answer,
                            reply,
                        });
                    });
                }
                InFlightRpcMessage::Answer { answer, reply, .. } => {
                    let waiting = reply.lock().expect("no holder panics").take();
                    if let Some(waiting) = waiting {
                        // Ignore a send error: the RPC's caller may have stopped waiting.
                        let _ = waiting.send(answer);
                    }
                }
            }
        }
    }

    /// Checks the invariants that must hold at all times.
    fn poll(&mut self, now_us: u64) {
        let mut leases: Vec<(u64, usize)> = Vec::new();
        let mut breaches = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let Some(incarnation) = &node.incarnation else {
                continue;
            };
            if node.paused.is_some() {
                continue;
            }
            let replicas = incarnation.site.replicas();
            incarnation.clock.within(|| {
                for (number, replica) in &replicas {
                    let leadership = replica.group().leadership();
                    if !leadership.own {
                        continue;
                    }
                    let mut observed = self.observed.lock().expect("no holder panics");
                    observed.leads(*number, leadership.term, index);
                    if replica.group().holds_lease() {
                        leases.push((*number, index));
                    }
                }
            });
        }
        for (at, (number, node)) in leases.iter().enumerate() {
            let other = leases[..at].iter().find(|(other, _)| other == number);
            breaches.extend(other.map(|(_, other)| InvariantViolation::TwoLeases {
                partition: *number,
                nodes: (*other, *node),
            }));
        }
        let mut scene = self.stage.scene();
        for breach in breaches {
            if !scene.breaches.contains(&breach) {
                scene.breach(breach);
            }
        }
        let stopped = std::mem::take(&mut scene.stopped);
        drop(scene);
        for (index, incarnation) in stopped {
            if self.nodes[index].incarnations == incarnation
                && self.nodes[index].incarnation.is_some()
            {
                let down_us = self.rng.random_range(100_000..2_000_000);
                self.crash(index, down_us);
            }
        }
        self.faults(now_us);
    }
}
