//! The simulated region around a replication group's servers and Sentinels: its hosts, clients and faults. Each step is 100 ms.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use quorate_base::UnixMillis;

use super::agent::SimulatedGroupAgent;
use super::reconcile::sentinel_reply;
use super::sentinels::{self, SimulatedSentinel};
use crate::decide::endpoints::ObservedServerState;
use crate::decide::fixture;
use crate::decide::non_sentinel_failover::decide_replacement_primary;
use crate::decide::status_transitions::unsettled;
use crate::model::{
    Cache, MemberLifecycleState, MemberNumber, ReportedEngineState, Shard, ShardNumber,
};
use crate::simulated::data::{self, MEMBERS, SimulatedEngineData, number};
use crate::simulated::host::SimulatedMemberFault;
use crate::simulated::simulation_runner::{
    CacheSimulation, LEASE, STEP_MS, SimulationHistory, SimulationResult, play,
};

pub(super) const SHARD: ShardNumber = ShardNumber(1);
/// The most simulation steps between two polls of an agent.
const POLL_MAX: u64 = 5;
/// The number of simulation steps that a primary needs to restart and be replaced.
const QUIET: u64 = 50;

/// A safety rule that the agents deliberately break, to show that the simulation detects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::simulated) enum InjectedSentinelBug {
    Nothing,
    /// Injected bug: a primary starts without waiting for an election.
    StartsAtOnce,
    /// Injected bug: a replica may be promoted before it has synced from a primary.
    PromotesAnybody,
}

pub(in crate::simulated) struct SentinelGroupSimulation {
    rng: StdRng,
    pub(super) now: u64,
    pub(super) broken: InjectedSentinelBug,
    pub(super) cache: Cache,
    pub(super) servers: Vec<SimulatedEngineData>,
    pub(super) sentinels: Vec<SimulatedSentinel>,
    pub(super) agents: Vec<SimulatedGroupAgent>,
    ledger: SimulationHistory,
    /// The step until which no fault is injected or repaired.
    quiet_until: u64,
}

impl SentinelGroupSimulation {
    pub(in crate::simulated) fn run(seed: u64, broken: InjectedSentinelBug) -> SimulationResult {
        play(SentinelGroupSimulation::new(seed, broken))
    }

    fn new(seed: u64, broken: InjectedSentinelBug) -> SentinelGroupSimulation {
        let cache = fixture::cache(number(MEMBERS - 1));
        let follows = |member: usize| (member != 0).then_some(0);
        let members = || 0..MEMBERS;
        let mut sentinels = vec![SimulatedSentinel::default(); MEMBERS];
        for sentinel in &mut sentinels {
            sentinel.start();
        }
        SentinelGroupSimulation {
            rng: StdRng::seed_from_u64(seed),
            now: 0,
            broken,
            servers: members()
                .map(|member| SimulatedEngineData::new(follows(member)))
                .collect(),
            sentinels,
            agents: members()
                .map(|member| SimulatedGroupAgent::new(follows(member), &cache))
                .collect(),
            cache,
            ledger: SimulationHistory::default(),
            quiet_until: 0,
        }
    }

    pub(super) fn shard_mut(&mut self) -> &mut Shard {
        let shards = &mut self.cache.topology.shards;
        shards.get_mut(&SHARD).expect("one shard")
    }

    pub(super) fn trace(&mut self, what: &str) {
        let short = |data: &SimulatedEngineData| match data.runs {
            false => String::from("down"),
            true => format!(
                "follows {:?}{} has {}",
                data.follows,
                if data.linked { " linked" } else { "" },
                data.log.len()
            ),
        };
        let servers: Vec<String> = self.servers.iter().map(short).collect();
        let ms = self.now * STEP_MS;
        let primary = self.shard().primary.map(|n| n.0 - 1);
        self.ledger.story.push(format!(
            "{ms:>7} {what:<50} primary {primary:?}: {}",
            servers.join(" | ")
        ));
    }

    fn reached(&self) -> [bool; MEMBERS] {
        [0, 1, 2].map(|member: usize| self.agents[member].host.is_reached())
    }

    pub(super) fn meet(&self, one: usize, other: usize) -> bool {
        let reached = self.reached();
        self.agents[one].host.has_power() && (one == other || (reached[one] && reached[other]))
    }

