//! The result of a DynamoDB drill.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use quorate_oracle::WriteId;
use quorate_oracle::durability::{
    DurabilityVerdict, WriteAttempt, WriteHistory, WriteOutcome, check_ledger,
};
use quorate_oracle::linearizability::{
    LinearizabilityVerdict, RegisterOperation, RegisterRequest, RegisterResponse,
    check_linearizability,
};
use quorate_oracle::write_outages::longest_gap;
use serde::{Deserialize, Serialize};

use crate::dynamodb::DynamoDbDrillConfig;
use crate::dynamodb::clients::{DynamoDbHistory, EventualReadRecord};
use crate::fault::DrillFaultKind;
use crate::verdict::{EXIT_BROKEN, EXIT_KEPT, seconds};

/// The times of a drill's phases, counted from when the workload began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DynamoDbPhaseStartTimes {
    pub(crate) begun_us: u64,
    pub(crate) injected_us: u64,
    pub(crate) end_us: u64,
}

/// The result of a DynamoDB drill. Times are milliseconds since the clients started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DynamoDbVerdict {
    /// The injected fault; none if the drill ran its load without one.
    pub fault: Option<DrillFaultKind>,
    /// How many clients there were.
    pub clients: u32,
    /// The random seed for the clients' operations.
    pub seed: u64,
    /// Whether all consistency and durability guarantees held.
    pub kept: bool,
    /// Acknowledged writes: both updates of the shared keys, and appended items.
    pub acknowledged: u64,
    /// Appended items that were acknowledged but are missing.
    pub lost: u64,
    /// Appended items that are present more than once.
    pub repeated: u64,
    /// The number of the drill's writes whose outcome is unknown.
    pub unknown: u64,
    /// The number of the drill's writes and strongly consistent reads that definitely failed.
    pub failed: u64,
    /// Whether each key's history is linearizable.
    pub linearizable: bool,
    /// The longest time without an acknowledged write, from the fault to the end.
    pub longest_without_write_ms: u64,
    /// The longest time without an answered strong read, from the fault to the end.
    pub longest_without_strong_read_ms: u64,
    /// The longest time without an answered eventual read, from the fault to the end.
    pub longest_without_eventual_read_ms: u64,
    /// The time from the injected fault to the first acknowledgement of a write that began after it.
    pub fault_to_first_ack_ms: Option<u64>,
    /// The number of eventually consistent reads.
    pub eventual_reads: u64,
    /// The number of eventually consistent reads that failed.
    pub eventual_errors: u64,
    /// The number of stale reads: eventually consistent reads of a value that an earlier acknowledged write had certainly replaced.
    pub eventual_stale: u64,
    /// The number of occurrences of each error.
    pub errors: BTreeMap<String, u64>,
    /// The drill's events, in order.
    pub timeline: Vec<(u64, String)>,
    /// The detailed result of the linearizability check.
    pub order: LinearizabilityVerdict,
    /// The detailed result of the check for lost and duplicated writes.
    pub ledger: DurabilityVerdict,
}

impl DynamoDbVerdict {
    pub(crate) fn new(
        drill: &DynamoDbDrillConfig,
        history: &DynamoDbHistory,
        rows: &[WriteId],
        fault_times: DynamoDbPhaseStartTimes,
        timeline: Vec<(u64, String)>,
    ) -> DynamoDbVerdict {
        let order = check_linearizability(&history.operations);
        let ledger = check_ledger(&history.ledger, rows);
        let writes = writes(history);
        let gap = |history: &WriteHistory| {
            let to = fault_times.end_us.max(fault_times.begun_us);
            longest_gap(history, fault_times.begun_us, to).length_us() / 1_000
        };
        let first = quorate_oracle::write_outages::first_acknowledged_after(
            &writes,
            fault_times.injected_us,
        );
        let ends = |outcome| {
            writes
                .attempts
                .iter()
                .filter(|a| a.outcome == outcome)
                .count() as u64
        };
        let failed_reads = of_reads(history)
            .filter(|(_, _, answered)| !answered)
            .count() as u64;
        let eventual_errors = history.eventual.iter().filter(|r| r.found.is_err()).count() as u64;
        let acknowledged = ends(WriteOutcome::Acknowledged);
        DynamoDbVerdict {
            fault: drill.fault,
            clients: drill.clients,
            seed: drill.seed,
            kept: order.is_kept()
                && ledger.is_kept()
                && acknowledged > 0
                && eventual_errors == 0
                && first.is_some(),
            acknowledged,
            lost: ledger.lost,
            repeated: ledger.repeated,
            unknown: ends(WriteOutcome::Unknown),
            failed: ends(WriteOutcome::Failed) + failed_reads,
            linearizable: order.is_kept(),
            longest_without_write_ms: gap(&writes),
            longest_without_strong_read_ms: gap(&as_history(of_reads(history))),
            longest_without_eventual_read_ms: gap(&as_history(
                history
                    .eventual
                    .iter()
                    .map(|r| (r.start_us, r.end_us, r.found.is_ok())),
            )),
            fault_to_first_ack_ms: first.map(|at| at.saturating_sub(fault_times.begun_us) / 1_000),
            eventual_reads: history.eventual.len() as u64,
            eventual_errors,
            eventual_stale: stale(&history.operations, &history.eventual),
            errors: history.errors.clone(),
            timeline,
            order,
            ledger,
        }
    }

