//! Chooses the node that copies a volume's pages for a snapshot or a restore.
//!
//! Invariants
//! - One node at a time runs a copy, and each attempt has a unique number. A superseded attempt has no effect.
//! - Attempts and waiting have bounds: each copy ends, in success or with a reason.

use std::collections::BTreeSet;

use quorate_base::{NodeId, UnixMillis};
use quorate_rds::clusters::model::{Cluster, ClusterStatus, VolumeCopyAttempt};

/// Maximum attempts at one snapshot or restore.
pub const ATTEMPTS_MAX: u32 = 5;
/// The backoff after a failed snapshot or restore attempt. It is multiplied by the number of attempts made.
pub const RETRY_AFTER_MS: u64 = 1_000;
/// How long a snapshot or restore may wait for its preconditions.
pub const READY_WAIT_MS: u64 = 600_000;

/// The observed state of a snapshot or restore, which copies a volume's pages.
#[derive(Debug, Clone)]
pub struct SnapshotOrRestoreInputs<'a> {
    /// The current or last attempt to copy the volume.
    pub attempt: Option<&'a VolumeCopyAttempt>,
    /// When the snapshot or restore was requested.
    pub asked_at: UnixMillis,
    /// The nodes that could run the snapshot or restore, the best first, whether or not they are alive.
    pub nodes: &'a [NodeId],
    /// The nodes that renew their sessions.
    pub alive: &'a BTreeSet<NodeId>,
    /// The precondition that the snapshot or restore still waits for, if any.
    pub waits_for: Option<&'static str>,
    /// The current time.
    pub now: UnixMillis,
}

/// The controller's next step for a snapshot or restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeCopyAttemptDecision {
    /// An attempt at the snapshot or restore is running, or it must wait before the next attempt.
    Wait,
    /// The current attempt at the snapshot or restore has ended, for this reason.
    Over(String),
    /// Start a new attempt at the snapshot or restore on a node.
    Begin {
        /// The node that runs the new attempt at the snapshot or restore.
        node: NodeId,
        /// The sequence number of the attempt at the snapshot or restore.
        number: u32,
    },
    /// The snapshot or restore has failed permanently, for this reason.
    Fail(String),
}

/// Decides the next step of a snapshot or restore: wait, start or end an attempt, or fail.
#[must_use]
pub fn decide_transfer(facts: &SnapshotOrRestoreInputs<'_>) -> VolumeCopyAttemptDecision {
    if let Some(attempt) = facts.attempt.filter(|attempt| attempt.is_open()) {
        if facts.alive.contains(&attempt.node) {
            return VolumeCopyAttemptDecision::Wait;
        }
        return VolumeCopyAttemptDecision::Over(format!("node {} does not answer", attempt.node));
    }
    let attempts = facts.attempt.map_or(0, |attempt| attempt.number);
    let failure = facts.attempt.and_then(|attempt| attempt.failure.clone());
    if attempts >= ATTEMPTS_MAX {
        return VolumeCopyAttemptDecision::Fail(failure.unwrap_or_default());
    }
    let since = facts.attempt.map_or(facts.asked_at, |a| a.since);
    let waited_ms = facts.now.millis_since(since);
    if waited_ms < RETRY_AFTER_MS * u64::from(attempts) {
        return VolumeCopyAttemptDecision::Wait;
    }
    let alive = facts.nodes.iter().filter(|n| facts.alive.contains(*n));
    let alive: Vec<&NodeId> = alive.collect();
    // Rotate through the nodes: the cause of a failure may be local to one.
    let turn = (attempts as usize).checked_rem(alive.len());
    match (facts.waits_for, turn) {
        (None, Some(turn)) => VolumeCopyAttemptDecision::Begin {
            node: alive[turn].clone(),
            number: attempts + 1,
        },
        _ if waited_ms <= READY_WAIT_MS => VolumeCopyAttemptDecision::Wait,
        (Some(why), _) => VolumeCopyAttemptDecision::Fail(why.to_owned()),
        (None, None) => VolumeCopyAttemptDecision::Fail(String::from("no suitable node answers")),
    }
}

/// How a snapshot or restore can read a cluster's volume with all acknowledged writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeCopyAccessMode {
    /// The snapshot or restore reads the volume while its writer runs. The writer tells the segments up to which LSN the log is
    /// complete.
    BesideWriter,
    /// There is no writer, so the snapshot or restore first opens the volume at an epoch of its own.
    AtOwnEpoch,
    /// A snapshot or restore cannot read the volume yet.
    NotYet,
}