    /// Injects a random fault that spares the last copy of confirmed writes. A replica that lost its primary counts as a copy
    /// once it is promoted.
    fn fault(&mut self) {
        let member = self.rng.random_range(0..MEMBERS);
        let reached = self.reached();
        let others = (0..MEMBERS).filter(|other| *other != member);
        let keeps = |other: usize| {
            let data = &self.servers[other];
            let has = |write: &u32| data.log.contains(write);
            let noticed = self.now - data.whole_since.unwrap_or(self.now) > POLL_MAX;
            let leads = self.is_sole_primary(other);
            let follows = data.linked && data.follows.is_some_and(|to| self.is_sole_primary(to));
            reached[other]
                && data.runs
                && noticed
                && (leads || follows)
                && self.ledger.confirmed.iter().all(has)
        };
        // Fail the primary only while all hosts are reachable: a cut-off Sentinel may not know a new replica, and may later elect
        // another one.
        let is_primary = self.shard().primary == Some(MemberNumber(number(member)));
        let is_guarded = !is_primary || reached.into_iter().all(|reached| reached);
        if !reached[member] || !is_guarded || !others.into_iter().any(keeps) {
            return;
        }
        // Lose at most one host permanently: losing two would cost the catalog its quorum.
        let any_lost = self.agents.iter().any(|agent| agent.host.is_lost());
        if !any_lost && self.rng.random_ratio(1, 10) {
            self.lose_host(member);
            return;
        }
        let fault = self.agents[member].host.suffer(self.now, &mut self.rng);
        self.trace(&format!("{member}: {fault:?}"));
        if fault != SimulatedMemberFault::Unplugged {
            self.end(member, fault == SimulatedMemberFault::StoppedInOrder);
        }
        if fault.ends_all() {
            self.silence(member);
        }
    }

    /// Stops every process on the member's host.
    fn silence(&mut self, member: usize) {
        self.agents[member].last_report = None;
        self.agents[member].elected = None;
        self.sentinels[member].runs = false;
    }

    /// Destroys the member's host, with its disk.
    fn lose_host(&mut self, member: usize) {
        self.trace(&format!("{member}: its host is lost"));
        self.end(member, false);
        self.servers[member] = SimulatedEngineData::lost();
        self.agents[member].host.lose();
        self.silence(member);
    }

    /// Counts a change of primary that happened without an election, if the catalog record shows it.
    pub(super) fn note_unelected(&mut self, to: MemberNumber) {
        if self.shard().primary == Some(to) {
            self.ledger.unelected += 1;
        }
    }

    /// Whether no other server acts as primary, and no Sentinel names another primary.
    fn is_sole_primary(&self, member: usize) -> bool {
        let leads = |data: &SimulatedEngineData| data.runs && data.follows.is_none();
        let others = self.servers.iter().enumerate();
        let mut sentinels = self.sentinels.iter().filter(|sentinel| sentinel.runs);
        leads(&self.servers[member])
            && !others
                .filter(|(other, _)| *other != member)
                .any(|(_, data)| leads(data))
            && sentinels.all(|sentinel| {
                let watch = sentinel.watch.as_ref();
                watch.is_none_or(|watch| watch.primary == member)
            })
    }

    /// A user's `TestFailover`, which waits until every member that is reachable is healthy.
    fn ask_for_failover(&mut self) {
        let now = self.clock();
        let reports = self.reports();
        let is_alive = |member: usize| self.now - self.agents[member].heard <= LEASE;
        let sight = |member: usize| {
            let at = MemberNumber(number(member));
            let report = reports.get(&at).filter(|_| is_alive(member));
            let unseen = if is_alive(member) {
                ObservedServerState::Down
            } else {
                ObservedServerState::Away
            };
            ((SHARD, at), report.map_or(unseen, ObservedServerState::of))
        };
        let sights = (0..MEMBERS).map(sight).collect();
        let all_answer = (0..MEMBERS).all(is_alive);
        if self.shard().coordinated.is_some() || !unsettled(&self.cache, &sights).is_empty() {
            return;
        }
        let Some(to) = decide_replacement_primary(self.shard(), &reports) else {
            return;
        };
        self.trace(&format!("{} is asked to lead", to.0 - 1));
        let shard = self.shard_mut();
        if all_answer {
            shard.request_switchover(to, true, now);
        } else if let Some(primary) = shard.primary {
            let member = shard.members.get_mut(&primary).expect("a member");
            member.restarts += 1;
            // Inject or repair no fault for a while. A Sentinel is already down, and could elect a replica with less data if it
            // returned at this point.
            self.quiet_until = self.now + QUIET;
        }
    }

