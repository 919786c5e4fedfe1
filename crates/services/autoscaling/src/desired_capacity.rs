//! The capacities that a scalable target's policies request, according to CloudWatch's metrics and alarms.

use quorate_wire::framework::ApiHandlerError;
use serde_json::{Value, json};

use quorate_wire::in_process_client::at;

use crate::decide::{LOW_MINUTES, step, track};
use crate::dimension::{DimensionKind, ScalableResourceDimension};
use crate::model::{
    MetricAggregation, PolicyConfiguration, ScalableTarget, StepScalingConfig, TargetTrackingConfig,
};
use crate::region::AutoScalingRegionContext;

pub(crate) async fn wishes<'t>(
    region: &AutoScalingRegionContext,
    target: &'t ScalableTarget,
    present: u32,
) -> Result<Vec<(&'t str, u32)>, ApiHandlerError> {
    let mut wishes = Vec::new();
    for (name, policy) in &target.policies {
        let wanted = match &policy.rule {
            PolicyConfiguration::Tracking(policy) => Some(track(
                policy,
                target.of.kind,
                present,
                &minutes(region, target, policy, present).await?,
            )),
            PolicyConfiguration::Steps(policy) => {
                by_alarms(region, &region.policy_arn(target, name), policy, present).await?
            }
        };
        wishes.extend(wanted.map(|wanted| (name.as_str(), wanted)));
    }
    Ok(wishes)
}

/// The last values of a tracking policy's metric, newest first.
pub(crate) async fn minutes(
    region: &AutoScalingRegionContext,
    target: &ScalableTarget,
    policy: &TargetTrackingConfig,
    present: u32,
) -> Result<Vec<Option<f64>>, ApiHandlerError> {
    let metric = match (&policy.predefined_metric_specification, &policy.customized_metric_specification) {
        (Some(named), None) => predefined(&target.of, &named["PredefinedMetricType"])?,
        (None, Some(own)) if !target.of.kind.is_throughput() => own.clone(),
        _ => return Err(ApiHandlerError::Invalid("Specify either a predefined or a customized metric. DynamoDB takes only a predefined one.".into())),
    };
    let mut values = last_values(region, &metric, region.minute_s, LOW_MINUTES).await?;
    if target.of.kind.is_throughput() {
        values
            .iter_mut()
            .flatten()
            .for_each(|units| *units *= 100.0 / region.minute_s as f64 / f64::from(present));
    } else if let Some(last) = target.activities.front() {
        // Drop the averages from before the last capacity change: they say nothing about the present capacity.
        values.truncate(
            (region
                .measured_until_s()
                .saturating_sub(last.changed_at.seconds())
                / region.minute_s) as usize,
        );
    }
    Ok(values)
}

fn predefined(of: &ScalableResourceDimension, kind: &Value) -> Result<Value, ApiHandlerError> {
    let offered = of.kind.predefined();
    let (_, name, role) = offered.iter().find(|metric| *kind == metric.0).ok_or_else(|| {
        let names = Vec::from_iter(offered.iter().map(|metric| metric.0)).join(", ");
        ApiHandlerError::Invalid(format!("Scalable dimension {} only supports the following predefined metric types: {names}", of.dimension))
    })?;
    let (namespace, key, id, statistic) = match of.kind {
        DimensionKind::Reads | DimensionKind::Writes => {
            ("AWS/DynamoDB", "TableName", of.name().to_owned(), "Sum")
        }
        DimensionKind::Readers => (
            "AWS/RDS",
            "DBClusterIdentifier",
            of.name().to_lowercase(),
            "Average",
        ),
        DimensionKind::Replicas | DimensionKind::Shards => (
            "AWS/ElastiCache",
            "ReplicationGroupId",
            of.name().to_lowercase(),
            "Average",
        ),
    };
    let dimensions = [
        (key, Some(id.as_str())),
        ("Role", *role),
        ("GlobalSecondaryIndexName", of.index()),
    ];
    let dimensions = Value::from_iter(
        dimensions
            .into_iter()
            .filter_map(|(name, value)| Some(json!({ "Name": name, "Value": value? }))),
    );
    Ok(
        json!({ "Namespace": namespace, "MetricName": name, "Dimensions": dimensions, "Statistic": statistic }),
    )
}

async fn by_alarms(
    region: &AutoScalingRegionContext,
    arn: &str,
    policy: &StepScalingConfig,
    present: u32,
) -> Result<Option<u32>, ApiHandlerError> {
    let alarms = region
        .client()
        .cloudwatch("DescribeAlarms", json!({ "ActionPrefix": arn }))
        .await?;
    let mut wanted = None;
    for alarm in at(&alarms, "MetricAlarms") {
        let actions = match alarm["StateValue"].as_str() {
            Some("ALARM") => at(alarm, "AlarmActions"),
            Some("OK") => at(alarm, "OKActions"),
            _ => continue,
        };
        let period_s = at(alarm, "Metrics.MetricStat.Period")
            .into_iter()
            .chain([&alarm["Period"]])
            .find_map(Value::as_u64);
        let (Some(period_s), Some(threshold)) = (period_s, alarm["Threshold"].as_f64()) else {
            continue;
        };
        if alarm["ActionsEnabled"] != true || !actions.iter().any(|action| *action == arn) {
            continue;
        }
        let count = alarm["EvaluationPeriods"].as_u64().unwrap_or(1).min(1_440);
        let values = Vec::from_iter(
            last_values(region, alarm, period_s, count)
                .await?
                .into_iter()
                .flatten(),
        );
        let value = match policy.metric_aggregation_type {
            Some(MetricAggregation::Minimum) => values.iter().copied().reduce(f64::min),
            Some(MetricAggregation::Maximum) => values.iter().copied().reduce(f64::max),
            _ => values
                .iter()
                .copied()
                .reduce(|a, b| a + b)
                .map(|sum| sum / values.len() as f64),
        };
        wanted = wanted.max(value.and_then(|value| step(policy, present, value - threshold)));
    }
    Ok(wanted)
}

/// A metric's values for the last periods, newest first. Alarms and policies specify a metric the same way: by its name, or by
/// `Metrics`.
async fn last_values(
    region: &AutoScalingRegionContext,
    metric: &Value,
    period_s: u64,
    count: u64,
) -> Result<Vec<Option<f64>>, ApiHandlerError> {
    let statistic = metric
        .get("Statistic")
        .unwrap_or(&metric["ExtendedStatistic"]);
    let mut queries = Vec::from_iter(at(metric, "Metrics").into_iter().cloned());
    if queries.is_empty() {
        queries.push(json!({ "Id": "m", "MetricStat": { "Metric": metric, "Stat": statistic, "Unit": metric["Unit"] } }));
    }
    for stat in queries
        .iter_mut()
        .filter_map(|query| query.get_mut("MetricStat")?.as_object_mut())
    {
        stat.insert("Period".into(), json!(period_s));
    }
    let end_s = region.measured_until_s() / period_s.clamp(1, 60) * period_s.clamp(1, 60);
    let start_of = |back: u64| end_s.saturating_sub(back.saturating_mul(period_s));
    let request =
        json!({ "MetricDataQueries": queries, "StartTime": start_of(count), "EndTime": end_s });
    let answer = region.client().cloudwatch("GetMetricData", request).await?;
    let result = &answer["MetricDataResults"][0];
    let times = at(result, "Timestamps");
    let value = |back| {
        result["Values"][times
            .iter()
            .position(|time| **time == start_of(back) as f64)?]
        .as_f64()
    };
    Ok((1..=count).map(value).collect())
}
