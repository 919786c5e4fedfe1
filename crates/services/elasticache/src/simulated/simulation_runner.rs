//! Runs one simulation: a phase of faults, a recovery phase, and then the checks.

use crate::model::Shard;
use crate::simulated::data::{MEMBERS, SimulatedEngineData};

/// The duration of one simulation step.
pub(super) const STEP_MS: u64 = 100;
/// How many simulation steps a silent node still counts as alive.
pub(super) const LEASE: u64 = 30;
/// The number of simulation steps during which faults are injected.
const FAULTS: u64 = 900;
/// The most steps that recovery may take after the faults.
const RECOVERY_MAX: u64 = 1_200;

/// A cache simulation's history: the clients' writes, and the trace of events.
#[derive(Default)]
pub(super) struct SimulationHistory {
    pub(super) written: u32,
    /// The writes that a replica confirmed, which must never be lost.
    pub(super) confirmed: Vec<u32>,
    /// The number of times that the primary changed without an election.
    pub(super) unelected: u64,
    pub(super) story: Vec<String>,
}

pub(super) trait CacheSimulation {
    /// Advances the simulation by one step. With `faulty`, a fault may be injected.
    fn step(&mut self, faulty: bool);
    /// Ends all injected faults, so that every simulated host is healthy again.
    fn calm(&mut self);
    /// Whether this primary serves, and nothing else is under way.
    fn is_settled(&self, primary: usize) -> bool;
    fn shard(&self) -> &Shard;
    fn data(&self, member: usize) -> &SimulatedEngineData;
    fn ledger(self) -> SimulationHistory;
}

/// The result of one simulation run.
pub(super) struct SimulationResult {
    /// The violated guarantee, if any.
    pub(super) breach: Option<String>,
    pub(super) confirmed: u64,
    /// The number of times that the shard's primary changed.
    pub(super) changes: u64,
    /// Changes of primary that happened without an election.
    pub(super) unelected: u64,
    pub(super) story: Vec<String>,
}

/// The index of the simulated shard's primary, if it serves and all replicas are connected to it.
fn healthy_primary(world: &impl CacheSimulation) -> Option<usize> {
    let primary = usize::from(world.shard().primary?.0) - 1;
    let follows = |member: usize| {
        let data = world.data(member);
        data.runs && data.linked && data.follows == Some(primary)
    };
    let all_follow = (0..MEMBERS).all(|member| member == primary || follows(member));
    (all_follow && world.is_settled(primary)).then_some(primary)
}

pub(super) fn play(mut world: impl CacheSimulation) -> SimulationResult {
    for _ in 0..FAULTS {
        world.step(true);
    }
    world.calm();
    let mut leads = healthy_primary(&world);
    for _ in 0..RECOVERY_MAX {
        if leads.is_some() {
            break;
        }
        world.step(false);
        leads = healthy_primary(&world);
    }
    let changes = world.shard().epoch.0 - 1;
    let state = format!("{:?}", world.shard());
    let log = leads.map(|leads| world.data(leads).log.clone());
    let ledger = world.ledger();
    let breach = match log {
        None => Some(format!("stuck: {state}")),
        Some(log) => {
            let lost = ledger.confirmed.iter().filter(|write| !log.contains(write));
            let lost: Vec<&u32> = lost.collect();
            (!lost.is_empty()).then(|| format!("lost {lost:?}"))
        }
    };
    SimulationResult {
        breach,
        confirmed: ledger.confirmed.len() as u64,
        changes,
        unelected: ledger.unelected,
        story: ledger.story,
    }
}
