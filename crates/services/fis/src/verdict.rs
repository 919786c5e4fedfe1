//! Derives a fault's observed effect (a finding) from the polls of a resource, and an experiment's verdict from those. Pure.
//!
//! A finding says only what a poll has shown. No experiment writes to a database, so none counts lost writes.

use serde::{Deserialize, Serialize};

use crate::fault_injector::ResourceObservation;

/// A resource has recovered once it has been healthy for this long: a node's report may be slightly stale.
const STEADY_MS: u64 = 1_000;

/// The observed effect of one FIS action's fault on one resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ObservedEffect {
    pub(crate) has_passed: bool,
    pub(crate) has_failed_over: bool,
    /// How long the resource accepted no writes; none if that cannot be observed.
    pub(crate) without_writes_ms: Option<u64>,
    /// The time from the end of the fault until all of the resource's replicas were healthy again.
    pub(crate) recovery_ms: Option<u64>,
    pub(crate) text: String,
}

/// The observations of one resource during an FIS action, accumulated over its polls. Times are milliseconds from the start of the
/// fault.
#[derive(Debug)]
pub(crate) struct AccumulatedObservations {
    before: ResourceObservation,
    last: ResourceObservation,
    last_ms: u64,
    without_writes_ms: u64,
    /// The total time during which polls of the resource failed, so that its state is unknown.
    blind_ms: u64,
    waiting_writes_max: u64,
    fault_ended_ms: Option<u64>,
    healthy_since_ms: Option<u64>,
}

impl AccumulatedObservations {
    pub(crate) fn new(before: ResourceObservation) -> AccumulatedObservations {
        AccumulatedObservations {
            last: before.clone(),
            before,
            last_ms: 0,
            without_writes_ms: 0,
            blind_ms: 0,
            waiting_writes_max: 0,
            fault_ended_ms: None,
            healthy_since_ms: None,
        }
    }

    /// Records a poll's result, which is none if it failed. A result covers the time since the previous poll.
    pub(crate) fn record_poll(&mut self, now_ms: u64, sight: Option<ResourceObservation>) {
        let passed_ms = now_ms.saturating_sub(self.last_ms);
        self.last_ms = now_ms;
        let Some(sight) = sight else {
            self.blind_ms += passed_ms;
            self.healthy_since_ms = None;
            return;
        };
        if sight.takes_writes == Some(false) {
            self.without_writes_ms += passed_ms;
        }
        let waiting = sight.waiting_writes.unwrap_or(0);
        self.waiting_writes_max = self.waiting_writes_max.max(waiting);
        let is_complete = self.fault_ended_ms.is_some()
            && sight.is_settled
            && sight.takes_writes != Some(false)
            && sight.copies_ready >= self.before.copies_ready.min(sight.copies);
        self.healthy_since_ms = is_complete.then(|| self.healthy_since_ms.unwrap_or(now_ms));
        self.last = sight;
    }

    pub(crate) fn end_fault(&mut self, now_ms: u64) {
        self.fault_ended_ms = Some(now_ms);
    }

    pub(crate) fn lacks_writer(&self) -> bool {
        self.last.takes_writes == Some(false)
    }

    pub(crate) fn is_back(&self) -> bool {
        let since = self.healthy_since_ms;
        since.is_some_and(|since| self.last_ms - since >= STEADY_MS)
    }

