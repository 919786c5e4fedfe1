//! Runs the failover simulation for many random seeds: with all safety rules kept, and with each one broken on purpose.
//!
//! `SEED=n cargo test -p quorate-simulator one_seed -- --nocapture` prints one seed's event log. `SEEDS=n` runs more seeds, and
//! `FROM=n` others.

use quorate_simulator::{InvariantViolation, RunResult, SimulationSwitches, run_seed};

/// The number of seeds that a test run uses by default.
const SEEDS_DEFAULT: u64 = 300;
/// The number of seeds within which the checkers must find an injected bug.
const BROKEN_SEEDS_MAX: u64 = 1_500;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn report(seed: u64, ran: &RunResult) -> String {
    let story = &ran.story[ran.story.len().saturating_sub(120)..];
    format!(
        "seed {seed}: {:?}\n{}\nreplay: SEED={seed} cargo test -p quorate-simulator one_seed -- --nocapture",
        ran.breaches,
        story.join("\n")
    )
}

#[test]
fn every_promise_is_kept_in_every_seed() {
    let from = number("FROM").unwrap_or(0);
    let seeds = number("SEEDS").unwrap_or(SEEDS_DEFAULT);
    let mut acknowledged = 0;
    let mut promotions = 0;
    let mut slowest = 0;
    let mut failed = Vec::new();
    for seed in from..from + seeds {
        let ran = run_seed(seed, SimulationSwitches::default());
        acknowledged += ran.acknowledged;
        promotions += ran.promotions;
        slowest = slowest.max(ran.recovered_ms);
        if !ran.breaches.is_empty() {
            failed.push((seed, ran));
        }
    }
    let seen: Vec<u64> = failed.iter().map(|(seed, _)| *seed).collect();
    assert!(
        failed.is_empty(),
        "seeds {seen:?}\n{}",
        report(failed[0].0, &failed[0].1)
    );
    assert!(
        acknowledged > seeds * 100,
        "{acknowledged} writes in {seeds} seeds are no test"
    );
    assert!(
        promotions > seeds,
        "{promotions} promotions in {seeds} seeds are no test"
    );
    assert!(slowest < 90_000);
}

#[test]
#[ignore = "slow"]
fn promises_are_kept_by_engines_whose_first_commits_do_not_wait() {
    let late = SimulationSwitches {
        waits_late: true,
        ..SimulationSwitches::default()
    };
    for seed in 0..SEEDS_DEFAULT / 3 {
        let ran = run_seed(seed, late);
        assert!(ran.breaches.is_empty(), "{}", report(seed, &ran));
    }
    let trusting = SimulationSwitches {
        trust_first_commits: true,
        ..late
    };
    caught("trust_first_commits", trusting, |breach| {
        matches!(
            breach,
            InvariantViolation::Ledger(_)
                | InvariantViolation::Promotion(_)
                | InvariantViolation::Fencing(_)
        )
    });
}

#[test]
#[ignore = "slow"]
fn promises_are_kept_by_clusters_with_two_standbys() {
    let cluster = SimulationSwitches {
        two_standbys: true,
        ..SimulationSwitches::default()
    };
    let mut promotions = 0;
    for seed in 0..SEEDS_DEFAULT {
        let ran = run_seed(seed, cluster);
        promotions += ran.promotions;
        assert!(ran.breaches.is_empty(), "{}", report(seed, &ran));
    }
    assert!(
        promotions > SEEDS_DEFAULT,
        "{promotions} promotions are no test"
    );
}

#[test]
#[ignore = "slow"]
fn promises_are_kept_with_an_older_disk_and_a_half_dead_host() {
    let faulty = SimulationSwitches {
        host_faults: true,
        ..SimulationSwitches::default()
    };
    for seed in 0..number("SEEDS").unwrap_or(SEEDS_DEFAULT / 2) {
        let ran = run_seed(
            seed,
            SimulationSwitches {
                two_standbys: seed % 2 == 1,
                ..faulty
            },
        );
        assert!(ran.breaches.is_empty(), "{}", report(seed, &ran));
    }
    caught(
        "trust_older_disks",
        SimulationSwitches {
            trust_older_disks: true,
            ..faulty
        },
        |breach| matches!(breach, InvariantViolation::Ledger(_)),
    );
    caught(
        "trust_short_logs",
        SimulationSwitches {
            trust_short_logs: true,
            ..faulty
        },
        |breach| matches!(breach, InvariantViolation::Ledger(_)),
    );
    caught(
        "renew_without_view",
        SimulationSwitches {
            renew_without_view: true,
            ..faulty
        },
        |breach| matches!(breach, InvariantViolation::Stuck(_)),
    );
}

#[test]
fn one_seed() {
    let seed = number("SEED").unwrap_or(1);
    let ran = run_seed(seed, SimulationSwitches::default());
    if std::env::var("SEED").is_ok() {
        eprintln!(
            "{}\n{:?} writes, recovered in {} ms",
            ran.story.join("\n"),
            ran.acknowledged,
            ran.recovered_ms
        );
    }
    assert!(ran.breaches.is_empty(), "{}", report(seed, &ran));
}

