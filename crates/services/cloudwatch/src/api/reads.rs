//! `ListMetrics`, `GetMetricStatistics` and `GetMetricData`.

use std::ops::Range;

use quorate_wire::framework::{ApiHandlerError, TokenPageRequest, by_position, require};
use serde_json::{Value, json};

use quorate_base::UnixMillis;

use crate::api::request::CloudWatchRequest;
use crate::errors::invalid_combination;
use crate::errors::invalid_value;
use crate::history::KEPT_S;
use crate::query::{
    MetricDataQuery, MetricIdentityParameter, QueryPlan, Statistic, TimeSeries, by_period,
    check_period,
};

/// AWS's limits on listing and reading metrics.
const LISTED_MAX: u64 = 500;
const STATISTICS_MAX: u64 = 1_440;
const DATAPOINTS_MAX: usize = 100_800;
const RECENT_S: u64 = 3 * 3_600;

impl CloudWatchRequest<'_> {
    pub(super) async fn list_metrics(&self) -> Result<Value, ApiHandlerError> {
        let filter = self.metric()?;
        let is_of_account = self
            .input
            .owning_account
            .admits(self.region.account.as_str());
        let age_s = if self.input.recently_active.text() == Some("PT3H") {
            RECENT_S
        } else {
            KEPT_S
        };
        let all = self
            .region
            .history
            .newest(&filter.namespace, UnixMillis::now().seconds() - age_s)
            .await?;
        let found = all
            .0
            .into_keys()
            .filter(|metric| is_of_account && filter.admits(metric))
            .map(MetricIdentityParameter::of);
        let (page, next) =
            TokenPageRequest::new(LISTED_MAX, &self.input.next_token)?.cut(by_position(found));
        Ok(json!({ "Metrics": page, "NextToken": next }))
    }

    /// The request's time range. As at AWS, the start is rounded down to a minute, or to a shorter period.
    fn span_s(&self, period_s: u64) -> Result<Range<u64>, ApiHandlerError> {
        let (&start, &end) = (
            self.input.start_time.required()?,
            self.input.end_time.required()?,
        );
        if start >= end {
            return Err(invalid_value(
                "The parameter StartTime must be less than parameter EndTime.".into(),
            ));
        }
        let start_s = start as u64;
        Ok(start_s - start_s % period_s.min(60)..end.ceil() as u64)
    }

    pub(super) async fn get_statistics(&self) -> Result<Value, ApiHandlerError> {
        self.input.namespace.required()?;
        let label = self.input.metric_name.required()?;
        let metric = self.metric()?.metric();
        let period_s = check_period(self.input.period.parse_required()?)?;
        let unit = self.input.unit.cloned();
        let span_s = self.span_s(period_s)?;
        let count = (span_s.end - *self.input.start_time.required()? as u64) / period_s;
        if count > STATISTICS_MAX {
            return Err(invalid_combination(format!(
                "You have requested up to {count} datapoints, which exceeds the limit of {STATISTICS_MAX}. \
                 You may reduce the datapoints requested by increasing Period, or decreasing the time range."
            )));
        }
        let mut statistics = Vec::new();
        for list in [&self.input.statistics, &self.input.extended_statistics] {
            for name in list.items() {
                statistics.push((Statistic::parse(name)?, name));
            }
        }
        if !(1..=15).contains(&statistics.len()) {
            return Err(invalid_combination(
                "Specify up to 5 Statistics, or up to 10 ExtendedStatistics.".into(),
            ));
        }
        let batch = self
            .region
            .history
            .read([metric].into(), span_s.clone())
            .await?;
        let mut points = Vec::new();
        for series in batch
            .0
            .values()
            .filter(|series| unit.as_ref().is_none_or(|unit| *unit == series.unit))
        {
            for (at_s, samples) in by_period(series, span_s.start, period_s) {
                let mut point = json!({ "Timestamp": at_s as f64, "Unit": series.unit });
                for (statistic, name) in &statistics {
                    match (statistic, statistic.of(&samples)) {
                        (_, None) => {}
                        (Statistic::Percentile(_), Some(value)) => {
                            point["ExtendedStatistics"][name] = json!(value)
                        }
                        (_, Some(value)) => point[name] = json!(value),
                    }
                }
                points.push(point);
            }
        }
        Ok(json!({ "Label": label, "Datapoints": points }))
    }

    pub(super) async fn get_data(&self) -> Result<Value, ApiHandlerError> {
        let queries: Vec<MetricDataQuery> = self.input.metric_data_queries.parse_required()?;
        for stat in queries.iter().flat_map(|query| &query.metric_stat) {
            check_period(stat.period)?;
        }
        let plan = QueryPlan::new(queries)?;
        let offset = self.offset()?;
        let size = self
            .input
            .max_datapoints
            .parse()?
            .unwrap_or(DATAPOINTS_MAX)
            .min(DATAPOINTS_MAX);
        require(size > 0, || {
            "The parameter MaxDatapoints must be greater than 0.".into()
        })?;
        let lines = plan
            .run(&self.region.history, self.span_s(plan.period_s)?)
            .await?;
        Ok(page(
            lines,
            offset..offset + size,
            self.input.scan_by.text() == Some("TimestampAscending"),
        ))
    }
}

/// Paginates by datapoint, counting across all time series.
fn page(lines: Vec<(&str, TimeSeries)>, wanted: Range<usize>, is_ascending: bool) -> Value {
    let mut results = Vec::new();
    let mut counted = 0;
    for (id, line) in lines {
        let mut points = Vec::from_iter(
            line.points
                .into_iter()
                .map(|(at_s, value)| (at_s as f64, value)),
        );
        if !is_ascending {
            points.reverse();
        }
        let view = (counted..)
            .zip(&points)
            .filter(|(number, _)| wanted.contains(number));
        let (times, values): (Vec<f64>, Vec<f64>) = view.map(|(_, point)| *point).unzip();
        counted += points.len();
        let status = if counted > wanted.end && !points.is_empty() {
            "PartialData"
        } else {
            "Complete"
        };
        if !times.is_empty() || wanted.start == 0 {
            results.push(json!({ "Id": id, "Label": line.label, "Timestamps": times, "Values": values, "StatusCode": status }));
        }
    }
    let mut answer = json!({ "MetricDataResults": results, "Messages": [] });
    if counted > wanted.end {
        answer["NextToken"] = json!(wanted.end.to_string());
    }
    answer
}
