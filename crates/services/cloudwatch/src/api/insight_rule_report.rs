//! `GetInsightRuleReport`, for the rules of DynamoDB's Contributor Insights.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, require};
use serde_json::{Value, json};

use crate::api::request::CloudWatchRequest;

const PERIODS_MAX: u64 = 1_500;
const METRICS: [&str; 2] = ["Sum", "MaxContributorValue"];

impl CloudWatchRequest<'_> {
    pub(super) async fn rule_report(&self) -> Result<Value, ApiHandlerError> {
        let input = self.input;
        let name = input.rule_name.required_text()?;
        let period_s: u64 = input
            .period
            .within(1..=86_400)?
            .ok_or(ApiHandlerError::Missing("Period"))?;
        let limit = input.max_contributor_count.within(1..=100)?.unwrap_or(10);
        let start_s = *input.start_time.required()? as u64 / 60 * 60;
        let end_s = input.end_time.required()?.ceil() as u64;
        require(
            start_s < end_s && (end_s - start_s) / period_s <= PERIODS_MAX,
            || format!("StartTime must be before EndTime, by at most {PERIODS_MAX} periods."),
        )?;
        input.order_by.only("Sum")?;
        let requested = Vec::from_iter(input.metrics.items().iter().filter_map(Value::as_str));
        require(requested.iter().all(|it| METRICS.contains(it)), || {
            format!("Of a rule's metrics, {METRICS:?} are offered.")
        })?;
        let found = match &self.region.rules {
            Some(rules) => rules.contributions(name, start_s..end_s, period_s).await?,
            None => None,
        };
        let found = found.ok_or_else(|| {
            ApiHandlerError::NotFound(format!("The rule {name:.600} does not exist."))
        })?;
        let mut periods = BTreeMap::<u64, [f64; 2]>::new();
        let mut ranked = Vec::new();
        for (key, values) in &found.values {
            for (at_s, value) in values {
                let [sum, largest] = periods.entry(*at_s).or_default();
                *sum += value;
                *largest = largest.max(if key.is_empty() { 0.0 } else { *value });
            }
            ranked.extend((!key.is_empty()).then(|| (values.values().sum::<f64>(), key, values)));
        }
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
        let contributors = ranked.iter().take(limit as usize).map(|(sum, key, values)| {
            let points = values.iter().map(|(at_s, value)| json!({ "Timestamp": at_s, "ApproximateValue": value }));
            json!({ "Keys": key, "ApproximateAggregateValue": sum, "Datapoints": Value::from_iter(points) })
        });
        let points = periods
            .iter()
            .filter(|_| !requested.is_empty())
            .map(|(at_s, values)| {
                let mut point = Value::from_iter(
                    METRICS
                        .into_iter()
                        .zip(*values)
                        .filter(|(name, _)| requested.contains(name)),
                );
                point["Timestamp"] = json!(at_s);
                point
            });
        Ok(json!({
            "KeyLabels": found.key_labels,
            "AggregationStatistic": "Sum",
            "AggregateValue": periods.values().fold(0.0, |all, [sum, _]| all + sum),
            "ApproximateUniqueCount": ranked.len(),
            "Contributors": Value::from_iter(contributors),
            "MetricDatapoints": Value::from_iter(points),
        }))
    }
}