#[test]
fn the_same_seed_gives_the_same_history() {
    let one = run_seed(7, SimulationSwitches::default());
    let other = run_seed(7, SimulationSwitches::default());
    assert_eq!(
        (one.story, one.acknowledged),
        (other.story, other.acknowledged)
    );
}

/// Asserts that some seed finds a violation of the expected kind under these rules.
fn caught(name: &str, rules: SimulationSwitches, expected: fn(&InvariantViolation) -> bool) {
    let from = number("FROM").unwrap_or(0);
    for seed in from..from + number("SEEDS").unwrap_or(0).max(BROKEN_SEEDS_MAX) {
        let ran = run_seed(seed, rules);
        if ran.breaches.iter().any(expected) {
            eprintln!("{name}: seen in seed {seed}: {:?}", ran.breaches);
            if std::env::var("STORY").is_ok() {
                eprintln!("{}", ran.story.join("\n"));
            }
            return;
        }
    }
    panic!("{name}: not seen in {BROKEN_SEEDS_MAX} seeds");
}

fn loses(breach: &InvariantViolation) -> bool {
    matches!(
        breach,
        InvariantViolation::Promotion(_)
            | InvariantViolation::Ledger(_)
            | InvariantViolation::Fencing(_)
    )
}

#[test]
fn promoting_a_standby_that_is_not_in_sync_is_caught() {
    caught(
        "promote_unsynced",
        SimulationSwitches {
            promote_unsynced: true,
            ..SimulationSwitches::default()
        },
        loses,
    );
}

#[test]
fn going_on_alone_before_the_catalog_says_so_is_caught() {
    caught(
        "stop_before_declaring",
        SimulationSwitches {
            stop_before_declaring: true,
            ..SimulationSwitches::default()
        },
        loses,
    );
}

#[test]
fn declaring_a_standby_in_sync_without_the_barrier_is_caught() {
    caught(
        "no_barrier",
        SimulationSwitches {
            no_barrier: true,
            ..SimulationSwitches::default()
        },
        loses,
    );
}

#[test]
fn engines_that_outlive_their_lease_are_caught() {
    let beside =
        |breach: &InvariantViolation| matches!(breach, InvariantViolation::ServesBeside { .. });
    caught(
        "no_fence",
        SimulationSwitches {
            no_fence: true,
            ..SimulationSwitches::default()
        },
        beside,
    );
}

#[test]
fn a_new_leader_that_forgets_former_leases_is_caught() {
    let rules = SimulationSwitches {
        forget_former_leases: true,
        ..SimulationSwitches::default()
    };
    let beside =
        |breach: &InvariantViolation| matches!(breach, InvariantViolation::ServesBeside { .. });
    caught("forget_former_leases", rules, beside);
}

#[test]
fn a_declaration_that_comes_late_is_caught() {
    let rules = SimulationSwitches {
        forget_unknown_declaration: true,
        ..SimulationSwitches::default()
    };
    caught("forget_unknown_declaration", rules, loses);
}

#[test]
fn a_leader_that_starts_before_its_earlier_life_is_outdated_is_caught() {
    let rules = SimulationSwitches {
        start_without_claim: true,
        ..SimulationSwitches::default()
    };
    caught("start_without_claim", rules, loses);
}

#[test]
fn taking_one_standby_for_another_is_caught() {
    caught(
        "wait_for_any",
        SimulationSwitches {
            wait_for_any: true,
            ..SimulationSwitches::default()
        },
        loses,
    );
}

#[test]
fn a_deposed_leader_whose_decisions_are_handed_on_is_caught() {
    let beside =
        |breach: &InvariantViolation| matches!(breach, InvariantViolation::ServesBeside { .. });
    caught(
        "forward_decisions",
        SimulationSwitches {
            forward_decisions: true,
            ..SimulationSwitches::default()
        },
        beside,
    );
}

#[test]
fn an_address_that_is_not_written_again_is_caught() {
    let stuck = |breach: &InvariantViolation| matches!(breach, InvariantViolation::Stuck(_));
    caught(
        "write_address_once",
        SimulationSwitches {
            write_address_once: true,
            ..SimulationSwitches::default()
        },
        stuck,
    );
}

#[test]
fn a_copy_that_goes_before_another_is_whole_is_caught() {
    let thrown =
        |breach: &InvariantViolation| matches!(breach, InvariantViolation::ThrownAway { .. });
    let rules = SimulationSwitches {
        remove_before_copy: true,
        ..SimulationSwitches::default()
    };
    caught("remove_before_copy", rules, thrown);
    let rules = SimulationSwitches {
        leave_at_once: true,
        ..SimulationSwitches::default()
    };
    caught("leave_at_once", rules, thrown);
}