    /// The observed effect of the fault on the resource `id`. With `must_fail_over`, it counts as a failure if the writer did not
    /// change.
    pub(crate) fn finding(&self, id: &str, must_fail_over: bool) -> ObservedEffect {
        let from = &self.before.writer;
        let to = &self.last.writer;
        let has_failed_over = from != to && !to.is_empty();
        let mut said = vec![match (has_failed_over, must_fail_over) {
            (true, _) => format!("{id} failed over from {from} to {to}."),
            (false, true) => format!("{id} did not fail over."),
            (false, false) if to.is_empty() => format!("{id} was hit."),
            (false, false) => format!("{id} kept its writer in {to}."),
        }];
        let without_writes_ms = self.before.takes_writes.map(|_| self.without_writes_ms);
        said.extend(without_writes_ms.map(|ms| match ms {
            0 => String::from("No look found it unable to take writes."),
            ms => format!("It took no writes for {}.", seconds(ms)),
        }));
        if self.before.waiting_writes.is_some() {
            let most = self.waiting_writes_max;
            said.push(format!("Up to {most} writes waited for another region."));
        }
        let ended_ms = self.fault_ended_ms.unwrap_or(self.last_ms);
        let back_ms = self.healthy_since_ms.filter(|_| self.is_back());
        let recovery_ms = back_ms.map(|at| at.saturating_sub(ended_ms));
        let ready = self.last.copies_ready;
        let copies = self.last.copies;
        said.push(match recovery_ms {
            Some(ms) => format!(
                "It had {ready} of {copies} copies ready {} after the fault.",
                seconds(ms)
            ),
            None => format!(
                "It had not recovered {} after the fault, with {ready} of {copies} copies ready.",
                seconds(self.last_ms.saturating_sub(ended_ms))
            ),
        });
        if self.blind_ms > 0 {
            let blind = seconds(self.blind_ms);
            said.push(format!("It could not be seen for {blind}."));
        }
        ObservedEffect {
            has_passed: recovery_ms.is_some() && (has_failed_over || !must_fail_over),
            has_failed_over,
            without_writes_ms,
            recovery_ms,
            text: said.join(" "),
        }
    }
}

/// The summary sentence for an FIS experiment, from its faults' observed effects.
pub(crate) fn verdict(findings: &[&ObservedEffect]) -> String {
    if findings.is_empty() {
        return String::from("Verdict: none. No fault was observed.");
    }
    let has_passed = findings.iter().all(|finding| finding.has_passed);
    let word = if has_passed { "passed" } else { "failed" };
    let texts: Vec<&str> = findings.iter().map(|f| f.text.as_str()).collect();
    format!(
        "Verdict: {word}. {} Lost writes were not counted.",
        texts.join(" ")
    )
}

/// Formats milliseconds as seconds, rounding up so that a short outage is not shown as zero.
fn seconds(ms: u64) -> String {
    let tenths = ms.div_ceil(100);
    format!("{}.{} s", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sight(writer: &str, takes_writes: bool, copies_ready: usize) -> Option<ResourceObservation> {
        Some(ResourceObservation {
            writer: writer.to_owned(),
            takes_writes: Some(takes_writes),
            is_settled: true,
            copies: 2,
            copies_ready,
            waiting_writes: None,
        })
    }

    fn watched(polls: Vec<(u64, Option<ResourceObservation>)>) -> AccumulatedObservations {
        let mut watch = AccumulatedObservations::new(sight("a", true, 2).unwrap());
        watch.end_fault(0);
        for (ms, sight) in polls {
            watch.record_poll(ms, sight);
        }
        watch
    }

    #[test]
    fn a_failover_is_reported_with_its_times() {
        let watch = watched(vec![
            (100, sight("a", true, 2)),
            (1_300, sight("b", false, 0)),
            (1_400, sight("b", true, 1)),
            (3_000, sight("b", true, 2)),
            (4_000, sight("b", true, 2)),
        ]);
        assert_eq!(
            verdict(&[&watch.finding("db", true)]),
            "Verdict: passed. db failed over from a to b. It took no writes for 1.2 s. \
             It had 2 of 2 copies ready 3.0 s after the fault. Lost writes were not counted."
        );
    }

    #[test]
    fn a_copy_that_stays_away_fails() {
        let finding = watched(vec![(9_000, sight("b", true, 1))]).finding("db", true);
        assert!(!finding.has_passed);
        assert!(verdict(&[&finding]).starts_with("Verdict: failed."));
    }

    #[test]
    fn a_writer_that_stays_fails_only_an_ordered_failover() {
        let whole = || sight("a", true, 2);
        let watch = watched(vec![(100, whole()), (1_100, whole())]);
        assert!(!watch.finding("db", true).has_passed);
        assert!(watch.finding("db", false).has_passed);
    }

    #[test]
    fn a_failed_poll_proves_nothing() {
        let watch = watched(vec![(100, sight("a", true, 2)), (2_100, None)]);
        let finding = watch.finding("db", false);
        assert!(!finding.has_passed);
        assert!(finding.text.ends_with("It could not be seen for 2.0 s."));
    }
}
