//! The last hour of the metrics that the console plots. It is read from `/metrics`, so both always agree.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use quorate_base::UnixMillis;

use crate::error::ConsoleRequestRejection;

const KEPT_MS: u64 = 3_600_000;
/// Maximum series of one metric. A plot cannot show more anyway.
const SERIES_MAX: usize = 100;

const PLOTTED: [&str; 14] = [
    "quorate_node_alive",
    "quorate_member_lag_milliseconds",
    "quorate_member_lag_bytes",
    "quorate_member_free_storage_bytes",
    "quorate_relay_connections_open",
    "quorate_aurora_volume_log_bytes_total",
    "quorate_aurora_segments",
    "quorate_dynamodb_requests_total",
    "quorate_dynamodb_partition_lag_entries",
    "quorate_dynamodb_replication_latency_milliseconds",
    "CPUUtilization",
    "DatabaseConnections",
    "FreeableMemory",
    "ServerlessDatabaseCapacity",
];
/// The Prometheus metric family that holds CloudWatch's metrics. They are plotted under their own names.
const CLOUDWATCH: &str = "quorate_cloudwatch_last_average_value";

/// One metric's samples by their labels, oldest first.
type MetricSeries = BTreeMap<String, VecDeque<(UnixMillis, f64)>>;

/// The last hour's samples of each metric that the web console plots, by metric name.
#[derive(Debug, Serialize)]
pub(crate) struct RecentMetrics(BTreeMap<&'static str, MetricSeries>);

impl RecentMetrics {
    pub(crate) fn new() -> RecentMetrics {
        RecentMetrics(PLOTTED.map(|name| (name, MetricSeries::new())).into())
    }

    /// Adds the samples of a page in Prometheus's text format, and forgets what is older than an hour.
    pub(crate) fn record(&mut self, page: &str, now: UnixMillis) {
        for series in self.0.values_mut() {
            series.retain(|_, samples| {
                let old = samples.partition_point(|(at, _)| now.millis_since(*at) > KEPT_MS);
                samples.drain(..old);
                !samples.is_empty()
            });
        }
        for (name, labels, value) in page.lines().filter_map(sample) {
            if let Some(series) = self.0.get_mut(name)
                && (series.len() < SERIES_MAX || series.contains_key(labels))
            {
                let samples = series.entry(labels.to_owned()).or_default();
                samples.push_back((now, value));
            }
        }
    }

    /// The series of one metric.
    pub(crate) fn of(&self, name: &str) -> Result<&MetricSeries, ConsoleRequestRejection> {
        self.0
            .get(name)
            .ok_or_else(|| ConsoleRequestRejection::UnknownMetric {
                name: name.to_owned(),
                known: PLOTTED.join(", "),
            })
    }
}

/// Parses one line of Prometheus's text format into metric name, labels and value.
fn sample(line: &str) -> Option<(&str, &str, f64)> {
    let (series, value) = line.rsplit_once(' ')?;
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let (name, labels) = match labels.split_once("metric=\"") {
        Some((_, rest)) if name == CLOUDWATCH => rest.split_once("\",")?,
        _ => (name, labels),
    };
    Some((name, labels.trim_end_matches('}'), value.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_of_the_plotted_metrics_is_kept() {
        let mut history = RecentMetrics::new();
        let page = "# HELP quorate_node_alive 1\nquorate_node_alive{node=\"a\"} 1\nother 7\n";
        history.record(page, UnixMillis(0));
        history.record("quorate_node_alive{node=\"b\"} 0", UnixMillis(KEPT_MS));
        assert_eq!(history.of("quorate_node_alive").unwrap().len(), 2);
        history.record("", UnixMillis(KEPT_MS + 1));
        let alive = history.of("quorate_node_alive").unwrap();
        assert_eq!(Vec::from_iter(alive.keys()), ["node=\"b\""]);
        let unknown = history.of("other").unwrap_err().to_string();
        assert!(unknown.contains("`other`") && unknown.contains("quorate_node_alive"));
    }

    #[test]
    fn a_metric_of_cloudwatch_has_its_own_name() {
        let line =
            format!(r#"{CLOUDWATCH}{{region="r",metric="CPUUtilization",dimensions="a=b"}} 7"#);
        assert_eq!(
            sample(&line),
            Some(("CPUUtilization", r#"dimensions="a=b""#, 7.0))
        );
    }

    #[test]
    fn a_metric_keeps_a_bounded_number_of_series() {
        let line = |n| format!("quorate_node_alive{{node=\"{n}\"}} 1\n");
        let mut history = RecentMetrics::new();
        history.record(&(0..1_000).map(line).collect::<String>(), UnixMillis(0));
        assert_eq!(history.of("quorate_node_alive").unwrap().len(), SERIES_MAX);
    }
}
