//! The loop that evaluates alarms: each minute, or each period if that is shorter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{ConflictAwareError, StoredRecord};
use quorate_wire::framework::ApiHandlerError;

use super::timing;
use crate::alarms::evaluation_rule::AlarmEvaluationRule;
use crate::alarms::notifications::change_state;
use crate::alarms::record::{Alarm, AlarmState};
use crate::region::CloudWatchRegion;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// The minimum time that an alarm keeps a state set by a user, so that FIS experiments and scaling policies see it.
const SET_FOR_MS: u64 = 10_000;

/// Evaluates the region's alarms until the future is dropped.
pub(crate) async fn evaluate(region: Arc<CloudWatchRegion>) {
    let view = region.catalog.view();
    let mut seen = None;
    let mut alarms = Vec::new();
    let mut due_s = BTreeMap::new();
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        if seen.replace(view.revision()) != seen {
            match view.list::<Alarm>() {
                Ok(listed) => alarms = listed,
                Err(error) => {
                    tracing::warn!(%error, "alarms cannot be read, and keep their states")
                }
            }
        }
        let before = std::mem::take(&mut due_s);
        for stored in &alarms {
            let key = (stored.id.clone(), stored.record.configured_at);
            let now_s = UnixMillis::now().seconds() - region.history.delay_s();
            let next_s = match before.get(&key) {
                Some(&next_s) if next_s > now_s => next_s,
                _ => evaluate_one(&region, stored, now_s).await.unwrap_or_else(|error| {
                    if !error.is_conflict() {
                        tracing::warn!(alarm = stored.id, %error, "an alarm cannot be evaluated, and keeps its state");
                    }
                    now_s + region.history.recorder.minute_s().min(10)
                }),
            };
            due_s.insert(key, next_s);
        }
    }
}

/// Evaluates one alarm, and returns the time of its next evaluation.
async fn evaluate_one(
    region: &CloudWatchRegion,
    stored: &StoredRecord<Alarm>,
    now_s: u64,
) -> Result<u64, ApiHandlerError> {
    let alarm = &stored.record;
    // Skip an unsupported alarm: its StateReason already says why it is not evaluated.
    let Ok((rule, plan)) = AlarmEvaluationRule::of(&alarm.settings) else {
        return Ok(u64::MAX);
    };
    let step_s = plan.period_s.min(region.history.recorder.minute_s());
    let sliding_end_s = now_s - now_s % step_s;
    let end_s =
        timing::wall_clock_end_s(&alarm.settings, plan.period_s, now_s)?.unwrap_or(sliding_end_s);
    let lines = plan
        .run(
            &region.history,
            end_s - rule.periods() * plan.period_s..end_s,
        )
        .await?;
    let point = |back: u64| {
        lines
            .first()?
            .1
            .points
            .get(&(end_s - back * plan.period_s))
            .copied()
    };
    let periods: Vec<Option<f64>> = (1..=rule.periods()).map(point).collect();
    let age_minutes = UnixMillis::now().millis_since(alarm.configured_at)
        / 1_000
        / region.history.recorder.minute_s();
    let waits = !alarm.is_measured && timing::is_warming_up(&alarm.settings, age_minutes, &periods);
    if let Some((state, reason)) = decide_state(alarm, &rule, &periods, UnixMillis::now())
        && !waits
        && !has_too_few_samples(region, alarm, end_s).await?
    {
        change_state(region, stored, state, &reason, true).await?;
    }
    Ok(sliding_end_s + step_s)
}

/// Whether a percentile alarm has too few samples to evaluate. No samples at all count as missing data, which has its own
/// setting.
async fn has_too_few_samples(
    region: &CloudWatchRegion,
    alarm: &Alarm,
    end_s: u64,
) -> Result<bool, ApiHandlerError> {
    let Some(min) = timing::samples_min(&alarm.settings) else {
        return Ok(false);
    };
    let mut settings = alarm.settings.clone();
    settings["Statistic"] = "SampleCount".into();
    let (rule, plan) = AlarmEvaluationRule::of(&settings)?;
    let lines = plan
        .run(
            &region.history,
            end_s - rule.periods() * plan.period_s..end_s,
        )
        .await?;
    let newest_first = lines
        .iter()
        .flat_map(|(_, line)| line.points.values().rev());
    let count: f64 = newest_first.take(rule.evaluation_periods.into()).sum();
    Ok(count > 0.0 && count < min)
}