    /// The exit status of a program that ran this drill.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        if self.kept { EXIT_KEPT } else { EXIT_BROKEN }
    }
}

/// Converts the drill's writes, both updates of shared keys and appended items, into a history of write attempts.
fn writes(history: &DynamoDbHistory) -> WriteHistory {
    let on_keys = history.operations.iter().filter_map(|operation| {
        let outcome = match (operation.action, operation.answer) {
            (RegisterRequest::Read, _) | (_, RegisterResponse::Found(_)) => return None,
            (_, RegisterResponse::Done) => WriteOutcome::Acknowledged,
            (_, RegisterResponse::Failed) => WriteOutcome::Failed,
            (_, RegisterResponse::Unknown) => WriteOutcome::Unknown,
        };
        Some(WriteAttempt {
            id: WriteId::default(),
            start_us: operation.start_us,
            end_us: operation.end_us,
            outcome,
        })
    });
    WriteHistory {
        attempts: on_keys
            .chain(history.ledger.attempts.iter().copied())
            .collect(),
    }
}

/// Lists the drill's strongly consistent reads, each as its start time, its end time, and whether it was answered.
fn of_reads(history: &DynamoDbHistory) -> impl Iterator<Item = (u64, u64, bool)> {
    let reads = history
        .operations
        .iter()
        .filter(|o| o.action == RegisterRequest::Read);
    reads.map(|o| {
        (
            o.start_us,
            o.end_us,
            matches!(o.answer, RegisterResponse::Found(_)),
        )
    })
}

fn as_history(reads: impl Iterator<Item = (u64, u64, bool)>) -> WriteHistory {
    let attempt = |(start_us, end_us, answered)| WriteAttempt {
        id: WriteId::default(),
        start_us,
        end_us,
        outcome: if answered {
            WriteOutcome::Acknowledged
        } else {
            WriteOutcome::Failed
        },
    };
    WriteHistory {
        attempts: reads.map(attempt).collect(),
    }
}

/// Counts stale reads: those whose value an acknowledged write had replaced before the read began.
fn stale(operations: &[RegisterOperation], reads: &[EventualReadRecord]) -> u64 {
    let mut ends: HashMap<u64, u64> = HashMap::new();
    let mut acknowledged: HashMap<&str, Vec<(u64, u64)>> = HashMap::new();
    for operation in operations {
        let value = match operation.action {
            RegisterRequest::Put(value) | RegisterRequest::CompareAndSet { value, .. } => value,
            RegisterRequest::Read => continue,
        };
        if operation.answer == RegisterResponse::Done {
            ends.insert(value, operation.end_us);
            let of_key = acknowledged.entry(&operation.key).or_default();
            of_key.push((operation.start_us, operation.end_us));
        }
    }
    let is_stale = |read: &&EventualReadRecord| {
        let Ok(found) = &read.found else { return false };
        // A value from a write of unknown outcome has no known completion time, so reading it never counts as stale.
        let written = match found {
            Some(value) => ends.get(value).copied(),
            None => Some(0),
        };
        let later = acknowledged.get(read.key.as_str());
        written.is_some_and(|written| {
            let mut later = later.into_iter().flatten();
            later.any(|(start, end)| *start > written && *end < read.start_us)
        })
    };
    reads.iter().filter(is_stale).count() as u64
}

impl fmt::Display for DynamoDbVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fault = self.fault.map_or("no fault", DrillFaultKind::as_str);
        writeln!(
            f,
            "Drill: {fault}, {} clients, seed {}",
            self.clients, self.seed
        )?;
        writeln!(f)?;
        let yes = |yes: bool| if yes { "yes" } else { "NO" };
        let rows = [
            ("acknowledged writes", self.acknowledged.to_string()),
            ("lost", self.lost.to_string()),
            ("repeated", self.repeated.to_string()),
            ("outcome unknown", self.unknown.to_string()),
            ("failed for sure", self.failed.to_string()),
            ("linearizable", yes(self.linearizable).to_owned()),
            ("eventual reads", self.eventual_reads.to_string()),
            ("  with an error", self.eventual_errors.to_string()),
            ("  seen to be stale", self.eventual_stale.to_string()),
            (
                "longest without a write",
                seconds(self.longest_without_write_ms),
            ),
            (
                "  a strong read",
                seconds(self.longest_without_strong_read_ms),
            ),
            (
                "  an eventual read",
                seconds(self.longest_without_eventual_read_ms),
            ),
        ];
        for (name, value) in rows {
            writeln!(f, "  {name:<26} {value:>9}")?;
        }
        for (error, times) in &self.errors {
            writeln!(f, "  {times:>6} x {error}")?;
        }
        for violation in &self.order.violations {
            writeln!(f, "  not linearizable: {violation:?}")?;
        }
        for key in &self.order.undecided {
            writeln!(f, "  not decided: {key}")?;
        }
        writeln!(f)?;
        if self.kept {
            write!(
                f,
                "KEPT: every answer is consistent, and every acknowledged item is there."
            )
        } else {
            write!(f, "BROKEN.")
        }
    }
}
