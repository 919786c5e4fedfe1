//! The times at which durable LSNs (VDLs) were announced, by which PITR maps a time to an LSN.
//!
//! The times are kept in memory only: after a restart, the node's peers still have them. The newest VDL is always kept with its
//! exact time, and older ones are thinned out.

use std::collections::VecDeque;

use quorate_base::UnixMillis;

use crate::protocol::Lsn;
use crate::segment_rpc::LsnTimestamp;

/// Minimum interval between retained VDL timestamps.
const APART_MS: u64 = 250;
/// The most durable LSNs (VDLs) whose timestamps a segment retains. On a busy volume they cover about a quarter of an hour.
const TIME_MARKS_MAX: usize = 4_096;

/// The times at which one segment learned of each durable LSN (VDL), ascending.
#[derive(Debug, Default)]
pub(super) struct DurableLsnTimes(VecDeque<LsnTimestamp>);

impl DurableLsnTimes {
    /// Records that a writer has just announced this VDL.
    pub(super) fn note_vdl(&mut self, vdl: Lsn, now: UnixMillis) {
        let last = self.0.back().copied();
        if last.is_some_and(|last| vdl <= last.lsn) || vdl == Lsn(0) {
            return;
        }
        // Keep the timestamps ascending even if the clock was set back.
        let at = last.map_or(now, |last| now.max(last.at));
        let mut newest = self.0.iter().rev();
        let apart = match (newest.next(), newest.next()) {
            (Some(last), Some(before)) => last.at.millis_since(before.at),
            _ => APART_MS,
        };
        if apart < APART_MS {
            self.0.pop_back();
        }
        self.0.push_back(LsnTimestamp { lsn: vdl, at });
        if self.0.len() > TIME_MARKS_MAX {
            self.0.pop_front();
        }
    }

    /// The recorded durable LSNs (VDLs) above `lsn`, with their timestamps.
    pub(super) fn above(&self, lsn: Lsn) -> Vec<LsnTimestamp> {
        let from = self.0.partition_point(|time_mark| time_mark.lsn <= lsn);
        self.0.range(from..).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marks_after(reported: &[(u64, u64)]) -> Vec<(u64, u64)> {
        let mut times = DurableLsnTimes::default();
        for (vdl, at) in reported {
            times.note_vdl(Lsn(*vdl), UnixMillis(*at));
        }
        let time_marks = times.above(Lsn(0)).into_iter();
        time_marks
            .map(|time_mark| (time_mark.lsn.0, time_mark.at.0))
            .collect()
    }

    #[test]
    fn points_in_time_are_kept_at_a_distance_and_the_newest_one_always() {
        let found = marks_after(&[
            (1, 0),
            (2, 10),
            (3, 20),
            (4, 249),
            (5, 250),
            (6, 260),
            (7, 270),
        ]);
        assert_eq!(found, [(1, 0), (5, 250), (7, 270)]);
    }

    #[test]
    fn a_vdl_that_is_reported_again_and_a_clock_that_goes_back_change_nothing() {
        assert_eq!(marks_after(&[(4, 500), (4, 900), (3, 900)]), [(4, 500)]);
        assert_eq!(marks_after(&[(4, 500), (5, 100)]), [(4, 500), (5, 500)]);
    }

    #[test]
    fn what_is_asked_for_is_what_follows() {
        let mut times = DurableLsnTimes::default();
        for vdl in 1..=5 {
            times.note_vdl(Lsn(vdl), UnixMillis(vdl * 1_000));
        }
        assert_eq!(times.above(Lsn(3)).len(), 2);
        assert_eq!(times.above(Lsn(5)), []);
    }

    #[test]
    fn what_is_kept_has_a_bound() {
        let mut times = DurableLsnTimes::default();
        for vdl in 1..=10_000 {
            times.note_vdl(Lsn(vdl), UnixMillis(vdl * 1_000));
        }
        assert_eq!(times.above(Lsn(0)).len(), TIME_MARKS_MAX);
    }
}
