//! How often a password is changed by itself: `RotationRules`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The rotation period that RDS gives the secrets that it makes.
const DAYS_DEFAULT: u64 = 7;
const DAYS_MAX: u64 = 1_000;
const HOURS_MIN: u64 = 4;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A secret's rotation rules, as requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RotationSchedule {
    /// `AutomaticallyAfterDays`.
    Days(u64),
    /// `ScheduleExpression`: `rate(10 days)`.
    Rate(String),
}

impl Default for RotationSchedule {
    fn default() -> RotationSchedule {
        RotationSchedule::Days(DAYS_DEFAULT)
    }
}

impl RotationSchedule {
    /// Reads the rules of a request; none where it has none.
    pub(crate) fn read(rules: Option<&Value>) -> Result<Option<RotationSchedule>, &'static str> {
        let Some(rules) = rules.filter(|rules| !rules.is_null()) else {
            return Ok(None);
        };
        let days = &rules["AutomaticallyAfterDays"];
        let schedule = match (rules["ScheduleExpression"].as_str(), days.as_u64()) {
            (Some(_), Some(_)) => {
                return Err(
                    "You can't specify both AutomaticallyAfterDays and ScheduleExpression.",
                );
            }
            (Some(rate), None) => RotationSchedule::Rate(rate.to_owned()),
            (None, Some(days)) => RotationSchedule::Days(days),
            (None, None) if days.is_null() => return Ok(None),
            (None, None) => return Err("AutomaticallyAfterDays must be a number."),
        };
        match schedule.interval_ms() {
            Some(_) => Ok(Some(schedule)),
            None => Err(
                "The rotation interval must be 1 to 1000 days, or an expression such as rate(10 days) or rate(4 \
                 hours). cron() is not offered here.",
            ),
        }
    }

    /// The rotation interval; none for unsupported rules.
    pub(crate) fn interval_ms(&self) -> Option<u64> {
        let of_days = |days: u64| (1..=DAYS_MAX).contains(&days).then(|| days * DAY_MS);
        let rate = match self {
            RotationSchedule::Days(days) => return of_days(*days),
            RotationSchedule::Rate(rate) => rate.strip_prefix("rate(")?.strip_suffix(')')?,
        };
        let (number, unit) = rate.trim().split_once(' ')?;
        let number = number.parse().ok()?;
        match unit.trim() {
            "day" | "days" => of_days(number),
            "hour" | "hours" if number >= HOURS_MIN => {
                (number <= DAYS_MAX * 24).then(|| number * HOUR_MS)
            }
            _ => None,
        }
    }

    /// The `RotationRules` field of responses.
    pub(crate) fn shape(&self) -> Value {
        match self {
            RotationSchedule::Days(days) => json!({ "AutomaticallyAfterDays": days }),
            RotationSchedule::Rate(rate) => json!({ "ScheduleExpression": rate }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_days_or_a_rate() {
        let read = |rules: Value| RotationSchedule::read(Some(&rules));
        for (rules, hours) in [
            (json!({ "AutomaticallyAfterDays": 30 }), 720),
            (json!({ "ScheduleExpression": "rate(15 days)" }), 360),
            (json!({ "ScheduleExpression": "rate(1 day)" }), 24),
            (
                json!({ "ScheduleExpression": "rate(4 hours)", "Duration": "3h" }),
                4,
            ),
        ] {
            let schedule = read(rules.clone()).unwrap().unwrap();
            assert_eq!(schedule.interval_ms(), Some(hours * HOUR_MS), "{rules}");
        }
        assert_eq!(read(json!({ "Duration": "3h" })).unwrap(), None);
        for rules in [
            json!({ "AutomaticallyAfterDays": 0 }),
            json!({ "AutomaticallyAfterDays": "7" }),
            json!({ "AutomaticallyAfterDays": 7, "ScheduleExpression": "rate(7 days)" }),
            json!({ "ScheduleExpression": "rate(3 hours)" }),
            json!({ "ScheduleExpression": "rate(99999999999999999999 days)" }),
            json!({ "ScheduleExpression": "rate(18446744073709551615 hours)" }),
            json!({ "ScheduleExpression": "cron(0 16 1 * ? *)" }),
        ] {
            assert!(read(rules.clone()).is_err(), "{rules}");
        }
    }
}