/// The alarm's new state, with its reason; none if its record stays unchanged. `periods` are newest first.
fn decide_state(
    alarm: &Alarm,
    rule: &AlarmEvaluationRule,
    periods: &[Option<f64>],
    now: UnixMillis,
) -> Option<(AlarmState, String)> {
    // Only real data overrides an alarm state that a user has set: tests use alarms without data to stop FIS experiments.
    let is_set = !alarm.is_measured && alarm.state != AlarmState::InsufficientData;
    let stays = is_set
        && (periods.iter().all(Option::is_none) || now.millis_since(alarm.state_at) < SET_FOR_MS);
    rule.decide(periods)
        .filter(|(state, _)| (*state != alarm.state || is_set) && !stays)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A test rule that alarms on one period above 10, with the overrides in `changes`.
    fn rule(changes: &Value) -> Result<AlarmEvaluationRule, ApiHandlerError> {
        let mut settings = json!({
            "Namespace": "Shop", "MetricName": "m", "Statistic": "Sum", "Period": 60,
            "ComparisonOperator": "GreaterThanThreshold", "Threshold": 10, "EvaluationPeriods": 1,
        });
        for (name, value) in changes.as_object().unwrap() {
            settings[name] = value.clone();
        }
        Ok(AlarmEvaluationRule::of(&settings)?.0)
    }

    fn state(changes: &Value, periods: &[Option<f64>]) -> &'static str {
        let decided = rule(changes).unwrap().decide(periods);
        decided.map_or("stays", |(state, _)| state.word())
    }

    #[test]
    fn only_or_equal_operators_breach_at_the_threshold() {
        for (operator, expected) in [
            ("GreaterThanThreshold", ["OK", "OK", "ALARM"]),
            ("GreaterThanOrEqualToThreshold", ["OK", "ALARM", "ALARM"]),
            ("LessThanThreshold", ["ALARM", "OK", "OK"]),
            ("LessThanOrEqualToThreshold", ["ALARM", "ALARM", "OK"]),
        ] {
            let changes = json!({"ComparisonOperator": operator});
            assert_eq!(
                [9.0, 10.0, 11.0].map(|it| state(&changes, &[Some(it)])),
                expected
            );
        }
    }

    #[test]
    fn only_the_newest_datapoints_count_and_breaches_need_not_be_adjacent() {
        for (needed, values, expected) in [
            (Some(2), [11, 0, 11, 0, 0], "ALARM"),
            (Some(2), [0, 0, 11, 11, 11], "OK"),
            (None, [11, 11, 0, 11, 11], "OK"),
            (None, [11, 11, 11, 0, 0], "ALARM"),
        ] {
            let changes = json!({"EvaluationPeriods": 3, "DatapointsToAlarm": needed});
            assert_eq!(
                state(&changes, &values.map(|it| Some(f64::from(it)))),
                expected,
                "{values:?}"
            );
        }
    }

    #[test]
    fn only_alarms_on_dynamodb_ignore_missing_data_by_default() {
        let states =
            ["AWS/DynamoDB", "AWS/RDS"].map(|it| state(&json!({"Namespace": it}), &[None; 3]));
        assert_eq!(states, ["stays", "INSUFFICIENT_DATA"]);
    }

    #[test]
    fn an_alarm_that_cannot_be_evaluated_says_why() {
        let line = |id: &str| json!({"Id": id, "Expression": "TIME_SERIES(1)"});
        assert!(rule(&json!({"Period": 86_400, "EvaluationPeriods": 7})).is_ok());
        for (changes, words) in [
            (json!({"Period": 86_400, "EvaluationPeriods": 8}), "week"),
            (json!({"Period": 0}), "Period"),
            (json!({"DatapointsToAlarm": 0}), "DatapointsToAlarm"),
            (json!({"DatapointsToAlarm": 2}), "DatapointsToAlarm"),
            (json!({"ThresholdMetricId": "band"}), "Anomaly"),
            (json!({"Statistic": null}), "Statistic"),
            (
                json!({"MetricName": null, "Metrics": [line("a"), line("b")]}),
                "Exactly one",
            ),
        ] {
            let why = rule(&changes).unwrap_err().to_string();
            assert!(why.contains(words), "{changes}: {why}");
        }
    }

    #[test]
    fn a_state_that_a_user_set_lasts_ten_seconds_and_until_there_is_data() {
        let rule = rule(&json!({})).unwrap();
        for (is_measured, value, now_ms, expected) in [
            (false, Some(0.0), 9_999, None),
            (false, Some(0.0), 10_000, Some(AlarmState::Ok)),
            (false, None, 999_000, None),
            (false, Some(11.0), 10_000, Some(AlarmState::Alarm)),
            (true, Some(11.0), 10_000, None),
            (true, Some(0.0), 1, Some(AlarmState::Ok)),
            (true, None, 1, Some(AlarmState::InsufficientData)),
        ] {
            let alarm = Alarm {
                settings: Value::Null,
                tags: BTreeMap::new(),
                configured_at: UnixMillis(0),
                state: AlarmState::Alarm,
                reason: String::new(),
                state_at: UnixMillis(0),
                is_measured,
            };
            let decided = decide_state(&alarm, &rule, &[value], UnixMillis(now_ms));
            assert_eq!(decided.map(|it| it.0), expected, "{value:?} at {now_ms}");
        }
    }
}
