//! Injects faults and heals them.

use quorate_control::Txn;
use quorate_rds::model::QueuedInstanceOperation;

use crate::database_record::{NODES, database, index_of};
use crate::engine::EngineExit;
use crate::node::AgentState;
use crate::simulation::{CatalogProposal, Simulation, SimulationEvent};

/// An injected fault that lasts until the simulation heals it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A fault that cuts a zone's power.
    Dead(usize),
    /// A fault that pauses a node's process, while its database engine keeps running.
    ProcessPaused(usize),
    /// A fault that pauses every process in a zone.
    ZonePaused(usize),
    /// A fault that cuts the network between two zones.
    Cut(usize, usize),
}

impl Simulation {
    pub(crate) fn break_something(&mut self) {
        if !self.faulty {
            return;
        }
        let next = if self.should_inject_fault(300) {
            self.pick(50, 600)
        } else {
            self.pick(500, 7_000)
        };
        self.after(next, SimulationEvent::Break);
        let node = self.pick(0, NODES as u64 - 1) as usize;
        let lasts = if self.should_inject_fault(600) {
            self.pick(50, 3_000)
        } else if self.should_inject_fault(80) {
            // This fault outlasts a follower's replication timeout.
            self.pick(15_000, 40_000)
        } else {
            self.pick(3_000, 14_000)
        };
        match self.pick(0, 11) {
            0 | 1 => self.kill(node, lasts),
            2 => self.pause(node, lasts, true),
            3 => self.pause(node, lasts, false),
            4 | 5 => {
                self.observed
                    .note(self.now, || format!("the engine of {node} crashes"));
                self.nodes[node].end_engine(EngineExit::Crashed);
                self.wake(node, 1);
            }
            6 | 7 => self.cut_link(node, (node + 1) % NODES, lasts),
            8 => {
                self.cut_link(node, (node + 1) % NODES, lasts);
                self.cut_link(node, (node + 2) % NODES, lasts);
            }
            9 => self.order_failover(),
            10 => {
                self.observed
                    .note(self.now, || format!("{node} is taken for ended"));
                if self.nodes[node].up {
                    self.ended[node] = Some(self.now);
                    self.taken_for_ended[node] = self.now;
                    let answers = self.pick(50, 1_000);
                    self.after(answers, SimulationEvent::Answers(node));
                }
            }
            _ => self.isolate_leader(),
        }
    }

    pub(crate) fn kill_late(&mut self, node: usize, lasts: u64) {
        if self.faulty {
            self.kill(node, lasts);
        }
    }

    /// Kills the standby's zone.
    pub(crate) fn lose_standby(&mut self, lasts: u64) {
        let database = database(&self.region.store);
        let topology = database.map(|stored| stored.record.topology);
        if let Some((standby, _)) = topology.as_ref().and_then(|topology| topology.standby()) {
            self.kill(index_of(standby), lasts);
        }
    }

    /// Crashes the primary's engine with a probability of one half.
    pub(crate) fn perhaps_crash_primary(&mut self) {
        let database = database(&self.region.store);
        let primary = database.and_then(|stored| stored.record.topology.primary);
        if let Some(primary) = primary.filter(|_| self.pick(0, 1) == 0) {
            let primary = index_of(&primary);
            self.observed
                .note(self.now, || format!("the engine of {primary} crashes"));
            self.nodes[primary].end_engine(EngineExit::Crashed);
            self.wake(primary, 1);
        }
    }

    pub(crate) fn kill(&mut self, node: usize, lasts: u64) {
        if !self.nodes[node].up {
            return;
        }
        self.observed.note(self.now, || format!("{node} is killed"));
        let seen = self.pick(1, 20);
        self.ended[node] = Some(self.now + seen);
        let zone = &mut self.nodes[node];
        zone.up = false;
        zone.boot += 1;
        zone.process_paused = false;
        zone.zone_paused = false;
        let deferred = std::mem::take(&mut zone.deferred);
        zone.end_engine(EngineExit::Killed);
        zone.agent = AgentState {
            turn: zone.agent.turn + 1,
            poll_token: zone.agent.poll_token + 1,
            ..AgentState::default()
        };
        zone.leading = None;
        zone.lease_until = None;
        // A crashed node is no longer the catalog's Raft leader: it restarts as a follower.
        self.region.leader = self.region.leader.filter(|leader| *leader != node);
        // Reschedule the node's periodic events, so that they continue after its restart.
        for event in deferred {
            if matches!(
                event,
                SimulationEvent::Renew(_)
                    | SimulationEvent::Control(_)
                    | SimulationEvent::Stream(_)
            ) {
                self.after(1, event);
            }
        }
        self.after(lasts, SimulationEvent::Heal(Fault::Dead(node)));
    }

