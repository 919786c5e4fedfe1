//! The operations of the `pi` API.

use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_wire::framework::ApiHandlerError;
use serde_json::{Value, json};

use super::model::Input;
use super::request::{DimensionGrouping, METRICS, VCPUS};
use crate::history_quorum_client::InsightsRegionDependencies;
use crate::load_grouping::{DIMENSIONS, GroupedDimensionKeys};
use crate::session_counts::{LoadTimeSeries, QueryTimeRange};

fn top(
    load: &LoadTimeSeries,
    all: &GroupedDimensionKeys,
    grouping: Option<&DimensionGrouping>,
) -> Result<Vec<GroupedDimensionKeys>, ApiHandlerError> {
    grouping.map_or(Ok(Vec::new()), |by| {
        Ok(all.top(load, &by.dimensions()?, by.limit()?))
    })
}

pub(super) async fn metrics(
    region: &InsightsRegionDependencies,
    instance: &InsightsOrLogExportInstance,
    input: &Input,
) -> Result<Value, ApiHandlerError> {
    input.metric_queries.required()?;
    let resource = instance.resource_id.as_str();
    let span = input.span()?;
    let shift_s = if input.period_alignment.text() == Some("START_TIME") {
        0
    } else {
        span.period_s
    };
    let load = region.read(resource, span.clone()).await?;
    let mut list = Vec::new();
    for query in input.queries()? {
        let statistic = if query.is_for_vcpus() {
            None
        } else {
            Some(query.statistic()?)
        };
        let all = GroupedDimensionKeys::filtered(&load, &query.filter()?);
        for group in [&all]
            .into_iter()
            .chain(&top(&load, &all, query.group_by.as_ref())?)
        {
            // As at AWS, a period without samples has a point without a value.
            let value = |at_s: u64| -> Option<f64> {
                let slot = load.slots.get(&at_s)?;
                match statistic {
                    Some(of_load) => Some(of_load(group, slot)),
                    None => instance.vcpus.map(f64::from),
                }
            };
            let starts = span.seconds.clone().step_by(span.period_s as usize);
            let points = Value::from_iter(
                starts.map(|at_s| json!({ "Timestamp": at_s + shift_s, "Value": value(at_s) })),
            );
            let dimensions = Some(&group.values).filter(|it| !it.is_empty());
            list.push(json!({
                "Key": { "Metric": query.metric, "Dimensions": dimensions },
                "DataPoints": points,
            }));
        }
    }
    Ok(json!({
        "AlignedStartTime": span.seconds.start,
        "AlignedEndTime": span.seconds.end,
        "Identifier": resource,
        "MetricList": list,
    }))
}

pub(super) async fn keys(
    region: &InsightsRegionDependencies,
    resource: &str,
    input: &Input,
) -> Result<Value, ApiHandlerError> {
    let query = input
        .queries()?
        .pop()
        .ok_or(ApiHandlerError::Missing("Metric"))?;
    let statistic = query.statistic()?;
    let seconds = input.span()?.seconds;
    let load = region
        .read(resource, QueryTimeRange::whole(seconds.clone()))
        .await?;
    let all = GroupedDimensionKeys::filtered(&load, &query.filter()?);
    let total = |group: &GroupedDimensionKeys| {
        load.slots
            .get(&seconds.start)
            .map(|slot| statistic(group, slot))
    };
    let partitions =
        Some(top(&load, &all, input.partition_by.parse()?.as_ref())?).filter(|it| !it.is_empty());
    let each_partition = |show: &dyn Fn(&GroupedDimensionKeys) -> Value| {
        partitions
            .as_ref()
            .map(|all| Value::from_iter(all.iter().map(show)))
    };
    let key = |group: &GroupedDimensionKeys| {
        json!({
            "Dimensions": group.values,
            "Total": total(group),
            "Partitions": each_partition(&|part| json!(total(&group.within(part)))),
        })
    };
    Ok(json!({
        "AlignedStartTime": seconds.start,
        "AlignedEndTime": seconds.end,
        "PartitionKeys": each_partition(&|part| json!({ "Dimensions": part.values })),
        "Keys": Value::from_iter(top(&load, &all, query.group_by.as_ref())?.iter().map(key)),
    }))
}

pub(super) async fn details(
    region: &InsightsRegionDependencies,
    resource: &str,
    input: &Input,
) -> Result<Value, ApiHandlerError> {
    let dimension = input
        .details()?
        .pop()
        .ok_or(ApiHandlerError::Missing("Group"))?;
    let text = match u64::from_str_radix(input.group_identifier.required_text()?, 16) {
        Ok(id) => region.text(resource, id).await?,
        Err(_) => None,
    };
    let status = if text.is_some() {
        "AVAILABLE"
    } else {
        "UNAVAILABLE"
    };
    Ok(json!({ "Dimensions": [{ "Dimension": dimension.name, "Value": text, "Status": status }] }))
}

pub(super) fn available_dimensions(input: &Input) -> Value {
    let groups = Value::from_iter(DIMENSIONS.chunk_by(|a, b| a.group() == b.group()).map(
        |group| {
            let dimensions =
                Value::from_iter(group.iter().map(|it| json!({ "Identifier": it.name })));
            json!({ "Group": group[0].group(), "Dimensions": dimensions })
        },
    ));
    let requested = METRICS.iter().filter(|metric| {
        input
            .metrics
            .items()
            .iter()
            .any(|it| it.starts_with(*metric))
    });
    json!({ "MetricDimensions": Value::from_iter(requested.map(|metric| json!({ "Metric": metric, "Groups": groups }))) })
}

pub(super) fn available_metrics(input: &Input) -> Value {
    let has_type = |wanted: &str| input.metric_types.items().iter().any(|it| it == wanted);
    let entry = |metric: &str, about: &str, unit: &str| json!({ "Metric": metric, "Description": about, "Unit": unit });
    let mut offered = Vec::new();
    if has_type("db") {
        offered.extend(METRICS.map(|it| entry(it, "Average active sessions", "Sessions")));
    }
    if has_type("os") {
        offered.push(entry(VCPUS, "The vCPUs of the instance's class", "vCPUs"));
    }
    json!({ "Metrics": offered })
}
