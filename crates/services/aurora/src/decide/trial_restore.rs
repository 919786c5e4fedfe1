//! When a cluster's backup gets a trial restore, and what follows from the result.
//!
//! Invariants
//! - A result counts only while its trial is the running one. So objects deleted after a trial was abandoned raise no alarm.
//! - Only evidence against the archive fails a trial. Any other obstacle abandons it, and it is repeated.
//! - A failed trial restore ends the chain of log that it read. A new base snapshot alone would not do: a restore reads each
//!   folder of log from its first file, so it would meet a damaged file again.

use std::collections::BTreeSet;

use quorate_backup::{BaseBackup, end_chain};
use quorate_base::{NodeId, UnixMillis};
use quorate_rds::clusters::model::{
    ClusterContinuousBackup, ClusterTrialRestore, PassedClusterTrialRestore, VolumeCopyAttempt,
    VolumeLogFileSeries,
};
use quorate_rds::model::EventCategory;
use quorate_volume::protocol::{Lsn, PageId};

/// A trial restore that runs for longer is abandoned.
pub const TRIAL_MAX_MS: u64 = 24 * 3_600_000;
/// Time from the start of a trial restore that did not pass to the start of the next one.
pub const REPEAT_AFTER_MS: u64 = 600_000;
/// After this many consecutive trial restores without a pass, abandoned ones raise an alarm too, and the normal interval applies
/// again.
pub const MISSES_MAX: u32 = 4;

/// The inputs for scheduling a cluster's trial restores.
#[derive(Debug, Clone)]
pub struct TrialRestoreScheduleInputs<'a> {
    /// The cluster's backup.
    pub backup: &'a ClusterContinuousBackup,
    /// The backup's base snapshots.
    pub bases: &'a [BaseBackup<Lsn>],
    /// When the cluster was created.
    pub created_at: UnixMillis,
    /// The interval between trial restores of a cluster's backup; 0 disables them.
    pub every_ms: u64,
    /// Whether the cluster's log is archived. It is not once the cluster is being deleted.
    pub is_backed_up: bool,
    /// Whether the cluster is available and its writer serves.
    pub is_readable: bool,
    /// The nodes that could run a trial restore, alive or not.
    pub nodes: &'a [NodeId],
    /// The writer's node, which runs a trial restore only if no other node can.
    pub writer: Option<&'a NodeId>,
    /// The nodes that renew their sessions.
    pub alive: &'a BTreeSet<NodeId>,
    /// The current time.
    pub now: UnixMillis,
}

/// The scheduler's decision about a cluster's trial restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialRestoreDecision {
    /// A trial restore is running, or none is due.
    Wait,
    /// The running trial restore is not needed any more, and ends without a result.
    Cancel,
    /// The running trial restore is abandoned for this reason.
    Abandon(String),
    /// Start a trial restore of the cluster's backup.
    Begin {
        /// The node that runs the trial restore.
        node: NodeId,
        /// The identifier of the base snapshot to restore.
        base: String,
    },
}

/// Decides whether to begin, cancel or abandon a trial restore.
#[must_use]
pub fn decide_trial(facts: &TrialRestoreScheduleInputs<'_>) -> TrialRestoreDecision {
    let trials = &facts.backup.trials;
    let is_wanted = facts.is_backed_up && facts.every_ms > 0;
    if let Some(ClusterTrialRestore { node, began, .. }) = &trials.running {
        return if !is_wanted {
            TrialRestoreDecision::Cancel
        } else if !facts.alive.contains(node) {
            TrialRestoreDecision::Abandon(format!("node {node} does not answer"))
        } else if facts.now.millis_since(*began) > TRIAL_MAX_MS {
            TrialRestoreDecision::Abandon(format!("node {node} did not finish it in a day"))
        } else {
            TrialRestoreDecision::Wait
        };
    }
    let pause_ms = match trials.misses {
        1..MISSES_MAX => facts.every_ms.min(REPEAT_AFTER_MS),
        _ => facts.every_ms,
    };
    let last = trials.began.unwrap_or(facts.created_at);
    if !is_wanted || !facts.is_readable || facts.now.millis_since(last) < pause_ms {
        return TrialRestoreDecision::Wait;
    }
    match choose_node(facts).zip(choose_base(facts)) {
        Some((node, base)) => TrialRestoreDecision::Begin { node, base },
        None => TrialRestoreDecision::Wait,
    }
}

/// Chooses a trial restore's node, avoiding the writer's. Rotates after each trial that did not pass, as the cause may be local to
/// a node.
fn choose_node(facts: &TrialRestoreScheduleInputs<'_>) -> Option<NodeId> {
    let alive = facts.nodes.iter().filter(|n| facts.alive.contains(*n));
    let (writer, others): (Vec<_>, Vec<_>) = alive.partition(|n| Some(*n) == facts.writer);
    let able = if others.is_empty() { writer } else { others };
    let turn = (facts.backup.trials.misses as usize).checked_rem(able.len())?;
    Some(able[turn].clone())
}

/// The base snapshot that a restore to the current time would use.
fn choose_base(facts: &TrialRestoreScheduleInputs<'_>) -> Option<String> {
    let chain = facts.backup.open_chain()?;
    let usable =
        |base: &&BaseBackup<Lsn>| base.place >= chain.after() && is_trusted(facts.backup, base);
    let bases = facts.bases.iter().filter(usable);
    let newest = bases.max_by_key(|base| (base.at, base.place))?;
    Some(newest.id.clone())
}

/// Whether a base snapshot is newer than the one whose trial restore failed last. It compares times, since an idle volume's
/// snapshots have the same LSN.
#[must_use]
pub fn is_trusted(backup: &ClusterContinuousBackup, base: &BaseBackup<Lsn>) -> bool {
    Some(base.at) > backup.trials.failed_base_at
}

