//! Weekly windows for maintenance, `ddd:hh:mm-ddd:hh:mm`, and daily ones for backups, `hh:mm-hh:mm`; both in UTC.

use serde::{Deserialize, Serialize};

use crate::UnixMillis;

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const MINUTE_MS: u64 = 60_000;
const MINUTES_A_DAY: u64 = 24 * 60;
const MINUTES_A_WEEK: u64 = 7 * MINUTES_A_DAY;
/// The weekday of the Unix epoch, counted from Monday as 0: 1 January 1970 was a Thursday.
const EPOCH_DAY: u64 = 3;

/// The hour, in UTC, at which the default daily window begins. The default weekly one begins an hour later on Sunday.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u64")]
pub struct DefaultBackupWindowHour(u64);

impl Default for DefaultBackupWindowHour {
    fn default() -> DefaultBackupWindowHour {
        DefaultBackupWindowHour(4)
    }
}

impl TryFrom<u64> for DefaultBackupWindowHour {
    type Error = &'static str;

    fn try_from(hour: u64) -> Result<DefaultBackupWindowHour, Self::Error> {
        let valid = (hour < 24).then_some(DefaultBackupWindowHour(hour));
        valid.ok_or("must be an hour from 0 to 23")
    }
}

impl DefaultBackupWindowHour {
    /// Chooses a new resource's backup and maintenance windows. An unspecified one lasts `minutes`, and moves to a later hour if
    /// it would overlap the other.
    #[must_use]
    pub fn windows(
        self,
        daily: Option<&str>,
        weekly: Option<&str>,
        minutes: u64,
    ) -> (String, String) {
        let or_default = |requested: Option<&str>, from: u64, around: u64| {
            requested.map_or_else(
                || {
                    RecurringWindow {
                        from,
                        minutes,
                        around,
                    }
                    .text()
                },
                str::to_owned,
            )
        };
        let at = |hour: u64| {
            let on_sunday = 6 * MINUTES_A_DAY + (hour + 1) % 24 * 60;
            (
                or_default(daily, hour * 60, MINUTES_A_DAY),
                or_default(weekly, on_sunday, MINUTES_A_WEEK),
            )
        };
        let mut tried = (self.0..self.0 + 24).map(at);
        let apart = tried.find(|(daily, weekly)| check_windows(daily, weekly, minutes).is_ok());
        apart.unwrap_or_else(|| at(self.0))
    }
}

/// Why a pair of backup and maintenance windows is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowValidationError {
    /// The daily backup window is malformed or too short.
    Daily,
    /// The weekly maintenance window is malformed or too short.
    Weekly,
    /// The backup and maintenance windows overlap on some day.
    Overlap,
}

/// A daily backup window or a weekly maintenance window.
#[derive(Clone, Copy)]
struct RecurringWindow {
    from: u64,
    minutes: u64,
    around: u64,
}

/// Checks a resource's two windows: their form, that each is long enough, and that they do not overlap. Returns them in lower
/// case, with two digits for each hour.
///
/// # Errors
/// The first fault found.
pub fn check_windows(
    daily: &str,
    weekly: &str,
    minutes_min: u64,
) -> Result<(String, String), WindowValidationError> {
    let is_long = |span: &RecurringWindow| span.minutes >= minutes_min;
    let daily = daily_span(daily)
        .filter(is_long)
        .ok_or(WindowValidationError::Daily)?;
    let weekly = weekly_span(weekly)
        .filter(is_long)
        .ok_or(WindowValidationError::Weekly)?;
    let overlap = (0..7).any(|day| {
        let daily = RecurringWindow {
            from: daily.from + day * MINUTES_A_DAY,
            around: MINUTES_A_WEEK,
            ..daily
        };
        daily.holds(weekly.from) || weekly.holds(daily.from)
    });
    if overlap {
        return Err(WindowValidationError::Overlap);
    }
    Ok((daily.text(), weekly.text()))
}

/// Whether an instant lies in the weekly window; false if the window's text is invalid.
#[must_use]
pub fn is_within_window(window: &str, at: UnixMillis) -> bool {
    let now = (at.0 / MINUTE_MS + EPOCH_DAY * MINUTES_A_DAY) % MINUTES_A_WEEK;
    weekly_span(window).is_some_and(|span| span.holds(now))
}

/// The start of the daily window that contains this instant; none if the instant is outside it, or the window's text is invalid.
#[must_use]
pub fn daily_window_began(window: &str, at: UnixMillis) -> Option<UnixMillis> {
    let span = daily_span(window)?;
    let minutes = at.0 / MINUTE_MS;
    let now = minutes % MINUTES_A_DAY;
    span.holds(now)
        .then(|| UnixMillis((minutes - span.minutes_to(now)) * MINUTE_MS))
}

impl RecurringWindow {
    fn text(self) -> String {
        let end = |minute: u64| {
            let minute = minute % self.around;
            let time = format!("{:02}:{:02}", minute / 60 % 24, minute % 60);
            let day = (0..)
                .zip(DAYS)
                .find(|(day, _)| *day == minute / MINUTES_A_DAY);
            match day.filter(|_| self.around == MINUTES_A_WEEK) {
                Some((_, name)) => format!("{name}:{time}"),
                None => time,
            }
        };
        format!("{}-{}", end(self.from), end(self.from + self.minutes))
    }

    fn read(
        text: &str,
        read: impl Fn(&str) -> Option<u64>,
        around: u64,
    ) -> Option<RecurringWindow> {
        let (from, to) = text.split_once('-')?;
        let from = read(from)?;
        let to = read(to)?;
        Some(RecurringWindow {
            from,
            minutes: (to + around - from) % around,
            around,
        })
    }

