//! The simulated region around a Redis cluster's servers: its agents, controller, clients and faults. Each step is 100 ms.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use quorate_base::Epoch;

use super::engine::{SimulatedRedisCluster, member_of};
use crate::decide::cluster_member_step::{
    ClusterModeInputs, RedisClusterMemberStep, decide_cluster, has_its_role, is_formed,
    is_primary_lost, knows_all, successor_of, wait_to_start,
};
use crate::decide::cluster_takeover::{ReportsByShard, decide_takeover};
use crate::decide::data_completeness::{becomes_whole, copied_epoch, may_lack};
use crate::decide::fixture;
use crate::model::{
    CacheShardLayout, MemberNumber, MemberReport, ReportedEngineState, Shard, ShardNumber,
    SlotRange,
};
use crate::simulated::data::{self, MEMBERS, SimulatedEngineData, number};
use crate::simulated::host::{SimulatedHostOutages, SimulatedMemberFault};
use crate::simulated::simulation_runner::{
    CacheSimulation, LEASE, STEP_MS, SimulationHistory, SimulationResult, play,
};

const SHARD: ShardNumber = ShardNumber(1);
/// The most simulation steps between two polls of an agent.
const POLL_MAX: u64 = 4;

/// A safety rule that the agents deliberately break, to show that the simulation detects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::simulated) enum InjectedClusterBug {
    Nothing,
    /// Injected bug: an engine starts without waiting for an election.
    StartsAtOnce,
    /// Injected bug: a clean shutdown marks an engine's data as complete, although the engine lacked writes.
    Forgets,
}

/// A simulated agent's state for its member, and its host.
#[derive(Debug, Clone, Default)]
struct SimulatedClusterAgent {
    host: SimulatedHostOutages,
    marked_whole: bool,
    is_whole: bool,
    has_epoch: u64,
    formed: bool,
    down_since: u64,
    lost_since: Option<u64>,
    known_since: Option<u64>,
    promoted_at: Option<u64>,
    next_poll: u64,
    /// The agent's last view of the catalog record.
    seen: CacheShardLayout,
    /// The simulated agent's latest status report, and when the controller last heard from it.
    last_report: Option<MemberReport>,
    heard: u64,
}

pub(in crate::simulated) struct ClusterModeSimulation {
    rng: StdRng,
    now: u64,
    broken: InjectedClusterBug,
    topology: CacheShardLayout,
    servers: SimulatedRedisCluster,
    agents: Vec<SimulatedClusterAgent>,
    ledger: SimulationHistory,
}

impl ClusterModeSimulation {
    pub(in crate::simulated) fn run(seed: u64, broken: InjectedClusterBug) -> SimulationResult {
        play(ClusterModeSimulation::new(seed, broken))
    }

    fn new(seed: u64, broken: InjectedClusterBug) -> ClusterModeSimulation {
        let mut topology = fixture::cache(number(MEMBERS - 1)).topology;
        let shard = topology.shards.get_mut(&SHARD).expect("one shard");
        shard.slots = vec![SlotRange {
            first: 0,
            last: quorate_engines::redis::SLOTS - 1,
        }];
        shard.elected = 1;
        let agent = SimulatedClusterAgent {
            // Start as after a crash of all members: the first primary may have lost earlier writes, but no member has more.
            formed: true,
            seen: topology.clone(),
            ..SimulatedClusterAgent::default()
        };
        ClusterModeSimulation {
            rng: StdRng::seed_from_u64(seed),
            now: 0,
            broken,
            topology,
            servers: SimulatedRedisCluster::new(),
            agents: vec![agent; MEMBERS],
            ledger: SimulationHistory::default(),
        }
    }

    fn trace(&mut self, what: &str) {
        let now = self.now * STEP_MS;
        self.ledger.story.push(format!(
            "{now:>7} {what:<50} {}",
            self.servers.trace_summary()
        ));
    }

    fn reached(&self) -> [bool; MEMBERS] {
        [0, 1, 2].map(|member: usize| self.agents[member].host.is_reached())
    }

    fn repair(&mut self) {
        for member in 0..MEMBERS {
            if self.agents[member].host.repair(self.now) {
                self.agents[member].down_since = self.now;
                self.trace(&format!("{member} has power"));
            }
        }
    }

