//! Tests of the scenario checker, on observations that keep or violate each guarantee.

use quorate_oracle::durability::WriteAttempt;

use super::*;
use crate::ScenarioVerdict;

const SECOND: u64 = 1_000_000;

/// Builds observations with a write and a read each second, each identified by that second. The fault lasts from second 10 to 20,
/// and the test ends at 30.
fn calm(promise: ServiceGuarantees) -> ProbeObservations {
    let attempt = |at: u64| WriteAttempt {
        id: WriteId(at),
        start_us: at * SECOND,
        end_us: at * SECOND + 1,
        outcome: WriteOutcome::Acknowledged,
    };
    let seen = |at| ReadAfterWriteSample {
        id: WriteId(at),
        lag_us: None,
    };
    ProbeObservations {
        name: String::from("it"),
        promise,
        fault_times: FaultPhaseTimes {
            strike_us: 10 * SECOND - 1,
            down_us: 10 * SECOND,
            heal_us: 20 * SECOND,
            healed_us: 25 * SECOND,
            end_us: 30 * SECOND,
        },
        history: WriteHistory {
            attempts: (0..30).map(attempt).collect(),
        },
        rows: Ok((0..30).map(WriteId).collect()),
        sightings: (0..30).map(seen).collect(),
        answered_us: (0..30).map(|at| at * SECOND).collect(),
        failed_reads: 0,
    }
}

impl ProbeObservations {
    fn losing(mut self, at: u64) -> ProbeObservations {
        self.rows.as_mut().unwrap().retain(|id| id.0 != at);
        self
    }

    fn with_row(mut self, at: u64) -> ProbeObservations {
        self.rows.as_mut().unwrap().push(WriteId(at));
        self
    }

    fn ending(
        mut self,
        seconds: std::ops::Range<usize>,
        outcome: WriteOutcome,
    ) -> ProbeObservations {
        for attempt in &mut self.history.attempts[seconds] {
            attempt.outcome = outcome;
        }
        self
    }

    fn silent(self, seconds: std::ops::Range<usize>) -> ProbeObservations {
        self.ending(seconds, WriteOutcome::Unknown)
    }

    fn stale(mut self, at: usize) -> ProbeObservations {
        self.sightings[at].lag_us = Some(4_000);
        self
    }

    fn unread(mut self, seconds: std::ops::Range<usize>) -> ProbeObservations {
        self.answered_us.drain(seconds);
        self
    }
}

fn strong() -> ProbeObservations {
    calm(ServiceGuarantees::STRONG)
}

fn waiting() -> ProbeObservations {
    calm(ProveScenario::AuroraThreeCopies.promise()).silent(10..20)
}

fn emptied() -> ProbeObservations {
    calm(ServiceGuarantees::EMPTIED)
        .silent(10..20)
        .losing(3)
        .losing(4)
}

#[test]
fn what_is_not_promised_breaks_nothing() {
    for part in [
        strong(),
        strong().silent(10..14).losing(11),
        calm(ServiceGuarantees::EVENTUAL).stale(12),
        calm(ProveScenario::RedisNoWait.promise())
            .stale(2)
            .losing(9),
        waiting(),
        calm(ServiceGuarantees::UNNOTICED),
        emptied().stale(4),
    ] {
        let report = verify(ProveScenario::MultiAz, &[part]);
        assert_eq!(report.verdict, ScenarioVerdict::Held, "{report:?}");
    }
}

#[test]
fn each_broken_promise_is_named() {
    let unreadable = ProbeObservations {
        rows: Err(String::from("refused")),
        ..strong()
    };
    for (part, expected) in [
        (strong().losing(9), "1 acknowledged writes were lost"),
        (calm(ServiceGuarantees::EVENTUAL).losing(9), "were lost"),
        (waiting().losing(9), "were lost"),
        (emptied().losing(22), "1 acknowledged writes were lost"),
        (
            calm(ServiceGuarantees::UNNOTICED).silent(10..12),
            "2 writes and 0 reads failed",
        ),
        (
            ProbeObservations {
                failed_reads: 3,
                ..calm(ServiceGuarantees::UNNOTICED)
            },
            "3 reads failed",
        ),
        (strong().with_row(3), "there twice"),
        (
            calm(ProveScenario::RedisNoWait.promise()).with_row(3),
            "there twice",
        ),
        (strong().with_row(99), "have no writer"),
        (
            strong().ending(3..4, WriteOutcome::Failed),
            "refused writes",
        ),
        (unreadable, "could not be read back: refused"),
        (strong().stale(12), "1 reads missed"),
        (strong().unread(10..30), "no read was answered"),
        (waiting().unread(12..20), "reads stopped"),
        (strong().silent(10..20), "while the fault lasted"),
        (
            waiting().ending(15..16, WriteOutcome::Acknowledged),
            "too few copies",
        ),
        (waiting().silent(20..26), "did not resume"),
        (emptied().silent(20..30), "did not resume"),
    ] {
        let report = verify(ProveScenario::MultiAz, &[part]);
        assert_eq!(report.verdict, ScenarioVerdict::Broken, "{expected}");
        assert!(
            matches!(&report.reasons[..], [only] if only.contains(expected)),
            "{expected}: {report:?}"
        );
    }
}

#[test]
fn only_the_dead_node_may_lose_keys() {
    let spared = ProbeObservations {
        name: String::from("node 2"),
        ..strong()
    };
    let held = verify(ProveScenario::Memcached, &[emptied(), spared.clone()]);
    assert_eq!(held.verdict, ScenarioVerdict::Held);
    assert!(held.notes[0].contains("lost 2 keys. The other nodes lost 0"));
    let broken = verify(ProveScenario::Memcached, &[emptied(), spared.losing(1)]);
    assert_eq!(
        broken.reasons,
        ["On node 2, 1 acknowledged writes were lost."]
    );
}

#[test]
fn a_row_adds_up_its_parts_and_shows_the_longest_gap() {
    let parts = [
        calm(ServiceGuarantees::EVENTUAL).silent(10..13).stale(1),
        emptied().stale(3),
    ];
    let expected = ScenarioMeasurements {
        without_writes_us: 10 * SECOND + 2,
        acknowledged: 47,
        lost: 2,
        may_lose: true,
        reads: 59,
        stale_reads: 1,
        may_be_stale: true,
        lag_p99_us: 4_000,
        lag_max_us: 4_000,
    };
    assert_eq!(
        verify(ProveScenario::Memcached, &parts).measured,
        Some(expected)
    );
}
