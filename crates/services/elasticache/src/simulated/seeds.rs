//! The tests that run the simulations for many seeds, with and without injected bugs.

use super::simulation_runner::SimulationResult;
use super::{cluster, group};

/// The number of random seeds that a test run simulates by default.
const SEEDS: u64 = 200;
/// The number of seeds within which a broken rule must be detected.
const BROKEN_SEEDS_MAX: u64 = 400;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Runs the simulation for many seeds, and returns how many changes of primary there were without an election.
///
/// `SEED=n cargo test -p quorate-elasticache confirmed -- --nocapture` prints one seed's trace; `SEEDS=n` runs more.
fn keeps_its_promises(run: impl Fn(u64) -> SimulationResult) -> u64 {
    let mut confirmed = 0;
    let mut changes = 0;
    let mut unelected = 0;
    let seeds = match number("SEED") {
        Some(seed) => seed..=seed,
        None => 0..=number("SEEDS").unwrap_or(SEEDS) - 1,
    };
    let runs = seeds.end() - seeds.start() + 1;
    for seed in seeds {
        let ran = run(seed);
        let story = ran.story.join("\n");
        assert_eq!(ran.breach, None, "seed {seed}\n{story}");
        confirmed += ran.confirmed;
        changes += ran.changes;
        unelected += ran.unelected;
        if runs == 1 {
            println!("{story}");
        }
    }
    assert!(confirmed > runs * 50, "{confirmed} writes are no test");
    assert!(runs == 1 || changes > runs, "{changes} changes are no test");
    unelected
}

fn is_seen(run: impl Fn(u64) -> SimulationResult) -> bool {
    (0..BROKEN_SEEDS_MAX).any(|seed| run(seed).breach.is_some())
}

#[test]
fn a_clusters_confirmed_writes_survive_in_every_seed() {
    keeps_its_promises(|seed| {
        cluster::ClusterModeSimulation::run(seed, cluster::InjectedClusterBug::Nothing)
    });
}

#[test]
fn a_groups_confirmed_writes_survive_in_every_seed() {
    let unelected = keeps_its_promises(|seed| {
        group::SentinelGroupSimulation::run(seed, group::InjectedSentinelBug::Nothing)
    });
    assert!(
        number("SEED").is_some() || unelected > number("SEEDS").unwrap_or(SEEDS),
        "{unelected} changes without an election are no test"
    );
}

#[test]
#[ignore = "slow"]
fn a_rule_that_a_cluster_breaks_is_seen() {
    for broken in [
        cluster::InjectedClusterBug::StartsAtOnce,
        cluster::InjectedClusterBug::Forgets,
    ] {
        assert!(
            is_seen(|seed| cluster::ClusterModeSimulation::run(seed, broken)),
            "{broken:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_rule_that_a_group_breaks_is_seen() {
    for broken in [
        group::InjectedSentinelBug::StartsAtOnce,
        group::InjectedSentinelBug::PromotesAnybody,
    ] {
        assert!(
            is_seen(|seed| group::SentinelGroupSimulation::run(seed, broken)),
            "{broken:?}"
        );
    }
}