/// Whether the archive has the log that a trial restore needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialLogAvailability {
    /// The archive has all log that the trial restore needs, in these sequences of files.
    Archived(Vec<VolumeLogFileSeries>),
    /// The log archiver has not reached the needed LSN yet.
    NotYet,
    /// The archive will never have that log: the base snapshot's contiguous range of archived log ended before the needed LSN.
    Never,
}

/// Finds the archived log that a trial restore needs, from its base snapshot's LSN up to the LSN `to`.
#[must_use]
pub fn decide_log(backup: &ClusterContinuousBackup, base: Lsn, to: Lsn) -> TrialLogAvailability {
    match backup.chains.iter().rfind(|chain| chain.after() <= base) {
        Some(chain) if chain.end() >= to => {
            let needed = chain.runs.iter().filter(|run| run.end > base);
            TrialLogAvailability::Archived(needed.cloned().collect())
        }
        Some(chain) if chain.ended.is_none() => TrialLogAvailability::NotYet,
        _ => TrialLogAvailability::Never,
    }
}

/// The pages that a trial restore found equal to the live volume's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TrialRestorePageCoverage {
    /// The LSN at which the restored pages were compared with the volume's.
    pub lsn: Lsn,
    /// The number of compared pages, excluding all-zero pages.
    pub pages: u64,
    /// The compared percentage of the volume; none if all of it was compared.
    pub percent: Option<u64>,
    /// The first page of the next trial restore's range.
    pub next_page: PageId,
}

/// The result of a trial restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialRestoreOutcome {
    /// The restored pages equal the live volume's.
    Passed(TrialRestorePageCoverage),
    /// The trial restore failed: an archive object is missing or damaged, or the restored pages differ from the live volume's.
    Failed(String),
    /// The trial restore could not finish, which says nothing about the backup.
    Abandoned(String),
}

/// The backup's record after a trial restore, and the event that reports the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrialRestoreResultAndEvent {
    /// The backup's record, updated with the trial restore's result.
    pub backup: ClusterContinuousBackup,
    /// The message of the event that reports the trial restore's result.
    pub message: String,
    /// The event's category.
    pub category: EventCategory,
}

/// Applies a trial restore's outcome to the backup's record. None if that trial is no longer the running one.
#[must_use]
pub fn apply_outcome(
    backup: &ClusterContinuousBackup,
    trial: &ClusterTrialRestore,
    outcome: &TrialRestoreOutcome,
    now: UnixMillis,
) -> Option<TrialRestoreResultAndEvent> {
    let mut backup = backup.clone();
    let trials = &mut backup.trials;
    trials.running.take_if(|running| running == trial)?;
    trials.misses = trials.misses.saturating_add(1);
    let (message, category) = match outcome {
        TrialRestoreOutcome::Passed(compared) => {
            let took_ms = now.millis_since(trial.began);
            trials.passed = Some(PassedClusterTrialRestore { at: now, took_ms });
            (trials.misses, trials.failure) = (0, None);
            trials.next_page = compared.next_page;
            let message = pass_message(trial, compared, took_ms);
            (message, EventCategory::Backup)
        }
        TrialRestoreOutcome::Failed(why) => {
            trials.failure = Some(why.clone());
            trials.failed_base_at = trial.image.complete_at;
            restart_chain(&mut backup, trial, why, now);
            let message = format!(
                "The newest backup (snapshot {} and the log after it) could not be restored for a test: {why}. A new \
                 snapshot is taken",
                trial.base
            );
            (message, EventCategory::Failure)
        }
        TrialRestoreOutcome::Abandoned(why) if trials.misses >= MISSES_MAX => {
            let why = format!(
                "{} trial restores in a row did not pass, and the last one was abandoned: {why}",
                trials.misses
            );
            let message = format!("The newest backup is untested: {why}");
            trials.failure = Some(why);
            (message, EventCategory::Failure)
        }
        TrialRestoreOutcome::Abandoned(why) => (
            format!("A trial restore was abandoned and will be repeated: {why}"),
            EventCategory::Notification,
        ),
    };
    Some(TrialRestoreResultAndEvent {
        backup,
        message,
        category,
    })
}

fn pass_message(
    trial: &ClusterTrialRestore,
    compared: &TrialRestorePageCoverage,
    took_ms: u64,
) -> String {
    let pages = match compared.percent {
        None => format!("all {} pages", compared.pages),
        Some(0) => format!("{} pages, less than 1% of the volume,", compared.pages),
        Some(percent) => format!("{} pages, about {percent}% of the volume,", compared.pages),
    };
    format!(
        "The newest backup (snapshot {} and the log up to LSN {}) was restored for a test in {} s: {pages} equal the \
         cluster's",
        trial.base,
        compared.lsn,
        took_ms.div_ceil(1_000)
    )
}

/// Ends the chain of archived log that a failed trial restore read, unless it has already ended. The archiver restarts and begins a
/// new chain at once, without the backoff that follows its own failures.
fn restart_chain(
    backup: &mut ClusterContinuousBackup,
    trial: &ClusterTrialRestore,
    why: &str,
    now: UnixMillis,
) {
    let open = backup.open_chain();
    let was_read = open.is_some_and(|chain| Some(chain.after()) <= trial.image.lsn);
    let why = format!("a trial restore failed: {why}");
    if !was_read || !end_chain(&mut backup.chains, &why) {
        return;
    }
    if let Some(archiver) = backup.archiver.as_mut().filter(|a| a.is_open()) {
        *archiver = VolumeCopyAttempt {
            number: archiver.number.saturating_add(1),
            since: now,
            run: None,
            ..archiver.clone()
        };
    }
}

#[cfg(test)]
mod tests;
