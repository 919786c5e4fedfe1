//! The results table of `quorate prove`, and the text of its cells.

use serde::Serialize;

use super::scenario::ProveScenario;
use crate::verdict::{EXIT_BROKEN, EXIT_KEPT, EXIT_NOT_RUN};

/// The headings of [`ScenarioReport::cells`].
pub const COLUMNS: [&str; 8] = [
    "service and form",
    "how it replicates",
    "fault",
    "time without writes",
    "acknowledged writes lost",
    "stale reads seen",
    "lag p99",
    "verdict",
];

/// The measurements of one scenario's test clients. Times are microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ScenarioMeasurements {
    /// The longest time without an acknowledgement, from the fault on, on the database, shard or node that waited longest.
    pub without_writes_us: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Acknowledged writes that were missing at the end.
    pub lost: u64,
    /// Whether the service's guarantees allow acknowledged writes to be lost.
    pub may_lose: bool,
    /// The number of reads that checked for a write right after its acknowledgement.
    pub reads: u64,
    /// Reads that missed an acknowledged write.
    pub stale_reads: u64,
    /// Whether the service allows stale reads.
    pub may_be_stale: bool,
    /// The 99th percentile of the time from a write's acknowledgement until a reader found it.
    pub lag_p99_us: u64,
    /// The longest time until a reader found a write.
    pub lag_max_us: u64,
}

/// The outcome of one scenario of `quorate prove`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScenarioVerdict {
    /// The scenario kept all its guarantees.
    Held,
    /// The scenario violated a guarantee.
    Broken,
    /// The scenario could not be run, so nothing was measured.
    NotRun,
}

/// The result of one scenario: a row in the table that `quorate prove` prints.
#[derive(Debug, Clone, Serialize)]
pub struct ScenarioReport {
    #[serde(skip)]
    row: ProveScenario,
    name: &'static str,
    service: &'static str,
    replication: &'static str,
    fault: &'static str,
    /// The clients' measurements; none if the scenario was not run.
    pub measured: Option<ScenarioMeasurements>,
    /// The scenario's outcome.
    pub verdict: ScenarioVerdict,
    /// The guarantees that the scenario violated, or why it was not run.
    pub reasons: Vec<String>,
    /// Further measurements of the scenario, as footnotes to the results table.
    pub notes: Vec<String>,
}

impl ScenarioReport {
    /// The report for a scenario that could not be run. `why` consists of complete sentences.
    #[must_use]
    pub fn not_run(row: ProveScenario, why: String) -> ScenarioReport {
        let [service, replication, fault] = row.words();
        ScenarioReport {
            row,
            name: row.name(),
            service,
            replication,
            fault,
            measured: None,
            verdict: ScenarioVerdict::NotRun,
            reasons: vec![why],
            notes: Vec::new(),
        }
    }

    pub(super) fn of(row: ProveScenario, measured: ScenarioMeasurements) -> ScenarioReport {
        ScenarioReport {
            measured: Some(measured),
            verdict: ScenarioVerdict::Held,
            reasons: Vec::new(),
            ..ScenarioReport::not_run(row, String::new())
        }
    }

    /// The scenario that this report is for.
    #[must_use]
    pub fn row(&self) -> ProveScenario {
        self.row
    }

    /// Records a violated guarantee, described by `sentence`.
    pub fn record_violation(&mut self, sentence: String) {
        self.verdict = ScenarioVerdict::Broken;
        self.reasons.push(sentence);
    }

    /// The cells of this scenario's row in the results table, in the order of [`COLUMNS`].
    #[must_use]
    pub fn cells(&self) -> [String; 8] {
        let share =
            |some, all, is_allowed| format!("{some} of {all}{}", if is_allowed { "*" } else { "" });
        let figure = |of: &dyn Fn(&ScenarioMeasurements) -> String| {
            self.measured.as_ref().map_or_else(|| "-".to_owned(), of)
        };
        let verdict = match self.verdict {
            ScenarioVerdict::Held => "held",
            ScenarioVerdict::Broken => "BROKEN",
            ScenarioVerdict::NotRun => "not run",
        };
        [
            self.service.to_owned(),
            self.replication.to_owned(),
            self.fault.to_owned(),
            figure(&|m| span(m.without_writes_us)),
            figure(&|m| share(m.lost, m.acknowledged, m.may_lose)),
            figure(&|m| share(m.stale_reads, m.reads, m.may_be_stale)),
            figure(&|m| span(m.lag_p99_us)),
            verdict.to_owned(),
        ]
    }
}