    /// Injects a random fault that spares the last copy of acknowledged writes. A replica counts as a copy once its agent has seen
    /// it synced. A deposed primary counts once it has learnt of its successor.
    fn fault(&mut self) {
        let member = self.rng.random_range(0..MEMBERS);
        let reached = self.reached();
        let others = (0..MEMBERS).filter(|other| *other != member);
        let keeps = |other: usize| {
            let data = &self.servers.all[other].data;
            let has = |write: &u32| data.log.contains(write);
            let whole_since = data.whole_since.unwrap_or(self.now);
            let noticed = self.now - whole_since.max(data.copied_since) > POLL_MAX;
            let able = reached[other] && data.runs && self.servers.is_current(other);
            able && noticed && self.ledger.confirmed.iter().all(has)
        };
        if !reached[member] || !others.into_iter().any(keeps) {
            return;
        }
        let fault = self.agents[member].host.suffer(self.now, &mut self.rng);
        self.trace(&format!("{member}: {fault:?}"));
        if fault != SimulatedMemberFault::Unplugged {
            self.end(member, fault == SimulatedMemberFault::StoppedInOrder);
        }
        if fault.ends_all() {
            self.agents[member].last_report = None;
        }
    }

    fn end(&mut self, member: usize, in_order: bool) {
        if !self.servers.all[member].data.runs {
            return;
        }
        self.servers.all[member].data.end(in_order);
        let agent = &mut self.agents[member];
        let forgets = self.broken == InjectedClusterBug::Forgets;
        agent.marked_whole = in_order && (agent.is_whole || forgets);
        agent.is_whole = false;
        agent.down_since = self.now;
        agent.formed = false;
        agent.lost_since = None;
        agent.known_since = None;
        agent.promoted_at = None;
    }

    /// Simulates client writes to each reachable server that serves as primary. A write is confirmed once a replica has it.
    fn write(&mut self, reached: [bool; MEMBERS]) {
        if !self.now.is_multiple_of(5) {
            return;
        }
        for member in (0..MEMBERS).filter(|member| reached[*member]) {
            if !self.servers.serves(member, self.now) {
                continue;
            }
            self.ledger.written += 1;
            if data::write(&mut self.servers.all, member, self.ledger.written, self.now) {
                self.ledger.confirmed.push(self.ledger.written);
            }
        }
    }

    /// Simulates one poll of a cache node's agent. `has_catalog` says whether the agent can reach the catalog.
    fn poll(&mut self, own: usize, has_catalog: bool) {
        if has_catalog && self.rng.random_ratio(7, 10) {
            self.agents[own].seen = self.topology.clone();
        }
        let topology = self.agents[own].seen.clone();
        let shard = &topology.shards[&SHARD];
        let me = MemberNumber(number(own));
        let record = &shard.members[&me];
        let now = self.now;
        if !self.servers.all[own].data.runs {
            let agent = &mut self.agents[own];
            let lacks = may_lack(record, agent.marked_whole);
            let down_ms = (now - agent.down_since) * STEP_MS;
            let lead = self.servers.primary_claim(own);
            let successor = lead.and_then(|lead| successor_of(shard, me, lead));
            if let Some(successor) = successor {
                let successor = usize::from(successor.0) - 1;
                self.servers.follow_successor(own, successor, shard.elected);
            }
            let leads = lead.is_some() && successor.is_none();
            let waits = wait_to_start(shard, me, leads, lacks, down_ms).is_some();
            if waits && self.broken != InjectedClusterBug::StartsAtOnce {
                self.report(own, shard.epoch, ReportedEngineState::Down);
                return;
            }
            agent.is_whole = !lacks;
            agent.has_epoch = if lacks { 0 } else { agent.has_epoch };
            agent.marked_whole = false;
            self.servers.start(own, now);
            self.trace(&format!("{own} starts, lacks: {lacks}"));
            return;
        }
        let is_primary = shard.primary == Some(me);
        let info = self.servers.all[own].data.info();
        let nodes = self.servers.nodes(own, now);
        let agent = &mut self.agents[own];
        agent.is_whole |= becomes_whole(&info, is_primary);
        agent.has_epoch = copied_epoch(&info, &nodes).unwrap_or(agent.has_epoch);
        let lost = agent.is_whole && is_primary_lost(&nodes);
        agent.lost_since = lost.then(|| agent.lost_since.unwrap_or(now));
        agent.known_since = knows_all(&topology, &nodes).then(|| agent.known_since.unwrap_or(now));
        let facts = ClusterModeInputs {
            topology: &topology,
            forming: false,
            own: (SHARD, me),
            nodes: &nodes,
            linked: self.servers.all[own].data.linked,
            is_whole: agent.is_whole,
            known_ms: agent.known_since.map_or(0, |since| (now - since) * STEP_MS),
            promoting: agent.promoted_at.is_some_and(|at| now - at < 60),
            primary_dead: false,
            test_failover: false,
        };
        if let Some(step) = decide_cluster(&facts) {
            self.trace(&format!("{own}: {step:?}"));
            self.perform(own, step, has_catalog);
            return;
        }
        agent.formed |= is_formed(&facts);
        let state = match &info.replica {
            _ if !agent.formed || !has_its_role(&facts) => ReportedEngineState::Starting,
            Some(_) => ReportedEngineState::Following,
            None => ReportedEngineState::Leading,
        };
        self.report(own, shard.epoch, state);
    }

