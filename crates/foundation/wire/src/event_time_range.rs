//! Parses the time range of a `DescribeEvents` request: `StartTime`, `EndTime`, and `Duration` in minutes.

use std::ops::RangeInclusive;

use quorate_base::UnixMillis;

use crate::error::ParameterError;
use crate::query::QueryParams;

const MINUTE_MS: u64 = 60_000;
const DURATION_MINUTES_DEFAULT: u64 = 60;
/// AWS keeps events for fourteen days.
const DURATION_MINUTES_MAX: i64 = 14 * 24 * 60;

/// The requested start and end times. The default is the last hour.
///
/// # Errors
/// As [`ParameterError`].
pub fn read_period(
    params: &QueryParams<'_>,
    now: UnixMillis,
) -> Result<RangeInclusive<UnixMillis>, ParameterError> {
    let instant = |name: &str| {
        let read = |text: &str| {
            UnixMillis::from_iso8601(text).ok_or_else(|| {
                ParameterError::Invalid(format!(
                    "Invalid value '{text}' for {name}: must be an ISO 8601 date and time in UTC"
                ))
            })
        };
        params.text(name).map(read).transpose()
    };
    let start = instant("StartTime")?;
    let end = instant("EndTime")?;
    let requested = params.integer("Duration")?;
    if let Some(wrong) = requested.filter(|minutes| !(1..=DURATION_MINUTES_MAX).contains(minutes)) {
        return Err(ParameterError::Invalid(format!(
            "Invalid value {wrong} for Duration. Must be between 1 and {DURATION_MINUTES_MAX}"
        )));
    }
    let minutes = requested.and_then(|minutes| u64::try_from(minutes).ok());
    let length = minutes.unwrap_or(DURATION_MINUTES_DEFAULT) * MINUTE_MS;
    let (from, to) = match (start, end) {
        (Some(start), Some(end)) => (start, end),
        (Some(start), None) if minutes.is_some() => {
            (start, UnixMillis(start.0.saturating_add(length)))
        }
        (Some(start), None) => (start, now),
        (None, end) => {
            let end = end.unwrap_or(now);
            (UnixMillis(end.0.saturating_sub(length)), end)
        }
    };
    if from > to {
        return Err(ParameterError::Refused(String::from(
            "StartTime must be before EndTime",
        )));
    }
    Ok(from..=to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::QueryForm;

    #[test]
    fn a_period_is_read_from_what_is_given() {
        let now = UnixMillis::from_iso8601("2026-11-22T12:00:00Z").unwrap();
        let read = |text: &str| {
            let form = QueryForm::parse(text.as_bytes()).unwrap();
            let period = read_period(&form.root(), now);
            period.map(|p| (now.millis_since(*p.start()), now.millis_since(*p.end())))
        };
        let hour = 60 * MINUTE_MS;
        let start = "StartTime=2026-11-22T09:00:00Z";
        assert_eq!(read(""), Ok((hour, 0)));
        assert_eq!(read("Duration=120"), Ok((2 * hour, 0)));
        assert_eq!(read(start), Ok((3 * hour, 0)));
        assert_eq!(
            read(&format!("{start}&Duration=60")),
            Ok((3 * hour, 2 * hour))
        );
        assert_eq!(read("EndTime=2026-11-22T11:00:00Z"), Ok((2 * hour, hour)));
        let reversed = read(&format!("{start}&EndTime=2026-11-22T08:00:00Z"));
        assert!(matches!(reversed, Err(ParameterError::Refused(_))));
        for wrong in ["Duration=0", "Duration=20161", "StartTime=yesterday"] {
            assert!(
                matches!(read(wrong), Err(ParameterError::Invalid(_))),
                "{wrong}"
            );
        }
    }
}