    fn pause(&mut self, node: usize, lasts: u64, zone: bool) {
        let state = &mut self.nodes[node];
        if !state.up || state.process_paused || state.zone_paused {
            return;
        }
        let fault = if zone {
            Fault::ZonePaused(node)
        } else {
            Fault::ProcessPaused(node)
        };
        state.zone_paused = zone;
        state.process_paused = !zone;
        self.observed.note(self.now, || format!("{fault:?}"));
        self.after(lasts, SimulationEvent::Heal(fault));
    }

    fn cut_link(&mut self, one: usize, other: usize, lasts: u64) {
        let pair = (one.min(other), one.max(other));
        self.observed.note(self.now, || format!("cut {pair:?}"));
        *self.cut.entry(pair).or_default() += 1;
        self.after(lasts, SimulationEvent::Heal(Fault::Cut(pair.0, pair.1)));
    }

    /// Injects faults around the catalog write that declares the standby in sync. The write is delayed, the standby is cut off, and
    /// the primary dies soon after the write arrives. In half of the cases it also dies briefly before. Returns the delay.
    pub(crate) fn inject_at_sync_declaration(&mut self, primary: usize, standby: usize) -> u64 {
        let late = self.pick(2_200, 5_000);
        let away = self.pick(8_000, 12_000);
        self.cut_link(primary, standby, away);
        if self.pick(0, 1) == 0 {
            let short = self.pick(100, 400);
            self.after(1, SimulationEvent::Kill(primary, short));
        }
        let dies = late + self.pick(20, 1_200);
        self.after(dies, SimulationEvent::Kill(primary, away));
        late
    }

    /// Injects faults just before a primary enables synchronous replication. The standby's node process pauses while its engine
    /// streams on. The primary's agent stalls until the controller is about to replace the standby, so it hears of the new standby
    /// while waiting for the old one. Then the primary dies. Returns how long the agent stalls. Its node's Raft voter runs on, as
    /// there is no quorum without it.
    pub(crate) fn inject_before_sync_enabled(&mut self, primary: usize, standby: usize) -> u64 {
        let held_up = self.pick(7_700, 8_300);
        let away = self.pick(8_000, 12_000);
        self.pause(standby, held_up + away, false);
        let dies = held_up + self.pick(300, 1_500);
        self.after(dies, SimulationEvent::Kill(primary, away));
        held_up
    }

    /// Partitions the catalog's leader from the other nodes for about one session timeout.
    fn isolate_leader(&mut self) {
        let Some(leader) = self.region.leader else {
            return;
        };
        let lasts = self.pick(1_800, 3_600);
        self.cut_link(leader, (leader + 1) % NODES, lasts);
        self.cut_link(leader, (leader + 2) % NODES, lasts);
    }

    /// Simulates a user's failover request, which the API writes to the database's latest catalog record.
    pub(crate) fn order_failover(&mut self) {
        let Some(stored) = database(&self.region.store) else {
            return;
        };
        let mut record = stored.record.clone();
        record.order = Some(QueuedInstanceOperation::RebootWithFailover);
        record.names_second = record.topology.second.is_some() && self.pick(0, 1) == 0;
        let txn = Txn::new().replace(&stored, &record);
        let from = self.region.leader.unwrap_or(0);
        let boot = self.nodes[from].boot;
        self.observed
            .note(self.now, || String::from("a user orders a failover"));
        self.after(
            1,
            SimulationEvent::Propose(CatalogProposal {
                from,
                boot,
                txn,
                turn: None,
                term: None,
                until: 0,
            }),
        );
    }

    pub(crate) fn heal(&mut self, fault: Fault) {
        match fault {
            Fault::Cut(one, other) => {
                let count = self.cut.get_mut(&(one, other));
                if let Some(count) = count {
                    *count -= 1;
                    if *count == 0 {
                        self.cut.remove(&(one, other));
                    }
                }
            }
            Fault::Dead(node) => {
                self.ended[node] = None;
                if !self.nodes[node].up {
                    self.observed.note(self.now, || format!("{node} starts"));
                    self.nodes[node].up = true;
                    self.nodes[node].agent.inspect = None;
                    self.wake(node, 5);
                }
            }
            Fault::ProcessPaused(node) | Fault::ZonePaused(node) => self.resume(node),
        }
    }

    fn resume(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        if !state.process_paused && !state.zone_paused {
            return;
        }
        state.process_paused = false;
        state.zone_paused = false;
        self.observed.note(self.now, || format!("{node} goes on"));
        for event in std::mem::take(&mut self.nodes[node].deferred) {
            let delay = self.pick(1, 25);
            self.after(delay, event);
        }
    }

    /// Stops injecting faults, and heals the active ones.
    pub(crate) fn heal_all(&mut self) {
        self.faulty = false;
        self.cut.clear();
        for node in 0..NODES {
            self.heal(Fault::Dead(node));
            self.resume(node);
        }
        self.observed.note(self.now, || String::from("faults end"));
    }
}
