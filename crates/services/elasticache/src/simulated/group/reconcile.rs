//! Models each poll of the agents and the controller, with the product's own decisions and transitions.

use std::net::SocketAddr;

use quorate_base::NodeId;

use super::agent::{SimulatedGroupAgent, at, member_at};
use super::region::{InjectedSentinelBug, SHARD, SentinelGroupSimulation};
use super::sentinels::SimulatedSentinelMonitor;
use crate::decide::data_completeness::{has_its_epoch, may_lack, starts_whole};
use crate::decide::member::{MemberStep, MemberStepInputs, ObservedEngineState, decide_member};
use crate::decide::non_sentinel_failover::{
    ShardMemberReports, decide_successor, is_watched, needs_primary_address, primary_to_watch,
    quorum,
};
use crate::model::{MemberNumber, ReportedEngineState, SentinelCacheView};
use crate::simulated::data::{MEMBERS, number};
use crate::simulated::simulation_runner::{CacheSimulation, LEASE, STEP_MS};

/// The number of simulation steps that a host may be down before its cache node moves to another host.
const REPLACE_AFTER: u64 = 100;
/// How long a planned switchover waits for the Sentinels to stop monitoring the shard.
const RELEASE_MAX_MS: u64 = 10_000;

impl SentinelGroupSimulation {
    /// Models one poll of `agent::sentinel`.
    pub(super) fn keep_sentinel(&mut self, own: usize, has_catalog: bool) {
        let seen = self.agents[own].seen.clone();
        let shard = &seen.topology.shards[&SHARD];
        let wanted = primary_to_watch(&seen, shard);
        let now = self.now;
        let sentinel = &mut self.sentinels[own];
        if !sentinel.runs {
            sentinel.start();
            self.agents[own].elected = None;
        }
        let said = sentinel.watch.as_ref().map(sentinel_reply);
        if let (Some(watch), Some((_, seen, _))) = (&mut sentinel.watch, said) {
            watch.quorum = quorum(seen);
        }
        if let (Some(watch), Some(primary)) = (&mut sentinel.watch, wanted)
            && watch.config_epoch < shard.elected
        {
            sentinel.learn_primary(member_at(primary), shard.elected, now);
        }
        let is_stale = said.is_some_and(|(at, seen, epoch)| {
            let is_tied = |primary| epoch == shard.elected && at != primary;
            wanted
                .is_none_or(|primary| needs_primary_address(seen, at, primary) || is_tied(primary))
        });
        if is_stale {
            sentinel.watch = None;
            self.agents[own].elected = None;
        }
        if let (Some(_), Some((at, _, config_epoch))) = (wanted, said.filter(|_| !is_stale)) {
            self.agents[own].elected = Some(member_at(at));
            let elected = shard.member_at(at);
            if let Some(elected) = elected.filter(|_| has_catalog && config_epoch > shard.elected) {
                let old = self
                    .shard_mut()
                    .follow_election(elected, config_epoch, false);
                if let Some(old) = old {
                    self.trace(&format!("{} succeeds {}", elected.0 - 1, old.0 - 1));
                }
            }
        }
        let newest = primary_to_watch(&self.cache, self.shard());
        if let Some(primary) = wanted.filter(|_| has_catalog && newest == wanted) {
            let elected = self.shard().elected;
            let sentinel = &mut self.sentinels[own];
            if sentinel.watch.is_none() {
                sentinel.watch(member_at(primary), elected, now);
            }
        }
        if self.sentinels[own].watch.is_none() && shard.coordinated.is_some() && has_catalog {
            let node = self.node(own);
            if let Some(coordinated) = &mut self.shard_mut().coordinated {
                coordinated.released.insert(node);
            }
        }
    }

    fn node(&self, member: usize) -> NodeId {
        let record = &self.shard().members[&MemberNumber(number(member))];
        record.node.clone().expect("it is placed")
    }

