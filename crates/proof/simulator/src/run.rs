//! Simulates one seed: a period with faults, a fault-free period, a period without the standby, then the checks.

use quorate_rds::model::{InstanceMemberLifecycle, InstanceTopology};

use crate::database_record::{database, index_of};
use crate::history_and_violations::InvariantViolation;
use crate::simulation::Simulation;
use crate::switches::SimulationSwitches;

/// How long faults are injected, in simulated milliseconds.
const FAULTS_MS: u64 = 60_000;
/// How long the database may take to be available and in sync after the faults end.
pub(crate) const RECOVERY_MS: u64 = 90_000;
/// How long clients keep writing after the database has recovered.
const AFTERWARDS_MS: u64 = 2_000;
/// How long the standby is down in the simulation's last phase, in which the primary must go on alone.
const ALONE_MS: u64 = 20_000;
/// The time within which a primary that lost its standby must acknowledge writes again, even if its engine crashed too.
const ALONE_WITHIN_MS: u64 = 12_000;
/// Time for resumed nodes to finish their pending work.
const SETTLES_MS: u64 = 1_000;
/// The time after a standby's loss within which in-flight writes are acknowledged, and the simulated region detects the loss.
const ON_ITS_WAY_MS: u64 = 500;

/// The result of simulating one seed.
#[derive(Debug, Clone)]
pub struct RunResult {
    /// The violated guarantees; empty if all held.
    pub breaches: Vec<InvariantViolation>,
    /// The number of client writes that the simulated database acknowledged.
    pub acknowledged: u64,
    /// The number of times that a standby was promoted.
    pub promotions: u64,
    /// From the end of the faults until the database was available and in sync.
    pub recovered_ms: u64,
    /// The last lines of the simulation's event trace.
    pub story: Vec<String>,
}

/// Runs the simulation with one random seed. The same seed and rules give the same execution.
#[must_use]
pub fn run_seed(seed: u64, rules: SimulationSwitches) -> RunResult {
    let mut world = Simulation::new(seed, rules);
    while world.now < FAULTS_MS {
        world.step();
    }
    world.heal_all();
    let calm_at = world.now;
    let written = world.observed.endpoint_writes;
    while !(is_complete(&world) && world.observed.endpoint_writes > written) {
        world.step();
        if world.now - calm_at > RECOVERY_MS {
            let state = state_of(&world);
            world.breach(InvariantViolation::Stuck(state));
            break;
        }
    }
    let recovered_ms = world.now - calm_at;
    if world.observed.breaches.is_empty() {
        go_on_alone(&mut world);
    }
    if rules.host_faults && world.observed.breaches.is_empty() {
        world.roll_a_disk_back();
        world.damage_a_log();
        world.stall_the_primarys_view();
    }
    let end = world.now + AFTERWARDS_MS;
    while world.now < end {
        world.step();
    }
    world.verify();
    RunResult {
        breaches: world.observed.breaches.clone(),
        acknowledged: world.observed.acknowledged(),
        promotions: world.observed.promotions,
        recovered_ms,
        story: world.observed.story,
    }
}

/// Kills the standby, and for half of the seeds the primary's engine soon after. Checks that the primary resumes writes.
fn go_on_alone(world: &mut Simulation) {
    let settled_at = world.now + SETTLES_MS;
    while world.now < settled_at || !is_complete(world) {
        world.step();
    }
    world.lose_standby(ALONE_MS);
    let lost_at = world.now;
    while world.now - lost_at < ON_ITS_WAY_MS {
        world.step();
    }
    world.perhaps_crash_primary();
    let acknowledged = world.observed.acknowledged();
    while world.observed.acknowledged() == acknowledged {
        world.step();
        if world.now - lost_at > ALONE_WITHIN_MS {
            let state = state_of(world);
            return world.breach(InvariantViolation::Stuck(format!(
                "without a standby: {state}"
            )));
        }
    }
    let back_at = lost_at + ALONE_MS;
    while world.now < back_at || !is_complete(world) {
        world.step();
        if world.now - back_at.min(world.now) > RECOVERY_MS {
            let state = state_of(world);
            return world.breach(InvariantViolation::Stuck(state));
        }
    }
}

pub(crate) fn is_complete(world: &Simulation) -> bool {
    let Some(database) = database(&world.region.store) else {
        return false;
    };
    let topology: &InstanceTopology = &database.record.topology;
    let leads = topology.primary.as_ref().map(index_of).is_some_and(|node| {
        world.nodes[node]
            .engine
            .as_ref()
            .is_some_and(|e| e.leads && e.epoch == topology.epoch.0)
    });
    let mut members = topology.members.values();
    let all_run = members.all(|member| member.state == InstanceMemberLifecycle::Running);
    leads && all_run && topology.is_serving() && topology.in_sync && database.record.order.is_none()
}

/// Describes a stuck simulation: the database's catalog record, and one line for each node.
pub(crate) fn state_of(world: &Simulation) -> String {
    let mut text = format!("{:?}", database(&world.region.store).map(|d| d.record));
    for (index, node) in world.nodes.iter().enumerate() {
        let agent = &node.agent;
        text += &format!(
            "\nnode {index}: runs {} view {} lease {} busy {} next {:?} look {:?} marker {:?} engine {:?} waits for {:?}",
            node.runs(),
            node.view.revision(),
            node.lease_held(world.now),
            agent.busy,
            agent.queue.front(),
            agent.inspect,
            node.disk.marker,
            node.engine
                .as_ref()
                .map(|e| (e.leads, e.epoch, e.sync, e.waiting.len())),
            agent.waits_for,
        );
    }
    text
}
