//! Simulates a volume with one random seed: a period with faults, then a quiet period in which the volume must recover.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_volume::protocol::SegmentPageSourceDecision;

use crate::checks::InvariantViolation;
use crate::injected_bugs::InjectedBugs;
use crate::shared_state::EventCounters;
use crate::simulation::Simulation;

/// How long faults go on, in simulated ms.
const FAULTS_MS: u64 = 2_000;
/// How long the volume may take to recover after the faults end.
const QUIET_MS: u64 = 4_000;

/// The result of running a seed.
#[derive(Debug, Clone)]
pub struct RunResult {
    /// The violated guarantees. The simulation stops at the first.
    pub breaches: Vec<InvariantViolation>,
    /// The event trace, if requested.
    pub story: Vec<String>,
    /// Counters of what happened in the simulation.
    pub counts: EventCounters,
    /// A hash of the simulation's events, to check determinism.
    pub hash: u64,
    /// How long the volume took to recover, in simulated ms.
    pub quiet_ms: u64,
}

/// Simulates a volume with one random seed.
#[must_use]
pub fn run_seed(seed: u64, rules: InjectedBugs, with_story: bool) -> RunResult {
    let mut world = Simulation::new(seed, rules, with_story);
    let ran = catch_unwind(AssertUnwindSafe(|| world.run()));
    let mut breaches = std::mem::take(&mut world.stage.breaches);
    let quiet_ms = ran.unwrap_or_else(|panic| {
        let said = panic.downcast_ref::<String>().cloned();
        let said = said.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()));
        breaches.push(InvariantViolation::Panicked(said.unwrap_or_default()));
        0
    });
    RunResult {
        breaches,
        story: world.stage.story.take().unwrap_or_default(),
        counts: world.stage.counts,
        hash: world.hash,
        quiet_ms,
    }
}

impl Simulation {
    fn run(&mut self) -> u64 {
        while self.stage.now < FAULTS_MS && self.stage.breaches.is_empty() && self.step() {}
        if !self.stage.breaches.is_empty() {
            return 0;
        }
        self.heal_all();
        let from = self.stage.now;
        while self.stage.breaches.is_empty() && self.step() {
            if self.is_right() {
                self.check_all_pages();
                return self.stage.now - from;
            }
            if self.stage.now > from + QUIET_MS {
                let why = self.why_not();
                self.stage.check(Err(InvariantViolation::Stuck(why)));
            }
        }
        0
    }

    /// Ends all faults: crashes, partitions and delays.
    fn heal_all(&mut self) {
        self.stage.trace(|| "quiet".to_owned());
        self.stage.is_quiet = true;
        self.network.heal();
        for host in &mut self.hosts {
            host.paused_until = 0;
        }
        for index in 0..self.nodes.len() {
            self.nodes[index].sync_ms = 1;
            if !self.nodes[index].up {
                self.schedule(
                    10,
                    crate::simulation::SimulationEvent::Restart { node: index },
                );
            }
        }
    }

    /// The latest epoch's writer, once all of its writes are acknowledged.
    fn writer(&self) -> Option<usize> {
        let is_writer = |host: &crate::database_host::SimulatedDatabaseHost| {
            host.is_last(&self.stage) && host.session().is_some_and(|s| s.is_done())
        };
        self.hosts.iter().position(is_writer)
    }

    fn is_right(&self) -> bool {
        let Some(writer) = self.writer() else {
            return false;
        };
        self.stage.group_indices().all(|group| {
            let session = self.hosts[writer].session();
            let tail = session.map(|s| s.writer.complete(group).tail);
            let sets = self.stage.catalog.groups.get(&group).map(|m| m.sets.len());
            sets == Some(1)
                && self.stage.members(group).iter().all(|place| {
                    let node = self.stage.places.get(place);
                    let copy = node.and_then(|node| self.nodes[*node].copies.get(place));
                    let has_pages = |node: &usize| {
                        matches!(
                            self.nodes[*node].duty(*place),
                            SegmentPageSourceDecision::Coalesce
                                | SegmentPageSourceDecision::RelyOn(_)
                        )
                    };
                    node.is_some_and(has_pages)
                        && copy.is_some_and(|copy| {
                            Some(copy.segment.scl()) == tail && !copy.segment.lacks_records()
                        })
                })
        })
    }

    fn check_all_pages(&mut self) {
        let Some(writer) = self.writer() else { return };
        let Some(epoch) = self.hosts[writer].session().map(|s| s.epoch()) else {
            return;
        };
        for group in self.stage.group_indices() {
            self.check_pages(writer, group, epoch);
        }
    }

    fn why_not(&self) -> String {
        let mut why = match self.writer() {
            Some(writer) => format!("host {writer} writes"),
            None => "nobody writes".to_owned(),
        };
        for session in self.hosts.iter().filter_map(|host| host.session()) {
            why += &format!("\n{}", session.describe());
        }
        for (place, node) in &self.stage.places {
            if let Some(copy) = self.nodes[*node].copies.get(place) {
                let segment = &copy.segment;
                let state = copy.segment.state();
                why += &format!(
                    "\n{place:?} on {node}: SCL {} base {} promised {} history {} membership {} lacks {} {:?}",
                    segment.scl(),
                    copy.base,
                    state.promised,
                    state.history.epoch(),
                    state.membership,
                    segment.lacks_records(),
                    self.nodes[*node].duty(*place)
                );
            }
        }
        why + &format!("\n{:?}", self.stage.catalog)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::SimulatedNetwork;

    /// A simulated world of six nodes, without random faults.
    fn healthy_world() -> Simulation {
        let worlds = (1..).map(|seed| Simulation::new(seed, InjectedBugs::default(), false));
        let mut world = worlds
            .into_iter()
            .find(|world| world.nodes.len() == 6 && world.stage.groups > 1)
            .expect("some seed has six nodes");
        world.breaks = false;
        world.pull_percent = 50;
        world.network = SimulatedNetwork::default();
        world
    }

    fn run_for(world: &mut Simulation, ms: u64) -> EventCounters {
        let until = world.stage.now + ms;
        while world.stage.now < until && world.step() {}
        assert_eq!(world.stage.breaches, []);
        world.stage.counts
    }

    #[test]
    fn without_a_zone_and_one_more_node_views_go_on_and_writes_wait_for_a_fourth_copy() {
        let mut world = healthy_world();
        run_for(&mut world, 500);
        // Crash one whole zone (nodes 0 and 3) and one more node.
        for node in [0, 3, 1] {
            world.nodes[node].crash(&mut world.stage.chance);
        }
        let before = run_for(&mut world, 100);
        let during = run_for(&mut world, 600);
        assert_eq!(during.acknowledgements, before.acknowledgements);
        assert!(during.found_views > before.found_views);
        assert!(during.reads > before.reads + 10);
        world.nodes[1].restart();
        let after = run_for(&mut world, 600);
        assert!(after.acknowledgements > during.acknowledgements + 5);
    }

    #[test]
    fn without_a_zone_the_volume_opens_and_writes() {
        let mut world = healthy_world();
        run_for(&mut world, 500);
        for node in [0, 3] {
            world.nodes[node].crash(&mut world.stage.chance);
        }
        let before = run_for(&mut world, 100);
        world.hosts[0].open(&mut world.stage);
        let after = run_for(&mut world, 1_500);
        assert!(after.recoveries > before.recoveries);
        assert!(after.acknowledgements > before.acknowledgements + 5);
    }
}
