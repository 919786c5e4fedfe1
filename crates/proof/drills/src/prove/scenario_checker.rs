//! Turns the clients' observations into one scenario's result. Pure.

use std::collections::BTreeSet;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{WriteHistory, WriteOutcome, check_ledger};
use quorate_oracle::read_freshness::{ReadAfterWriteSample, check_freshness};
use quorate_oracle::write_outages::{first_acknowledged_after, longest_gap};

use super::guarantees::{AllowedDataLoss, ServiceGuarantees, WriteAvailabilityDuringFault};
use super::report::{ScenarioMeasurements, ScenarioReport, span};
use super::scenario::ProveScenario;

/// The times at which a fault was injected and healed, counted from when the workload began.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct FaultPhaseTimes {
    /// The time just before the fault was injected.
    pub(super) strike_us: u64,
    /// When the fault was certainly in effect.
    pub(super) down_us: u64,
    /// The time just before the fault was healed.
    pub(super) heal_us: u64,
    /// When the test stopped waiting for writes to resume, after the fault was healed.
    pub(super) healed_us: u64,
    /// The time just before the clients were stopped.
    pub(super) end_us: u64,
}

/// The observations of the clients of one database, shard or node.
#[derive(Debug, Clone)]
pub(super) struct ProbeObservations {
    pub(super) name: String,
    pub(super) promise: ServiceGuarantees,
    pub(super) fault_times: FaultPhaseTimes,
    pub(super) history: WriteHistory,
    /// The ids of the writes that were present at the end, or why they could not be read.
    pub(super) rows: Result<Vec<WriteId>, String>,
    pub(super) sightings: Vec<ReadAfterWriteSample>,
    /// The start time of each read that got a response.
    pub(super) answered_us: Vec<u64>,
    /// How many reads ended in an error.
    pub(super) failed_reads: usize,
}

/// Sums up a scenario's observations over its databases, shards or nodes, and checks each against its guarantees.
pub(super) fn verify(row: ProveScenario, parts: &[ProbeObservations]) -> ScenarioReport {
    let sightings: Vec<_> = parts
        .iter()
        .flat_map(ProbeObservations::of_kept_writes)
        .collect();
    let freshness = check_freshness(&sightings);
    let gaps = parts.iter().map(ProbeObservations::without_writes_us);
    let mut report = ScenarioReport::of(
        row,
        ScenarioMeasurements {
            without_writes_us: gaps.max().unwrap_or(0),
            acknowledged: parts.iter().map(ProbeObservations::acknowledged).sum(),
            lost: parts.iter().map(|part| part.lost_since(0)).sum(),
            may_lose: parts
                .iter()
                .any(|p| p.promise.loses != AllowedDataLoss::Nothing),
            reads: freshness.reads,
            stale_reads: freshness.stale,
            may_be_stale: parts.iter().any(|part| !part.promise.fresh_reads),
            lag_p99_us: freshness.lag_p99_us,
            lag_max_us: freshness.lag_max_us,
        },
    );
    for part in parts {
        let breaches = [
            part.of_ledger(),
            part.of_reads(),
            part.of_writes(),
            part.of_errors(),
        ];
        for breach in breaches.into_iter().flatten() {
            report.record_violation(format!("On {}, {breach}.", part.name));
        }
        report.notes.extend(part.note(parts));
    }
    report
}

impl ProbeObservations {
    fn present(&self) -> BTreeSet<WriteId> {
        self.rows.iter().flatten().copied().collect()
    }

    fn acknowledged_since(&self, at_us: u64) -> impl Iterator<Item = WriteId> {
        let attempts = self.history.attempts.iter();
        attempts
            .filter(move |a| a.outcome == WriteOutcome::Acknowledged && a.start_us >= at_us)
            .map(|attempt| attempt.id)
    }

    fn acknowledged(&self) -> u64 {
        self.acknowledged_since(0).count() as u64
    }

    fn lost_since(&self, at_us: u64) -> u64 {
        let present = self.present();
        let acknowledged = self.acknowledged_since(at_us);
        acknowledged.filter(|id| !present.contains(id)).count() as u64
    }

    /// The read samples of the writes that survived. A read that misses a lost write counts as a loss, not as stale.
    fn of_kept_writes(&self) -> Vec<ReadAfterWriteSample> {
        let present = self.present();
        let counts =
            |seen: &ReadAfterWriteSample| seen.lag_us.is_none() || present.contains(&seen.id);
        self.sightings.iter().copied().filter(counts).collect()
    }