    fn perform(&mut self, own: usize, step: RedisClusterMemberStep, has_catalog: bool) {
        match step {
            RedisClusterMemberStep::Elected(config_epoch) if has_catalog => {
                let shard = self.topology.shards.get_mut(&SHARD).expect("one shard");
                shard.follow_election(MemberNumber(number(own)), config_epoch, true);
            }
            RedisClusterMemberStep::Follow(primary) => {
                self.servers.follow(own, member_of(&primary))
            }
            RedisClusterMemberStep::AddSlots(_) => self.servers.all[own].owner = Some(own),
            RedisClusterMemberStep::TakeOver => {
                if !has_catalog || self.shard().takeover != Some(MemberNumber(number(own))) {
                    return;
                }
                self.servers.take_over(own);
                // The promoted engine announces its takeover at once.
                self.servers.gossip(self.reached(), self.now);
                self.agents[own].promoted_at = Some(self.now);
            }
            RedisClusterMemberStep::Elected(_) => {}
            other => panic!("nobody comes or goes in this world: {other:?}"),
        }
    }

    fn report(&mut self, own: usize, epoch: Epoch, engine: ReportedEngineState) {
        let data = &self.servers.all[own].data;
        let agent = &mut self.agents[own];
        let lost = agent.lost_since;
        let lost_ms = lost.map(|since| (self.now - since) * STEP_MS);
        agent.last_report = Some(MemberReport {
            has_epoch: agent.has_epoch,
            ..data.report(engine, epoch, agent.is_whole, lost_ms)
        });
    }

    /// Models the controller's failover decisions.
    fn control(&mut self) {
        let agents = self.agents.iter().enumerate();
        let alive = agents.filter(|(_, agent)| self.now - agent.heard <= LEASE);
        let reports = alive.filter_map(|(member, agent)| {
            Some((MemberNumber(number(member)), agent.last_report.clone()?))
        });
        let all = ReportsByShard::from([(SHARD, reports.collect())]);
        if let Some((number, named)) = decide_takeover(&self.topology, &all, false) {
            self.trace(&format!("takeover: {named:?}"));
            let shard = self.topology.shards.get_mut(&number).expect("one shard");
            shard.takeover = named;
        }
    }
}

impl CacheSimulation for ClusterModeSimulation {
    fn step(&mut self, faulty: bool) {
        self.now += 1;
        self.repair();
        if faulty && self.rng.random_ratio(1, 25) {
            self.fault();
        }
        let reached = self.reached();
        self.servers.gossip(reached, self.now);
        let quorum = reached.iter().filter(|reached| **reached).count() * 2 > MEMBERS;
        let copy_steps = self.rng.random_range(1..60);
        data::replicate(&mut self.servers.all, reached, copy_steps, self.now);
        self.write(reached);
        for (member, is_reached) in reached.into_iter().enumerate() {
            if self.rng.random_ratio(1, 100) {
                let data = &mut self.servers.all[member].data;
                data.disk = data.log.clone();
            }
            if self.agents[member].host.has_power() && self.now >= self.agents[member].next_poll {
                self.agents[member].next_poll = self.now + self.rng.random_range(1..=POLL_MAX);
                self.poll(member, is_reached && quorum);
            }
            if is_reached {
                self.agents[member].heard = self.now;
            }
        }
        if quorum && self.now.is_multiple_of(3) {
            self.control();
        }
    }

    fn calm(&mut self) {
        for agent in &mut self.agents {
            agent.host.calm(self.now);
        }
        self.trace("calm");
    }

    fn is_settled(&self, primary: usize) -> bool {
        self.servers.serves(primary, self.now) && self.shard().takeover.is_none()
    }

    fn shard(&self) -> &Shard {
        &self.topology.shards[&SHARD]
    }

    fn data(&self, member: usize) -> &SimulatedEngineData {
        &self.servers.all[member].data
    }

    fn ledger(self) -> SimulationHistory {
        self.ledger
    }
}
