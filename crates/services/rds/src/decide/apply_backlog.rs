//! Tracks whether a MySQL or MariaDB standby could take over at once.
//!
//! The standby acknowledges binlog when it receives it, but can serve only after applying it. A statement that was quick on the
//! primary can take the standby many minutes.

use std::time::{Duration, Instant};

use crate::model::TakeoverReadiness;

/// A standby cannot take over within seconds if its apply lag exceeds this, and it has been behind for at least this long.
const SLOW: Duration = Duration::from_secs(10);

/// An agent's tracking of its standby's apply backlog.
#[derive(Debug, Default)]
pub struct ApplyBacklogTracker {
    behind_since: Option<Instant>,
    ordered_since: Option<Instant>,
}

impl ApplyBacklogTracker {
    /// Records the standby's apply lag in whole seconds (`behind_s`; none when all is applied), and returns how soon it could take
    /// over. `is_ordered` says whether a planned failover is requested.
    pub fn poll(
        &mut self,
        behind_s: Option<u64>,
        is_ordered: bool,
        now: Instant,
    ) -> TakeoverReadiness {
        self.behind_since = behind_s.map(|_| self.behind_since.unwrap_or(now));
        self.ordered_since = is_ordered.then(|| self.ordered_since.unwrap_or(now));
        // Add a second, because the server reports lag in whole seconds.
        let behind = behind_s.map(|seconds| Duration::from_secs(seconds.saturating_add(1)));
        let has_all_before =
            |ordered| behind.is_none_or(|behind| behind < now.duration_since(ordered));
        let has_lasted = self
            .behind_since
            .is_some_and(|since| now.duration_since(since) >= SLOW);
        TakeoverReadiness {
            waits: !self.ordered_since.is_some_and(has_all_before),
            is_slow: has_lasted && behind > Some(SLOW),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a sequence of polls. Each row has the poll's second, the standby's lag, and whether a failover is requested. Then
    /// come the expected `waits` and `is_slow`.
    fn play(rows: &[(u64, Option<u64>, bool, bool, bool)]) {
        let start = Instant::now();
        let mut backlog = ApplyBacklogTracker::default();
        for &(second, behind_s, is_ordered, waits, is_slow) in rows {
            let seen = backlog.poll(behind_s, is_ordered, start + Duration::from_secs(second));
            assert_eq!(
                seen,
                TakeoverReadiness { waits, is_slow },
                "second {second}"
            );
        }
    }

    #[test]
    fn a_planned_failover_waits_for_a_statement_that_is_applied_slowly() {
        play(&[
            (0, None, false, true, false),
            (1, Some(0), true, true, false),
            (20, Some(19), true, true, true),
            (90, None, true, false, false),
        ]);
    }

    #[test]
    fn a_standby_under_steady_load_takes_over_once_it_has_what_came_before_the_order() {
        play(&[
            (0, Some(1), true, true, false),
            (2, Some(1), true, true, false),
            (3, Some(1), true, false, false),
            (30, Some(1), false, true, false),
        ]);
    }

    #[test]
    fn a_long_transaction_that_is_applied_quickly_is_no_backlog() {
        play(&[
            (0, Some(600), false, true, false),
            (1, None, false, true, false),
        ]);
    }
}