    pub(super) fn clock(&self) -> UnixMillis {
        UnixMillis(self.now * STEP_MS)
    }

    pub(super) fn end(&mut self, member: usize, in_order: bool) {
        if self.servers[member].runs {
            self.servers[member].end(in_order);
            self.agents[member].note_end(in_order, self.now);
            // The member's agent notices the engine's exit at once, and reports it.
            let epoch = self.shard().epoch;
            let agent = &mut self.agents[member];
            agent.next_poll = self.now;
            agent.report(
                ReportedEngineState::Down,
                epoch,
                &self.servers[member],
                self.now,
            );
        }
    }

    /// A client on any node writes to the primary in that node's view. A write is confirmed once a replica has it.
    fn write(&mut self) {
        if !self.now.is_multiple_of(5) {
            return;
        }
        let gateway = self.rng.random_range(0..MEMBERS);
        let shard = &self.agents[gateway].seen.topology.shards[&SHARD];
        let Some(to) = shard.primary.map(|to| usize::from(to.0) - 1) else {
            return;
        };
        let data = &self.servers[to];
        if !(data.runs && data.follows.is_none() && self.meet(gateway, to)) {
            return;
        }
        // Count a write only if there is no rival primary: writes that a replaced primary accepts are not guaranteed to survive.
        let counts = self.is_sole_primary(to);
        self.ledger.written += 1;
        let has_replica = data::write(&mut self.servers, to, self.ledger.written, self.now);
        if has_replica && counts {
            self.ledger.confirmed.push(self.ledger.written);
        }
    }
}

impl CacheSimulation for SentinelGroupSimulation {
    fn step(&mut self, faulty: bool) {
        self.now += 1;
        let quiet = self.now < self.quiet_until;
        for member in (0..MEMBERS).filter(|_| !quiet) {
            if self.agents[member].host.repair(self.now) {
                self.agents[member].down_since = self.now;
                self.trace(&format!("{member} has power"));
            }
        }
        if faulty && !quiet && self.rng.random_ratio(1, 25) {
            self.fault();
        }
        let reached = self.reached();
        let quorum = reached.iter().filter(|reached| **reached).count() * 2 > MEMBERS;
        let copy_steps = self.rng.random_range(1..60);
        data::replicate(&mut self.servers, reached, copy_steps, self.now);
        let reported = sentinels::step(
            &mut self.sentinels,
            &mut self.servers,
            reached,
            self.now,
            &mut self.rng,
        );
        if let Some(reported) = reported {
            self.trace(&reported);
        }
        self.write();
        for (member, is_reached) in reached.into_iter().enumerate() {
            if self.rng.random_ratio(1, 100) {
                let data = &mut self.servers[member];
                data.disk = data.log.clone();
            }
            let agent = &mut self.agents[member];
            if agent.host.has_power() && self.now >= agent.next_poll {
                agent.next_poll = self.now + self.rng.random_range(1..=POLL_MAX);
                let has_catalog = is_reached && quorum;
                if has_catalog && self.rng.random_ratio(7, 10) {
                    agent.seen = self.cache.clone();
                }
                self.keep_sentinel(member, has_catalog);
                self.poll(member, has_catalog);
            }
            if is_reached {
                self.agents[member].heard = self.now;
            }
        }
        if quorum && self.now.is_multiple_of(3) {
            self.control();
            if faulty && self.rng.random_ratio(1, 50) {
                self.ask_for_failover();
            }
        }
    }

    fn calm(&mut self) {
        for agent in &mut self.agents {
            agent.host.calm(self.now);
        }
        self.trace("calm");
    }

    fn is_settled(&self, primary: usize) -> bool {
        let mut members = self.shard().members.values();
        self.is_sole_primary(primary)
            && self.shard().coordinated.is_none()
            && members.all(|m| m.state == MemberLifecycleState::Running && m.started == m.restarts)
            && self.sentinels.iter().all(|sentinel| {
                let watch = sentinel.watch.as_ref();
                watch.is_some_and(|watch| {
                    watch.primary == primary
                        && sentinel_reply(watch).1.replicas > 1
                        && !sentinel_reply(watch).1.down
                })
            })
    }

    fn shard(&self) -> &Shard {
        &self.cache.topology.shards[&SHARD]
    }

    fn data(&self, member: usize) -> &SimulatedEngineData {
        &self.servers[member]
    }

    fn ledger(self) -> SimulationHistory {
        self.ledger
    }
}