/// Formats a duration for people to read.
pub(super) fn span(us: u64) -> String {
    match us {
        0 => String::from("0"),
        1..10_000 => format!("{:.1} ms", us as f64 / 1e3),
        10_000..1_000_000 => format!("{} ms", us / 1_000),
        _ => format!("{:.1} s", us as f64 / 1e6),
    }
}

/// The complete results of `quorate prove`.
#[derive(Debug, Clone, Serialize)]
pub struct ProveResults {
    /// A sentence that names the executable, the machine and the date of this `quorate prove` run.
    pub setting: String,
    /// The overall verdict: broken if any scenario violated a guarantee, otherwise not run if any scenario was not run.
    pub verdict: ScenarioVerdict,
    /// The results of the scenarios, in display order.
    pub rows: Vec<ScenarioReport>,
}

impl ProveResults {
    /// Sorts the scenarios' results, and combines their verdicts into an overall one.
    #[must_use]
    pub fn new(setting: String, mut rows: Vec<ScenarioReport>) -> ProveResults {
        rows.sort_by_key(ScenarioReport::row);
        let verdict = [ScenarioVerdict::Broken, ScenarioVerdict::NotRun]
            .into_iter()
            .find(|verdict| rows.iter().any(|row| row.verdict == *verdict));
        ProveResults {
            setting,
            verdict: verdict.unwrap_or(ScenarioVerdict::Held),
            rows,
        }
    }

    /// The exit status of the command.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        match self.verdict {
            ScenarioVerdict::Held => EXIT_KEPT,
            ScenarioVerdict::Broken => EXIT_BROKEN,
            ScenarioVerdict::NotRun => EXIT_NOT_RUN,
        }
    }

    /// The verdict as a sentence.
    #[must_use]
    pub fn summary(&self) -> &'static str {
        match self.verdict {
            ScenarioVerdict::Held => "Every promise held.",
            ScenarioVerdict::Broken => "A promise was BROKEN.",
            ScenarioVerdict::NotRun => "The proof is incomplete: not every row could be run.",
        }
    }

    /// The footnotes below the results table of `quorate prove`.
    #[must_use]
    pub fn footnotes(&self) -> Vec<String> {
        let mut measured = self.rows.iter().filter_map(|row| row.measured);
        let star = measured
            .any(|m| m.may_lose || m.may_be_stale)
            .then(|| String::from("* The service does not promise zero here."));
        let sentences = self.rows.iter().flat_map(|row| {
            let all = row.reasons.iter().chain(&row.notes);
            all.map(|sentence| format!("{}: {sentence}", row.service))
        });
        star.into_iter().chain(sentences).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_row_outweighs_one_that_was_not_run() {
        use ScenarioVerdict::{Broken, Held, NotRun};
        for (verdicts, status) in [
            (&[Held, Held][..], 0),
            (&[Held, Broken], 1),
            (&[NotRun, Broken], 1),
            (&[Held, NotRun], 2),
        ] {
            let row = |verdict: &ScenarioVerdict| ScenarioReport {
                verdict: *verdict,
                ..ScenarioReport::not_run(ProveScenario::Aurora, String::new())
            };
            let proof = ProveResults::new(String::new(), verdicts.iter().map(row).collect());
            assert_eq!(proof.exit_status(), status, "{verdicts:?}");
        }
    }

    #[test]
    fn times_have_a_unit_that_suits_them() {
        let displayed = [0, 420, 37_900, 2_460_000].map(span);
        assert_eq!(displayed, ["0", "0.4 ms", "37 ms", "2.5 s"]);
    }
}