    /// Simulates one reconcile pass of the cache agent (`agent::member`) for the cache node `own`.
    pub(super) fn poll(&mut self, own: usize, has_catalog: bool) {
        let cache = self.agents[own].seen.clone();
        let shard = &cache.topology.shards[&SHARD];
        let me = MemberNumber(number(own));
        let record = &shard.members[&me];
        let now = self.now;
        let is_primary = shard.primary == Some(me);
        let data = &self.servers[own];
        let is_dead = |primary: usize| {
            !self.servers[primary].runs
                && self.agents[primary].host.has_power()
                && self.meet(own, primary)
        };
        let primary_dead = data.runs && !data.linked && data.follows.is_some_and(is_dead);
        let agent = &mut self.agents[own];
        // Only a replica that has been connected to its primary can detect the primary's death at once.
        agent.primary_dead = primary_dead && agent.promotable;
        if data.runs {
            agent.note_info(data, is_primary, shard.epoch, now);
        }
        let primary = shard.primary_member().filter(|_| !is_primary);
        let primary = primary.and_then(|member| member.address);
        if data.runs && has_its_epoch(&data.info(), is_primary, primary) {
            agent.has_epoch = shard.epoch.0;
        }
        let contradicts = data.runs && agent.role.map(at) != primary;
        agent.contradicts_since = contradicts.then(|| agent.contradicts_since.unwrap_or(now));
        let is_due = data.runs && agent.started != record.restarts;
        let mut others = self.servers.iter();
        let is_followed = others.any(|other| other.linked && other.follows == Some(own));
        agent.due_since = is_due.then(|| agent.due_since.unwrap_or(now));
        agent.followed_since = is_followed.then(|| agent.followed_since.unwrap_or(now));
        let lacks = may_lack(record, agent.marked_whole);
        let moved = agent.moved.filter(|(_, epoch)| *epoch == shard.epoch);
        let facts = MemberStepInputs {
            leaving: false,
            outdated: false,
            alone: false,
            is_primary,
            primary,
            own: record.address,
            watched: is_watched(&cache, shard),
            coordinated: shard.coordinated.is_some(),
            sentinel: agent.elected.map(at),
            primary_dead: agent.primary_dead,
            may_lack: if data.runs { !agent.is_whole } else { lacks },
            cluster_waits: None,
            down_ms: (now - agent.down_since) * STEP_MS,
            contradicts_ms: ms_since(agent.contradicts_since, now),
            moved_ms: moved.map(|(at, _)| (now - at) * STEP_MS),
            restarts: record.restarts,
            due_ms: ms_since(agent.due_since, now),
            followed_ms: ms_since(agent.followed_since, now),
            engine: match data.runs {
                false => ObservedEngineState::Down,
                true => ObservedEngineState::Runs {
                    started: agent.started,
                    follows: agent.role.map(at),
                },
            },
            replaceable: !data.runs && is_primary && !lacks && self.could_elect(own),
        };
        let mut step = decide_member(&facts);
        if matches!(step, MemberStep::Wait(_)) && self.broken == InjectedSentinelBug::StartsAtOnce {
            step = MemberStep::Start(None);
        }
        let sees_the_past = has_catalog && shard.epoch != self.shard().epoch;
        if matches!(step, MemberStep::Start(_)) && sees_the_past {
            self.agents[own].seen = self.cache.clone();
            self.agents[own].next_poll = now;
            return;
        }
        if !matches!(step, MemberStep::Supervise | MemberStep::Wait(_)) {
            self.trace(&format!("{own}: {step:?}, lacks {lacks}"));
        }
        self.perform(own, step, has_catalog);
    }

    /// Whether a Sentinel that can be reached knows a replica that it could promote in place of this primary.
    fn could_elect(&self, primary: usize) -> bool {
        let mut sentinels = self.sentinels.iter().enumerate();
        sentinels.any(|(at, sentinel)| {
            let watch = sentinel.watch.as_ref().filter(|_| sentinel.runs);
            let knows =
                watch.is_some_and(|w| w.primary == primary && sentinel_reply(w).1.replicas > 0);
            knows && self.meet(primary, at)
        })
    }

    fn perform(&mut self, own: usize, step: MemberStep, has_catalog: bool) {
        let now = self.now;
        let epoch = self.agents[own].seen.topology.shards[&SHARD].epoch;
        let restarts = self.agents[own].seen.topology.shards[&SHARD].members
            [&MemberNumber(number(own))]
            .restarts;
        let agent = &mut self.agents[own];
        match step {
            MemberStep::Start(primary) => {
                let primary = primary.map(member_at);
                let record =
                    &agent.seen.topology.shards[&SHARD].members[&MemberNumber(number(own))];
                agent.is_whole = starts_whole(record, agent.marked_whole, primary.is_some());
                agent.marked_whole = false;
                agent.note_role_change(primary);
                agent.promotable = primary.is_none();
                agent.started = restarts;
                self.servers[own].start();
                self.servers[own].turn(primary);
                self.servers[own].promotable =
                    primary.is_none() || self.broken == InjectedSentinelBug::PromotesAnybody;
                self.note_started(own, has_catalog);
            }
            MemberStep::Stop => self.end(own, true),
            MemberStep::Replicate(primary) => {
                let primary = primary.map(member_at);
                agent.note_role_change(primary);
                self.servers[own].turn(primary);
            }
            MemberStep::Supervise => {
                let data = &mut self.servers[own];
                data.promotable =
                    agent.promotable || self.broken == InjectedSentinelBug::PromotesAnybody;
                let lost = data.follows.is_some() && !data.linked && !data.is_copying();
                agent.lost_since = lost.then(|| agent.lost_since.unwrap_or(now));
                let state = match data.follows {
                    Some(_) => ReportedEngineState::Following,
                    None => ReportedEngineState::Leading,
                };
                agent.report(state, epoch, data, now);
                self.note_started(own, has_catalog);
                if has_catalog {
                    self.hand_over(own);
                }
            }
            MemberStep::Wait(_) => {
                agent.report(ReportedEngineState::Down, epoch, &self.servers[own], now)
            }
            other => panic!("nobody comes or goes in this world: {other:?}"),
        }
    }

