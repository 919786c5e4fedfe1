//! Computes the labels of the time series that a CloudWatch metric query returns. Pure.

use crate::query::math::{self, TimeSeries};

/// Fills a dynamic label in, in one pass: a value that looks like a placeholder stays as it is.
pub(super) fn labelled(mut line: TimeSeries, template: Option<&str>) -> TimeSeries {
    let Some(template) = template else {
        return line;
    };
    let value_of = |placeholder: &str| {
        match placeholder {
            "LABEL" => return Some(line.label.clone()),
            "PROP('Period')" => return Some(line.period_s.to_string()),
            "FIRST" => return line.points.values().next().map(f64::to_string),
            "LAST" => return line.points.values().next_back().map(f64::to_string),
            "AVG" | "MIN" | "MAX" | "SUM" | "DATAPOINT_COUNT" => {
                return Some(math::figure(placeholder, &line)?.to_string());
            }
            _ => {}
        }
        let (metric, statistic) = line.metric.as_ref()?;
        match placeholder.strip_prefix("PROP('")?.strip_suffix("')")? {
            "Stat" => Some(statistic.name()),
            "MetricName" => Some(metric.name.clone()),
            "Namespace" => Some(metric.of.namespace.clone()),
            other => metric
                .of
                .dimensions
                .get(other.strip_prefix("Dim.")?)
                .cloned(),
        }
    };
    let mut parts = template.split("${");
    let mut label = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part
            .split_once('}')
            .and_then(|(placeholder, rest)| Some((value_of(placeholder)?, rest)))
        {
            Some((value, rest)) => label.extend([value.as_str(), rest]),
            None => label.extend(["${", part]),
        }
    }
    line.label = label;
    line
}
