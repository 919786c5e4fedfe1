//! Tests that the global table's guarantees hold for many random seeds, and that each injected bug is caught.
//! `make simulate-global SEEDS=1 FROM=7` repeats one seed.

use quorate_global_simulator::{ConsistencyMode, InjectedBug, SimulationReport, run};

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("it is a number"))
}

fn run_all(mode: ConsistencyMode, count: u64) -> Vec<SimulationReport> {
    let from = setting("FROM", 1);
    let one = |seed| {
        let report = run(seed, mode, None);
        assert!(report.is_kept(), "seed {seed}: {report:?}");
        report
    };
    let reports: Vec<SimulationReport> = (from..from + setting("SEEDS", count)).map(one).collect();
    let writes: usize = reports
        .iter()
        .map(|report| report.convergence.acknowledged)
        .sum();
    eprintln!(
        "{mode:?}: {} seeds, {writes} acknowledged writes",
        reports.len()
    );
    reports
}

#[test]
fn every_promise_of_eventual_mode_is_kept() {
    let reports = run_all(ConsistencyMode::Eventual, 100);
    for replicas in [(2, 2), (3, 3), (3, 2), (2, 1)] {
        let is_tried = reports
            .iter()
            .any(|report| report.replicas == replicas && report.convergence.met > 0);
        assert!(
            is_tried || reports.len() < 100,
            "no seed had {replicas:?} replicas"
        );
    }
}

#[test]
fn every_promise_of_strong_mode_is_kept() {
    let reports = run_all(ConsistencyMode::Strong, 50);
    assert!(
        reports
            .iter()
            .any(|report| report.conflicts > 0 && report.convergence.met > 0)
            || reports.len() < 50
    );
}

#[test]
fn a_seed_runs_the_same_way_twice() {
    for mode in [ConsistencyMode::Eventual, ConsistencyMode::Strong] {
        assert_eq!(run(7, mode, None), run(7, mode, None));
    }
}

#[test]
fn each_flaw_is_caught() {
    for flaw in [InjectedBug::OlderWriteWins, InjectedBug::MarkDroppedEarly] {
        assert!(
            (1..=20).any(|seed| !run(seed, ConsistencyMode::Eventual, Some(flaw))
                .convergence
                .is_kept()),
            "{flaw:?}"
        );
    }
    for flaw in [InjectedBug::ReadAtHome, InjectedBug::BaseIgnored] {
        assert!(
            (1..=20).any(|seed| !run(seed, ConsistencyMode::Strong, Some(flaw))
                .order
                .violations
                .is_empty()),
            "{flaw:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn regions_that_are_not_upgraded_yet_cost_records_of_streams_and_nothing_else() {
    let reports = (1..=20).map(|seed| {
        (
            seed,
            run(
                seed,
                ConsistencyMode::Strong,
                Some(InjectedBug::WritesUnnumbered),
            ),
        )
    });
    let mut missed = 0;
    for (seed, mut report) in reports {
        missed += std::mem::take(&mut report.streams).len();
        assert!(report.is_kept(), "seed {seed}: {report:?}");
    }
    assert!(missed > 0);
}
