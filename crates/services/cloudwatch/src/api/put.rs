//! `PutMetricData`.

use quorate_wire::framework::ApiHandlerError;
use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_metrics::SampleSummary;

use crate::api::request::CloudWatchRequest;
use crate::errors::invalid_combination;
use crate::errors::invalid_value;
use crate::query::MetricIdentityParameter;

/// This and the following constants are AWS's limits on a `PutMetricData` request.
const DATA_MAX: usize = 1_000;
const VALUES_MAX: usize = 150;
const DIMENSIONS_MAX: usize = 30;
const PAST_S_MAX: u64 = 14 * 86_400;
const FUTURE_S_MAX: u64 = 2 * 3_600;
const MAGNITUDE_MAX: f64 = 2.348e108;
/// The size limit of a metric's dimensions. The names of all metrics are held in memory.
const DIMENSION_BYTES_MAX: usize = 2_048;
#[rustfmt::skip]
const UNITS: &[&str] = &[
    "None", "Count", "Percent", "Seconds", "Milliseconds", "Microseconds", "Bytes", "Kilobytes", "Megabytes", "Gigabytes",
    "Terabytes", "Bits", "Kilobits", "Megabits", "Gigabits", "Terabits", "Count/Second", "Bytes/Second", "Kilobytes/Second",
    "Megabytes/Second", "Gigabytes/Second", "Terabytes/Second", "Bits/Second", "Kilobits/Second", "Megabits/Second",
    "Gigabits/Second", "Terabits/Second",
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MetricDatum {
    #[serde(flatten)]
    metric: MetricIdentityParameter,
    timestamp: Option<f64>,
    value: Option<f64>,
    #[serde(default)]
    values: Vec<f64>,
    #[serde(default)]
    counts: Vec<f64>,
    statistic_values: Option<StatisticSet>,
    unit: Option<String>,
    storage_resolution: Option<u64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StatisticSet {
    sample_count: f64,
    sum: f64,
    minimum: f64,
    maximum: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EntityMetrics {
    metric_data: Vec<MetricDatum>,
}

fn check(holds: bool, why: &str) -> Result<(), ApiHandlerError> {
    holds
        .then_some(())
        .ok_or_else(|| invalid_value(format!("The parameter {why}.")))
}

fn is_name(text: &str, bytes_max: usize) -> bool {
    !text.trim().is_empty() && text.len() <= bytes_max && !text.contains(char::is_control)
}

impl CloudWatchRequest<'_> {
    pub(super) async fn put_data(&self) -> Result<Value, ApiHandlerError> {
        let namespace = self.input.namespace.required()?;
        check(
            is_name(namespace, 255) && !namespace.starts_with("AWS/"),
            "Namespace must have 1 to 255 characters, and not begin with AWS/",
        )?;
        let mut data: Vec<MetricDatum> = self.input.metric_data.parse()?.unwrap_or_default();
        data.extend(
            self.input
                .entity_metric_data
                .parse::<Vec<EntityMetrics>>()?
                .into_iter()
                .flatten()
                .flat_map(|entity| entity.metric_data),
        );
        check(
            (1..=DATA_MAX).contains(&data.len()),
            "MetricData must have 1 to 1000 members",
        )?;
        let mut samples = Vec::new();
        for mut datum in data {
            datum.metric.namespace.clone_from(namespace);
            datum.check_names()?;
            let unit = UNITS
                .iter()
                .copied()
                .find(|unit| *unit == datum.unit.as_deref().unwrap_or("None"));
            let unit = unit.ok_or_else(|| {
                invalid_value(format!(
                    "The parameter Unit must be one of: {}.",
                    UNITS.join(" ")
                ))
            })?;
            let at_s = datum.period(self.region.history.recorder.minute_s())?;
            let summary = datum.summary()?;
            samples.extend(
                (summary.count > 0.0).then(|| (datum.metric.metric(), unit, at_s, summary)),
            );
        }
        self.region.history.put(samples).await?;
        Ok(json!({}))
    }
}

impl MetricDatum {
    fn check_names(&self) -> Result<(), ApiHandlerError> {
        let dimensions = self.metric.metric().of.dimensions;
        check(
            is_name(&self.metric.metric_name, 255),
            "MetricName must have 1 to 255 characters",
        )?;
        check(
            dimensions.len() == self.metric.dimensions.len(),
            "Dimensions must not have a name twice",
        )?;
        check(
            dimensions
                .iter()
                .all(|(name, value)| is_name(name, 255) && is_name(value, 1_024)),
            "Dimensions needs names of 1 to 255 characters, and values of 1 to 1024",
        )?;
        let bytes: usize = dimensions
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        check(
            dimensions.len() <= DIMENSIONS_MAX && bytes <= DIMENSION_BYTES_MAX,
            "Dimensions has at most 30 members, and 2048 bytes in all",
        )
    }

    fn period(&self, minute_s: u64) -> Result<u64, ApiHandlerError> {
        let now_s = UnixMillis::now().seconds();
        let at_s = self.timestamp.map_or(now_s, |seconds| seconds as u64);
        check(
            (now_s - PAST_S_MAX..=now_s + FUTURE_S_MAX).contains(&at_s),
            "Timestamp must specify a time within the past two weeks, or the next two hours",
        )?;
        check(
            matches!(self.storage_resolution, None | Some(1 | 60)),
            "StorageResolution must be 1 or 60",
        )?;
        Ok(at_s - at_s % self.storage_resolution.unwrap_or(60).min(minute_s))
    }

    fn summary(&self) -> Result<SampleSummary, ApiHandlerError> {
        let mut all = SampleSummary::default();
        match (self.value, &self.values[..], &self.statistic_values) {
            (Some(value), [], None) => all = SampleSummary::of(value, 1.0),
            // CloudWatch's agent sends the totals beside the values.
            (None, values @ [_, ..], _) => {
                check(values.len() <= VALUES_MAX, "Values has at most 150 members")?;
                check(
                    self.counts.is_empty() || self.counts.len() == values.len(),
                    "Counts must be as long as Values",
                )?;
                check(
                    self.counts.iter().all(|count| *count >= 0.0),
                    "Counts must not be negative",
                )?;
                let counted = values
                    .iter()
                    .zip(self.counts.iter().chain(std::iter::repeat(&1.0)));
                counted
                    .filter(|(_, count)| **count > 0.0)
                    .for_each(|(value, count)| all.add(&SampleSummary::of(*value, *count)));
            }
            (None, [], Some(totals)) => {
                check(
                    totals.sample_count > 0.0 && totals.minimum <= totals.maximum,
                    "StatisticValues needs a positive SampleCount, and a Minimum up to the Maximum",
                )?;
                all = SampleSummary::of_totals(
                    totals.sample_count,
                    totals.sum,
                    totals.minimum,
                    totals.maximum,
                );
            }
            _ => {
                return Err(invalid_combination(
                    "A datum needs exactly one of Value, Values and StatisticValues.".into(),
                ));
            }
        }
        check(
            [all.count, all.sum, all.min, all.max]
                .iter()
                .all(|number| number.abs() <= MAGNITUDE_MAX),
            "Value must be from -2^360 to 2^360",
        )?;
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::Statistic;

    #[test]
    fn each_form_of_a_datum_gives_its_statistics() {
        let totals = json!({"SampleCount": 4, "Sum": 8, "Minimum": 1, "Maximum": 5});
        #[rustfmt::skip]
        let cases = [
            (json!({"Value": 3}), Some([1.0, 3.0, 3.0, 3.0, 3.0])),
            (json!({"Values": [1, 5]}), Some([2.0, 6.0, 3.0, 1.0, 5.0])),
            (json!({"Values": [1, 5, 9], "Counts": [3, 1, 0]}), Some([4.0, 8.0, 2.0, 1.0, 5.0])),
            (json!({"StatisticValues": totals}), Some([4.0, 8.0, 2.0, 1.0, 5.0])),
            (json!({"Value": 3, "StatisticValues": totals}), None),
            (json!({"Values": [1, 5], "Counts": [1]}), None),
            (json!({"Values": vec![1; 151]}), None),
            (json!({"Value": 1e200}), None),
        ];
        let statistics = ["SampleCount", "Sum", "Average", "Minimum", "Maximum"]
            .map(|name| Statistic::parse(name).unwrap());
        for (datum, expected) in cases {
            let samples = MetricDatum::deserialize(&datum).unwrap().summary().ok();
            let found = samples.map(|samples| statistics.map(|it| it.of(&samples).unwrap()));
            assert_eq!(found, expected, "{datum}");
        }
    }

    #[test]
    fn a_timestamp_lies_within_two_weeks_and_is_rounded_to_its_resolution() {
        let now_s = UnixMillis::now().seconds() / 60 * 60;
        for (at_s, resolution, expected) in [
            (now_s + 59, 60, Some(now_s)),
            (now_s + 59, 1, Some(now_s + 59)),
            (now_s, 0, None),
            (now_s - 13 * 86_400, 60, Some(now_s - 13 * 86_400)),
            (now_s - 15 * 86_400, 60, None),
            (now_s + 3 * 3_600, 60, None),
        ] {
            let datum = json!({"Timestamp": at_s, "StorageResolution": resolution});
            assert_eq!(
                MetricDatum::deserialize(&datum).unwrap().period(60).ok(),
                expected,
                "{datum}"
            );
        }
    }
}
