//! Simulates the volume's protocol with many random seeds, and with each injected bug.
//! `SEED=7 cargo test -p quorate-volume-simulator one_seed -- --nocapture` prints the events of one; `SEEDS=n` runs more of them,
//! `FROM=n` others.

use std::ops::Range;

use quorate_volume_simulator::{
    EventCounters, InjectedBugs, InvariantViolation, RunResult, run_seed,
};

/// The number of seeds that a test run uses by default.
const SEEDS_DEFAULT: u64 = 300;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// The rules, with the one that the environment variable `BROKEN` names violated on purpose.
fn broken() -> InjectedBugs {
    let name = std::env::var("BROKEN").unwrap_or_default();
    let is = |rule| name == rule;
    InjectedBugs {
        acknowledges_at_three: is("acknowledges_at_three"),
        answers_before_sync: is("answers_before_sync"),
        writes_before_adoption: is("writes_before_adoption"),
        keeps_void_records: is("keeps_void_records"),
        forgets_state: is("forgets_state"),
        pages_without_state: is("pages_without_state"),
        settles_unfilled: is("settles_unfilled"),
        reads_above_tail: is("reads_above_tail"),
        uses_groups_of_others: is("uses_groups_of_others"),
        polls_once: is("looks_once"),
        shows_overruled: is("shows_overruled"),
        damages_two: is("damages_two"),
        relies_without_history: is("relies_without_history"),
        stays_without_pages: is("stays_without_pages"),
        without_page_holders: is("without_keepers"),
    }
}

fn run(seed: u64) -> RunResult {
    run_seed(seed, InjectedBugs::default(), false)
}

#[test]
fn one_seed() {
    let seed = number("SEED").unwrap_or(1);
    let ran = run_seed(seed, broken(), true);
    if number("SEED").is_some() {
        eprintln!("{}", ran.story.join("\n"));
    }
    eprintln!(
        "seed {seed}: {:?}, quiet after {} ms",
        ran.counts, ran.quiet_ms
    );
    assert_eq!(ran.breaches, [], "seed {seed}");
}

#[test]
fn every_promise_is_kept_in_every_seed() {
    let from = number("FROM").unwrap_or(1);
    let seeds = number("SEEDS").unwrap_or(SEEDS_DEFAULT);
    let mut all = EventCounters::default();
    let mut failed = Vec::new();
    let mut slowest = 0;
    for seed in from..from + seeds {
        let ran = run(seed);
        if !ran.breaches.is_empty() {
            eprintln!(
                "seed {seed}: {:?}\nreplay: SEED={seed} cargo test -p quorate-volume-simulator one_seed -- --nocapture",
                ran.breaches
            );
            failed.push(seed);
        }
        slowest = ran.quiet_ms.max(slowest);
        all.add(&ran.counts);
    }
    eprintln!("{seeds} seeds, slowest quiet {slowest} ms: {all:?}");
    assert!(failed.is_empty(), "seeds {failed:?}");
}

#[test]
fn the_same_seed_is_the_same_run() {
    for seed in [3, 9] {
        let one = run(seed);
        let other = run(seed);
        assert_eq!((one.hash, one.counts), (other.hash, other.counts));
    }
}

/// Asserts that one of these seeds finds a violation that matches `expected`.
fn caught(rules: InjectedBugs, seeds: Range<u64>, expected: impl Fn(&InvariantViolation) -> bool) {
    let seen = seeds.clone().find(|seed| {
        let ran = run_seed(*seed, rules, false);
        ran.breaches.iter().any(&expected)
    });
    assert!(seen.is_some(), "not seen in seeds {seeds:?}: {rules:?}");
    eprintln!("seen in seed {seen:?}: {rules:?}");
}

fn is_lost(breach: &InvariantViolation) -> bool {
    matches!(
        breach,
        InvariantViolation::Lost { .. } | InvariantViolation::Line(_)
    )
}

#[test]
fn a_writer_that_acknowledges_at_three_copies_is_caught() {
    let rules = InjectedBugs {
        acknowledges_at_three: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, is_lost);
}

#[test]
fn answers_that_do_not_wait_for_the_disk_are_caught() {
    let rules = InjectedBugs {
        answers_before_sync: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        is_lost(breach) || matches!(breach, InvariantViolation::Copy(_))
    });
}

