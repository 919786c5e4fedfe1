//! Simulates one seed: a period with faults, then a fault-free period, then the checks.

use std::io;

use crate::injected_bugs::InjectedBugs;
use crate::invariants::InvariantViolation;
use crate::seeded_getrandom;
use crate::simulation::Simulation;

/// How long faults are injected, in simulated time.
const FAULTS_US: u64 = 16_000_000;
/// How long the system may take to settle after the faults end.
const RECOVERY_US: u64 = 60_000_000;

/// The result of simulating one seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunResult {
    /// The violated guarantees; empty if all held.
    pub breaches: Vec<InvariantViolation>,
    /// A hash of every message and logged event.
    pub hash: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// The number of client operations, including reads, in the history that is checked for linearizability.
    pub operations: u64,
    /// The number of distinct leaderships seen, over all partitions.
    pub leaderships: u64,
    /// The number of Raft snapshots that replicas installed.
    pub snapshots: u64,
    /// The number of partitions at the simulation's end.
    pub partitions: u64,
    /// The number of network messages in the simulation.
    pub messages: u64,
    /// The time from the end of the faults until the simulated replicas had converged.
    pub recovered_ms: u64,
    /// The simulation's event log.
    pub story: Vec<String>,
}

/// Runs the simulation with one random seed. The same seed and rules give the same execution, in a process that has run nothing
/// else.
///
/// # Errors
/// When a folder or a thread cannot be made.
pub fn run_seed(seed: u64, rules: InjectedBugs) -> io::Result<RunResult> {
    let simulated = std::thread::Builder::new()
        .name(String::from("world"))
        .stack_size(16 << 20)
        .spawn(move || {
            seeded_getrandom::follow(seed);
            run(seed, rules)
        })?;
    simulated
        .join()
        .unwrap_or_else(|_| Err(io::Error::other("the world ended in a panic")))
}

fn run(seed: u64, rules: InjectedBugs) -> io::Result<RunResult> {
    let mut world = Simulation::new(seed, rules)?;
    while world.now_us() < FAULTS_US && !world.is_broken() {
        world.step()?;
    }
    if !world.is_broken() {
        world.heal_all();
    }
    let calm_us = world.now_us();
    world.outside.history().stops = true;
    let mut reads = false;
    loop {
        if world.is_broken() {
            break;
        }
        if world.now_us() - calm_us > RECOVERY_US {
            let state = world.state();
            world.stage.scene().breach(InvariantViolation::Stuck(state));
            break;
        }
        // Advance several time steps at once: checking whether the replicas have converged is too costly to do at every step.
        for _ in 0..20 {
            world.step()?;
        }
        let idle = world.outside.history().at_work == 0;
        if !idle || !world.is_quiet() {
            continue;
        }
        if reads {
            break;
        }
        reads = true;
        let read = world.outside.clone().read_all(seed);
        world.people.runtime.spawn(read);
        world.step()?;
    }
    let recovered_ms = (world.now_us() - calm_us) / 1_000;
    world.verify();
    Ok(report(&world, recovered_ms))
}

fn report(world: &Simulation, recovered_ms: u64) -> RunResult {
    let scene = world.stage.scene();
    let history = world.outside.history();
    let observed = world.observed.lock().expect("no holder panics");
    let catalog = world.catalog.lock().expect("no holder panics");
    RunResult {
        breaches: scene.breaches.clone(),
        hash: scene.hash(),
        acknowledged: history.acknowledged,
        operations: history.operations.len() as u64,
        leaderships: observed.leaderships.len() as u64,
        snapshots: observed.snapshots,
        partitions: catalog.partitions.len() as u64,
        messages: scene.messages,
        recovered_ms,
        story: scene.story.clone(),
    }
}