    /// Minutes from the window's start to `minute`, wrapping around the day or week.
    fn minutes_to(self, minute: u64) -> u64 {
        (minute + self.around - self.from) % self.around
    }

    fn holds(self, minute: u64) -> bool {
        self.minutes_to(minute) < self.minutes
    }
}

fn daily_span(text: &str) -> Option<RecurringWindow> {
    RecurringWindow::read(text, minute_of_day, MINUTES_A_DAY)
}

fn weekly_span(text: &str) -> Option<RecurringWindow> {
    RecurringWindow::read(text, minute_of_week, MINUTES_A_WEEK)
}

fn minute_of_week(text: &str) -> Option<u64> {
    let (name, time) = text.split_once(':')?;
    let day = (0..)
        .zip(DAYS)
        .find(|(_, day)| day.eq_ignore_ascii_case(name));
    Some(day?.0 * MINUTES_A_DAY + minute_of_day(time)?)
}

fn minute_of_day(text: &str) -> Option<u64> {
    let (hours, minutes) = text.split_once(':')?;
    let number = |digits: &str, fewest: usize, below: u64| {
        let is_plain =
            (fewest..=2).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit());
        let value: u64 = digits.parse().ok()?;
        (is_plain && value < below).then_some(value)
    };
    Some(number(hours, 1, 24)? * 60 + number(minutes, 2, 60)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> UnixMillis {
        UnixMillis::from_iso8601(text).unwrap()
    }

    #[test]
    fn default_windows_follow_the_hour_and_make_way() {
        for (hour, daily, weekly, minutes, expected) in [
            (4, None, None, 30, "04:00-04:30 sun:05:00-sun:05:30"),
            (4, None, None, 60, "04:00-05:00 sun:05:00-sun:06:00"),
            (22, None, None, 60, "22:00-23:00 sun:23:00-mon:00:00"),
            (23, None, None, 60, "23:00-00:00 sun:00:00-sun:01:00"),
            (
                4,
                Some("03:00-06:00"),
                None,
                30,
                "03:00-06:00 sun:06:00-sun:06:30",
            ),
            (
                4,
                None,
                Some("mon:04:00-mon:07:00"),
                30,
                "07:00-07:30 mon:04:00-mon:07:00",
            ),
            (4, Some("never"), None, 30, "never sun:05:00-sun:05:30"),
        ] {
            let (daily, weekly) = DefaultBackupWindowHour(hour).windows(daily, weekly, minutes);
            assert_eq!(format!("{daily} {weekly}"), expected);
        }
        assert!(DefaultBackupWindowHour::try_from(24).is_err());
    }

    #[test]
    fn an_instant_is_in_its_window() {
        // 22 November 2026 is a Sunday.
        let window = "sun:05:00-sun:05:30";
        assert!(is_within_window(window, at("2026-11-22T05:00:00Z")));
        assert!(is_within_window(window, at("2026-11-22T05:29:59Z")));
        assert!(!is_within_window(window, at("2026-11-22T05:30:00Z")));
        assert!(!is_within_window(window, at("2026-11-23T05:10:00Z")));
    }

    #[test]
    fn a_window_may_span_the_end_of_the_week() {
        let window = "Sun:23:45-Mon:00:15";
        assert!(is_within_window(window, at("2026-11-22T23:50:00Z")));
        assert!(is_within_window(window, at("2026-11-23T00:10:00Z")));
        assert!(!is_within_window(window, at("2026-11-23T00:20:00Z")));
    }

    #[test]
    fn what_is_no_window_holds_nothing() {
        for text in ["", "always", "sun-mon", "sun:5-mon"] {
            assert!(
                !is_within_window(text, at("2026-11-22T05:00:00Z")),
                "{text}"
            );
        }
    }

    #[test]
    fn a_daily_window_may_span_midnight() {
        let began = |text| daily_window_began("23:45-00:15", at(text));
        let begin = Some(at("2026-11-22T23:45:00Z"));
        assert_eq!(began("2026-11-22T23:44:59Z"), None);
        assert_eq!(began("2026-11-22T23:45:10Z"), begin);
        assert_eq!(began("2026-11-23T00:14:59Z"), begin);
        assert_eq!(began("2026-11-23T00:15:00Z"), None);
        assert_eq!(daily_window_began("any", at("2026-11-23T00:00:00Z")), None);
    }

    #[test]
    fn windows_are_long_enough_and_apart() {
        let weekly = "sun:05:00-sun:05:30";
        for (daily, weekly, found) in [
            ("04:00-04:30", weekly, Ok(())),
            ("23:45-00:15", "Sun:23:00-Sun:23:30", Ok(())),
            ("04:00-04:20", weekly, Err(WindowValidationError::Daily)),
            ("4:0-05:00", weekly, Err(WindowValidationError::Daily)),
            ("24:00-25:00", weekly, Err(WindowValidationError::Daily)),
            (
                "04:00-04:30",
                "sun:05:00",
                Err(WindowValidationError::Weekly),
            ),
            (
                "04:00-04:30",
                "foo:05:00-foo:06:00",
                Err(WindowValidationError::Weekly),
            ),
            ("05:15-05:45", weekly, Err(WindowValidationError::Overlap)),
            ("04:30-05:01", weekly, Err(WindowValidationError::Overlap)),
            (
                "23:45-00:15",
                "mon:00:10-mon:01:00",
                Err(WindowValidationError::Overlap),
            ),
        ] {
            assert_eq!(
                check_windows(daily, weekly, 30).map(drop),
                found,
                "{daily} {weekly}"
            );
        }
        let (daily, weekly) = check_windows("7:00-8:00", "Sun:23:30-Mon:0:30", 30).unwrap();
        assert_eq!([daily, weekly], ["07:00-08:00", "sun:23:30-mon:00:30"]);
    }
}