#[test]
fn a_writer_that_does_not_wait_for_its_history_is_caught() {
    let rules = InjectedBugs {
        writes_before_adoption: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, is_lost);
}

#[test]
fn void_records_that_stay_are_caught() {
    let rules = InjectedBugs {
        keeps_void_records: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        matches!(breach, InvariantViolation::Copy(_))
    });
}

#[test]
fn promises_that_are_not_written_down_are_caught() {
    let rules = InjectedBugs {
        forgets_state: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        matches!(breach, InvariantViolation::Copy(_))
    });
}

#[test]
fn pages_without_what_was_complete_are_caught() {
    let rules = InjectedBugs {
        pages_without_state: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        matches!(breach, InvariantViolation::Copy(_))
    });
}

#[test]
#[ignore = "slow"]
fn a_page_read_above_its_group_s_tail_is_caught() {
    let rules = InjectedBugs {
        reads_above_tail: true,
        ..InjectedBugs::default()
    };
    caught(rules, 800..1400, |breach| {
        matches!(breach, InvariantViolation::WrongPage(_))
    });
}

#[test]
fn a_copy_that_goes_before_its_successor_is_filled_is_caught() {
    let rules = InjectedBugs {
        settles_unfilled: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        is_lost(breach) || matches!(breach, InvariantViolation::Stuck(_))
    });
}

/// If two copies of a protection group lose synced records, acknowledged writes can be lost. A recovery's quorum and a write quorum
/// of four each may share only those two.
#[test]
#[ignore = "slow"]
fn two_copies_that_lost_what_they_had_synced_are_too_many() {
    let rules = InjectedBugs {
        damages_two: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, is_lost);
}

/// Segments answer a reader that opens a snapshot at different times, so one protection group may lack records that another later
/// reports as durable. A recovery is safe from this, because it fences older writers first.
#[test]
fn a_view_of_answers_of_different_points_in_time_is_caught() {
    let rules = InjectedBugs {
        polls_once: true,
        without_page_holders: true,
        ..InjectedBugs::default()
    };
    for seed in [70_989, 92_072] {
        caught(rules, seed..seed + 1, |breach| {
            matches!(breach, InvariantViolation::WrongPage(_))
        });
        let fixed = InjectedBugs {
            polls_once: false,
            ..rules
        };
        assert_eq!(run_seed(seed, fixed, false).breaches, []);
    }
}

/// Runs a regression seed with the settings that it was found with: a reader queries the segments only once to open a snapshot.
fn run_as_found(seed: u64) -> RunResult {
    let rules = InjectedBugs {
        polls_once: true,
        without_page_holders: true,
        ..InjectedBugs::default()
    };
    run_seed(seed, rules, false)
}

/// A segment may sync records and restart before it has replied to the writer. Those records must still count towards the write
/// quorum, or the durable LSN stalls.
#[test]
fn a_copy_counts_that_restarts_before_its_answer_has_left() {
    for seed in [190, 313, 637] {
        assert_eq!(run_as_found(seed).breaches, []);
    }
}

/// A segment that adopts a peer's log truncations must stop requesting the records that they removed.
#[test]
fn a_copy_does_not_look_for_what_became_void() {
    for seed in [883, 946, 1966] {
        assert_eq!(run_as_found(seed).breaches, []);
    }
}

#[test]
#[ignore = "slow"]
fn a_writer_that_was_replaced_and_uses_later_groups_is_caught() {
    let rules = InjectedBugs {
        uses_groups_of_others: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, is_lost);
}

#[test]
#[ignore = "slow"]
fn a_view_of_what_was_cut_off_is_caught() {
    let rules = InjectedBugs {
        shows_overruled: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        matches!(breach, InvariantViolation::WrongPage(_))
    });
}

#[test]
fn a_base_without_its_history_is_caught() {
    let rules = InjectedBugs {
        relies_without_history: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..2_000, |breach| {
        matches!(
            breach,
            InvariantViolation::Panicked(_) | InvariantViolation::WrongPage(_)
        )
    });
}

#[test]
fn a_node_that_stays_without_pages_is_caught() {
    let rules = InjectedBugs {
        stays_without_pages: true,
        ..InjectedBugs::default()
    };
    caught(rules, 1..500, |breach| {
        matches!(breach, InvariantViolation::Stuck(_))
    });
}