/// Decides how a cluster's volume can be read.
#[must_use]
pub fn decide_reading(cluster: &Cluster) -> VolumeCopyAccessMode {
    if cluster.is_serving() && cluster.failover.is_none() {
        VolumeCopyAccessMode::BesideWriter
    } else if cluster.members.is_empty()
        || cluster.status == ClusterStatus::Stopped
        || cluster.asleep_since().is_some()
    {
        VolumeCopyAccessMode::AtOwnEpoch
    } else {
        VolumeCopyAccessMode::NotYet
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use quorate_rds::clusters::fixture::{NOW, cluster, node};

    fn attempt(number: u32, letter: char, failure: Option<&str>) -> VolumeCopyAttempt {
        VolumeCopyAttempt {
            number,
            node: node(letter),
            since: NOW,
            reading_epoch: None,
            filling_epoch: None,
            run: None,
            failure: failure.map(str::to_owned),
            percent: 0,
        }
    }

    fn decide(
        attempt: Option<&VolumeCopyAttempt>,
        alive: &str,
        later_ms: u64,
    ) -> VolumeCopyAttemptDecision {
        decide_waiting(attempt, alive, later_ms, None)
    }

    fn decide_waiting(
        attempt: Option<&VolumeCopyAttempt>,
        alive: &str,
        later_ms: u64,
        waits_for: Option<&'static str>,
    ) -> VolumeCopyAttemptDecision {
        decide_transfer(&SnapshotOrRestoreInputs {
            attempt,
            asked_at: NOW,
            nodes: &[node('c'), node('a'), node('b')],
            alive: &alive.chars().map(node).collect(),
            waits_for,
            now: UnixMillis(NOW.0 + later_ms),
        })
    }

    fn begin(number: u32, letter: char) -> VolumeCopyAttemptDecision {
        let node = node(letter);
        VolumeCopyAttemptDecision::Begin { node, number }
    }

    #[test]
    fn the_best_node_that_answers_begins() {
        assert_eq!(decide(None, "abc", 0), begin(1, 'c'));
        assert_eq!(decide(None, "ab", 0), begin(1, 'a'));
        assert_eq!(decide(None, "", 0), VolumeCopyAttemptDecision::Wait);
    }

    #[test]
    fn a_node_that_is_at_it_is_left_alone_while_it_answers() {
        let open = attempt(1, 'c', None);
        assert_eq!(
            decide(Some(&open), "abc", 9_999_999),
            VolumeCopyAttemptDecision::Wait
        );
        let lost = decide(Some(&open), "ab", 0);
        assert!(
            matches!(lost, VolumeCopyAttemptDecision::Over(_)),
            "{lost:?}"
        );
    }

    #[test]
    fn another_node_goes_on_after_a_pause() {
        let failed = attempt(1, 'c', Some("no room"));
        assert_eq!(
            decide(Some(&failed), "abc", 999),
            VolumeCopyAttemptDecision::Wait
        );
        assert_eq!(decide(Some(&failed), "abc", 1_000), begin(2, 'a'));
        assert_eq!(decide(Some(&failed), "c", 1_000), begin(2, 'c'));
    }

    #[test]
    fn attempts_and_waiting_end_with_a_reason() {
        let last = attempt(ATTEMPTS_MAX, 'c', Some("no room"));
        let fail = |why: &str| VolumeCopyAttemptDecision::Fail(why.to_owned());
        assert_eq!(decide(Some(&last), "abc", 60_000), fail("no room"));
        let waiting = |ms| decide_waiting(None, "abc", ms, Some("no writer"));
        assert_eq!(waiting(READY_WAIT_MS), VolumeCopyAttemptDecision::Wait);
        assert_eq!(waiting(READY_WAIT_MS + 1), fail("no writer"));
    }

    #[test]
    fn another_run_of_an_agent_does_not_go_on() {
        let open = attempt(1, 'c', None);
        let taken = open.claimed_by(7, NOW);
        assert_eq!((taken.run, taken.is_open()), (Some(7), true));
        assert_eq!(taken.claimed_by(7, NOW), taken);
        assert!(!taken.claimed_by(8, NOW).is_open());
    }

    #[test]
    fn a_volume_is_read_beside_its_writer_or_by_whoever_opens_it() {
        let mut cluster = cluster(1);
        assert_eq!(decide_reading(&cluster), VolumeCopyAccessMode::BesideWriter);
        cluster.serving = Some(Epoch(2));
        assert_eq!(decide_reading(&cluster), VolumeCopyAccessMode::NotYet);
        cluster.status = ClusterStatus::Stopped;
        assert_eq!(decide_reading(&cluster), VolumeCopyAccessMode::AtOwnEpoch);
        cluster.status = ClusterStatus::Available;
        cluster.members.clear();
        assert_eq!(decide_reading(&cluster), VolumeCopyAccessMode::AtOwnEpoch);
    }
}