    fn note_started(&mut self, own: usize, has_catalog: bool) {
        let agent = &self.agents[own];
        let now = self.clock();
        let started = agent.started;
        let begins = agent.role.is_some() && !agent.is_whole;
        let me = MemberNumber(number(own));
        if has_catalog && let Some(member) = self.shard_mut().members.get_mut(&me) {
            member.runs(at(own), started, begins, now);
        }
    }

    /// Simulates the agent's part (`agent::switchover`) in a planned switchover, on the primary that is being replaced.
    fn hand_over(&mut self, own: usize) {
        let shard = &self.agents[own].seen.topology.shards[&SHARD];
        let is_primary = shard.primary == Some(MemberNumber(number(own)));
        let Some(coordinated) = shard.coordinated.clone().filter(|_| is_primary) else {
            return;
        };
        let all_released = coordinated.released.len() == MEMBERS;
        let waited_ms = self.clock().millis_since(coordinated.since);
        if !all_released {
            if waited_ms > RELEASE_MAX_MS {
                self.shard_mut().end_switchover(coordinated.to, false);
                self.trace("the Sentinels do not let go");
            }
            return;
        }
        let to = usize::from(coordinated.to.0) - 1;
        let successor = &self.servers[to];
        let able = successor.runs && successor.linked && successor.follows == Some(own);
        if able {
            self.servers[to].turn(None);
            self.servers[own].turn(Some(to));
        }
        self.shard_mut().end_switchover(coordinated.to, able);
        self.note_unelected(coordinated.to);
        self.trace(&format!("{own} hands over to {to}: {able}"));
    }

    pub(super) fn reports(&self) -> ShardMemberReports {
        let agents = self.agents.iter().enumerate();
        let alive = agents.filter(|(_, agent)| self.now - agent.heard <= LEASE);
        let reports = alive.filter_map(|(member, agent)| {
            Some((MemberNumber(number(member)), agent.last_report.clone()?))
        });
        reports.collect()
    }

    /// Models the controller's failover decisions.
    pub(super) fn control(&mut self) {
        let agents = self.agents.iter().zip(&self.sentinels);
        let alive = agents.filter(|(agent, _)| self.now - agent.heard <= LEASE);
        let seen: Vec<SentinelCacheView> = alive
            .filter(|(agent, _)| agent.elected.is_some())
            .filter_map(|(_, sentinel)| sentinel.watch.as_ref())
            .map(|watch| sentinel_reply(watch).1)
            .collect();
        let reports = self.reports();
        let primary = self.shard().primary.expect("a primary");
        let away = self.now - self.agents[usize::from(primary.0) - 1].heard;
        let new = decide_successor(&self.cache, self.shard(), &reports, away * STEP_MS, &seen);
        if let Some(new) = new {
            self.shard_mut().succeed(new);
            self.note_unelected(new);
            self.trace(&format!("{} is named", new.0 - 1));
        }
        self.replace_lost();
    }

    /// Simulates the controller's replacement of a replica whose host is permanently lost: it starts empty on another host.
    fn replace_lost(&mut self) {
        let now = self.now;
        let clock = self.clock();
        let is_gone =
            |agent: &SimulatedGroupAgent| agent.host.is_lost() && now - agent.heard > REPLACE_AFTER;
        let Some(primary) = self.shard().primary else {
            return;
        };
        let has_source = now - self.agents[usize::from(primary.0) - 1].heard <= LEASE;
        let lost = (0..MEMBERS).find(|own| is_gone(&self.agents[*own]));
        let lost = lost.filter(|own| has_source && number(*own) != primary.0);
        let Some(own) = lost else { return };
        let node = self.node(own);
        let another = node.zone().node(node.number() + 1);
        let members = &mut self.shard_mut().members;
        let member = members.get_mut(&MemberNumber(number(own)));
        member.expect("a member").place_anew(another, clock);
        if self.node(own) != node {
            self.agents[own] = SimulatedGroupAgent::on_another_host(&self.cache, now);
            self.trace(&format!("{own} is placed anew"));
        }
    }
}

fn ms_since(since: Option<u64>, now: u64) -> u64 {
    since.map_or(0, |since| (now - since) * STEP_MS)
}

/// A Sentinel's reply: the primary's address, its monitoring state, and the configuration epoch.
pub(super) fn sentinel_reply(
    watch: &SimulatedSentinelMonitor,
) -> (SocketAddr, SentinelCacheView, u64) {
    let replicas = (0..MEMBERS)
        .filter(|member| watch.may_promote(*member))
        .count();
    let seen = SentinelCacheView {
        others: number(MEMBERS - 2),
        replicas: u16::try_from(replicas).expect("few members"),
        down: watch.down_since.is_some(),
    };
    (at(watch.primary), seen, watch.config_epoch)
}
