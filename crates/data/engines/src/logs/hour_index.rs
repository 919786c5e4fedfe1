//! An index of the file offsets at which each hour of a server log begins.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

use super::log_file_reader::{RdsLogFileRange, written_ms};
use super::trim::{cut, first};

const HOUR_MS: u64 = 3_600_000;
/// How many hours of a server log are kept: seven days, the most that RDS keeps.
const KEPT_HOURS: u64 = 7 * 24;

/// The offset in a server log at which one hour's text begins.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LogHourOffset {
    /// Hours since the Unix epoch.
    hour: u64,
    from: u64,
    /// The time of the last write to the log before this hour began.
    before_ms: u64,
}

/// The start offset of each hour in a server log, oldest first. An hour without text has no entry, unless it is the present one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogHourIndex(Vec<LogHourOffset>);

impl LogHourIndex {
    /// Parses the output of [`LogHourIndex::to_text`]. Invalid text gives an empty index, and the log is then not split by hour.
    pub(super) fn parse(text: &str) -> LogHourIndex {
        let hour = |line: &str| {
            let mut numbers = line.split(' ').map(str::parse);
            let mut next = || numbers.next()?.ok();
            Some(LogHourOffset {
                hour: next()?,
                from: next()?,
                before_ms: next()?,
            })
        };
        let hours: Option<Vec<LogHourOffset>> = text.lines().map(hour).collect();
        let in_order = |hours: &Vec<LogHourOffset>| hours.is_sorted_by(|a, b| a.from <= b.from);
        LogHourIndex(hours.filter(in_order).unwrap_or_default())
    }

    pub(super) fn to_text(&self) -> String {
        let line =
            |hour: &LogHourOffset| format!("{} {} {}\n", hour.hour, hour.from, hour.before_ms);
        self.0.iter().map(line).collect()
    }

    /// Updates the index of the log's hourly offsets for this time, and frees the text of expired hours.
    pub(super) fn advanced_to(&self, log: &File, now_ms: u64) -> io::Result<LogHourIndex> {
        let found = log.metadata()?;
        let mut hours = self.clone();
        hours.turn(now_ms / HOUR_MS, found.size(), written_ms(&found));
        if hours.forget(now_ms / HOUR_MS, first(log)?) {
            cut(log, hours.0[0].from)?;
        }
        Ok(hours)
    }

    fn turn(&mut self, now: u64, size: u64, written_ms: u64) {
        if self.0.last().is_some_and(|last| last.from > size) {
            // The log was truncated or recreated, so its index of hourly offsets is stale.
            self.0.clear();
        }
        let next = |from, before_ms| LogHourOffset {
            hour: now,
            from,
            before_ms,
        };
        match self.0.last_mut() {
            None => self.0.push(next(0, 0)),
            Some(last) if last.hour >= now => {}
            Some(last) if last.from == size => last.hour = now,
            Some(_) => self.0.push(next(size, written_ms)),
        }
    }

    /// Drops the index entries of hours that have expired or were trimmed from the log. True if there were any.
    fn forget(&mut self, now: u64, first: u64) -> bool {
        let ends = self.0.iter().skip(1).map(|next| next.from);
        let gone =
            |(hour, end): (&LogHourOffset, u64)| end <= first || hour.hour + KEPT_HOURS < now;
        let count = self.0.iter().zip(ends).take_while(|at| gone((at.0, at.1)));
        let count = count.count();
        self.0.drain(..count);
        count > 0
    }

    /// Splits a log of `size` bytes into one byte range for each hour. `written_ms` is the time of the log's last write.
    pub(super) fn stretches(&self, size: u64, written_ms: u64) -> Vec<RdsLogFileRange> {
        let unnoted = LogHourOffset {
            hour: written_ms / HOUR_MS,
            from: 0,
            before_ms: 0,
        };
        let known = self.0.last().is_some_and(|last| last.from <= size);
        let hours = if known {
            self.0.as_slice()
        } else {
            std::slice::from_ref(&unnoted)
        };
        let ends = hours.iter().skip(1).map(|next| (next.from, next.before_ms));
        let ends = ends.chain([(size, written_ms)]);
        hours
            .iter()
            .zip(ends)
            .map(|(hour, (to, written_ms))| RdsLogFileRange {
                hour_ms: Some(hour.hour * HOUR_MS),
                from: hour.from,
                to,
                written_ms,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounds(hours: &LogHourIndex, size: u64) -> Vec<(u64, u64, u64)> {
        let stretches = hours.stretches(size, 9 * HOUR_MS);
        let bounds = |s: &RdsLogFileRange| (s.hour_ms.unwrap() / HOUR_MS, s.from, s.to);
        stretches.iter().map(bounds).collect()
    }

    #[test]
    fn each_hour_has_what_was_written_in_it() {
        let mut hours = LogHourIndex::default();
        assert_eq!(bounds(&hours, 5), [(9, 0, 5)]);
        // Each pair is the current hour and the log's size at that time.
        for (now, size) in [
            (100, 0),
            (101, 0),
            (101, 70),
            (102, 80),
            (104, 80),
            (105, 90),
        ] {
            hours.turn(now, size, now * HOUR_MS - 1);
        }
        assert_eq!(
            bounds(&hours, 95),
            [(101, 0, 80), (104, 80, 90), (105, 90, 95)]
        );
        assert_eq!(hours.stretches(95, 7)[0].written_ms, 102 * HOUR_MS - 1);
        assert_eq!(LogHourIndex::parse(&hours.to_text()), hours);
    }

    #[test]
    fn hours_go_with_their_text_and_with_their_age() {
        let mut hours = LogHourIndex::default();
        for (now, size) in [(100, 0), (101, 10), (102, 20), (103, 30)] {
            hours.turn(now, size, 0);
        }
        assert!(!hours.forget(103, 9));
        assert!(hours.forget(103, 10));
        assert_eq!(bounds(&hours, 40)[0], (101, 10, 20));
        assert!(hours.forget(102 + KEPT_HOURS, 10));
        assert_eq!(bounds(&hours, 40)[0], (102, 20, 30));
        assert!(hours.forget(1_000, 10));
        assert_eq!(bounds(&hours, 40), [(103, 30, 40)], "the last one stays");
    }

    #[test]
    fn a_log_that_was_begun_anew_has_none_of_the_old_hours() {
        let mut hours = LogHourIndex::default();
        hours.turn(100, 0, 0);
        hours.turn(101, 50, 0);
        assert_eq!(bounds(&hours, 20), [(9, 0, 20)]);
        hours.turn(101, 20, 0);
        assert_eq!(bounds(&hours, 20), [(101, 0, 20)]);
        assert_eq!(LogHourIndex::parse("1 2\nx"), LogHourIndex::default());
    }
}