    fn without_writes_us(&self) -> u64 {
        longest_gap(
            &self.history,
            self.fault_times.strike_us,
            self.fault_times.end_us,
        )
        .length_us()
    }

    fn reads_within(&self, from_us: u64, to_us: u64) -> usize {
        let within = |at: &&u64| (from_us..to_us).contains(at);
        self.answered_us.iter().filter(within).count()
    }

    fn of_ledger(&self) -> Option<String> {
        let ledger = match &self.rows {
            Ok(rows) => check_ledger(&self.history, rows),
            Err(why) => return Some(format!("the writes could not be read back: {why}")),
        };
        let lost = match self.promise.loses {
            AllowedDataLoss::Nothing => ledger.lost,
            AllowedDataLoss::WhatItHeld => self.lost_since(self.fault_times.down_us),
            AllowedDataLoss::Anything => 0,
        };
        let counts = [
            (lost, "acknowledged writes were lost"),
            (ledger.repeated, "writes are there twice"),
            (ledger.failed_but_present, "refused writes are there"),
            (ledger.unexplained, "rows have no writer"),
        ];
        let wrong = counts.into_iter().filter(|(count, _)| *count > 0);
        let wrong: Vec<_> = wrong.map(|(n, what)| format!("{n} {what}")).collect();
        (!wrong.is_empty()).then(|| wrong.join(", and "))
    }

    fn of_reads(&self) -> Option<String> {
        let fault_times = self.fault_times;
        let stale = check_freshness(&self.of_kept_writes()).stale;
        // Count only reads from the fault's second half: earlier ones may succeed before the fault is noticed.
        let halfway_us = fault_times.down_us.midpoint(fault_times.heal_us);
        if self.promise.fresh_reads && stale > 0 {
            Some(format!("{stale} reads missed an acknowledged write"))
        } else if self.reads_within(fault_times.down_us, u64::MAX) == 0 {
            Some(String::from("no read was answered after the fault"))
        } else if self.promise.writes == WriteAvailabilityDuringFault::Wait
            && self.reads_within(halfway_us, fault_times.heal_us) == 0
        {
            Some(String::from("reads stopped while writes waited"))
        } else {
            None
        }
    }

    fn of_writes(&self) -> Option<String> {
        let writes_within = |from_us, to_us| {
            first_acknowledged_after(&self.history, from_us).is_some_and(|at| at <= to_us)
        };
        let fault_times = self.fault_times;
        let breach = match (
            self.promise.writes,
            writes_within(fault_times.down_us, fault_times.heal_us),
        ) {
            (WriteAvailabilityDuringFault::GoOn, false) => {
                "no write was acknowledged while the fault lasted"
            }
            (WriteAvailabilityDuringFault::Wait, true) => {
                "a write was acknowledged with too few copies"
            }
            _ if !writes_within(fault_times.heal_us, fault_times.healed_us) => {
                "writes did not resume after the fault"
            }
            _ => return None,
        };
        Some(breach.to_owned())
    }

    fn of_errors(&self) -> Option<String> {
        let writes = self.history.attempts.len() as u64 - self.acknowledged();
        let reads = self.failed_reads;
        (!self.promise.may_fail && (writes > 0 || reads > 0))
            .then(|| format!("{writes} writes and {reads} reads failed"))
    }

    /// A footnote for a scenario's results: it explains a write outage whose length the test chose, or a guarantee that has no
    /// column.
    fn note(&self, parts: &[ProbeObservations]) -> Option<String> {
        let FaultPhaseTimes {
            down_us, heal_us, ..
        } = self.fault_times;
        let away = span(heal_us - down_us);
        match self.promise.writes {
            WriteAvailabilityDuringFault::GoOn
                if !self.promise.may_fail && self.of_errors().is_none() =>
            {
                Some(String::from("No statement failed."))
            }
            WriteAvailabilityDuringFault::GoOn => None,
            WriteAvailabilityDuringFault::Wait => Some(format!(
                "The fourth copy was away for {away}. Readers answered {} reads in that time.",
                self.reads_within(down_us, heal_us)
            )),
            WriteAvailabilityDuringFault::Stop => {
                let others = || parts.iter().filter(|part| part.name != self.name);
                Some(format!(
                    "The fault stopped {} for {away}, and it lost {} keys. The other nodes lost {}, and went {} without writes at most.",
                    self.name,
                    self.lost_since(0),
                    others().map(|part| part.lost_since(0)).sum::<u64>(),
                    span(
                        others()
                            .map(ProbeObservations::without_writes_us)
                            .max()
                            .unwrap_or(0)
                    ),
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests;
