//! The comparison that an alarm makes, and the state that follows from its datapoints. Pure.

use quorate_wire::framework::{ApiHandlerError, require};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::alarms::record::AlarmState;
use crate::query::{MetricDataQuery, MetricStat, QueryPlan};

/// AWS's limit on the time span that an alarm evaluates.
const LOOK_BACK_S_MAX: u64 = 7 * 86_400;
/// AWS's alarm "evaluation range": this many older periods substitute for missing datapoints.
const SPARE_PERIODS: u64 = 2;

#[derive(Debug, Clone, Copy, Deserialize)]
enum ThresholdComparison {
    #[serde(rename = "GreaterThanOrEqualToThreshold")]
    AtLeast,
    #[serde(rename = "GreaterThanThreshold")]
    Above,
    #[serde(rename = "LessThanThreshold")]
    Below,
    #[serde(rename = "LessThanOrEqualToThreshold")]
    AtMost,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AlarmEvaluationRule {
    comparison_operator: ThresholdComparison,
    threshold: f64,
    pub(super) evaluation_periods: u16,
    datapoints_to_alarm: Option<u16>,
    treat_missing_data: Option<String>,
    namespace: Option<String>,
}

fn read<T: DeserializeOwned>(value: &Value) -> Result<T, ApiHandlerError> {
    T::deserialize(value).map_err(|error| ApiHandlerError::Invalid(format!("{error}.")))
}

impl AlarmEvaluationRule {
    /// Parses an alarm's settings into its rule and its query plan. The error says why an alarm cannot be evaluated.
    pub(crate) fn of(
        settings: &Value,
    ) -> Result<(AlarmEvaluationRule, QueryPlan), ApiHandlerError> {
        require(settings["ThresholdMetricId"].is_null(), || {
            "Anomaly detection is not offered.".into()
        })?;
        let rule: AlarmEvaluationRule = read(settings)?;
        let plan = QueryPlan::new(if settings["MetricName"].is_null() {
            read(&settings["Metrics"])?
        } else {
            let stat = settings["Statistic"]
                .as_str()
                .or(settings["ExtendedStatistic"].as_str());
            let (Some(stat), Some(period)) = (stat, read(&settings["Period"])?) else {
                return Err(ApiHandlerError::Invalid(
                    "It needs a Statistic and a Period.".into(),
                ));
            };
            let stat = MetricStat {
                metric: read(settings)?,
                period,
                stat: stat.into(),
                unit: read(&settings["Unit"])?,
            };
            vec![MetricDataQuery {
                id: "m".into(),
                metric_stat: Some(stat),
                ..MetricDataQuery::default()
            }]
        })?;
        require(plan.dry_run()? == 1, || {
            "Exactly one of its queries must return one time series.".into()
        })?;
        require(
            plan.period_s * u64::from(rule.evaluation_periods) <= LOOK_BACK_S_MAX,
            || "It looks back more than a week.".into(),
        )?;
        require(
            (1..=rule.evaluation_periods).contains(&rule.needed()),
            || "DatapointsToAlarm must be from 1 to EvaluationPeriods.".into(),
        )?;
        super::timing::wall_clock_end_s(settings, plan.period_s, 0)?;
        Ok((rule, plan))
    }

    /// The number of periods of data that [`AlarmEvaluationRule::decide`] needs to evaluate the alarm.
    pub(super) fn periods(&self) -> u64 {
        u64::from(self.evaluation_periods) + SPARE_PERIODS
    }

    fn needed(&self) -> u16 {
        self.datapoints_to_alarm.unwrap_or(self.evaluation_periods)
    }

    fn breaches(&self, value: f64) -> bool {
        match self.comparison_operator {
            ThresholdComparison::AtLeast => value >= self.threshold,
            ThresholdComparison::Above => value > self.threshold,
            ThresholdComparison::Below => value < self.threshold,
            ThresholdComparison::AtMost => value <= self.threshold,
        }
    }

    /// The alarm state that these datapoints call for, with its reason; none if the state stays. `periods` are newest first.
    pub(super) fn decide(&self, periods: &[Option<f64>]) -> Option<(AlarmState, String)> {
        let wanted = usize::from(self.evaluation_periods);
        let needed = usize::from(self.needed());
        let usual = if self.namespace.as_deref() == Some("AWS/DynamoDB") {
            "ignore"
        } else {
            "missing"
        };
        let missing = self.treat_missing_data.as_deref().unwrap_or(usual);
        let values: Vec<f64> = periods.iter().flatten().copied().take(wanted).collect();
        let breaching = values.iter().filter(|value| self.breaches(**value)).count();
        let is_old_breach = periods.iter().skip(needed - 1).any(Option::is_some);
        let state = match missing {
            _ if breaching >= needed => AlarmState::Alarm,
            "breaching" if breaching + wanted - values.len() >= needed => AlarmState::Alarm,
            "breaching" | "notBreaching" => AlarmState::Ok,
            _ if breaching < values.len() => AlarmState::Ok,
            "ignore" => return None,
            _ if values.is_empty() => AlarmState::InsufficientData,
            // The periods hold only breaches and gaps. AWS alarms only once the breach is old enough, in case the next datapoint
            // is good.
            _ if is_old_breach => AlarmState::Alarm,
            _ => return None,
        };
        let reason = match values.first() {
            Some(last) => format!(
                "{breaching} of the last {} datapoints breached the threshold {}. The last was {last}.",
                values.len(),
                self.threshold
            ),
            None => format!("The last {wanted} periods had no data."),
        };
        Some((state, reason))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The cases of "How alarm state is evaluated when data is missing". A dot in the table means that the state does not change.
    #[test]
    fn missing_data_counts_as_in_the_user_guide() {
        for (needed, points, expected) in [
            (3, "0-X-X", "OOOO"),
            (3, "----0", "OOOO"),
            (3, "-----", "I.AO"),
            (3, "0XX-X", "AAAA"),
            (3, "--X--", "A.AO"),
            (2, "0-X-X", "AAAA"),
            (2, "0-X--", "OOAO"),
            (2, "----0", "OOAO"),
            (2, "---X-", "A.AO"),
        ] {
            let periods = Vec::from_iter(
                points
                    .chars()
                    .rev()
                    .map(|point| (point != '-').then_some(f64::from(point == 'X'))),
            );
            let states = ["missing", "ignore", "breaching", "notBreaching"].map(|missing| {
                let settings = json!({
                    "ComparisonOperator": "GreaterThanThreshold", "Threshold": 0, "EvaluationPeriods": 3,
                    "DatapointsToAlarm": needed, "TreatMissingData": missing,
                });
                read::<AlarmEvaluationRule>(&settings).unwrap().decide(&periods).map_or(".", |(state, _)| &state.word()[..1])
            });
            assert_eq!(states.concat(), expected, "{needed} of {points}");
        }
    }
}
